// The scheduler's part in the recovery from the loss of a majority: it gives up the failed stores.

package server

import (
	"fmt"

	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// RemoveFailedStore makes a store a tombstone, whatever replicas it has. Errors: balance.ErrNotNow
// while it sends heartbeats; any error from cluster.Cluster.RemoveFailedStore.
func (s *Server) RemoveFailedStore(storeID uint64) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) {
		if info, err := l.cluster.Store(storeID); err == nil && info.Store.State != cluster.Tombstone {
			info.Store.State = cluster.Up // the status of an offline store doesn't tell whether it is silent
			status := l.balancer.StoreStatus(&info, l.now().UnixMilli())
			if status != balance.Disconnected && status != balance.Down {
				return cluster.Change{}, fmt.Errorf("%w: store %d has sent a heartbeat recently",
					balance.ErrNotNow, storeID)
			}
		}
		return l.cluster.RemoveFailedStore(storeID)
	})
}
