// Wasteful operators: the balancer doesn't start an operator that a later operator would have to
// correct.

package balance

import (
	"slices"

	"tinykv/scheduler/cluster"
)

// isWasteful reports whether an operator from stores.check should not start, for one of two
// reasons:
//
//   - A better target exists but is currently at its limit on incoming replicas. The new replica
//     would soon move again to that store. A target is better if it is farther from the other
//     replicas, or equally far and emptier. An operator that repairs the region doesn't wait for an
//     emptier target.
//   - The operator only evens out bytes or leaders, at the cost of something more important:
//     balanced heat or a leader policy.
func (all *stores) isWasteful(r *cluster.RegionInfo, o *Operator) bool {
	// byKind maps each kind of step to the store that the step names. An element is nil if o has no
	// such step, or if the step has already made its change.
	var byKind [Merge + 1]*store
	for _, step := range o.Steps {
		if !step.changed(r) {
			byKind[step.Kind] = all.get(step.Store)
		}
	}
	from := byKind[Remove]
	to := byKind[AddLearner]
	nextLeader := byKind[TransferLeader]
	leader := all.get(r.Leader.StoreID)
	peers := all.peersOf(r)
	heat := all.heat[r.Region.ID]
	misplacesLeader := nextLeader != nil &&
		(nextLeader.policy < leader.policy || overheats(leader.heat.Read, nextLeader.heat.Read, heat.Read))
	if to == nil { // without a new replica, only a plain transfer can be wasteful
		return from == nil && misplacesLeader
	}

	// crowding is how much of its location the new replica shares with the remaining replicas.
	crowding := shared(to, from, peers)
	// A repair adds a missing replica, replaces a lost replica, or separates two replicas.
	repairs := from == nil || from.lost || crowding < shared(from, from, peers)

	// Look for a better target among the stores that are at their limit on incoming replicas.
	for _, s := range all.saturated {
		if slices.Contains(peers, s) {
			continue
		}
		crowdingThere := shared(s, from, peers)
		const movedBytes = 0 // compare the two loads as they are now
		isEmptier := crowdingThere == crowding && staysFuller(to, s, movedBytes)
		if crowdingThere < crowding || (isEmptier && !repairs) {
			return true
		}
	}
	return !repairs && (misplacesLeader || overheats(from.heat.Write, to.heat.Write, heat.Write))
}
