// The methods that administrators use to inspect and control the scheduler. Each returns
// ErrNotLeader if this server is not the leader.

package server

import (
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// State is the leader's state, which Inspect and Schedule pass to a callback. It is valid only
// until the callback returns. The leader's lock is held for that time, so heartbeats block.
type State struct {
	Cluster  *cluster.Cluster
	Balancer *balance.Balancer
	History  []StartedOperator // this leadership's most recent operators, oldest first
	Now      int64             // milliseconds since 1970
}

// StartedOperator is an operator as it was when it started.
type StartedOperator struct {
	Operator balance.Operator
	At       time.Time
}

func (l *leader) state() State {
	return State{Cluster: l.cluster, Balancer: l.balancer, History: l.history, Now: l.now().UnixMilli()}
}

// Inspect calls read, which must not change anything, and returns its error.
func (s *Server) Inspect(read func(State) error) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	return read(l.state())
}

// Schedule calls decide, which may modify the balancer, and returns its results. It also sends the
// first order for each operator that decide returns.
func (s *Server) Schedule(decide func(State) ([]balance.Operator, error)) (started []balance.Operator, err error) {
	l, err := s.leading()
	if err != nil {
		return nil, err
	}
	defer func() { l.startOperators(started) }() // runs after the unlock, because it takes mu itself
	l.mu.Lock()
	defer l.mu.Unlock()
	return decide(l.state())
}

// SetLeaderPolicy sets a store's policy: evict all leaders from the store, make it the leader of
// all its regions, or neither. The policy is durable and appears in cluster.Store.Leaders. Errors
// come from cluster.Cluster.SetLeaderPolicy.
func (s *Server) SetLeaderPolicy(storeID uint64, policy cluster.LeaderPolicy) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) { return l.cluster.SetLeaderPolicy(storeID, policy) })
}

// DrainStore moves all replicas on a store to other stores. Errors come from
// cluster.Cluster.DrainStore.
func (s *Server) DrainStore(storeID uint64) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) { return l.cluster.DrainStore(storeID) })
}

// UndrainStore cancels a drain: the store is up again and receives its share of replicas. Errors
// come from cluster.Cluster.UndrainStore.
func (s *Server) UndrainStore(storeID uint64) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) { return l.cluster.UndrainStore(storeID) })
}

// ScatterLeaders evenly spreads the leaders of the regions in a range, as a one-time operation. It
// returns the operators it started.
func (s *Server) ScatterLeaders(keys region.Range) ([]balance.Operator, error) {
	return s.Schedule(func(state State) ([]balance.Operator, error) {
		return state.Balancer.ScatterLeaders(state.Cluster, keys, state.Now), nil
	})
}
