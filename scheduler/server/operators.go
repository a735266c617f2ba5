// Operators. An operator is the balancer's plan for one region: a list of steps, such as "add a
// learner on store 4". An order tells the region's leader to carry out the next step. Orders are
// sent as responses on the region heartbeat streams.

package server

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"tinykv/kv/region/regionpb"
	"tinykv/proto/eraftpb"
	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

const (
	// patrolInterval is the time between patrols, in which the balancer looks for work.
	patrolInterval = 100 * time.Millisecond
	// maxResponses is how many responses may be queued for a store that is slow to receive them.
	// Further responses are dropped, which is safe because the scheduler resends overdue orders.
	maxResponses = 1024
	// maxHistory is how many started operators the scheduler remembers.
	maxHistory = 1000
)

// responses is the queue of responses to one store's region heartbeats.
type responses chan *pdpb.RegionHeartbeatResponse

// add queues res, or drops it if the queue is full.
func (r responses) add(res *pdpb.RegionHeartbeatResponse) {
	select {
	case r <- res:
	default:
	}
}

// patrol starts operators and resends overdue orders until this scheduler is no longer the leader.
func (l *leader) patrol() {
	ticker := time.NewTicker(patrolInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-l.stopping:
			return
		}
		l.maybeEndRecovery()
		l.mu.Lock()
		started := l.balancer.Patrol(l.cluster, l.now().UnixMilli())
		overdue := l.balancer.Overdue(l.now().UnixMilli())
		l.mu.Unlock()
		l.startOperators(started)
		for _, id := range overdue {
			l.sendOrder(id)
		}
	}
}

// startOperators logs, counts and records the operators that the balancer has just started, and
// sends the first order for each. The caller must not hold mu.
func (l *leader) startOperators(started []balance.Operator) {
	for _, o := range started {
		l.log.Info("operator started", "region", o.RegionID, "reason", o.Reason, "steps", o.Steps)
		l.metrics.operators.WithLabelValues(o.Reason).Inc()
		l.mu.Lock()
		dropped := max(0, len(l.history)+1-maxHistory)
		l.history = append(l.history[dropped:], StartedOperator{Operator: o, At: l.now()})
		l.mu.Unlock()
		l.sendOrder(o.RegionID)
	}
}

// sendOrder sends the next step of a region's operator, if there is one, to the store that leads
// the region.
func (l *leader) sendOrder(regionID uint64) {
	l.mu.Lock()
	step, ok := l.balancer.Order(l.cluster, regionID, l.now().UnixMilli())
	r, _ := l.cluster.RegionByID(regionID)
	o, _ := l.balancer.Operator(regionID)
	queue := l.stores[r.Leader.StoreID]
	l.mu.Unlock()
	if !ok || queue == nil {
		return
	}

	// Find the peer that the step applies to. A new learner has no peer yet and needs an id.
	peer, _ := r.Region.PeerOn(step.Store)
	if step.Kind == balance.AddLearner {
		id, err := l.allocIDs(1)
		if err != nil {
			return // this scheduler is no longer the leader
		}
		peer.ID, peer.StoreID = id, step.Store
	}

	res := toOrder(&r, &o, regionpb.FromPeer(peer))
	if voter, joint := o.Replaced(&r); joint {
		// The step promotes a learner that replaces a voter. A single joint change promotes the
		// learner and demotes the voter.
		demote := &pdpb.ChangePeer{Peer: regionpb.FromPeer(voter), ChangeType: eraftpb.ConfChangeType_AddLearnerNode}
		promote := res.ChangePeer
		res.ChangePeer = nil
		res.ChangePeerV2 = &pdpb.ChangePeerV2{Changes: []*pdpb.ChangePeer{promote, demote}}
	}
	res.Header = &pdpb.ResponseHeader{ClusterId: l.clusterID}
	queue.add(res)
}

// toOrder returns the order for the operator's first remaining step. peer is the peer that the step
// applies to.
func toOrder(r *cluster.RegionInfo, o *balance.Operator, peer *metapb.Peer) *pdpb.RegionHeartbeatResponse {
	res := &pdpb.RegionHeartbeatResponse{
		RegionId: r.Region.ID, RegionEpoch: regionpb.FromEpoch(r.Region.Epoch), TargetPeer: regionpb.FromPeer(r.Leader),
	}
	switch o.Steps[0].Kind {
	case balance.AddLearner:
		peer.Role = metapb.PeerRole_Learner
		res.ChangePeer = &pdpb.ChangePeer{Peer: peer, ChangeType: eraftpb.ConfChangeType_AddLearnerNode}
	case balance.Promote:
		res.ChangePeer = &pdpb.ChangePeer{Peer: peer, ChangeType: eraftpb.ConfChangeType_AddNode}
	case balance.Remove:
		res.ChangePeer = &pdpb.ChangePeer{Peer: peer, ChangeType: eraftpb.ConfChangeType_RemoveNode}
		// A voter is first demoted to a learner. The next order removes that learner.
		if o.Demotes(r) {
			res.ChangePeer.ChangeType = eraftpb.ConfChangeType_AddLearnerNode
		}
	case balance.TransferLeader:
		res.TransferLeader = &pdpb.TransferLeader{Peer: peer}
	case balance.Merge:
		res.Merge = &pdpb.Merge{Target: regionpb.FromRegion(o.Target)}
	}
	return res
}

// ScatterRegion spreads regions across the stores. It retries regions that can't currently be
// scattered. It is an error if no region can be scattered.
func (s *Server) ScatterRegion(
	ctx context.Context, req *pdpb.ScatterRegionRequest,
) (*pdpb.ScatterRegionResponse, error) {
	l, err := s.leaderOf(req.GetHeader())
	if err != nil {
		return nil, err
	}
	ids := req.GetRegionsId()
	if len(ids) == 0 {
		ids = []uint64{req.GetRegionId()}
	}

	// Retry with the same backoff and default limit as SplitRegions.
	left := ids // the regions not yet scattered
	backoff := minSplitBackoff
	retries := cmp.Or(req.GetRetryLimit(), defaultSplitRetries)
	for {
		l.mu.Lock()
		started, rest := l.balancer.Scatter(l.cluster, req.GetGroup(), left, l.now().UnixMilli())
		l.mu.Unlock()
		l.startOperators(started)
		left = rest
		if len(left) == 0 || retries == 0 || !sleep(ctx, backoff) {
			break
		}
		backoff *= 2
		retries--
	}
	res := &pdpb.ScatterRegionResponse{
		Header:             s.header(),
		FinishedPercentage: uint64(100 * (len(ids) - len(left)) / len(ids)),
	}
	if len(left) == len(ids) {
		res.Header.Error = &pdpb.Error{
			Type: pdpb.ErrorType_UNKNOWN,
			Message: fmt.Sprintf("can't scatter regions %v right now: they are unknown, are missing a leader or "+
				"replicas, or are changing", left),
		}
	}
	return res, nil
}

// GetOperator reports what is being done to a region. The status is SUCCESS if the region has no
// operator.
func (s *Server) GetOperator(_ context.Context, req *pdpb.GetOperatorRequest) (*pdpb.GetOperatorResponse, error) {
	l, err := s.leaderOf(req.GetHeader())
	if err != nil {
		return nil, err
	}
	l.mu.RLock()
	o, running := l.balancer.Operator(req.GetRegionId())
	l.mu.RUnlock()
	res := &pdpb.GetOperatorResponse{Header: s.header(), RegionId: req.GetRegionId()}
	if running {
		res.Status = pdpb.OperatorStatus_RUNNING
		res.Desc = []byte(o.Reason)
	}
	return res, nil
}
