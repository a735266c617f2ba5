// The methods with which administrators inspect and steer the scheduler. Each method returns
// ErrNotLeader if this server does not lead.

package server

import (
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// State is the leader's state, as Inspect and Schedule pass it to a function. It is valid only
// until that function returns. The leader's lock is held meanwhile, so heartbeats wait.
type State struct {
	Cluster  *cluster.Cluster
	Balancer *balance.Balancer
	History  []StartedOperator // the latest operators of this leadership, the oldest first
	Now      int64             // milliseconds since 1970
}

// StartedOperator is an operator as it was at its start.
type StartedOperator struct {
	Operator balance.Operator
	At       time.Time
}

func (l *leader) state() State {
	return State{Cluster: l.cluster, Balancer: l.balancer, History: l.history, Now: l.now().UnixMilli()}
}

// Inspect calls the function read, which must change nothing, and returns its error.
func (s *Server) Inspect(read func(State) error) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	return read(l.state())
}

// Schedule calls the function decide, which may change the balancer, and returns its results.
// Schedule also sends the first order of each operator that the function has returned.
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

// SetLeaderPolicy sets the policy of a store: evict all leaders from the store, make the store the
// leader of all its regions, or neither. The policy is durable, and cluster.Store.Leaders shows it.
// Errors come from cluster.Cluster.SetLeaderPolicy.
func (s *Server) SetLeaderPolicy(storeID uint64, policy cluster.LeaderPolicy) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) { return l.cluster.SetLeaderPolicy(storeID, policy) })
}

// DrainStore moves all replicas of a store to others. Errors come from cluster.Cluster.DrainStore.
func (s *Server) DrainStore(storeID uint64) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) { return l.cluster.DrainStore(storeID) })
}

// UndrainStore ends a drain: the store is up again, and gets its share of replicas. Errors come
// from cluster.Cluster.UndrainStore.
func (s *Server) UndrainStore(storeID uint64) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	return l.updateMeta(func() (cluster.Change, error) { return l.cluster.UndrainStore(storeID) })
}

// ScatterLeaders spreads the leaders of the regions in a range evenly, once. It returns the
// operators that it has started.
func (s *Server) ScatterLeaders(keys region.Range) ([]balance.Operator, error) {
	return s.Schedule(func(state State) ([]balance.Operator, error) {
		return state.Balancer.ScatterLeaders(state.Cluster, keys, state.Now), nil
	})
}
