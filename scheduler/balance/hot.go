// Hot regions: the balancer spreads their heat (traffic in bytes per second) across the stores.
// Every replica does work for a write, so this file spreads writes by moving replicas. The leader's
// extra work per write is spread by evening out leader counts. Only the leader does work for a
// read, so a leadership transfer is often enough to spread reads.

package balance

import (
	"slices"

	"tinykv/scheduler/cluster"
)

const (
	// hotTolerance is the relative difference in heat that is tolerated. It is much larger than the
	// tolerance for bytes, because traffic varies much more than sizes do.
	hotTolerance = 0.2
	// patrolHotRegions is the number of hot regions examined per patrol.
	patrolHotRegions = 20
)

// relieves reports whether a region is worth moving. The arguments are the heat of the source
// store, the target store and the region, in that order. The target's heat after the move must be
// clearly below the source's heat before it. So a region that makes its store hot by itself doesn't
// move: it would make any other store just as hot.
func relieves(from, to, moved int64) bool {
	return moved > 0 && float64(to+moved)*(1+hotTolerance) < float64(from)
}

// overheats reports whether a move makes two stores' heat less even. It takes the same arguments as
// relieves.
func overheats(from, to, moved int64) bool { return moved > 0 && to+moved > from }

// spreadHeat returns an operator that moves a hot region's work to a cooler store, or nil.
func (all *stores) spreadHeat(r *cluster.RegionInfo) *Operator {
	if !all.isHealthy(r) {
		return nil
	}
	if o := all.spreadWrites(r); o != nil {
		return o
	}
	return all.spreadReads(r)
}

// spreadWrites returns an operator that moves a replica of r, or nil. Among the allowed moves, it
// picks the one between the two stores whose write traffic differs most.
func (all *stores) spreadWrites(r *cluster.RegionInfo) *Operator {
	var from, to *store
	peers := all.peersOf(r)
	heat := all.heat[r.Region.ID]
	for _, source := range peers {
		if source.policy == cluster.GrantLeaders {
			continue // an administrator wants this store to lead, so its replica stays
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

// spreadReads returns an operator that transfers leadership to the follower whose store has the
// fewest reads. If no follower is cool enough, the operator moves the leader's replica, along with
// leadership, to another store. If no store is cool enough, spreadReads returns nil.
func (all *stores) spreadReads(r *cluster.RegionInfo) *Operator {
	const reason = "spread hot reads"
	var to *store
	from := all.get(r.Leader.StoreID)
	peers := all.peersOf(r)
	heat := all.heat[r.Region.ID]
	isBestSoFar := func(t *store) bool {
		return relieves(from.heat.Read, t.heat.Read, heat.Read) && (to == nil || t.heat.Read < to.heat.Read)
	}

	for _, t := range all.successors(r) {
		if isBestSoFar(t) {
			to = t
		}
	}
	if to != nil {
		return transfer(r, reason, to)
	}

	// A new replica also brings the region's writes to its store.
	for _, t := range all.accepting {
		mayLead := t.policy >= from.policy
		tooManyWrites := overheats(from.heat.Write, t.heat.Write, heat.Write)
		if !mayLead || tooManyWrites {
			continue
		}
		if isBestSoFar(t) && all.canReplace(from, t, peers) {
			to = t
		}
	}
	if to == nil {
		return nil
	}
	steps := []Step{{AddLearner, to.id}, {Promote, to.id}, {TransferLeader, to.id}, {Remove, from.id}}
	return &Operator{RegionID: r.Region.ID, Reason: reason, Steps: steps}
}

// canReplace reports whether a replica can move to a store now and would be at least as far from
// the other replicas as before.
func (all *stores) canReplace(from, to *store, peers []*store) bool {
	if to.adding >= all.addLimit || slices.Contains(peers, to) {
		return false
	}
	sharedAfter := shared(to, from, peers)
	sharedBefore := shared(from, from, peers)
	return sharedAfter <= sharedBefore
}
