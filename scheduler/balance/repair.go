// Repairs: replicas that must leave even though their store is not lost, and operators that can't
// succeed.

package balance

import (
	"maps"
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// failureMemory is how long a failure is remembered. A store on which a learner has failed receives
// no replicas for that long, so that another store is chosen.
const failureMemory = time.Minute

// timeout records that an operator step took too long.
type timeout struct {
	step Step
	at   int64
}

// doubt records that a peer has not responded to one leader for DownAfter. The peer may still be
// healthy: perhaps only the link between the two stores is broken.
type doubt struct {
	leader uint64 // that leader's store
	at     int64  // when the doubt began
}

// isFailing reports whether a step can't rely on a store because it is silent, stuck or removed.
// Silence is measured only from when this balancer started.
func (b *Balancer) isFailing(c *cluster.Cluster, storeID uint64, now int64) bool {
	info, _ := c.Store(storeID) // an unknown store has been silent since the start
	isSilent := b.silence(&info, now) >= disconnectedAfter
	return isSilent || info.Stats.IsStuck() || info.Store.State == cluster.Tombstone
}

// downFor returns how long a peer has gone without responding to its leader.
func downFor(r *cluster.RegionInfo, p region.Peer, now int64) time.Duration {
	if r.DownSince == 0 || !slices.Contains(r.Down, p.ID) {
		return 0
	}
	return time.Duration(now-r.DownSince) * time.Millisecond
}

// isHopeless reports whether r's replica on a store won't get the data or a vote soon. The replica
// need not exist yet.
func (b *Balancer) isHopeless(c *cluster.Cluster, r *cluster.RegionInfo, storeID uint64, now int64) bool {
	info, _ := c.Store(storeID)
	peer, _ := r.Region.PeerOn(storeID)
	if b.isFailing(c, storeID, now) || info.Stats.IsOutOfSpace() {
		return true
	}
	return isRetired(c, peer) || downFor(r, peer, now) >= disconnectedAfter
}

// hasEnded reports whether an operator must end (B2 in doc.go): something else has changed its
// region, its step is taking too long, or it can't succeed. If the step has missed its deadline,
// hasEnded also records that in b.timeouts.
func (b *Balancer) hasEnded(c *cluster.Cluster, o *Operator, now int64) bool {
	r, known := c.RegionByID(o.RegionID)
	if !known {
		return true
	}
	if now > o.deadline && !o.Steps[0].done(&r) {
		b.timeouts[o.RegionID] = timeout{o.Steps[0], now}
	}
	if o.isVoid(&r, now) || o.hasLostTarget(c) {
		return true
	}
	for _, step := range o.Steps {
		if step.Kind == Promote && b.isHopeless(c, &r, step.Store, now) {
			return true
		}
		if step.Kind == TransferLeader && b.isFailing(c, step.Store, now) {
			return true
		}
	}
	return false
}

// forgetFailures deletes failure records older than failureMemory.
func (b *Balancer) forgetFailures(now int64) {
	before := now - failureMemory.Milliseconds()
	maps.DeleteFunc(b.timeouts, func(_ uint64, t timeout) bool { return t.at <= before })
	maps.DeleteFunc(b.doubts, func(_ uint64, d doubt) bool { return d.at <= before })
	maps.DeleteFunc(b.avoided, func(_ uint64, at int64) bool { return at <= before })
}

// repair returns the operator for a region with a replica that must leave, or nil.
func (b *Balancer) repair(c *cluster.Cluster, all *stores, r *cluster.RegionInfo, settled bool, now int64) *Operator {
	if r.Term == 0 || !all.get(r.Leader.StoreID).responds {
		return nil // no leader could execute an operator
	}
	ranked := b.rank(c, r, now)

	// If a region has too many replicas, a broken one is removed first, as in PD. Removing a
	// working one would leave the region able to survive one fewer failure.
	hasExtraVoter := len(r.Region.Peers) > all.replicas && len(r.Learners) == 0
	if worst := ranked[0]; hasExtraVoter && settled && worst.damage != intact {
		return all.operator(r, "remove a broken extra replica", all.get(worst.StoreID), nil)
	}
	for _, next := range ranked {
		p := next.Peer
		s := all.get(p.StoreID)
		reason := b.whyLeave(c, all, r, p, now)
		if reason == "" || s.lost { // stores.check moves replicas off a lost store
			continue
		}

		// A learner is simply removed, and its store receives no replicas for a while.
		if slices.Contains(r.Learners, p.ID) {
			b.avoided[s.id] = now
			return all.operator(r, reason, s, nil)
		}

		// The best repair is a move to another store.
		o := all.checkAsIfLost(r, s, settled)
		if o != nil && slices.Contains(o.Steps, Step{Remove, s.id}) {
			o.Reason = reason
			return o
		}

		// If there is no other store, the replica must be removed first and then re-added on the
		// same store. This is the exception to B4 (doc.go).
		if !b.canReplaceInPlace(c, all, r, s, now) {
			continue
		}
		if b.failsSecondLeader(r, p) || isRetired(c, p) {
			return all.operator(r, reason, s, nil)
		}

		// Perhaps only the link to this leader is broken. If so, the replica is healthy, and the
		// region will need it as soon as this leader fails, so have another leader try to reach it
		// first.
		if others := all.successors(r); len(others) > 0 {
			b.doubts[p.ID] = doubt{r.Leader.StoreID, now}
			return transfer(r, "try an unresponsive replica with another leader", others[0])
		}
	}
	return nil
}

// checkAsIfLost returns the operator that r would need if store s were lost. s must not actually be
// lost.
func (all *stores) checkAsIfLost(r *cluster.RegionInfo, s *store, settled bool) *Operator {
	s.lost = true
	defer func() { s.lost = false }()
	return all.checkCandidates(r, settled)
}

// canReplaceInPlace reports whether s is the only store that could take a new replica of r, and
// whether r can safely lose its current replica on s.
func (b *Balancer) canReplaceInPlace(c *cluster.Cluster, all *stores, r *cluster.RegionInfo, s *store, now int64) bool {
	isOnlyPlace := s.accepts && !all.hasRoomFor(r)
	return isOnlyPlace && len(r.Learners) == 0 && b.isSafe(c, r, Step{Remove, s.id}, now)
}

// failsSecondLeader reports whether a peer has responded to neither an earlier leader nor the
// current one. If so, the fault is probably in the peer rather than in a single link.
func (b *Balancer) failsSecondLeader(r *cluster.RegionInfo, p region.Peer) bool {
	d, doubted := b.doubts[p.ID]
	return doubted && d.leader != r.Leader.StoreID && slices.Contains(r.Down, p.ID)
}

// isRetired reports whether a peer's store says that the peer will never work again.
func isRetired(c *cluster.Cluster, p region.Peer) bool {
	info, _ := c.Store(p.StoreID)
	return slices.Contains(info.Stats.Retired, p.ID)
}

// whyLeave returns the reason a replica must leave its store, or "".
func (b *Balancer) whyLeave(c *cluster.Cluster, all *stores, r *cluster.RegionInfo, p region.Peer, now int64) string {
	switch {
	case slices.Contains(r.Learners, p.ID):
		t, ok := b.timeouts[r.Region.ID]
		timedOut := ok && t.step == Step{AddLearner, p.StoreID}
		if b.isHopeless(c, r, p.StoreID, now) || (timedOut && all.hasRoomFor(r)) {
			return "remove a learner that isn't catching up"
		}
	case isRetired(c, p):
		return "replace a replica that contradicts its leader"
	case downFor(r, p, now) >= b.opts.DownAfter || b.failsSecondLeader(r, p):
		return "replace an unresponsive replica"
	case all.get(p.StoreID).outOfSpace:
		return "leave a full store"
	}
	return ""
}

// hasRoomFor reports whether any store without a replica of the region can accept one.
func (all *stores) hasRoomFor(r *cluster.RegionInfo) bool {
	for _, s := range all.accepting {
		if _, has := r.Region.PeerOn(s.id); !has {
			return true
		}
	}
	return false
}
