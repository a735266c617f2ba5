package store

import (
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// Replica returns the replica of a region, for tests that bypass the store's routing.
func (s *Store) Replica(regionID uint64) *replica.Replica { return s.peer(regionID).Replica }

// NewReplica returns a replica without data, which the store doesn't run.
func (s *Store) NewReplica(regionID uint64, p region.Peer) (*replica.Replica, error) {
	return replica.New(&s.shared, regionID, p)
}

// ForbidPeers makes each use of the replicas of some regions panic. Their peers must hibernate.
func (s *Store) ForbidPeers(isForbidden func(regionID uint64) bool) {
	for _, p := range s.peers {
		if isForbidden(p.regionID) {
			p.Replica = nil
		}
	}
}
