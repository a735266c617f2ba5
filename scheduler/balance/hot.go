// Hot regions: writes are work for all replicas, so replicas move. Reads are work for the leader,
// so a transfer is often enough.

package balance

import (
	"slices"

	"tinykv/scheduler/cluster"
)

const (
	// hotTolerance is the difference in heat that is left alone. Flows vary much more than sizes
	// do.
	hotTolerance = 0.2
	// patrolHotRegions is how many hot regions one patrol looks at.
	patrolHotRegions = 20
)

// relieves reports whether the target's heat after a move (to+moved) is clearly below the source's
// heat before it (from). A region that alone makes its store hot stays: it would make any other
// store as hot.
func relieves(from, to, moved int64) bool {
	return moved > 0 && float64(to+moved)*(1+hotTolerance) < float64(from)
}

// overheats reports whether a move makes the heat of two stores less even.
func overheats(from, to, moved int64) bool { return moved > 0 && to+moved > from }

// spreadHeat returns an operator that moves the work for a hot region to a cooler store, or nil.
func (all *stores) spreadHeat(r *cluster.RegionInfo) *Operator {
	if !all.isHealthy(r) {
		return nil
	}
	if o := all.spreadWrites(r); o != nil {
		return o
	}
	return all.spreadReads(r)
}

// spreadWrites moves a replica between the two stores whose writes differ most.
func (all *stores) spreadWrites(r *cluster.RegionInfo) *Operator {
	var from, to *store
	peers := all.peersOf(r)
	heat := all.heat[r.Region.ID]
	for _, source := range peers {
		if source.policy == cluster.GrantLeaders {
			continue
		}
		for _, target := range all.accepting {
			if !relieves(source.heat.Write, target.heat.Write, heat.Write) {
				continue
			}
			difference := source.heat.Write - target.heat.Write
			isLargest := to == nil || difference > from.heat.Write-to.heat.Write
			if isLargest && all.canReplace(source, target, peers) {
				from, to = source, target
			}
		}
	}
	if to == nil {
		return nil
	}
	return all.operator(r, "spread hot writes", from, to)
}

// spreadReads transfers the leadership to the follower with the fewest reads. If no follower is
// cool enough, the leader moves to another store.
func (all *stores) spreadReads(r *cluster.RegionInfo) *Operator {
	const reason = "spread hot reads"
	var to *store
	from := all.get(r.Leader.StoreID)
	peers := all.peersOf(r)
	heat := all.heat[r.Region.ID]
	isBest := func(t *store) bool {
		return relieves(from.heat.Read, t.heat.Read, heat.Read) && (to == nil || t.heat.Read < to.heat.Read)
	}
	for _, t := range all.successors(r) {
		if isBest(t) {
			to = t
		}
	}
	if to != nil {
		return transfer(r, reason, to)
	}
	for _, t := range all.accepting {
		mayLead := t.policy >= from.policy
		tooManyWrites := overheats(from.heat.Write, t.heat.Write, heat.Write)
		if isBest(t) && mayLead && !tooManyWrites && all.canReplace(from, t, peers) {
			to = t
		}
	}
	if to == nil {
		return nil
	}
	steps := []Step{{AddLearner, to.id}, {Promote, to.id}, {TransferLeader, to.id}, {Remove, from.id}}
	return &Operator{RegionID: r.Region.ID, Reason: reason, Steps: steps}
}

// canReplace reports whether a replica can move to a store now, and would be at least as far from
// the other replicas as before.
func (all *stores) canReplace(from, to *store, peers []*store) bool {
	return to.adding < all.addLimit && !slices.Contains(peers, to) &&
		shared(to, from, peers) <= shared(from, from, peers)
}
