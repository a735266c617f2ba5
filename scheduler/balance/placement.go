// Placement: what is wrong with the replicas and the leader of a region, and which change is the
// best.

package balance

import (
	"cmp"
	"slices"

	"tinykv/scheduler/cluster"
)

// tolerance is the relative difference between two stores, in load or in leaders, that is left
// alone. Without it, replicas would follow each small change of their sizes.
const tolerance = 0.02

// check looks for something to repair or to improve in the region r. It returns the operator that r
// needs most, or nil. Operators must not undo each other: if nothing else changes in the cluster, a
// time must come when no region needs an operator.
//
// The receiver, named "all", has what the balancer knows about the stores. The argument settled is
// false for a minute after an administrator has changed r by hand.
//
// # Terms
//
// The "load" of a store says how full the store is.
//
// The "closeness" of a store says how much its location (zone and rack) has in common with the
// locations of r's replicas. The function [shared] computes it. A lower closeness is safer. Compute
// it only with the replicas that will stay: leave out a replica that you plan to remove or to move.
//
// A "destination" is a store that can get a new replica of r. All these conditions hold for a
// destination:
//   - The store is in all.accepting.
//   - The store has no replica of r.
//   - The store is receiving few replicas now: its field adding is < all.addLimit.
//
// # The order of the needs
//
// First return nil if r's leader has sent no heartbeat yet (r.Term is 0), or if the leader's store
// doesn't respond. Only a leader can execute an operator.
//
// Otherwise test the five needs below, in order. The first need that r has decides the result, even
// if that result is nil. [stores.operator] builds each operator that adds, promotes, removes or
// moves a replica.
//
// # Need 1: r has a learner
//
// The learner is left from an unfinished operator. If the learner's store is lost, remove the
// learner. Otherwise promote the learner: pass its store to [stores.operator] as the store that
// gets a voter. Do so even if settled is false.
//
// # Need 2: r has more than all.replicas replicas
//
// If settled is false, return nil, even if a replica is on a lost store. Otherwise remove the
// replica on the worst store. To compare two stores, use the first rule in which they differ:
//  1. A lost store is worse than a store that is not lost.
//  2. The store with the higher closeness to the other replicas is worse.
//  3. The store with the higher load is worse.
//
// # Need 3: r lacks a replica
//
// The method lacksReplica says whether r has this need. If there is no destination, return nil.
// Otherwise add a replica on the destination with the lowest closeness, even if settled is false.
// Among destinations with the same closeness, choose the one with the lowest load.
//
// # Need 4: a replica of r can move to a better store
//
// A move takes one replica from its old store to one destination. Every pair of a replica and a
// destination is a possible move. For both stores, compute the closeness to the replicas that don't
// move. A move is allowed only in these three cases:
//   - The old store is lost.
//   - The destination has a lower closeness than the old store.
//   - Both stores have the same closeness, the old store responds, and the old store is fuller than
//     the destination even after the move (staysFuller).
//
// r has this need only if at least one move is allowed. Then find the best of the allowed moves. To
// compare two moves, use the first rule in which they differ:
//  1. A move away from a lost store is better.
//  2. The move with the greater difference (closeness of the old store - closeness of the
//     destination) is better.
//  3. The move with the greater difference (load of the old store - load of the destination) is
//     better.
//
// Make the best move if settled is true, or if the move's old store is lost. Otherwise return nil.
//
// # Need 5: the leader's store leads too many regions
//
// If settled is false, return nil. Otherwise take the stores of the followers that are ready to
// lead, as [stores.operator] defines it. Choose the store that leads the fewest regions. After a
// transfer of the leadership, the present leader's store would lead x regions, and the chosen store
// would lead y regions. If x > (1+tolerance)*y, return an operator with the single step
// TransferLeader. The constant tolerance is 0.02. If x is not that large, or no follower is ready,
// return nil.
//
// Example: the two stores lead 10 and 4 regions now. Then x is 9 and y is 5, so the leadership is
// transferred. With 6 and 4 regions, x and y are both 5, and the result is nil.
func (all *stores) check(r *cluster.RegionInfo, settled bool) *Operator {
	if r.Term == 0 || !all.get(r.Leader.StoreID).responds {
		return nil // there is no leader to execute it
	}
	var peers []*store
	for _, p := range r.Region.Peers {
		s := all.get(p.StoreID)
		if slices.Contains(r.Learners, p.ID) { // an operator has ended early
			if s.lost {
				return all.operator(r, "remove a learner from a lost store", s, nil)
			}
			return all.operator(r, "promote a learner", nil, s)
		}
		peers = append(peers, s)
	}
	if len(peers) > all.replicas {
		if !settled {
			return nil
		}
		return all.operator(r, "remove an extra replica", all.worst(peers), nil)
	}
	if all.lacksReplica(peers) {
		if to := all.bestTarget(peers); to != nil {
			return all.operator(r, "add a missing replica", nil, to)
		}
		return nil
	}
	if from, to, reason := all.bestMove(r, peers); to != nil && (settled || from.lost) {
		return all.operator(r, reason, from, to)
	}
	if !settled {
		return nil
	}
	leader := all.get(r.Leader.StoreID)
	to := all.nextLeader(r, nil)
	if to != nil && float64(leader.leaders-1) > float64(to.leaders+1)*(1+tolerance) {
		return &Operator{RegionID: r.Region.ID, Reason: "balance leaders", Steps: []Step{{TransferLeader, to.id}}}
	}
	return nil
}

// lacksReplica reports whether a region should get another replica. It avoids even numbers: four
// replicas tolerate only one failure, just as three do, and two tolerate none.
func (all *stores) lacksReplica(peers []*store) bool {
	possible := len(peers) // the number of replicas that the region could have
	for _, s := range all.accepting {
		if !slices.Contains(peers, s) {
			possible++
		}
	}
	possible = min(possible, all.replicas)
	largestOdd := possible
	if possible%2 == 0 {
		largestOdd--
	}
	return len(peers) < largestOdd
}

// operator builds an Operator, a list of steps, that adds, promotes, removes or moves one replica
// of the region r. Set its fields RegionID and Reason. The argument reason is free text for the
// log. Then fill its field Steps in three parts, in this order.
//
// Part 1 adds a replica. The argument target is the store that gets a voter, or nil. If
// target != nil, append AddLearner and then Promote for the target store, even if that store
// already has a learner. The operator later skips a step that is done already. A new replica begins
// as a learner, so that a majority of the voters always has the data.
//
// Part 2 moves the leadership, because a leader can't remove itself. The argument source is the
// store that loses its replica, or nil. This part is needed only if source != nil and r's leader is
// on the source store. The following stores can take over the leadership:
//   - The target store, if target != nil.
//   - The store of each follower that is ready to lead. A follower is ready if its store responds,
//     its store is not lost, and its peer id is in neither r.Pending nor r.Down. You need not check
//     whether a follower is a learner.
//
// Among these stores, choose the one that leads the fewest regions, and append TransferLeader for
// it. If no store can take over, return nil.
//
// Part 3 removes a replica. If source != nil, append Remove for the source store.
func (all *stores) operator(r *cluster.RegionInfo, reason string, source, target *store) *Operator {
	o := &Operator{RegionID: r.Region.ID, Reason: reason}
	if target != nil {
		o.Steps = append(o.Steps, Step{AddLearner, target.id}, Step{Promote, target.id})
	}
	if source == nil {
		return o
	}
	if source.id == r.Leader.StoreID {
		leader := all.nextLeader(r, target)
		if leader == nil {
			return nil
		}
		o.Steps = append(o.Steps, Step{TransferLeader, leader.id})
	}
	o.Steps = append(o.Steps, Step{Remove, source.id})
	return o
}

// nextLeader returns the store with the fewest leaders among those that can take over the
// leadership of a region, or nil. The region has no learners. added is nil, or a store that is
// about to get a voter.
func (all *stores) nextLeader(r *cluster.RegionInfo, added *store) *store {
	next := added
	for _, p := range r.Region.Peers {
		s := all.get(p.StoreID)
		canLead := p != r.Leader && s.responds && !s.lost && !slices.Contains(r.Pending, p.ID) &&
			!slices.Contains(r.Down, p.ID)
		if canLead && (next == nil || s.leaders < next.leaders) {
			next = s
		}
	}
	return next
}

// gain is how much a move improves a placement. Two gains are compared field by field, and the
// first field that differs decides.
type gain struct {
	rescued  int     // 1: the replica leaves a lost store
	isolated int     // by how much the result of shared falls for the replica
	balanced float64 // load of the old store minus load of the new one
}

// compare returns a positive number if g is the greater gain.
func (g gain) compare(o gain) int {
	return cmp.Or(cmp.Compare(g.rescued, o.rescued), cmp.Compare(g.isolated, o.isolated),
		cmp.Compare(g.balanced, o.balanced))
}

// bestMove returns the move to a better place with the greatest gain, and a reason for the log. If
// there is no such move, both stores are nil. peers are the stores of the region's replicas. Each
// replica may move to each possible target, not only to the best one.
func (all *stores) bestMove(r *cluster.RegionInfo, peers []*store) (from, to *store, reason string) {
	var best gain
	// Try the move from each store f of the region to each store t that accepts replicas.
	for _, f := range peers {
		for _, t := range all.accepting {
			if t.adding >= all.addLimit || slices.Contains(peers, t) {
				continue
			}
			g := gain{isolated: shared(f, f, peers) - shared(t, f, peers), balanced: f.load() - t.load()}
			why := "balance regions"
			switch {
			case f.lost:
				g.rescued, why = 1, "leave a lost store"
			case g.isolated > 0:
				why = "separate replicas"
			case g.isolated < 0 || !f.responds || !staysFuller(f, t, cost(r)):
				continue
			}
			if to == nil || g.compare(best) > 0 {
				from = f
				to = t
				reason = why
				best = g
			}
		}
	}
	return from, to, reason
}

// staysFuller reports whether the source store (from) still has a greater load than the target
// store (to) after a replica has moved between them. If so, the move makes the sum of
// bytes² / capacity smaller. The argument cost is the region's [cost].
func staysFuller(from, to *store, cost int64) bool {
	return float64(from.bytes-cost)/float64(from.capacity) > float64(to.bytes+cost)/float64(to.capacity)*(1+tolerance)
}

// bestTarget returns the best store for another replica, or nil. A possible target accepts
// replicas, is not among peers, and is receiving fewer than addLimit replicas. The best one shares
// the least of its location with peers; the lower load breaks a tie.
func (all *stores) bestTarget(peers []*store) (best *store) {
	for _, s := range all.accepting {
		if s.adding >= all.addLimit || slices.Contains(peers, s) {
			continue
		}
		if best == nil {
			best = s
			continue
		}
		common := shared(s, nil, peers)
		bestCommon := shared(best, nil, peers)
		if common < bestCommon || (common == bestCommon && s.load() < best.load()) {
			best = s
		}
	}
	return best
}

// worst returns the replica that a region needs least: one on a lost store, or else the one that
// shares most of its location with the others, or else the one on the fullest store.
func (all *stores) worst(peers []*store) *store {
	// A replica's badness is what the region would gain by removing the replica.
	badness := func(s *store) gain {
		g := gain{isolated: shared(s, s, peers), balanced: s.load()}
		if s.lost {
			g.rescued = 1
		}
		return g
	}
	return slices.MaxFunc(peers, func(a, b *store) int { return badness(a).compare(badness(b)) })
}

// shared returns the closeness of the store s: how much of its location s has in common with the
// stores in peers. The store passed as except doesn't count, and neither do lost stores. Each label
// weighs 100 times as much as the next one, so a common zone counts more than any number of common
// racks.
//
// Example: the labels are zone and rack. A peer in the same zone as s adds 100. A peer in the same
// zone and the same rack adds 101. A peer in another zone adds nothing.
func shared(s, except *store, peers []*store) (total int) {
	if len(s.location) == 0 {
		return 0
	}
	for _, p := range peers {
		if p == except || p.lost {
			continue
		}
		weight := 1
		for range s.location {
			weight *= 100
		}
		for i := 0; i < min(len(s.location), len(p.location)) && s.location[i] == p.location[i]; i++ {
			weight /= 100
			total += weight
		}
	}
	return total
}
