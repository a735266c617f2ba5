package raft

// Status is a copy of a node's state, for use by humans and schedulers.
type Status struct {
	ID        uint64
	HardState HardState
	SoftState SoftState
	Applied   uint64
	LastIndex uint64
	LastTerm  uint64
	ConfState ConfState

	// Progress has one element per member, sorted by id. It is empty unless the node is the leader.
	Progress []ProgressStatus
	// Transferee is the target of the leadership transfer in progress, or None.
	Transferee uint64
}

// ProgressStatus is what a leader knows about one member.
type ProgressStatus struct {
	ID        uint64
	Match     uint64 // its log matches the leader's up to this index
	Next      uint64 // the next entry to send
	State     ProgressState
	Active    bool   // the leader has received a response since the last quorum check
	Inflight  int    // appends sent but not yet acknowledged
	Snapshot  uint64 // index of the snapshot being sent, or 0
	IsLearner bool
}

// Status returns a copy of the node's state.
func (rn *RawNode) Status() Status {
	r := rn.r
	s := Status{
		ID: r.id, HardState: rn.hardState(), SoftState: r.softState(), Applied: r.log.applied,
		LastIndex: r.log.last(), LastTerm: r.log.lastTerm, ConfState: r.members.confState(),
	}
	if r.role != StateLeader {
		return s
	}
	s.Transferee = r.leader.transferee
	for i := range r.leader.progress {
		p := &r.leader.progress[i]
		s.Progress = append(s.Progress, ProgressStatus{
			ID: p.id, Match: p.match, Next: p.next, State: p.state, Active: p.active, Inflight: p.inflights.count,
			Snapshot: p.pendingSnapshot, IsLearner: !r.members.isVoter(p.id),
		})
	}
	return s
}

// The following methods return parts of the status without copying it.

// HardState returns the current hard state, durable or not.
func (rn *RawNode) HardState() HardState { return rn.hardState() }

// Term returns the current term.
func (rn *RawNode) Term() uint64 { return rn.r.term }

// Lead returns the leader of the current term, or None if this node knows of none.
func (rn *RawNode) Lead() uint64 { return rn.r.lead }

// State returns this node's role.
func (rn *RawNode) State() StateType { return rn.r.role }

// IsLeader reports whether this node is the leader.
func (rn *RawNode) IsLeader() bool { return rn.r.role == StateLeader }

// LastIndex returns the index of the last log entry, durable or not.
func (rn *RawNode) LastIndex() uint64 { return rn.r.log.last() }

// TermOf returns the term of the entry at index, durable or not. It returns ErrCompacted or
// ErrUnavailable if index is outside the log, and may return a Storage error.
func (rn *RawNode) TermOf(index uint64) (uint64, error) { return rn.r.log.term(index) }

// InLease reports whether this node, as the leader, may currently serve a read at its commit index
// without a heartbeat round.
func (rn *RawNode) InLease() bool {
	r := rn.r
	return r.role == StateLeader && r.committedInTerm() && (r.inLease() || r.selfIsQuorum())
}

// LeaseTicks returns the number of ticks, including the current one, during which this node may
// serve reads at its commit index without a heartbeat round. It returns 0 if the node has no
// lease.
//
// It is intended for reads that bypass ReadIndex, such as reads on other threads. The caller must
// count the ticks from when the current tick was due, not from when it called Tick. Otherwise,
// after a late call to Tick, it would trust the lease for longer than the quorum granted it.
func (rn *RawNode) LeaseTicks() int {
	r := rn.r
	switch {
	case !rn.InLease():
		return 0
	case r.cfg.ReadMode != ReadLease:
		return 0
	case r.selfIsQuorum():
		return r.cfg.LeaseTicks
	}
	elapsed := int(r.now - r.leader.reads.leaseFrom)
	return r.cfg.LeaseTicks - elapsed
}
