// Operators: the steps of a change, when a step is done, and when an operator ends early.

package balance

import (
	"fmt"
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// StepKind identifies what a step does.
type StepKind uint8

// The kinds of steps.
const (
	AddLearner     StepKind = iota // add a non-voting replica; done when it has the data
	Promote                        // give a learner a vote
	TransferLeader                 // make a store's replica the leader
	Remove                         // remove a replica; a voter is demoted first (Operator.Demotes)
	Merge                          // merge the region into the operator's target; Store is unused
)

// Step is an order to a region's leader. A region has at most one replica per store, so the store
// identifies the replica.
type Step struct {
	Kind  StepKind
	Store uint64
}

// String returns a phrase such as "add a learner on store 4".
func (s Step) String() string {
	switch s.Kind {
	case AddLearner:
		return fmt.Sprintf("add a learner on store %d", s.Store)
	case Promote:
		return fmt.Sprintf("promote the learner on store %d", s.Store)
	case TransferLeader:
		return fmt.Sprintf("transfer leadership to store %d", s.Store)
	case Remove:
		return fmt.Sprintf("remove the replica on store %d", s.Store)
	default:
		return "merge into the neighbour"
	}
}

// Operator is a change to a region, made in steps.
type Operator struct {
	RegionID uint64
	Reason   string
	Steps    []Step        // the remaining steps; never empty
	Target   region.Region // the neighbour, if the last step is a Merge

	// The progress of the first step, Steps[0]. beginStep resets it for each step.
	version  uint64 // the Version of the region's epoch
	confVer  uint64 // the region epoch's ConfVer, before the first step changes it
	demoting bool   // the first step began with a demotion
	deadline int64  // the deadline for the first step
	ordered  int64  // when the first step was first ordered; 0 means not yet
	repeat   int64  // when to order it again; 0 means only after a heartbeat
}

// timeout returns how long a step may take. A learner may have to wait for a large snapshot. A
// transfer succeeds immediately, unless its target isn't responding.
func (s Step) timeout() time.Duration {
	switch s.Kind {
	case AddLearner:
		return 10 * time.Minute
	case TransferLeader:
		return 10 * time.Second
	default:
		return time.Minute
	}
}

// changed reports whether r's membership already reflects the step's change. It is always false for
// transfers and merges, which don't change the membership. A step that has changed the membership
// is also done, except for AddLearner, which then waits for the data.
func (s Step) changed(r *cluster.RegionInfo) bool {
	peer, has := r.Region.PeerOn(s.Store)
	switch s.Kind {
	case AddLearner:
		return has
	case Promote:
		return has && !slices.Contains(r.Learners, peer.ID)
	case Remove:
		return !has
	default:
		return false
	}
}

// done reports whether the operator can move on to its next step. A Merge is never done: see
// isVoid.
func (s Step) done(r *cluster.RegionInfo) bool {
	switch s.Kind {
	case AddLearner:
		peer, has := r.Region.PeerOn(s.Store)
		return has && !slices.Contains(r.Pending, peer.ID)
	case TransferLeader:
		return r.Leader.StoreID == s.Store
	default:
		return s.changed(r)
	}
}

// advance drops completed steps and starts the next one. It returns false if no steps remain, or if
// the next step would remove the leader. That happens if leadership has moved in the meantime; the
// next operator then transfers it.
func (o *Operator) advance(r *cluster.RegionInfo, now int64) bool {
	isNewStep := o.deadline == 0 // the operator has just been created
	for len(o.Steps) > 0 && o.Steps[0].done(r) {
		o.Steps = o.Steps[1:]
		isNewStep = true
	}
	if len(o.Steps) == 0 {
		return false
	}
	if isNewStep {
		o.beginStep(r, now)
	}
	removesLeader := o.Steps[0] == Step{Remove, r.Leader.StoreID}
	return !removesLeader
}

// beginStep records the epoch at which the first step starts and sets the step's deadline.
func (o *Operator) beginStep(r *cluster.RegionInfo, now int64) {
	o.version = r.Region.Epoch.Version
	o.confVer = r.Region.Epoch.ConfVer
	o.demoting = o.Demotes(r)
	if o.Steps[0].changed(r) {
		o.confVer-- // the epoch already includes this step's change
	}
	o.deadline = now + o.Steps[0].timeout().Milliseconds()
	o.ordered = 0
}

// isVoid reports whether the operator must end, either because something other than its step has
// changed the region's epoch or because the step is taking too long. A merge also ends this way,
// since it changes the epoch.
func (o *Operator) isVoid(r *cluster.RegionInfo, now int64) bool {
	// confVer is the region's expected ConfVer if only this operator has changed it.
	confVer := o.confVer
	if o.Steps[0].changed(r) {
		confVer++
	}
	hasLostVote := o.demoting && !o.Demotes(r) // the replica to remove was a voter but no longer is
	if hasLostVote && r.Region.Epoch.ConfVer > confVer {
		confVer++ // the demotion before a removal is a separate change
	}
	changedByOthers := r.Region.Epoch.Version != o.version || r.Region.Epoch.ConfVer != confVer
	return changedByOthers || now > o.deadline
}

// Replaced returns the voter that loses its vote in the first step, or false. If that step promotes
// a learner and a later one removes a voter, the two swap roles in one joint change, so a move
// never changes the number of voters.
func (o *Operator) Replaced(r *cluster.RegionInfo) (region.Peer, bool) {
	for _, step := range o.Steps {
		peer, has := r.Region.PeerOn(step.Store)
		removesVoter := step.Kind == Remove && has && isVoter(r, peer)
		if o.Steps[0].Kind == Promote && removesVoter {
			return peer, true
		}
	}
	return region.Peer{}, false
}

// Demotes reports whether the first step removes a replica that is still a voter. Such a step takes
// two orders: the first makes the replica a learner, and the second removes it.
//
// Removing a voter directly could leave the region without a leader. A removed replica is
// destroyed. If the leader fails at that moment, the other voters may not yet know that the removal
// is committed, so they may still need the destroyed replica's vote. A demoted replica still exists
// and can cast that vote. By the time the learner's removal is committed, a majority of the voters
// know about the demotion.
func (o *Operator) Demotes(r *cluster.RegionInfo) bool {
	peer, has := r.Region.PeerOn(o.Steps[0].Store)
	return o.Steps[0].Kind == Remove && has && !slices.Contains(r.Learners, peer.ID)
}
