package raft

// RawNode is one member of a Raft group. It is this package's API. It has no goroutines, locks,
// clocks or files, and isn't safe for concurrent use.
//
// Its inputs are Tick, Step and the request methods, which may be called at any time, even between
// Ready and Advance. Its output is Ready.
type RawNode struct {
	r *raft

	number      uint64    // number of the last Ready
	outstanding bool      // the last Ready awaits Advance
	lastHard    HardState // the hard state as of the last Ready; initially the stored one
	lastSoft    SoftState // the soft state as of the last Ready, or at startup
}

// NewRawNode starts or restarts a node from the state in Config.Storage. Any error either wraps
// ErrBadConfig or comes from Storage.
func NewRawNode(cfg Config) (*RawNode, error) {
	r, err := newRaft(cfg)
	if err != nil {
		return nil, err
	}
	rn := &RawNode{r: r, lastSoft: r.softState()}
	rn.lastHard, _, err = cfg.Storage.InitialState()
	return rn, err
}

// Tick advances the node's clock by one unit. The caller chooses the tick length, which should be
// the same on all nodes.
func (rn *RawNode) Tick() { rn.r.tick() }

// Step processes a message from another node. If the message is malformed or misdirected, Step
// drops it with no other effect and returns ErrBadMessage, ErrNotForUs or ErrUnknownPeer. For a
// forwarded request, it returns that request's error. After a Storage error, the message is
// considered lost. The caller may log these errors and continue.
func (rn *RawNode) Step(m Message) error { return rn.r.step(&m) }

// SkipLeaseRenewal prevents the heartbeat rounds started so far from granting a lease. They still
// confirm reads. Call it before stepping each message from a node that may vote during this node's
// lease: see [Config.ReadMode]. It does nothing unless this node is the leader.
func (rn *RawNode) SkipLeaseRenewal() {
	if rn.r.role == StateLeader {
		rn.r.leader.reads.begun = nil
	}
}

// Campaign starts an election now instead of at the next timeout. It returns ErrNotPromotable if
// this node is not allowed to campaign. On a leader it does nothing.
func (rn *RawNode) Campaign() error { return rn.r.campaignNow() }

// Propose asks for data to be appended to the log, and takes ownership of data. If Propose returns
// nil, either the leader has appended the entry or this node has forwarded it to the leader. The
// entry may still be lost. It is committed once it appears in Ready.CommittedEntries.
//
// On a leader, calling LastIndex and Term right after Propose gives the entry's index and term. If
// Propose returns ErrProposalDropped, the call had no effect.
func (rn *RawNode) Propose(data []byte) error { return rn.r.propose(EntryNormal, data) }

// ProposeConfChange proposes a configuration change, like Propose. On the leader, it also returns
// ErrConfChangePending while another change is pending, and ErrBadConfChange for a change that the
// current configuration doesn't permit. A follower forwards the change without checking it.
func (rn *RawNode) ProposeConfChange(cc ConfChange) error {
	return rn.r.propose(EntryConfChange, cc.Encode())
}

// ApplyConfChange puts a configuration change into effect. Call it while applying the committed
// entry that contains the change (DecodeConfChange), before Advance. It returns the new
// configuration, which the application stores along with the applied index. If it returns
// ErrBadConfChange, the configuration is unchanged, both on this node and on all others.
//
// A node that accepts a MsgSnap adopts the snapshot's configuration immediately, and an older
// change must not be applied on top of it. So either apply the changes returned by a Ready before
// stepping a MsgSnap, or drop them if the node accepts the snapshot.
func (rn *RawNode) ApplyConfChange(cc ConfChange) (ConfState, error) {
	err := rn.r.applyConfChange(cc)
	return rn.r.members.confState(), err
}

// ReadIndex requests an index at which a read is linearizable. The response is a ReadState with
// this id. It may never arrive, for example after a crash or when there is no leader, so the caller
// should retry after a while. If ReadIndex returns ErrNoLeader, the call had no effect.
func (rn *RawNode) ReadIndex(id uint64) error { return rn.r.readIndex(id) }

// ForgetReads drops the ReadIndex requests that are waiting for another node's answer or for a
// leader to be known. They get no ReadState. Call it after giving up on these reads; otherwise the
// node would forward them to the next leader.
func (rn *RawNode) ForgetReads() { rn.r.forwarded.forget() }

// TransferLeader asks the leader, which may be this node, to transfer leadership to another voter.
// The result appears in SoftState. The leader drops proposals during the transfer, which lasts at
// most one election timeout. TransferLeader returns ErrNoLeader if no leader is known. On the
// leader, it returns ErrBadTransfer if the target is not a voter; a follower forwards the request
// without checking it.
func (rn *RawNode) TransferLeader(to uint64) error { return rn.r.transferLeader(to) }

// ReportUnreachable reports that messages to a node were lost, so that the leader stops pipelining
// to it.
func (rn *RawNode) ReportUnreachable(id uint64) { rn.r.reportUnreachable(id) }

// ReportSnapshot reports whether a MsgSnap reached the node with this id. The caller must
// report the outcome of every MsgSnap. The leader sends no appends to that node until it gets the
// report or the node's acknowledgement.
func (rn *RawNode) ReportSnapshot(id uint64, status SnapshotStatus) { rn.r.reportSnapshot(id, status) }

// PauseApply pauses or resumes the delivery of committed entries through Ready. It is meant for an
// application that is busy, for example installing a large snapshot in the background. Voting,
// replication and reads continue, but the node might not campaign: see ErrNotPromotable.
func (rn *RawNode) PauseApply(pause bool) { rn.r.log.applyPaused = pause }

// BroadcastCommit makes the leader send its commit index to all members in the next Ready. Use it
// when followers should apply an entry immediately, or when the group will get no ticks. A member
// that can't be sent an append yet gets the index later.
func (rn *RawNode) BroadcastCommit() {
	if rn.r.role == StateLeader {
		rn.r.broadcastCommit()
		rn.r.log.release() // an idle group gets no tick that would do this
	}
}

// CommitTo tells this node that its entries up to index are committed, even though no leader has
// said so. It is meant for an application that has learned the commit index from another group. The
// entries must be in this node's log and must be committed. The commit index never decreases.
func (rn *RawNode) CommitTo(index uint64) { rn.r.log.commitTo(index) }

// softState returns the node's current role and leader.
func (r *raft) softState() SoftState { return SoftState{Lead: r.lead, State: r.role} }

// hardState returns the node's current term, vote and commit index, which may not be durable yet.
func (rn *RawNode) hardState() HardState {
	return HardState{Term: rn.r.term, Vote: rn.r.vote, Commit: rn.r.log.committed}
}
