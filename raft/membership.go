package raft

import (
	"fmt"
	"slices"
)

// Membership changes. A configuration is an immutable value. A change takes effect on a node when the node applies its
// log entry, and so at the same index on every node.
//
// A simple change adds or removes one voter. Every majority of the old configuration then shares a node with every
// majority of the new one, so a term can't have two leaders (dissertation §4.1). Larger changes use joint consensus: a
// joint configuration needs both majorities (§6).

// membership is a configuration.
//
// Invariants:
//
//	M1. voters is not empty, unless this node doesn't know any configuration yet.
//	M2. All lists are sorted and distinct. learners is disjoint from voters and outgoing; learnersNext is a subset of
//	    outgoing and disjoint from voters.
//	M3. outgoing is empty if and only if the configuration isn't joint; then learnersNext is empty and autoLeave false.
//	M4. Lists are immutable.
type membership struct {
	voters       []uint64
	outgoing     []uint64
	learners     []uint64
	learnersNext []uint64
	autoLeave    bool
}

// newMembership returns the configuration that c describes, or an error if it violates M1 to M3.
func newMembership(c ConfState) (membership, error) {
	c = c.clone()
	m := membership{voters: c.Voters, outgoing: c.VotersOutgoing, learners: c.Learners, learnersNext: c.LearnersNext,
		autoLeave: c.AutoLeave}
	return m, m.check()
}

func (c *membership) check() error {
	for _, ids := range [][]uint64{c.voters, c.outgoing, c.learners, c.learnersNext} {
		for i, id := range ids {
			if id == None || i > 0 && ids[i-1] >= id {
				return fmt.Errorf("%w: ids %v are not sorted, distinct and positive", ErrBadConfChange, ids)
			}
		}
	}
	switch {
	case len(c.voters) == 0:
		return fmt.Errorf("%w: no voter would remain", ErrBadConfChange)
	case !c.joint() && (len(c.learnersNext) > 0 || c.autoLeave):
		return fmt.Errorf("%w: LearnersNext or AutoLeave without VotersOutgoing", ErrBadConfChange)
	case slices.ContainsFunc(c.learners, c.isVoter):
		return fmt.Errorf("%w: a node is voter and learner", ErrBadConfChange)
	case slices.ContainsFunc(c.learnersNext, func(id uint64) bool {
		return !contains(c.outgoing, id) || contains(c.voters, id)
	}):
		return fmt.Errorf("%w: LearnersNext has a node that is no outgoing voter", ErrBadConfChange)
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
	return ConfState{Voters: c.voters, VotersOutgoing: c.outgoing, Learners: c.learners,
		LearnersNext: c.learnersNext, AutoLeave: c.autoLeave}.clone()
}

func contains(ids []uint64, id uint64) bool {
	_, found := slices.BinarySearch(ids, id)
	return found
}

// joint reports whether decisions need two majorities.
func (c *membership) joint() bool { return len(c.outgoing) > 0 }

// isVoter reports whether a node is a voter, in either half of a joint configuration.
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

// apply returns the configuration after a change, and leaves this one as it is (M4; insertSorted and [remove] return new
// lists).
//
// The Changes take effect in their order, and each gives its node one role or none. Old and new majorities must overlap. So if
// the voters then differ in more than one node, the result is joint, with the present voters as outgoing; a Transition other
// than ConfChangeAuto demands that too. It ends automatically unless the Transition is ConfChangeJointExplicit. An outgoing
// voter that becomes a learner still votes, and waits in learnersNext.
//
// A change without Changes ends a joint configuration, and is the only change that one permits. A node that knows no
// configuration yet (M1) can't apply any. These refusals, a change of the node None or of an unknown type, and a result that
// isn't valid ([membership.check]) are ErrBadConfChange.
func (c *membership) apply(cc ConfChange) (membership, error) {
	switch {
	case len(c.voters) == 0:
		// M1: this node has joined and doesn't know the configuration yet. Guessing it could create a second cluster.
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
	if cc.Transition != ConfChangeAuto || symmetricDifference(c.voters, next.voters) > 1 {
		return c.enterJoint(next, cc.Transition != ConfChangeJointExplicit)
	}
	return next, next.check()
}

// applyOne gives one node its new role in the configuration under construction, or returns ErrBadConfChange.
func (c *membership) applyOne(change ConfChangeSingle) error {
	id := change.NodeID
	if id == None {
		return fmt.Errorf("%w: %v without a node", ErrBadConfChange, change.Type)
	}
	voters, learners := remove(c.voters, id), remove(c.learners, id)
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

// enterJoint returns the joint configuration between this one and next, and an error if it is not valid.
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

// leaveJoint returns the configuration that follows a joint one, or ErrBadConfChange if this one is not joint.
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

// assumedConfIndex returns the first pendingConfIndex of a new leader, before the entry that opens its term is appended. An
// earlier leader may have left a configuration change anywhere in the log, even an uncommitted one, and two changes in progress
// allow two leaders. The log isn't searched, so the result must cover every entry.
func (r *raft) assumedConfIndex() uint64 { return r.log.last() }

// checkProposedConf reports whether the leader may append the configuration change that data encodes (DecodeConfChange). A
// change depends on the result of the one before, so it returns ErrConfChangePending until that is applied (pendingConfIndex;
// §6). A change that doesn't decode or can't be applied must not enter the log: ErrBadConfChange.
func (r *raft) checkProposedConf(data []byte) error {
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

// applyConfChange puts a committed change into effect (switchToConfig). If the change isn't possible, it returns the
// reason and changes nothing.
func (r *raft) applyConfChange(cc ConfChange) error {
	next, err := r.members.apply(cc)
	if err != nil {
		return err
	}
	r.switchToConfig(next)
	return nil
}

// switchToConfig puts a configuration into effect (r.members), after noteRemoval has compared it with the old one.
//
// No further message may arrive, so whatever the new quorum decides is decided now: a leader's commit index and reads
// (maybeCommit, confirmReads), a candidate's election (countVotes). A candidate or pre-candidate that is no longer
// [raft.promotable] becomes a follower without a leader instead.
//
// What relied on the old configuration ends. A leader has progress for exactly the new members (progressOf), no lease
// (dropLease), and no transfer to a node without a vote (abortTransfer). If it has lost its own vote, it looks for a successor
// (maybeTransferAfterRemoval).
func (r *raft) switchToConfig(next membership) {
	r.noteRemoval(&next)
	r.members = next
	switch r.role {
	case StateLeader:
		r.leader.progress = r.progressOf(next.members())
		r.leaderAfterSwitch()
	case StateCandidate, StatePreCandidate:
		if !r.promotable() {
			r.becomeFollower(r.term, None)
			return
		}
		r.countVotes()
	}
}

// noteRemoval updates removed: it is set when this node loses its vote, and reset when it becomes a voter again.
func (r *raft) noteRemoval(next *membership) {
	r.removed = !next.isVoter(r.id) && (r.removed || r.members.isVoter(r.id))
}

// progressOf returns the progress of each member, in their order. A member in leader.progress keeps its progress. Any other
// member gets a new progress (newProgress), and counts as active until the next quorum check.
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

// leaderAfterSwitch brings a leader's transfer, lease, commit index and reads in line with a new configuration.
func (r *raft) leaderAfterSwitch() {
	if !r.members.isVoter(r.leader.transferee) {
		r.abortTransfer()
	}
	r.leader.reads.dropLease()
	r.maybeCommit()
	r.confirmReads()
	r.maybeTransferAfterRemoval()
}

// maybeLeaveJoint runs on every node when entries have been applied. The leader of a joint configuration that ends
// automatically (autoLeave) appends the empty ConfChange that ends it (appendEntry): once, and only when no other change is
// pending. No limit for proposals applies, because a busy cluster must not stay in a joint configuration.
func (r *raft) maybeLeaveJoint() {
	if r.role != StateLeader || !r.members.autoLeave || r.leader.pendingConfIndex > r.log.applied {
		return
	}
	r.appendEntry(EntryConfChange, ConfChange{}.Encode())
}
