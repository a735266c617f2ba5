// Placement: what is wrong with a region's replicas and leader, and which change is best.

package balance

import (
	"cmp"
	"slices"

	"tinykv/scheduler/cluster"
)

// tolerance is the relative difference in load or leader count between two stores that is left
// uncorrected. Without it, replicas would move after every small change in size. Differences are
// relative to the receiving store. Loads are compared as they would be after the move. For leaders,
// the region itself isn't counted on either store, so 2 leaders versus 0 justifies a transfer.
const tolerance = 0.02

// check returns the operator that region r needs most, or nil. Operators never undo each other: a
// cluster that doesn't change comes to rest. The result is nil unless r's leader has reported
// (r.Term is not 0) and the leader's store is responding.
//
// A region has the following needs, most urgent first. If a need can't be met now, no operator is
// returned for the later needs either.
//   - No learner remains. A learner becomes a voter, unless its store is lost.
//   - r has neither more than all.replicas replicas nor too few ([stores.lacksReplica]).
//   - No possible move of a single replica improves the placement.
//   - No leadership transfer evens out the stores' leader counts, beyond [tolerance].
//
// A placement is judged first by its replicas on lost stores, then by the replicas' closeness
// ([shared]), and finally by the stores' loads ([staysFuller]). Each addition, removal and move is
// the best by these criteria, in that order. For a move, the last criterion is the difference in
// load between its two stores. Load alone is no reason to move a replica off a store that isn't
// responding. New replicas go only to all.accepting, subject to all.addLimit. check need not rank
// replicas by health: the caller removes an extra replica that is silent, Down or Pending, and
// reassigns a move's target to a less healthy replica that needs it.
//
// If settled is false (for example, after an administrator has changed r), check only handles a
// learner, adds a missing replica, or moves a replica off a lost store.
func (all *stores) check(r *cluster.RegionInfo, settled bool) *Operator {
	if r.Term == 0 || !all.get(r.Leader.StoreID).responds {
		return nil // there is no leader to execute it
	}
	var peers []*store
	for _, p := range r.Region.Peers {
		s := all.get(p.StoreID)
		if slices.Contains(r.Learners, p.ID) { // an operator ended early
			if s.lost {
				return all.operator(r, "remove a learner from a drained or lost store", s, nil)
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
	if to != nil && float64(leader.leaders-1) > float64(to.leaders)*(1+tolerance) {
		return &Operator{RegionID: r.Region.ID, Reason: "balance leaders", Steps: []Step{{TransferLeader, to.id}}}
	}
	return nil
}

// lacksReplica reports whether a region should get another replica. It avoids even numbers: four
// replicas tolerate only one failure, just as three do, and two tolerate none.
func (all *stores) lacksReplica(peers []*store) bool {
	possible := len(peers) // how many replicas the region could have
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

// operator returns an [Operator] that leaves region r with a voter on target and no replica on
// source. Either store may be nil, and target may already have a learner: a [Step] that is already
// done is skipped. reason is free-form text for the log.
//
// No step gives a vote to a replica without data or reduces the number of voters earlier than
// necessary. Leadership moves only if it must, and then to the store with the fewest leaders among
// those that can take over. These include target. A follower can take over if its store is
// responding and is not lost, and r reports it as neither Pending nor Down. If no store can take
// over, the result is nil.
func (all *stores) operator(r *cluster.RegionInfo, reason string, source, target *store) *Operator {
	o := &Operator{RegionID: r.Region.ID, Reason: reason}
	if target != nil {
		// A voter without data would increase the quorum size before it could acknowledge anything.
		// The source stays until the end, so the region never has fewer copies than before.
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

// nextLeader returns the store with the fewest leaders among those that can take over leadership of
// a region, or nil. It assumes that the region has no learners. added is either nil or a store that
// is about to get a voter.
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

// gain is how much a move improves a placement. Gains are compared field by field, and the first
// field that differs determines the result.
type gain struct {
	rescued  int     // 1 if the replica leaves a lost store
	isolated int     // how much the replica's shared value decreases
	balanced float64 // the old store's load minus the new store's
}

// compare returns a positive number if g is the greater gain.
func (g gain) compare(o gain) int {
	return cmp.Or(cmp.Compare(g.rescued, o.rescued), cmp.Compare(g.isolated, o.isolated),
		cmp.Compare(g.balanced, o.balanced))
}

// bestMove returns the move with the greatest gain among those that improve the placement, and a
// reason for the log. If there is no such move, both stores are nil. peers are the stores holding
// the region's replicas. Any replica may move to any possible target, not just the best one.
func (all *stores) bestMove(r *cluster.RegionInfo, peers []*store) (from, to *store, reason string) {
	var best gain
	// Try moving from each of the region's stores f to each store t that accepts replicas.
	for _, f := range peers {
		for _, t := range all.accepting {
			if t.adding >= all.addLimit || slices.Contains(peers, t) {
				continue
			}
			g := gain{isolated: shared(f, f, peers) - shared(t, f, peers), balanced: f.load() - t.load()}
			why := "balance regions"
			switch {
			case f.lost:
				g.rescued, why = 1, "leave a drained or lost store"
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

// staysFuller reports whether the source store (from) would still have a higher load than the
// target store (to) after a replica moved between them. If so, the move reduces the sum of bytes² /
// capacity. cost is the region's [cost].
func staysFuller(from, to *store, cost int64) bool {
	return float64(from.bytes-cost)/float64(from.capacity) > float64(to.bytes+cost)/float64(to.capacity)*(1+tolerance)
}

// bestTarget returns the best store for an additional replica, or nil. To qualify, a store must
// accept replicas, not be among peers, and be receiving fewer than addLimit replicas. The best one
// shares the least of its location with peers; ties go to the lower load.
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
// shares the most of its location with the others, or else the one on the fullest store.
func (all *stores) worst(peers []*store) *store {
	// A replica's badness is what the region would gain by removing it.
	badness := func(s *store) gain {
		g := gain{isolated: shared(s, s, peers), balanced: s.load()}
		if s.lost {
			g.rescued = 1
		}
		return g
	}
	return slices.MaxFunc(peers, func(a, b *store) int { return badness(a).compare(badness(b)) })
}

// shared returns the closeness of store s: how much of its location it has in common with the
// stores in peers. The store passed as except doesn't count, and neither do lost stores. Each label
// has 100 times the weight of the next, so a shared zone outweighs any number of shared racks.
//
// For example, suppose the labels are zone and rack. A peer in the same zone as s adds 100. A peer
// in the same zone and rack adds 101. A peer in another zone adds nothing.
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
