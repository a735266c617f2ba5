// Administrator commands: individual operators and pauses. Like all operators, an administrator's
// operator takes only safe steps (B1 in doc.go).
//
// A method that starts an operator returns it. If the method fails, it changes nothing. The error
// is ErrNotNow if a retry may succeed, and cluster.ErrInvalid otherwise.

package balance

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"tinykv/scheduler/cluster"
)

const manualReason = "ordered by an administrator"

// ErrNotNow means that the region is changing, or that a replica or store is unhealthy. The same
// request may succeed later.
var ErrNotNow = errors.New("not possible right now")

// MoveLeader transfers leadership of a region to a store. It doesn't start an operator if that
// store is already the leader.
func (b *Balancer) MoveLeader(c *cluster.Cluster, regionID, to uint64, now int64) ([]Operator, error) {
	r, err := b.idleRegion(c, regionID)
	if err != nil {
		return nil, err
	}
	if r.Leader.StoreID == to {
		return nil, nil
	}
	all := b.survey(c, now)
	target := all.get(to)
	switch {
	case !slices.Contains(all.peersOf(r), target):
		return nil, noReplica(regionID, to)
	case target.lost || target.policy < all.get(r.Leader.StoreID).policy:
		return nil, invalid("store %d can't lead region %d: use a store that is up and not excluded by a leader policy",
			to, regionID)
	case !slices.Contains(all.successors(r), target):
		return nil, notNow("store %d can't lead region %d: it needs a healthy voter and a responsive leader",
			to, regionID)
	}
	return b.startManual(c, all, r, transfer(r, manualReason, target), now)
}

// MoveReplica adds a replica on the target store (to) and then removes the replica on the source
// store (from). One of the two ids may be 0, meaning none. If the target already has a learner, the
// operator promotes it.
func (b *Balancer) MoveReplica(c *cluster.Cluster, regionID, from, to uint64, now int64) ([]Operator, error) {
	r, err := b.idleRegion(c, regionID)
	if err != nil {
		return nil, err
	}
	if from == to {
		return nil, invalid("name one store or two different stores")
	}
	if to == 0 && from == r.Leader.StoreID && len(r.Region.Peers) == 1 {
		return nil, invalid("region %d has only one replica: add another one first", regionID)
	}

	// Check the source and target stores.
	all := b.survey(c, now)
	var source, target *store
	if from != 0 {
		source = all.get(from)
		if !slices.Contains(all.peersOf(r), source) {
			return nil, noReplica(regionID, from)
		}
	}
	existing, onTarget := r.Region.PeerOn(to)
	if to != 0 {
		_, err := c.Store(to)
		target = all.get(to)
		hasVoter := onTarget && isVoter(r, existing)
		switch {
		case err != nil || target.lost || hasVoter:
			return nil, invalid("store %d can't take a replica of region %d: use a store that is up and doesn't "+
				"have one yet",
				to, regionID)
		case !target.accepts:
			return nil, notNow("store %d can't take a replica: it is disconnected, stuck or low on space, "+
				"or a learner has just failed there", to)
		case !onTarget && target.adding >= all.addLimit:
			return nil, notNow("store %d is busy receiving other replicas: wait, or raise max-snapshot-count", to)
		}
	}

	// Moving the leader's replica involves a leadership transfer, and stores.operator might choose
	// a learner as the next leader. A learner on the target store is fine, because it is promoted
	// first. If the target has no peer, existing.ID is 0 and every learner counts.
	hasOtherLearner := slices.ContainsFunc(r.Learners, func(id uint64) bool { return id != existing.ID })
	if from == r.Leader.StoreID && hasOtherLearner {
		return nil, notNow("region %d has a learner, which can't be the next leader: transfer leadership first",
			regionID)
	}
	return b.startManual(c, all, r, all.operator(r, manualReason, source, target), now)
}

// MergeInto moves a region to its left neighbour's stores and merges it into that neighbour.
func (b *Balancer) MergeInto(c *cluster.Cluster, sourceID, targetID uint64, now int64) ([]Operator, error) {
	r, err := b.idleRegion(c, sourceID)
	if err != nil {
		return nil, err
	}
	target, err := b.idleRegion(c, targetID)
	if err != nil {
		return nil, err
	}
	if precedes(r, target) {
		return nil, invalid(`a region merges only into its left neighbour: swap the regions, as in "merge %d %d"`,
			targetID, sourceID)
	}
	if !precedes(target, r) {
		return nil, invalid("regions %d and %d are not neighbours: use regions that share a boundary",
			sourceID, targetID)
	}
	all := b.survey(c, now)
	steps := all.mergeSteps(r, target)
	canMove := steps != nil && !b.isBusy(targetID)
	if !canMove || !all.isHealthy(r) || !all.isHealthy(target) {
		return nil, notNow(
			"regions %d and %d each need %d healthy replicas, and the second region's stores must accept more",
			sourceID, targetID, all.replicas)
	}
	merge := &Operator{RegionID: sourceID, Reason: manualReason, Steps: steps, Target: target.Region}
	return b.startManual(c, all, r, merge, now)
}

// precedes reports whether right begins exactly where left ends. An empty End means the end of the
// key space, where no region begins.
func precedes(left, right *cluster.RegionInfo) bool {
	return len(left.Region.Range.End) > 0 && bytes.Equal(left.Region.Range.End, right.Region.Range.Start)
}

// Cancel ends a region's operator and reports whether there was one. Completed steps are not
// undone.
func (b *Balancer) Cancel(regionID uint64, now int64) bool {
	if b.running[regionID] == nil {
		return false
	}
	delete(b.running, regionID)
	b.leaveAlone(regionID, now)
	return true
}

// PauseUntil pauses balancing and merging until the given time. Missing replicas are still added,
// and leader policies still apply.
func (b *Balancer) PauseUntil(end int64) { b.pausedUntil = end }

// IsPaused reports whether now is before the end time set by PauseUntil.
func (b *Balancer) IsPaused(now int64) bool { return now < b.pausedUntil }

// idleRegion returns the region with the given id, or an error if it can't accept an
// administrator's operator now.
//
// The region must not have an operator, with one exception: an operator that is waiting for a
// learner to catch up may be replaced. That wait takes minutes if the learner's store is dead.
// Other steps finish quickly.
func (b *Balancer) idleRegion(c *cluster.Cluster, id uint64) (*cluster.RegionInfo, error) {
	r, known := c.RegionByID(id)
	o := b.running[id]
	waitsForLearner := o != nil && o.Steps[0].Kind == AddLearner && o.Steps[0].changed(&r)
	switch {
	case !known:
		return nil, invalid("region %d is unknown: check the id", id)
	case r.Term == 0:
		return nil, notNow("no leader has reported region %d yet", id)
	case b.targets[id] != 0 || (o != nil && !waitsForLearner):
		return nil, notNow("region %d is changing: wait, or cancel its operator", id)
	}
	return &r, nil
}

// startManual starts an administrator's operator o, replacing any operator running on r. It returns
// ErrNotNow if o is nil or unsafe.
func (b *Balancer) startManual(
	c *cluster.Cluster, all *stores, r *cluster.RegionInfo, o *Operator, now int64,
) ([]Operator, error) {
	if o == nil || !b.isSafeToStart(c, r, o, now) {
		return nil, notNow("region %d would not have a majority of healthy replicas: repair it first", r.Region.ID)
	}
	if replaced := b.running[r.Region.ID]; replaced != nil {
		delete(b.targets, replaced.Target.ID)
	}
	b.leaveAlone(r.Region.ID, now)
	return b.start(nil, all, r, o, now), nil
}

// isSafeToStart reports whether an operator's first and last steps are safe now.
func (b *Balancer) isSafeToStart(c *cluster.Cluster, r *cluster.RegionInfo, o *Operator, now int64) bool {
	isSafe := func(s Step) bool { return s.changed(r) || b.isSafe(c, r, s, now) }
	first, last := o.Steps[0], o.Steps[len(o.Steps)-1]
	if first.Kind == AddLearner {
		// The later steps depend on the new replica. Order checks them when their turn comes.
		return isSafe(first)
	}
	return isSafe(first) && isSafe(last)
}

// leaveAlone marks a region as manually changed, so that the next patrol doesn't undo the change.
func (b *Balancer) leaveAlone(regionID uint64, now int64) {
	s := b.seen[regionID]
	s.changed = now
	b.seen[regionID] = s
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", cluster.ErrInvalid, fmt.Sprintf(format, args...))
}

func noReplica(regionID, storeID uint64) error {
	return invalid("region %d has no replica on store %d: use one of its stores", regionID, storeID)
}

func notNow(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrNotNow, fmt.Sprintf(format, args...))
}
