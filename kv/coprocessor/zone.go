// The session's time zone, in which TIMESTAMP values are compared.

package coprocessor

import (
	"fmt"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"tinykv/kv/coprocessor/expr"
	"tinykv/proto/tipb"
)

// zones caches a *time.Location per name, because loading a time zone takes longer than serving a
// small request.
var zones sync.Map

// zoneOf returns the time zone of the session that sent a plan, or nil if its rules are unknown.
func zoneOf(plan *tipb.DAGRequest) (*time.Location, error) {
	name := plan.TimeZoneName
	switch strings.ToLower(name) {
	case "":
		return time.FixedZone("", int(plan.TimeZoneOffset)), nil
	case "system", "local", "localtime", "posixrules":
		// These names mean another zone on each machine. The plan also has the current offset, but
		// zones that share one differ in other seasons and years.
		return nil, nil
	}
	if zone, loaded := zones.Load(name); loaded {
		return zone.(*time.Location), nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("%w the time zone %q", expr.ErrUnsupported, name)
	}
	zones.Store(name, zone)
	return zone, nil
}
