// Scattering: the regions of a group, such as a table, are spread evenly over the stores. Then all
// stores share the work on that table, although it may be a small part of their data.

package balance

import (
	"slices"

	"tinykv/scheduler/cluster"
)

// scatterReason is the operator name that TiKV's clients expect. They wait as long as a region has
// such an operator.
const scatterReason = "scatter-region"

// Scatter adds regions to the group and spreads them over the stores. It returns the new operators,
// and the ids of the regions that can't be scattered at present. Such a region has no leader, lacks
// replicas or is changing, or its target store has reached its limit of incoming replicas.
func (b *Balancer) Scatter(
	c *cluster.Cluster, group string, ids []uint64, now int64,
) (started []Operator, left []uint64) {
	if b.groups[group] == nil {
		b.groups[group] = map[uint64]bool{}
	}
	for _, id := range ids {
		b.groups[group][id] = true
	}

	// Count the group's replicas and leaders on each store, as if all running operators were done.
	g := groupLoad{replicas: map[uint64]int{}, leaders: map[uint64]int{}}
	for id := range b.groups[group] {
		r, known := c.RegionByID(id)
		if !known {
			delete(b.groups[group], id) // it was merged
			continue
		}
		g.add(&r)
		if o := b.running[id]; o != nil {
			g.plan(&r, o.Steps)
		}
	}

	all := b.survey(c, now)
	for _, id := range ids {
		r, known := c.RegionByID(id)
		if !known || b.isBusy(id) {
			left = append(left, id)
			continue
		}
		steps, ok := all.scatter(&r, b.rank(c, &r, now), &g)
		if !ok {
			left = append(left, id)
			continue
		}
		started = b.start(started, all, &r, &Operator{RegionID: id, Reason: scatterReason, Steps: steps}, now)
		g.plan(&r, steps)
	}
	return started, left
}

// scatter returns the steps that move a region away from stores that have many regions of its
// group. It returns false if that is impossible at present. The replicas choose their targets in
// the order of ranked.
func (all *stores) scatter(r *cluster.RegionInfo, ranked []rankedPeer, g *groupLoad) (steps []Step, ok bool) {
	peers := all.peersOf(r)
	leader := all.get(r.Leader.StoreID)
	if r.Term == 0 || !leader.responds {
		return nil, false // no leader could execute the steps
	}
	if len(r.Learners) > 0 || len(peers) > all.replicas || all.lacksReplica(peers) {
		return nil, false // a patrol must first correct the region's replicas
	}

	// The steps add all new replicas, then transfer the leadership, and then remove the old
	// replicas.
	var removals []Step
	for _, p := range ranked {
		from := all.get(p.StoreID)
		to := all.scatterTarget(r, from, peers, g)
		// With a difference of only 1, a move would merely swap the two counts.
		if to == nil || g.replicas[from.id] < g.replicas[to.id]+2 {
			continue
		}
		if to.adding >= all.addLimit {
			return nil, false
		}
		peers[slices.Index(peers, from)] = to
		steps = append(steps, Step{AddLearner, to.id}, Step{Promote, to.id})
		removals = append(removals, Step{Remove, from.id})
	}
	if next := g.bestLeader(leader, peers); next != leader {
		steps = append(steps, Step{TransferLeader, next.id})
	}
	return append(steps, removals...), true
}

// scatterTarget returns a target for r's replica on the source store (from), or nil. Of the stores
// that can take the replica, it chooses the store with the fewest replicas of the group. peers are
// the region's stores after the moves so far.
func (all *stores) scatterTarget(r *cluster.RegionInfo, from *store, peers []*store, g *groupLoad) (to *store) {
	for _, s := range all.accepting {
		// The source of an earlier move is no longer in peers, but keeps its replica until the end.
		if _, has := r.Region.PeerOn(s.id); has || slices.Contains(peers, s) {
			continue
		}
		keepsIsolation := shared(s, from, peers) <= shared(from, from, peers)
		if keepsIsolation && (to == nil || g.replicas[s.id] < g.replicas[to.id]) {
			to = s
		}
	}
	return to
}

// groupLoad counts a group's replicas and leaders on each store.
type groupLoad struct{ replicas, leaders map[uint64]int }

// add counts the replicas and the leader of one more region.
func (g *groupLoad) add(r *cluster.RegionInfo) {
	for _, p := range r.Region.Peers {
		g.replicas[p.StoreID]++
	}
	g.leaders[r.Leader.StoreID]++
}

// bestLeader returns the store among peers that should lead a region. The leader policy decides
// first, and then the number of the group's other regions that the store leads.
func (g *groupLoad) bestLeader(leader *store, peers []*store) *store {
	othersLed := func(s *store) int { // this region doesn't count
		if s == leader {
			return g.leaders[s.id] - 1
		}
		return g.leaders[s.id]
	}
	best := leader
	for _, s := range peers {
		if !s.responds || s.lost {
			continue
		}
		leadsFewer := s.policy == best.policy && othersLed(s) < othersLed(best)
		bestLeaves := !slices.Contains(peers, best) // best is the old leader, whose replica moves away
		if bestLeaves || s.policy > best.policy || leadsFewer {
			best = s
		}
	}
	return best
}

// plan changes the load as the steps will.
func (g *groupLoad) plan(r *cluster.RegionInfo, steps []Step) {
	leader := r.Leader.StoreID
	for _, step := range steps {
		_, has := r.Region.PeerOn(step.Store)
		switch {
		case step.Kind == AddLearner && !has:
			g.replicas[step.Store]++
		case step.Kind == Remove && has:
			g.replicas[step.Store]--
		case step.Kind == TransferLeader:
			g.leaders[leader]--
			g.leaders[step.Store]++
			leader = step.Store
		}
	}
}
