package raft

import (
	"fmt"
	"slices"
)

// Membership changes. A configuration is an immutable value. A change takes effect on a node when
// the node applies its log entry, and so at the same index on every node.
//
// A simple change adds or removes one voter. Every majority of the old configuration then shares a
// node with every majority of the new one, so a term can't have two leaders (dissertation §4.1).
// Larger changes use joint consensus: a joint configuration needs both majorities (§6).

// membership is a configuration. ConfState in types.go explains the fields; outgoing is its
// VotersOutgoing.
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
	m := membership{
		voters:       c.Voters,
		outgoing:     c.VotersOutgoing,
		learners:     c.Learners,
		learnersNext: c.LearnersNext,
		autoLeave:    c.AutoLeave,
	}
	return m, m.check()
}

// check returns an error that wraps ErrBadConfChange if the configuration has no voter, or violates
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
		return fmt.Errorf("%w: a node is voter and learner", ErrBadConfChange)
	case slices.ContainsFunc(c.learnersNext, notLeaving):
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
	shared := ConfState{
		Voters:         c.voters,
		VotersOutgoing: c.outgoing,
		Learners:       c.learners,
		LearnersNext:   c.learnersNext,
		AutoLeave:      c.autoLeave,
	}
	return shared.clone()
}

// contains reports whether a sorted list has an id.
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

// apply returns the configuration that results from the change cc. The old configuration c and its
// lists must not change (rule M4 in this file). The helpers insertSorted and [remove] return new
// lists.
//
// First check c and cc. The error is ErrBadConfChange in each of these cases:
//   - c has no voters: this node doesn't know any configuration yet (rule M1).
//   - c is joint, and cc.Changes is not empty.
//   - c is not joint, and cc.Changes is empty.
//   - An element of cc.Changes has the NodeID None, or an unknown Type.
//
// If cc.Changes is empty, cc asks to leave the joint configuration. The result is not joint. Its
// voters are c.voters. Its learners are c.learners together with c.learnersNext.
//
// If cc.Changes is not empty, its elements take effect in their order. Each element makes one node
// a voter, makes one node a learner, or removes one node. After the last element, the result
// becomes a joint configuration if at least one of these conditions holds:
//   - Two or more ids differ between c.voters and the new voters. An old and a new majority could
//     then have no node in common. Each added voter and each removed voter counts, so {1, 2, 3} and
//     {1, 2, 4} differ in two ids.
//   - cc.Transition asks for a joint configuration: it is ConfChangeJointImplicit or
//     ConfChangeJointExplicit.
//
// In a joint result:
//   - voters has the new voters, and outgoing has the old voters, c.voters.
//   - autoLeave is true, unless cc.Transition is ConfChangeJointExplicit.
//   - An old voter that becomes a learner is in learnersNext, not in learners. That node still
//     votes until the joint configuration ends.
//
// Example: the voters are 1, 2 and 3. cc adds the voter 4 and makes 3 a learner. The result has the
// voters 1, 2, 4, the outgoing voters 1, 2, 3, and 3 in learnersNext.
//
// Last, check the result with [membership.check]. If the result is not valid, the error is
// ErrBadConfChange.
func (c *membership) apply(cc ConfChange) (membership, error) {
	switch {
	case len(c.voters) == 0:
		// M1: this node has joined and doesn't know the configuration yet. Guessing it could create
		// a second cluster.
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
	changedVoters := symmetricDifference(c.voters, next.voters)
	if cc.Transition != ConfChangeAuto || changedVoters > 1 {
		autoLeave := cc.Transition != ConfChangeJointExplicit
		return c.enterJoint(next, autoLeave)
	}
	return next, next.check()
}

// applyOne gives one node its new role in the configuration under construction, or returns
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

// enterJoint returns the joint configuration between c and the argument next, and an error if it is
// not valid.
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

// leaveJoint returns the configuration that follows a joint one, or ErrBadConfChange if this one is
// not joint.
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

// assumedConfIndex returns the index with which a new leader initializes its field
// pendingConfIndex. The leader accepts no new configuration change until it has applied the entry
// at that index.
//
// You may assume that the leader has not yet appended the empty entry with which its term begins.
//
// A new leader doesn't search its log for configuration changes. Any entry, committed or not, could
// be a change from an earlier leader. Two changes in progress would allow two leaders. So the
// result must make the leader wait for all entries that its log has now, and for no later entry.
func (r *raft) assumedConfIndex() uint64 { return r.log.last() }

// checkProposedConf checks a proposed configuration change. The argument data is the encoded change
// (DecodeConfChange). The result is nil if the leader is allowed to append the change. The check
// changes no state.
//
// You may assume that this node is the leader.
//
// The first case that fits gives the error:
//  1. An earlier change is perhaps not applied yet: r.leader.pendingConfIndex > r.log.applied. The
//     error is ErrConfChangePending. The leader must wait, because each change builds on the result
//     of the change before it (§6).
//  2. data doesn't decode. The error is ErrBadConfChange.
//  3. The change can't be applied to r.members. The error is ErrBadConfChange, because an
//     impossible change must not enter the log.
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

// applyConfChange puts a committed change into effect (switchToConfig). If the change isn't
// possible, it returns the reason and changes nothing.
func (r *raft) applyConfChange(cc ConfChange) error {
	next, err := r.members.apply(cc)
	if err != nil {
		return err
	}
	r.switchToConfig(next)
	return nil
}

// switchToConfig gives this node the configuration newConfig. First call noteRemoval with
// newConfig, while r.members is still the old configuration. Then set r.members = newConfig.
//
// The rest depends on the node's role. The responses that have already arrived can be enough for a
// quorum of the new configuration. The node must check that now, because perhaps no further message
// arrives.
//
// A leader does these things:
//   - It updates r.leader.progress (progressOf). Each member of the new configuration has a
//     progress afterwards, and no other node has one.
//   - If the target of a leadership transfer is no longer a voter, the leader aborts the transfer
//     (abortTransfer).
//   - It gives up its lease (dropLease), because a quorum of the old configuration granted the
//     lease.
//   - It commits the entries that a quorum of the new configuration has stored (maybeCommit).
//   - It confirms the reads that a quorum of the new configuration has acknowledged (confirmReads).
//   - If the leader is no longer a voter, it tries to transfer its leadership
//     (maybeTransferAfterRemoval).
//
// On a candidate or pre-candidate:
//   - If the node is still [raft.promotable] (allowed to campaign), it counts its votes again
//     (countVotes).
//   - Otherwise the node becomes a follower without a leader, in the same term.
//
// A follower has nothing more to do.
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
		r.countVotes()
	}
}

// noteRemoval updates r.removed before the node switches to the configuration next. The field
// becomes true when this node ceases to be a voter, and false when the node is a voter in next.
func (r *raft) noteRemoval(next *membership) {
	if next.isVoter(r.id) {
		r.removed = false
	} else if r.members.isVoter(r.id) {
		r.removed = true
	}
}

// progressOf returns the leader's list of progress for a new configuration. The argument members
// has the ids of all members of that configuration.
//
// You may assume that r.leader is not nil.
//
// The result has one progress for each id, in the order of members:
//   - If r.leader.progress has a progress for the id, use that progress unchanged.
//   - Otherwise use a new progress from newProgress, also unchanged.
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

// leaderAfterSwitch brings a leader's transfer, lease, commit index and reads in line with a new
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

// maybeLeaveJoint ends a joint configuration that is meant to end automatically. It runs on every
// node whenever entries have been applied.
//
// If all these conditions hold, the node appends an entry (appendEntry):
//   - The node is the leader.
//   - r.members.autoLeave is set.
//   - No configuration change is pending: r.leader.pendingConfIndex <= r.log.applied. appendEntry
//     raises pendingConfIndex, so the leader appends the entry only once.
//
// The entry has the type EntryConfChange. Its data is the encoding of an empty ConfChange, which
// means "leave the joint configuration".
//
// Call appendEntry directly. The limits for clients' proposals don't apply here, because a busy
// cluster must not stay in a joint configuration.
func (r *raft) maybeLeaveJoint() {
	if r.role != StateLeader || !r.members.autoLeave || r.leader.pendingConfIndex > r.log.applied {
		return
	}
	r.appendEntry(EntryConfChange, ConfChange{}.Encode())
}
