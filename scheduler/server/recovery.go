// The scheduler's part in the recovery of regions that have lost a majority of their replicas: it
// removes the failed stores. For the recovery of the scheduler itself, see lost_records.go.

package server

import (
	"fmt"

	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// RemoveFailedStore makes a store a tombstone, even if the store still has replicas. It returns
// balance.ErrNotNow if the store has sent a heartbeat recently. Other errors come from
// cluster.Cluster.RemoveFailedStore.
func (s *Server) RemoveFailedStore(storeID uint64) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) {
		if info, err := l.cluster.Store(storeID); err == nil && info.Store.State != cluster.Tombstone {
			// For a store that is being drained, StoreStatus returns Offline, even if the store
			// sends no heartbeats. So ask about a copy of the store whose state is Up.
			info.Store.State = cluster.Up
			status := l.balancer.StoreStatus(&info, l.now().UnixMilli())
			if status != balance.Disconnected && status != balance.Down {
				return cluster.Change{}, fmt.Errorf("%w: store %d has sent a heartbeat recently",
					balance.ErrNotNow, storeID)
			}
		}
		return l.cluster.RemoveFailedStore(storeID)
	})
}
