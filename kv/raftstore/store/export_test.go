package store

// ForbidPeers makes each use of the replicas of some regions panic. Their peers must hibernate.
func (s *Store) ForbidPeers(isForbidden func(regionID uint64) bool) {
	for _, p := range s.peers {
		if isForbidden(p.regionID) {
			p.Replica = nil
		}
	}
}
