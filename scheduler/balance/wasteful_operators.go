// Wasted work: operators that another one would have to correct.

package balance

import (
	"slices"

	"tinykv/scheduler/cluster"
)

// isWasteful reports whether an operator that check returned should not start, for one of two
// reasons:
//
//   - Its replica would soon move on to a better store, which is at its limit of incoming replicas
//     now. A repair waits for a better location, but not for an emptier disk.
//   - It only evens out bytes or leaders, at the cost of something more important: even heat, or a
//     leader policy.
func (all *stores) isWasteful(r *cluster.RegionInfo, o *Operator) bool {
	// The store of each kind of step that has yet to change the region.
	var byKind [Merge + 1]*store
	for _, step := range o.Steps {
		if !step.changed(r) {
			byKind[step.Kind] = all.get(step.Store)
		}
	}
	from := byKind[Remove]
	to := byKind[AddLearner]
	next := byKind[TransferLeader]
	leader := all.get(r.Leader.StoreID)
	peers := all.peersOf(r)
	heat := all.heat[r.Region.ID]
	misplacesLeader := next != nil &&
		(next.policy < leader.policy || overheats(leader.heat.Read, next.heat.Read, heat.Read))
	if to == nil { // without a new replica, only a plain transfer can be wasteful
		return from == nil && misplacesLeader
	}

	crowding := shared(to, from, peers)
	repairs := from == nil || from.lost || crowding < shared(from, from, peers)
	for _, s := range all.saturated {
		if slices.Contains(peers, s) {
			continue
		}
		crowdingThere := shared(s, from, peers)
		isEmptier := crowdingThere == crowding && staysFuller(to, s, 0)
		if crowdingThere < crowding || (isEmptier && !repairs) {
			return true
		}
	}
	return !repairs && (misplacesLeader || overheats(from.heat.Write, to.heat.Write, heat.Write))
}
