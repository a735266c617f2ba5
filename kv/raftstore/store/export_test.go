package store

import (
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// Replica returns a region's replica, for tests that bypass the store's routing.
func (s *Store) Replica(regionID uint64) *replica.Replica { return s.peer(regionID).Replica }

// NewReplica returns a replica that has no data and is not run by the store.
func (s *Store) NewReplica(regionID uint64, p region.Peer) (*replica.Replica, error) {
	return replica.New(&s.shared, regionID, p)
}

// ForbidPeers makes any use of the selected regions' replicas panic. Their peers must be
// hibernating.
func (s *Store) ForbidPeers(isForbidden func(regionID uint64) bool) {
	for _, p := range s.peers {
		if isForbidden(p.regionID) {
			p.Replica = nil
		}
	}
}
