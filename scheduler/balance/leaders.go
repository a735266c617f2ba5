// Exceptions to the rule that all stores lead the same number of regions. Leaders move off a store
// whose disk is in trouble. An administrator can evict leaders from a store, grant leaders to a
// store, or scatter the leaders in a range.

package balance

import (
	"maps"
	"math"
	"slices"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// evictedLeaders is added to the leader count of a store that should have no leaders, so that the
// store is always the last choice.
const evictedLeaders = 1 << 30

// leaderPolicy returns the policy that the balancer follows for a store. Among a region's stores,
// one with the highest policy value should lead.
//
// A store whose disk is in trouble gets a value below EvictLeaders, the lowest value an
// administrator can set. The worse the trouble, the lower the value. Such a store therefore leads
// no region that another store can lead.
func leaderPolicy(info *cluster.StoreInfo) cluster.LeaderPolicy {
	if trouble := info.Stats.DiskTrouble(); trouble != cluster.DiskWorks {
		return cluster.EvictLeaders - cluster.LeaderPolicy(trouble)
	}
	return info.Store.Leaders
}

// waitsForBadDisk reports whether o is waiting for a leader whose disk is in trouble to send a
// snapshot to a learner, even though a better store could lead. The snapshot would never arrive if
// the leader had to read it from a corrupt file. o may be nil.
func (all *stores) waitsForBadDisk(r *cluster.RegionInfo, o *Operator) bool {
	if o == nil || o.Steps[0].Kind != AddLearner {
		return false
	}
	hasBadDisk := all.get(r.Leader.StoreID).policy < cluster.EvictLeaders // see leaderPolicy
	return hasBadDisk && all.followPolicy(r) != nil
}

// followPolicy returns the transfer required by the leader policies of a region's stores, or nil.
func (all *stores) followPolicy(r *cluster.RegionInfo) *Operator {
	if !all.hasPolicy {
		return nil
	}
	leader := all.get(r.Leader.StoreID)
	to := leader
	for _, s := range all.successors(r) {
		// Load only breaks ties between followers.
		winsTie := to != leader && s.policy == to.policy && s.takesLeaderBefore(to)
		if s.policy > to.policy || winsTie {
			to = s
		}
	}
	switch {
	case to == leader:
		return nil
	case leader.policy < cluster.EvictLeaders:
		return transfer(r, "leave an unhealthy disk", to)
	case leader.policy == cluster.EvictLeaders:
		return transfer(r, "evict a leader", to)
	default:
		return transfer(r, "grant a leader", to)
	}
}

// resumeTransfers starts the leader policy transfers that earlier patrols had to postpone, as far
// as the limits allow. The next patrol of these regions may be many seconds away.
func (b *Balancer) resumeTransfers(c *cluster.Cluster, all *stores, now int64) (started []Operator) {
	for _, id := range slices.Sorted(maps.Keys(b.leaving)) {
		var o *Operator
		r, known := c.RegionByID(id)
		if known && !b.isBusy(id) {
			o = all.followPolicy(&r)
		}
		mustWait := o != nil && all.limitTransfers(&r, o) == nil
		if !mustWait {
			delete(b.leaving, id)
			started = b.start(started, all, &r, o, now)
		}
	}
	return started
}

// takesLeaderBefore reports whether s is a better transfer target than another store with the same
// policy: either only s can take a leader now, or s leads fewer regions.
func (s *store) takesLeaderBefore(other *store) bool {
	isFree := s.transfersTo < maxTransfersTo
	otherIsFree := other.transfersTo < maxTransfersTo
	if isFree != otherIsFree {
		return isFree
	}
	return s.leaders < other.leaders
}

// successors returns the stores that can take over leadership of a region now without violating a
// leader policy.
func (all *stores) successors(r *cluster.RegionInfo) (found []*store) {
	leader := all.get(r.Leader.StoreID)
	if r.Term == 0 || !leader.responds {
		return nil
	}
	for _, p := range r.Region.Peers {
		s := all.get(p.StoreID)
		if s == leader || s.policy < leader.policy {
			continue
		}
		if all.isHealthyVoter(r, p) {
			found = append(found, s)
		}
	}
	return found
}

func (all *stores) isHealthyVoter(r *cluster.RegionInfo, p region.Peer) bool {
	s := all.get(p.StoreID)
	storeWorks := s.responds && !s.lost
	return storeWorks && isVoter(r, p) && keepsUp(r, p)
}

// transfer returns an operator whose only step transfers leadership of r to a store.
func transfer(r *cluster.RegionInfo, reason string, to *store) *Operator {
	return &Operator{RegionID: r.Region.ID, Reason: reason, Steps: []Step{{TransferLeader, to.id}}}
}

// ScatterLeaders spreads the leaders of the regions in a range evenly across the stores that hold
// their replicas, and returns the new operators. It copies no data. Regions that have an operator
// or no possible successor are skipped. The others count as manually changed, so patrols leave them
// alone for a minute. During that time, patrols use regions outside the range to even out the
// stores' leader counts.
func (b *Balancer) ScatterLeaders(c *cluster.Cluster, keys region.Range, now int64) (started []Operator) {
	all := b.survey(c, now)
	regions := c.ScanRegions(keys, math.MaxInt)
	leaders := map[uint64]int{} // how many regions in the range each store leads
	for i := range regions {
		leaders[regions[i].Leader.StoreID]++
	}
	for i := range regions {
		r := &regions[i]
		successors := all.successors(r)
		if b.isBusy(r.Region.ID) || len(successors) == 0 {
			continue
		}
		b.leaveAlone(r.Region.ID, now)
		to := slices.MinFunc(successors, func(a, b *store) int { return leaders[a.id] - leaders[b.id] })
		// With a difference of only 1, a transfer would merely swap the two counts.
		if leaders[r.Leader.StoreID] >= leaders[to.id]+2 {
			leaders[r.Leader.StoreID]--
			leaders[to.id]++
			started = b.start(started, all, r, transfer(r, "scatter leaders", to), now)
		}
	}
	return started
}
