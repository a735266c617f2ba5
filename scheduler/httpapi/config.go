// The balancer's settings. PD divides them into "replication" and "schedule" sections.

package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"tinykv/proto/metapb"
	"tinykv/scheduler/server"
)

func clusterInfo(s server.State, _ *http.Request) (any, error) {
	return &metapb.Cluster{Id: s.Cluster.ID(), MaxPeerCount: uint32(s.Balancer.Options().Replicas)}, nil
}

// sections returns the values of all settings, keyed by section and name.
func sections(s server.State) map[string]map[string]any {
	o := s.Balancer.Options()
	return map[string]map[string]any{
		"replication": {"max-replicas": o.Replicas, "location-labels": strings.Join(o.LocationLabels, ",")},
		"schedule": {
			"max-store-down-time":   o.DownAfter.String(),
			"max-snapshot-count":    o.AddLimit,
			"max-merge-region-size": o.MaxMergeMiB,
			"split-merge-interval":  o.SplitMergeInterval.String(),
		},
	}
}

func config(s server.State, _ *http.Request) (any, error) { return sections(s), nil }

func scheduleConfig(s server.State, _ *http.Request) (any, error) {
	return sections(s)["schedule"], nil
}

func replicationConfig(s server.State, _ *http.Request) (any, error) {
	return sections(s)["replication"], nil
}

// configure changes the settings named in the JSON body. A name may be prefixed with its section,
// as in "schedule.max-snapshot-count". If the query has a ttlSecond parameter, the change expires
// after that many seconds.
func (a *api) configure(r *http.Request) (any, error) {
	ttl, err := number(r, "ttlSecond", 0)
	if err != nil {
		return nil, err
	}
	values, err := decode[map[string]any](r)
	if err != nil {
		return nil, err
	}
	changes := server.Settings{}
	for name, value := range values {
		name = strings.TrimPrefix(name, "schedule.")
		name = strings.TrimPrefix(name, "replication.")
		changes[name] = fmt.Sprint(value)
	}
	if r.URL.Query().Has("ttlSecond") {
		err := a.server.ConfigureFor(changes, time.Duration(ttl)*time.Second)
		return fmt.Sprintf("the settings apply for %d seconds", ttl), err
	}
	return "the settings are saved", a.server.Configure(changes)
}
