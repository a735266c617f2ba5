package raft

import (
	"fmt"
	"slices"
)

// Membership changes. A configuration is an immutable value. A change takes effect on a node when
// that node applies its log entry, so it takes effect at the same index everywhere.
//
// A simple change adds or removes one voter. Every majority of the old configuration then overlaps
// every majority of the new one, so a term can't have two leaders (dissertation §4.1). Larger
// changes use joint consensus: a joint configuration requires both majorities (§6).

// membership is a configuration. See ConfState in types.go for the fields; outgoing corresponds to
// VotersOutgoing.
//
// Invariants:
//
//	M1. voters is not empty, unless this node doesn't have a configuration yet.
//	M2. All lists are sorted and have no duplicates. learners is disjoint from voters and outgoing;
//	    learnersNext is a subset of outgoing and disjoint from voters.
//	M3. outgoing is empty if and only if the configuration isn't joint, in which case learnersNext
//	    is empty and autoLeave is false.
//	M4. Lists are immutable.
type membership struct {
	voters       []uint64
	outgoing     []uint64
	learners     []uint64
	learnersNext []uint64
	autoLeave    bool
}

// newMembership returns the configuration described by c, or an error if it violates any of M1 to
// M3.
func newMembership(c ConfState) (membership, error) {
	c = c.clone()
	m := membership{
		voters:       c.Voters,
		outgoing:     c.VotersOutgoing,
		learners:     c.Learners,
		learnersNext: c.LearnersNext,
		autoLeave:    c.AutoLeave,
	}
	return m, m.check()
}

// check returns an error wrapping ErrBadConfChange if the configuration has no voters or violates
// M2 or M3.
func (c *membership) check() error {
	for _, ids := range [][]uint64{c.voters, c.outgoing, c.learners, c.learnersNext} {
		for i, id := range ids {
			outOfOrder := i > 0 && ids[i-1] >= id
			if id == None || outOfOrder {
				return fmt.Errorf("%w: ids %v are not sorted, distinct and positive", ErrBadConfChange, ids)
			}
		}
	}
	notLeaving := func(id uint64) bool { return !contains(c.outgoing, id) || contains(c.voters, id) }
	switch {
	case len(c.voters) == 0:
		return fmt.Errorf("%w: no voter would remain", ErrBadConfChange)
	case !c.joint() && (len(c.learnersNext) > 0 || c.autoLeave):
		return fmt.Errorf("%w: LearnersNext or AutoLeave without VotersOutgoing", ErrBadConfChange)
	case slices.ContainsFunc(c.learners, c.isVoter):
		return fmt.Errorf("%w: a node is both a voter and a learner", ErrBadConfChange)
	case slices.ContainsFunc(c.learnersNext, notLeaving):
		return fmt.Errorf("%w: a node in LearnersNext is not an outgoing voter", ErrBadConfChange)
	}
	return nil
}

// clone returns an independent copy with sorted lists.
func (c ConfState) clone() ConfState {
	for _, ids := range []*[]uint64{&c.Voters, &c.VotersOutgoing, &c.Learners, &c.LearnersNext} {
		*ids = slices.Clone(*ids)
		slices.Sort(*ids)
	}
	return c
}

// confState returns the configuration as a ConfState.
func (c *membership) confState() ConfState {
	shared := ConfState{
		Voters:         c.voters,
		VotersOutgoing: c.outgoing,
		Learners:       c.learners,
		LearnersNext:   c.learnersNext,
		AutoLeave:      c.autoLeave,
	}
	return shared.clone()
}

// contains reports whether id is in a sorted list.
func contains(ids []uint64, id uint64) bool {
	_, found := slices.BinarySearch(ids, id)
	return found
}

// joint reports whether decisions require two majorities.
func (c *membership) joint() bool { return len(c.outgoing) > 0 }

// isVoter reports whether a node is a voter (in either half, if the configuration is joint).
func (c *membership) isVoter(id uint64) bool {
	return contains(c.voters, id) || contains(c.outgoing, id)
}

// isMember reports whether a node receives the log.
func (c *membership) isMember(id uint64) bool { return c.isVoter(id) || contains(c.learners, id) }

// members returns the ids of all voters and learners, sorted.
func (c *membership) members() []uint64 {
	all := slices.Concat(c.voters, c.outgoing, c.learners)
	slices.Sort(all)
	return slices.Compact(all)
}

// apply returns the configuration that results from cc, preserving the invariants of [membership].
// It doesn't modify c. The elements of cc.Changes take effect in order, and only their net effect
// matters. It is not an error to give a node the role it already has, or to remove a node that is
// not a member. [ConfChange] and [ConfChangeTransition] describe when a joint configuration begins
// and ends.
//
// It returns ErrBadConfChange in these cases:
//   - c has no voters, or the result would be invalid.
//   - c is joint and cc doesn't leave it, or cc leaves a configuration that is not joint.
//   - An element of cc.Changes has a NodeID of None or an unknown Type.
//
// See [insertSorted], [remove] and [membership.check].
func (c *membership) apply(cc ConfChange) (membership, error) {
	switch {
	case len(c.voters) == 0:
		// M1: this node has joined but doesn't know the configuration yet. Guessing could create a
		// second cluster.
		return *c, fmt.Errorf("%w: the current configuration is unknown", ErrBadConfChange)
	case cc.leavesJoint():
		return c.leaveJoint()
	case c.joint():
		return *c, fmt.Errorf("%w: leave the joint configuration first", ErrBadConfChange)
	}
	next := *c
	for _, change := range cc.Changes {
		if err := next.applyOne(change); err != nil {
			return *c, err
		}
	}
	// If two voters change, an old and a new quorum may be disjoint. Replacing a voter counts as
	// two changes.
	changedVoters := symmetricDifference(c.voters, next.voters)
	if cc.Transition != ConfChangeAuto || changedVoters > 1 {
		autoLeave := cc.Transition != ConfChangeJointExplicit
		return c.enterJoint(next, autoLeave)
	}
	return next, next.check()
}

// applyOne gives one node its new role in the configuration being built, or returns
// ErrBadConfChange.
func (c *membership) applyOne(change ConfChangeSingle) error {
	id := change.NodeID
	if id == None {
		return fmt.Errorf("%w: %v without a node", ErrBadConfChange, change.Type)
	}
	voters := remove(c.voters, id)
	learners := remove(c.learners, id)
	switch change.Type {
	case ConfChangeAddNode:
		voters = insertSorted(voters, id)
	case ConfChangeAddLearner:
		learners = insertSorted(learners, id)
	case ConfChangeRemoveNode:
	default:
		return fmt.Errorf("%w: unknown type %d", ErrBadConfChange, change.Type)
	}
	c.voters, c.learners = voters, learners
	return nil
}

// enterJoint returns the joint configuration between c and next, along with an error if it is
// invalid.
func (c *membership) enterJoint(next membership, autoLeave bool) (membership, error) {
	next.outgoing = c.voters
	next.autoLeave = autoLeave
	for _, id := range next.learners {
		if contains(c.voters, id) {
			next.learnersNext = insertSorted(next.learnersNext, id)
		}
	}
	for _, id := range next.learnersNext {
		next.learners = remove(next.learners, id)
	}
	return next, next.check()
}

// leaveJoint returns the configuration that follows a joint one, or ErrBadConfChange if c is not
// joint.
func (c *membership) leaveJoint() (membership, error) {
	if !c.joint() {
		return *c, fmt.Errorf("%w: the configuration is not joint", ErrBadConfChange)
	}
	next := membership{voters: c.voters, learners: c.learners}
	for _, id := range c.learnersNext {
		next.learners = insertSorted(next.learners, id)
	}
	return next, next.check()
}

// symmetricDifference returns the number of ids that are in exactly one of the lists.
func symmetricDifference(a, b []uint64) int {
	n := 0
	for _, id := range a {
		if !contains(b, id) {
			n++
		}
	}
	for _, id := range b {
		if !contains(a, id) {
			n++
		}
	}
	return n
}

// assumedConfIndex returns the pendingConfIndex for a new leader that has not yet appended the
// first entry of its term. It doesn't read Storage. The leader must wait for any change an earlier
// leader may have left behind, but not for an entry from its own term.
func (r *raft) assumedConfIndex() uint64 { return r.log.last() }

// checkProposedConf returns nil if the leader may append the encoded configuration change. It has
// no side effects.
//
// It returns ErrConfChangePending while an earlier change may not have taken effect. Otherwise it
// returns ErrBadConfChange if data can't be decoded or the change is impossible.
//
// See [DecodeConfChange] and r.leader.pendingConfIndex.
func (r *raft) checkProposedConf(data []byte) error {
	// Being committed is not enough: the change is checked against the applied configuration.
	if r.leader.pendingConfIndex > r.log.applied {
		return fmt.Errorf("at index %d: %w", r.leader.pendingConfIndex, ErrConfChangePending)
	}
	cc, err := DecodeConfChange(data)
	if err != nil {
		return err
	}
	_, err = r.members.apply(cc)
	return err
}

// applyConfChange puts a committed change into effect (switchToConfig). If the change is
// impossible, it returns the reason and has no effect.
func (r *raft) applyConfChange(cc ConfChange) error {
	next, err := r.members.apply(cc)
	if err != nil {
		return err
	}
	r.switchToConfig(next)
	return nil
}

// switchToConfig puts newConfig into effect, whatever the node's role. Responses that have already
// arrived may be enough for the new quorum. The node acts on them now, because there may be no
// further messages. It abandons everything that relies on the old quorum or on a node that is no
// longer a voter. The quorum counts as new even if the voters are the same.
//
// A leader tracks progress for exactly the members, and looks for a successor if it is no longer a
// voter itself. A candidate that may no longer campaign becomes a follower with no leader.
//
// See [raft.noteRemoval], [raft.progressOf], [raft.promotable], [raft.confirmReads],
// [raft.abortTransfer], [raft.maybeTransferAfterRemoval] and [readRounds.dropLease].
func (r *raft) switchToConfig(newConfig membership) {
	r.noteRemoval(&newConfig)
	r.members = newConfig
	switch r.role {
	case StateLeader:
		r.leader.progress = r.progressOf(newConfig.members())
		r.leaderAfterSwitch()
	case StateCandidate, StatePreCandidate:
		if !r.promotable() {
			r.becomeFollower(r.term, None)
			return
		}
		// With fewer voters, the votes already received may form a quorum.
		r.countVotes()
	}
}

// noteRemoval updates r.removed before the node switches its configuration to next. The field
// becomes true when this node stops being a voter, and false when it is a voter in next.
func (r *raft) noteRemoval(next *membership) {
	if next.isVoter(r.id) {
		r.removed = false
	} else if r.members.isVoter(r.id) {
		r.removed = true
	}
}

// progressOf returns the leader's progress list for the given members, in the same order. A member
// already in r.leader.progress keeps its progress unchanged. Other members start with
// [raft.newProgress].
func (r *raft) progressOf(members []uint64) []progress {
	list := make([]progress, 0, len(members))
	for _, id := range members {
		if p := findProgress(r.leader.progress, id); p != nil {
			list = append(list, *p)
			continue
		}
		list = append(list, r.newProgress(id))
	}
	return list
}

// leaderAfterSwitch updates a leader's transfer, lease, commit index and reads to reflect a new
// configuration.
func (r *raft) leaderAfterSwitch() {
	if !r.members.isVoter(r.leader.transferee) {
		r.abortTransfer()
	}
	r.leader.reads.dropLease()
	r.maybeCommit()
	r.confirmReads()
	r.maybeTransferAfterRemoval()
}

// maybeLeaveJoint runs on every node whenever entries have been applied. A leader appends the
// change that ends an automatic joint configuration as soon as a change is allowed, and does so
// only once. That change is the zero ConfChange. Neither proposal limits nor a leadership transfer
// can delay it, because a busy cluster must not stay joint.
//
// See [ConfChange] and [raft.appendEntry].
func (r *raft) maybeLeaveJoint() {
	if r.role != StateLeader || !r.members.autoLeave || r.leader.pendingConfIndex > r.log.applied {
		return
	}
	r.appendEntry(EntryConfChange, ConfChange{}.Encode())
}
