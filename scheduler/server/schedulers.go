// What administrators ask of the scheduler. Each method returns ErrNotLeader if this server does not lead.

package server

import (
	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// SetLeaderPolicy evicts all leaders from a store, grants it the leaders of all its regions, or ends either. The policy is durable, and
// cluster.Store.Leaders shows it. Errors: those of cluster.Cluster.SetLeaderPolicy.
func (s *Server) SetLeaderPolicy(storeID uint64, policy cluster.LeaderPolicy) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) { return l.cluster.SetLeaderPolicy(storeID, policy) })
}

// UndrainStore ends a drain: the store is up again, and gets its share of replicas. Errors: those of cluster.Cluster.UndrainStore.
func (s *Server) UndrainStore(storeID uint64) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) { return l.cluster.UndrainStore(storeID) })
}

// ScatterLeaders spreads the leaders of the regions in a range evenly, once. It returns the operators that it has started.
func (s *Server) ScatterLeaders(keys region.Range) ([]balance.Operator, error) {
	l, err := s.leading()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	started := l.balancer.ScatterLeaders(l.cluster, keys, l.now().UnixMilli())
	l.mu.Unlock()
	l.startOperators(started)
	return started, nil
}
