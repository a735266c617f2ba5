// Scattering: the regions in a group, such as a table, are spread evenly across the stores. All
// stores then share the work for that table, even though it may be a small part of their data.

package balance

import (
	"slices"

	"tinykv/scheduler/cluster"
)

// scatterReason is the operator name that TiKV clients expect. They keep waiting as long as a
// region has such an operator.
const scatterReason = "scatter-region"

// Scatter adds regions to the group and spreads them across the stores. It returns the new
// operators and the ids of the regions that can't currently be scattered. Such a region has no
// leader, is missing replicas or is changing, or its target store has reached its limit on incoming
// replicas.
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

// scatter returns the steps that move a region off stores that have many regions from its group. It
// returns false if that is currently impossible. Replicas choose their targets in the order given
// by ranked.
func (all *stores) scatter(r *cluster.RegionInfo, ranked []rankedPeer, g *groupLoad) (steps []Step, ok bool) {
	peers := all.peersOf(r)
	leader := all.get(r.Leader.StoreID)
	if r.Term == 0 || !leader.responds {
		return nil, false // no leader could execute the steps
	}
	if len(r.Learners) > 0 || len(peers) > all.replicas || all.lacksReplica(peers) {
		return nil, false // a patrol must fix the region's replicas first
	}

	// The steps add all the new replicas, then transfer leadership, and finally remove the old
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
// that can take the replica, it chooses the one with the fewest replicas from the group. peers are
// the region's stores after the moves so far.
func (all *stores) scatterTarget(r *cluster.RegionInfo, from *store, peers []*store, g *groupLoad) (to *store) {
	for _, s := range all.accepting {
		// The source of an earlier move is no longer in peers, but it keeps its replica until the
		// end.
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

// add adds a region's replicas and leader to the counts.
func (g *groupLoad) add(r *cluster.RegionInfo) {
	for _, p := range r.Region.Peers {
		g.replicas[p.StoreID]++
	}
	g.leaders[r.Leader.StoreID]++
}

// bestLeader returns the store among peers that should lead a region. It compares stores first by
// leader policy, then by how many of the group's other regions they lead.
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
		bestLeaves := !slices.Contains(peers, best) // best is the old leader, whose replica is moving
		if bestLeaves || s.policy > best.policy || leadsFewer {
			best = s
		}
	}
	return best
}

// plan applies the effect of the steps to the load.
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
