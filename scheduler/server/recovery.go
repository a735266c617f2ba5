// The scheduler's part in recovering regions that have lost a majority of their replicas: removing
// the failed stores. For recovery of the scheduler itself, see lost_records.go.

package server

import (
	"fmt"

	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// RemoveFailedStore marks a store as a tombstone, even if it still has replicas. It returns
// balance.ErrNotNow if the store has sent a heartbeat recently. Other errors are ErrNotLeader and
// those of cluster.Cluster.RemoveFailedStore.
func (s *Server) RemoveFailedStore(storeID uint64) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) {
		if info, err := l.cluster.Store(storeID); err == nil && info.Store.State != cluster.Tombstone {
			// StoreStatus returns Offline for a draining store even if it isn't sending heartbeats,
			// so check a copy of the store with its state set to Up.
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
