// How stores and operators are displayed to users.

package balance

import (
	"fmt"
	"strings"

	"tinykv/scheduler/cluster"
)

// StoreStatus combines a store's state with how long it has been silent.
type StoreStatus string

// The statuses, named as in PD. PD has no equivalent of Stuck.
const (
	Up           StoreStatus = "Up"
	Disconnected StoreStatus = "Disconnected" // silent: it receives no replicas or leaders
	Down         StoreStatus = "Down"         // silent for Options.DownAfter: its replicas are replaced
	Stuck        StoreStatus = "Stuck"        // hung storage: it receives no replicas and loses its leaders
	Offline      StoreStatus = "Offline"
	Tombstone    StoreStatus = "Tombstone"
)

// StoreStatus returns the status of a store.
func (b *Balancer) StoreStatus(s *cluster.StoreInfo, now int64) StoreStatus {
	switch {
	case s.Store.State == cluster.Tombstone:
		return Tombstone
	case s.Store.State == cluster.Offline:
		return Offline
	case b.silence(s, now) >= b.opts.DownAfter:
		return Down
	case b.silence(s, now) >= disconnectedAfter:
		return Disconnected
	case s.Stats.IsStuck():
		return Stuck
	}
	return Up
}

// String returns a line with the region, the reason and the remaining steps.
func (o Operator) String() string {
	steps := make([]string, len(o.Steps))
	for i, step := range o.Steps {
		steps[i] = step.String()
	}
	return fmt.Sprintf("region %d: %s (%s)", o.RegionID, o.Reason, strings.Join(steps, ", "))
}
