// Moving peers between stores. The scheduler's real balancer plans the moves. In this file, an
// operator is the balancer's plan for one region, as in PD, and an order is the next step of that
// plan.

package sim

import (
	"slices"

	"tinykv/scheduler/balance"
)

// orderMove asks the balancer to move one of a region's peers to another store, as an administrator
// would. The balancer may refuse.
func (c *Cluster) orderMove(regionID uint64) {
	s := &c.scheduler
	known, ok := s.RegionByID(regionID)
	free := slices.DeleteFunc(slices.Clone(c.processes), func(p *process) bool {
		_, has := known.Region.PeerOn(p.id)
		return has
	})
	if !ok || len(free) == 0 { // free holds the stores with no peer in the region
		return
	}
	from := choose(c, known.Region.Peers...).StoreID
	to := choose(c, free...).id
	_, _ = s.balancer.MoveReplica(s.Cluster, regionID, from, to, s.balancerMillis())
	c.sendOrder(regionID)
}

// patrol has the balancer start operators and resend orders that produced no result.
func (c *Cluster) patrol() {
	s := &c.scheduler
	if !c.faults || c.opts.ExtraStores == 0 {
		return
	}
	if s.patrols {
		for _, o := range s.balancer.Patrol(s.Cluster, s.balancerMillis()) {
			c.cover("operator of a patrol")
			c.sendOrder(o.RegionID)
		}
	}
	for _, id := range s.balancer.Overdue(s.balancerMillis()) {
		c.sendOrder(id)
	}
	c.at(c.now+3*tick, event{kind: evPatrol})
}

// sendOrder turns the next step of a region's operator into a decision, so a replay doesn't need a
// balancer and a trace shows each step.
func (c *Cluster) sendOrder(regionID uint64) {
	s := &c.scheduler
	if !c.faults || c.replaying {
		return
	}
	step, ok := s.balancer.Order(s.Cluster, regionID, s.balancerMillis())
	if !ok {
		return
	}
	known, _ := s.RegionByID(regionID)
	o, _ := s.balancer.Operator(regionID)
	leader := c.process(known.Leader.StoreID).replica(regionID)
	if leader.view.Region.Epoch != known.Region.Epoch {
		return // the order is for the epoch the scheduler knows, but the leader has a different one
	}
	peer, _ := known.Region.PeerOn(step.Store)
	switch voter, joint := o.Replaced(&known); { // joint: a learner replaces voter in one change
	case joint:
		c.replaceVoter(leader, voter.StoreID, step.Store)
	case step.Kind == balance.AddLearner:
		c.changePeer(leader, "learner", c.newPeer(step.Store))
	case step.Kind == balance.Promote:
		c.changePeer(leader, "add", peer)
	case o.Demotes(&known):
		c.changePeer(leader, "learner", peer)
	case step.Kind == balance.Remove:
		c.cover("peer moved")
		c.changePeer(leader, "remove", peer)
	case step.Kind == balance.TransferLeader:
		c.do(Decision{Verb: VerbTransferLeader, Region: regionID, Store: leader.p.id, To: step.Store})
	case step.Kind == balance.Merge:
		c.do(Decision{Verb: VerbMerge, Region: regionID, Store: leader.p.id, Value: o.Target.ID})
	}
}

// replaceVoter asks the leader to replace the voter on store from with the learner on store to. The
// joint configuration is short-lived, so random crashes would rarely hit it. Half the time,
// therefore, replaceVoter first schedules a crash of the leader or a random store.
func (c *Cluster) replaceVoter(leader *replicaState, from, to uint64) {
	switch c.rnd.IntN(4) {
	case 0:
		c.crashAt(leader.p, choose(c, "WriteLog", "WriteData", "Send"))
	case 1:
		c.crashDuringChange()
	}
	c.do(Decision{Verb: VerbReplaceVoter, Region: leader.id, Store: leader.p.id, Value: from, To: to})
}
