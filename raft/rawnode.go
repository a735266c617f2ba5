package raft

// RawNode is one member of a Raft group. It is the API of this package. It has no goroutine, lock,
// clock or file, and isn't safe for concurrent use.
//
// Inputs are Tick, Step and the requests, which may come at any time, also between Ready and
// Advance. The output is Ready.
type RawNode struct {
	r *raft

	number      uint64    // number of the last Ready
	outstanding bool      // the last Ready awaits Advance
	lastHard    HardState // the hard state at the last Ready, or the stored one at the start
	lastSoft    SoftState // the soft state at the last Ready, or at the start
}

// NewRawNode starts or restarts a node from the state in Config.Storage. It returns an error that
// wraps ErrBadConfig, or an error of Storage.
func NewRawNode(cfg Config) (*RawNode, error) {
	r, err := newRaft(cfg)
	if err != nil {
		return nil, err
	}
	rn := &RawNode{r: r, lastSoft: r.softState()}
	rn.lastHard, _, err = cfg.Storage.InitialState()
	return rn, err
}

// Tick advances the node's clock by one unit. The caller chooses its length, which should be the
// same on all nodes.
func (rn *RawNode) Tick() { rn.r.tick() }

// Step processes a message from another node. It drops a message that is malformed or misdirected,
// without any effect, and returns ErrBadMessage, ErrNotForUs or ErrUnknownPeer. For a forwarded
// request it returns the error of that request. After an error of Storage the message counts as
// lost. The caller may log these errors and continue.
func (rn *RawNode) Step(m Message) error { return rn.r.step(&m) }

// SkipLeaseRenewal keeps the heartbeat rounds that have begun so far from granting a lease. They
// still confirm reads. Call it before each Step with a message from a node that may vote while this
// node's lease runs: see [Config.ReadMode]. It does nothing unless this node leads.
func (rn *RawNode) SkipLeaseRenewal() {
	if rn.r.role == StateLeader {
		rn.r.leader.reads.begun = nil
	}
}

// Campaign starts an election now instead of at the next timeout. It returns ErrNotPromotable if
// this node may not campaign. On a leader it does nothing.
func (rn *RawNode) Campaign() error { return rn.r.campaignNow() }

// Propose asks for data to be appended to the log, and takes ownership of data. If Propose returns
// nil, the leader has appended the entry, or this node has forwarded the entry to the leader. The
// entry may still get lost. It is committed when it appears in Ready.CommittedEntries.
//
// On a leader, the methods LastIndex and Term return the entry's index and term right after the
// call. After ErrProposalDropped nothing has happened.
func (rn *RawNode) Propose(data []byte) error { return rn.r.propose(EntryNormal, data) }

// ProposeConfChange proposes a configuration change, like Propose. It also returns
// ErrConfChangePending while another change is pending, and ErrBadConfChange for a change that the
// current configuration doesn't permit.
func (rn *RawNode) ProposeConfChange(cc ConfChange) error {
	return rn.r.propose(EntryConfChange, cc.Encode())
}

// ApplyConfChange puts a configuration change into effect. Call it while applying the committed
// entry that holds the change (DecodeConfChange), before Advance. It returns the new configuration,
// which the application stores with the applied index. With ErrBadConfChange the configuration is
// unchanged, here and on every other node.
//
// A node that accepts a MsgSnap has the snapshot's configuration at once, and an older change must
// not be applied on top of that. So apply the changes that a Ready has returned before stepping a
// MsgSnap, or drop those changes if the node accepts the snapshot.
func (rn *RawNode) ApplyConfChange(cc ConfChange) (ConfState, error) {
	err := rn.r.applyConfChange(cc)
	return rn.r.members.confState(), err
}

// ReadIndex requests an index at which a read is linearizable. The response is a ReadState with
// this id. It may never come, for example after a crash or without a leader, so the caller retries
// after a while. After ErrNoLeader nothing has happened.
func (rn *RawNode) ReadIndex(id uint64) error { return rn.r.readIndex(id) }

// ForgetReads drops the requests of ReadIndex that wait for another node's answer, or for a leader
// to be known. They get no ReadState. Call it after giving up on these reads, because the node
// would otherwise forward them to the next leader.
func (rn *RawNode) ForgetReads() { rn.r.forwarded.forget() }

// TransferLeader asks the leader, which may be this node, to transfer leadership to another voter.
// SoftState shows the result. During the transfer, which lasts at most an election timeout, the
// leader drops proposals. It returns ErrBadTransfer if the target is not a voter, and ErrNoLeader
// if no leader is known.
func (rn *RawNode) TransferLeader(to uint64) error { return rn.r.transferLeader(to) }

// ReportUnreachable reports that messages to a node were lost, so that the leader stops pipelining
// to it.
func (rn *RawNode) ReportUnreachable(id uint64) { rn.r.reportUnreachable(id) }

// ReportSnapshot reports whether a MsgSnap has reached the node with this id. The caller must
// report the outcome of every MsgSnap. The leader sends that node no appends until it has the
// report or the node's acknowledgement.
func (rn *RawNode) ReportSnapshot(id uint64, status SnapshotStatus) { rn.r.reportSnapshot(id, status) }

// PauseApply stops Ready from returning committed entries, or resumes it. It is for an application
// that is busy, for example with installing a large snapshot in the background. Elections,
// replication and reads continue.
func (rn *RawNode) PauseApply(pause bool) { rn.r.log.applyPaused = pause }

// BroadcastCommit makes the leader send its commit index to all members with the next Ready. It is
// for an entry that the followers should apply at once, and for a group that will get no ticks.
func (rn *RawNode) BroadcastCommit() {
	if rn.r.role == StateLeader {
		rn.r.broadcastCommit()
		rn.r.log.release() // an idle group gets no tick that would do this
	}
}

// CommitTo tells this node that its entries up to index are committed, although no leader has said
// so. It is for an application that has learned the commit index from another group. The entries
// must be in this node's log, and committed. The commit index never falls.
func (rn *RawNode) CommitTo(index uint64) { rn.r.log.commitTo(index) }

// softState returns the node's current role and leader.
func (r *raft) softState() SoftState { return SoftState{Lead: r.lead, State: r.role} }

// hardState returns the node's current term, vote and commit index, which may not be durable yet.
func (rn *RawNode) hardState() HardState {
	return HardState{Term: rn.r.term, Vote: rn.r.vote, Commit: rn.r.log.committed}
}
