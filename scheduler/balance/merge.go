// Merges: each region costs memory and heartbeats, so small neighbours are combined into one.

package balance

import (
	"slices"

	"tinykv/scheduler/cluster"
)

const (
	// mergeKeysPerMiB converts Options.MaxMergeMiB to a key count, as in PD.
	mergeKeysPerMiB = 10_000
	// mergeLimit is how many merges can run at a time.
	mergeLimit = 8
)

// checkMerge returns an operator that merges a region into its left neighbour, or nil. Stores
// refuse to merge in the other direction, so the first region grows by absorbing the second.
func (b *Balancer) checkMerge(c *cluster.Cluster, all *stores, r *cluster.RegionInfo, now int64) *Operator {
	if !b.mayMerge(all, r, now) {
		return nil
	}
	if len(b.targets) >= mergeLimit {
		// Too many merges are running. Queue the region for resumeMerges, unless the queue is full.
		if len(b.small) < patrolRegions {
			b.small = append(b.small, r.Region.ID)
		}
		return nil
	}

	target, known := c.PreviousRegion(r.Region.Range.Start)
	if !known || !b.mayMerge(all, &target, now) || wouldSplit(c, r, &target) {
		return nil
	}
	steps := all.mergeSteps(r, &target)
	if steps == nil {
		return nil
	}
	return &Operator{RegionID: r.Region.ID, Reason: "merge small regions", Steps: steps, Target: target.Region}
}

// wouldSplit reports whether a merged region would be so large that its store might split it again.
// Sizes are estimates, so a third of the store's limit is kept free.
func wouldSplit(c *cluster.Cluster, r, target *cluster.RegionInfo) bool {
	info, _ := c.Store(target.Leader.StoreID)
	exceeds := func(size, limit uint64) bool { return limit > 0 && size > limit/3*2 }
	return exceeds(r.ApproximateSize+target.ApproximateSize, info.Stats.MaxRegionBytes) ||
		exceeds(r.ApproximateKeys+target.ApproximateKeys, info.Stats.MaxRegionKeys)
}

// resumeMerges starts the merges that had to wait for others. The empty regions of a deleted table
// are adjacent. Without resumeMerges, only a few of them would merge on each pass of the patrol.
func (b *Balancer) resumeMerges(c *cluster.Cluster, all *stores, now int64) (started []Operator) {
	for len(b.small) > 0 && len(b.targets) < mergeLimit {
		id := b.small[0]
		b.small = b.small[1:]
		if r, known := c.RegionByID(id); known {
			o := b.checkMerge(c, all, &r, now)
			started = b.start(started, all, &r, o, now)
		}
	}
	return started
}

// mayMerge reports whether a region is small and there is no reason to keep it. A recent split may
// be meant for data that hasn't arrived yet, and a hot region may have split because of its load.
func (b *Balancer) mayMerge(all *stores, r *cluster.RegionInfo, now int64) bool {
	id := r.Region.ID
	limitMiB := b.opts.MaxMergeMiB
	isSmall := r.ApproximateSize>>20 < limitMiB && r.ApproximateKeys/mergeKeysPerMiB < limitMiB
	isHot := all.heat[id] != cluster.Heat{}
	if !isSmall || isHot {
		return false
	}
	if b.isBusy(id) || !b.isSettled(r, now) {
		return false
	}
	sinceSplit := now - b.seen[id].split // isSettled has just updated b.seen
	return sinceSplit >= b.opts.SplitMergeInterval.Milliseconds() && all.isHealthy(r)
}

// mergeSteps returns the steps that move a region to the target's stores and merge it. It returns
// nil if that is currently impossible.
func (all *stores) mergeSteps(r, target *cluster.RegionInfo) (steps []Step) {
	current, wanted := all.peersOf(r), all.peersOf(target)
	if len(current) != len(wanted) {
		return nil
	}

	// Add a voter on each wanted store that doesn't have a replica yet.
	for _, s := range wanted {
		if slices.Contains(current, s) {
			continue
		}
		if !s.accepts || s.adding >= all.addLimit {
			return nil
		}
		steps = append(steps, Step{AddLearner, s.id}, Step{Promote, s.id})
	}

	// Remove the other replicas. If the leader is among them, transfer leadership first.
	if !slices.Contains(wanted, all.get(r.Leader.StoreID)) {
		steps = append(steps, Step{TransferLeader, target.Leader.StoreID})
	}
	for _, s := range current {
		if !slices.Contains(wanted, s) {
			steps = append(steps, Step{Remove, s.id})
		}
	}
	return append(steps, Step{Kind: Merge})
}

// hasLostTarget reports whether an operator is a merge whose target has changed.
func (o *Operator) hasLostTarget(c *cluster.Cluster) bool {
	if o.Target.ID == 0 {
		return false
	}
	target, _ := c.RegionByID(o.Target.ID)
	return target.Region.Epoch != o.Target.Epoch
}
