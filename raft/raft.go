package raft

import (
	"errors"
	"fmt"
)

// raft is the state machine of one node. This file holds its state and dispatches its two inputs,
// messages and ticks; the other files implement the individual concepts. Output accumulates in
// outbox, and ready.go moves it into a Ready.
//
// Invariants:
//
//	R1. term never decreases; vote changes only from None to a node, or when the term changes.
//	R2. leader is non-nil if and only if role is StateLeader; likewise for candidate and the two
//	    candidate roles.
//	R3. A leader only appends to its log; it never replaces or removes entries (Leader Append-Only, §5.3).
type raft struct {
	id  uint64
	cfg Config

	term uint64 // the paper's currentTerm
	vote uint64 // the paper's votedFor
	log  raftLog

	role      StateType
	lead      uint64 // the leader for this term, or None if unknown
	leader    *leader
	candidate *candidate

	members membership

	// removed means that this node is no longer a voter, but may still have to campaign: see
	// neededAfterRemoval.
	removed bool

	// electionElapsed counts the ticks since a follower last heard from a leader or granted a vote,
	// since a candidate's campaign began, or since a leader's last quorum check. heartbeatElapsed
	// counts the ticks since a leader last sent heartbeats.
	electionElapsed  int
	heartbeatElapsed int
	electionTimeout  int    // re-randomized on each reset
	now              uint64 // ticks since startup

	// noVoteBefore is the tick until which this node doesn't grant votes, because it has heard from
	// a leader (election.go). With ReadLease it is also set on restart, because the node may have
	// heard from a leader just before it crashed.
	noVoteBefore uint64

	timeoutNowTerm uint64 // the term whose leader sent MsgTimeoutNow, or 0

	wantsSnapshot  bool   // see RawNode.RequestSnapshot
	noAppendBefore uint64 // while wantsSnapshot is set, this node appends no entries before this tick

	forwarded forwardedReads
	outbox    outbox

	durableTerm uint64 // the term of the last durable hard state
}

// leader holds leader-only state. It is created when a node wins an election and dropped when the
// node steps down.
type leader struct {
	progress []progress // sorted by id; includes this node

	// termStart is the index of the no-op that began the leader's term. An entry belongs to this
	// term if and only if its index is at least termStart (R3).
	termStart uint64

	// pendingConfIndex is an upper bound on the index of the last configuration change in the log.
	// The next change may be appended once this index has been applied.
	pendingConfIndex uint64

	uncommittedBytes uint64 // size of this term's entries not yet returned as committed by a Ready

	transferee      uint64 // the target of the leadership transfer in progress, or None
	transferElapsed int    // ticks since that transfer began

	reads readRounds
}

// outbox collects the output for the next Ready.
type outbox struct {
	immediate  []Message // may be sent before anything is durable
	deferred   []Message // must be sent after this Ready is durable
	readStates []ReadState
}

// newRaft starts a node from the state in Storage. Starting a new node is just a restart from an
// empty log.
func newRaft(cfg Config) (*raft, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	hard, conf, err := cfg.Storage.InitialState()
	if err != nil {
		return nil, fmt.Errorf("raft: initial state: %w", err)
	}
	log, err := newRaftLog(cfg.Storage, hard, cfg.Applied)
	if err != nil {
		return nil, err
	}
	if err := log.commitEarlierChanges(cfg.MaxApplyBytes); err != nil {
		return nil, err
	}
	r := &raft{id: cfg.ID, cfg: cfg, log: log, vote: hard.Vote, durableTerm: hard.Term}
	if len(conf.Voters) > 0 {
		if r.members, err = newMembership(conf); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrBadConfig, err)
		}
		r.removed = !r.members.isMember(r.id)
	}
	if cfg.ReadMode == ReadLease && hard.Term > 0 {
		r.noVoteBefore = uint64(cfg.ElectionTicks)
	}
	// A crash may have lost the hard state that goes with the last entries (doc.go, rule 1). This
	// node didn't send a vote in that term, because votes are sent after their hard state is
	// durable, so only the term number is missing.
	r.term = max(hard.Term, log.lastTerm)
	if r.term > hard.Term {
		r.vote = None
	}
	r.forwarded.batch = cfg.Rand.Uint64() // random, so responses to reads from before a restart don't match
	r.becomeFollower(r.term, None)
	return r, nil
}

// becomeFollower makes this node a follower in the given term, which must be at least the current
// one. lead is the leader of that term, or None if unknown.
func (r *raft) becomeFollower(term, lead uint64) {
	r.enterTerm(term)
	r.keepReadsOfLeader()
	r.leader, r.candidate = nil, nil
	r.role = StateFollower
	r.lead = lead
}

// enterTerm enters the given term, which must be at least the current one, and resets the timers. A
// new term starts with no vote.
func (r *raft) enterTerm(term uint64) {
	if term > r.term {
		r.term = term
		r.vote = None
	}
	r.resetElectionTimer()
	r.heartbeatElapsed = 0
}

// tick advances the clock by one unit. A follower or candidate campaigns, if allowed, once its
// election timeout has elapsed.
func (r *raft) tick() {
	r.now++
	r.electionElapsed++
	r.log.release()
	if r.role == StateLeader {
		r.tickLeader()
		return
	}
	r.tickForwardedReads()
	if r.electionElapsed >= r.electionTimeout {
		r.resetElectionTimer()
		if r.promotable() {
			r.campaign(false)
		}
	}
}

// tickLeader sends heartbeats, aborts a leadership transfer that is taking too long, and steps down
// if no quorum has responded within an election timeout (dissertation §6.2).
func (r *raft) tickLeader() {
	r.heartbeatElapsed++
	r.tickTransfer()
	r.maybeTransferAfterRemoval()
	if r.electionElapsed >= r.cfg.ElectionTicks {
		r.electionElapsed = 0
		if !r.cfg.DisableCheckQuorum && !r.checkQuorum() {
			r.becomeFollower(r.term, None)
			return
		}
	}
	if r.heartbeatElapsed >= r.cfg.HeartbeatTicks {
		r.heartbeatElapsed = 0
		r.startRound()
		r.broadcastHeartbeat()
	}
}

// maxTermJump limits how far a message's term may exceed the current term. An election increments
// the term by one, so a term beyond this limit is corrupt. Accepting it could leave no terms for
// future elections.
const maxTermJump = 1 << 32

// maxIndexJump limits how far a snapshot's index may be past the end of the log. A higher index is
// corrupt. Accepting it would leave no indexes for future entries.
const maxIndexJump = 1 << 48

// step processes one message:
//
//  1. It rejects malformed and misdirected messages with no side effects.
//  2. It compares terms (§5.1). On a higher term, this node enters that term as a follower, except
//     for pre-votes, which must not change any term, and vote requests while its leader is alive
//     (leader stickiness). It rejects requests from an earlier term, responding with the current
//     term.
//  3. It passes a message from the current term to the handler for its type.
func (r *raft) step(m *Message) error {
	if err := r.validate(m); err != nil {
		return err
	}
	if err := r.learnCommit(m); err != nil {
		return err
	}
	switch {
	case m.Type.isTermless():
		return r.stepTermless(m)
	case m.Term < r.term:
		r.refuse(m)
		return nil
	case m.Term > r.term:
		if proceed := r.enterLaterTerm(m); !proceed {
			return nil
		}
	}
	return r.stepInTerm(m)
}

// validate returns an error for messages that no correct node would send to this one.
func (r *raft) validate(m *Message) error {
	if err := m.check(); err != nil {
		return err
	}
	switch {
	case m.To != r.id:
		return fmt.Errorf("%v to %d: %w", m.Type, m.To, ErrNotForUs)
	case m.From == r.id:
		return fmt.Errorf("%w: %v from the node itself", ErrBadMessage, m.Type)
	case isFarAhead(m.Term, r.term, maxTermJump):
		return fmt.Errorf("%w: %v from term %d, but the current term is %d", ErrBadMessage, m.Type, m.Term, r.term)
	case m.Type == MsgSnap && isFarAhead(m.Snapshot.Metadata.Index, r.log.last(), maxIndexJump):
		return fmt.Errorf("%w: snapshot at %d, but the log ends at %d",
			ErrBadMessage, m.Snapshot.Metadata.Index, r.log.last())
	case m.Type == MsgHeartbeat && m.Term >= r.term && m.Commit > r.log.last():
		// A heartbeat commits only entries that this node has acknowledged. The log is missing one
		// of them, so this node's disk has lost a synced write.
		return fmt.Errorf("%w: heartbeat commits %d, but the log ends at %d", ErrBadMessage, m.Commit, r.log.last())
	}

	// Requests from unknown candidates and leaders are served, because their configuration may be
	// newer than ours (§6). All other messages must come from a member.
	needsMember := m.Type.isResponse() || m.Type.isTermless()
	if needsMember && !r.members.isMember(m.From) {
		return fmt.Errorf("%v from %d: %w", m.Type, m.From, ErrUnknownPeer)
	}
	return r.validateInTerm(m)
}

// isFarAhead reports whether value exceeds current by more than limit.
func isFarAhead(value, current, limit uint64) bool { return value > current && value-current > limit }

// validateInTerm rejects messages from a second leader in the current term, and acknowledgements of
// entries that don't exist.
func (r *raft) validateInTerm(m *Message) error {
	if m.Term != r.term {
		return nil
	}
	switch {
	case m.Type.fromLeader() && r.lead != None && r.lead != m.From:
		return fmt.Errorf("%w: %v from %d, but term %d is led by %d", ErrBadMessage, m.Type, m.From, m.Term, r.lead)
	case m.Type == MsgAppResp && !m.Reject && m.Index > r.log.last():
		return fmt.Errorf("%w: acknowledgement of %d, but the log ends at %d", ErrBadMessage, m.Index, r.log.last())
	}
	return nil
}

// refuse rejects a request. The rejection carries this node's term, so a sender in an earlier term
// steps down.
func (r *raft) refuse(m *Message) {
	answer := Message{To: m.From, Reject: true}
	switch m.Type {
	case MsgApp, MsgSnap, MsgHeartbeat:
		answer.Type = MsgAppResp
	case MsgVote:
		answer.Type = MsgVoteResp
	case MsgPreVote:
		answer.Type = MsgPreVoteResp
	default:
		return
	}
	r.sendDeferred(answer)
}

// stepInTerm processes a message from the current term, or a pre-vote.
func (r *raft) stepInTerm(m *Message) error {
	switch m.Type {
	case MsgVote:
		// enterLaterTerm applies stickiness only to requests from a later term, but another
		// message, such as a response, may already have moved this node to the candidate's term.
		// Even then, this node must not grant a vote before r.noVoteBefore, because the lease of
		// the previous term's leader depends on it.
		if m.Force || !r.sticksToLeader() {
			r.handleVote(m)
		}
	case MsgPreVote:
		if r.hasPriority(m) {
			r.refuse(m)
		} else {
			r.handleVote(m)
		}
	case MsgVoteResp, MsgPreVoteResp:
		r.handleVoteResp(m)
	case MsgApp, MsgHeartbeat, MsgSnap:
		return r.stepFromLeader(m)
	case MsgTimeoutNow:
		r.handleTimeoutNow(m)
	case MsgAppResp, MsgHeartbeatResp:
		return r.stepToLeader(m)
	case MsgReadIndexResp:
		r.handleReadIndexResp(m)
	}
	return nil
}

// stepFromLeader processes a message from this term's leader. A candidate that receives one has
// lost the election and becomes a follower (§5.2).
func (r *raft) stepFromLeader(m *Message) error {
	if r.role != StateFollower || r.lead != m.From {
		r.becomeFollower(m.Term, m.From)
	}
	r.electionElapsed = 0
	r.noVoteBefore = r.now + uint64(r.cfg.ElectionTicks)
	if r.wantsSnapshot {
		return r.stepWhileWantingSnapshot(m)
	}
	return r.dispatchFromLeader(m)
}

// dispatchFromLeader passes a message from the leader to the handler for its type.
func (r *raft) dispatchFromLeader(m *Message) error {
	switch m.Type {
	case MsgApp:
		if len(m.Entries) == 0 {
			r.log.release() // the group may be going idle, in which case no tick will do this
		}
		return r.stepAppend(m)
	case MsgHeartbeat:
		r.handleHeartbeat(m)
	case MsgSnap:
		return r.handleSnapshot(m)
	}
	return nil
}

// stepAppend passes an append to handleAppend unless it would replace a committed entry. That can't
// happen in the paper, but learnCommit and RawNode.CommitTo commit an entry without entering the
// term in which it was committed. This node may therefore still be following an earlier leader that
// doesn't have the entry (figure 8).
func (r *raft) stepAppend(m *Message) error {
	last := min(m.Index+uint64(len(m.Entries)), r.log.committed)
	if last <= m.Index {
		return r.handleAppend(m)
	}
	// If this entry matches, so do all earlier ones (§5.3).
	has, err := r.log.matches(last, m.Entries[last-m.Index-1].Term)
	if err != nil {
		return fmt.Errorf("raft: term of entry %d: %w", last, err)
	}
	if has {
		return r.handleAppend(m)
	}
	// An earlier leader can't use this response to commit, because a majority has left its term.
	// The leader may also be missing the entry because a disk lost a write. After this response,
	// its heartbeats cover the entry, so the application can detect the mismatch.
	r.ackAppend(m, r.log.committed)
	return nil
}

// stepToLeader processes a follower's response. It ignores the response if this node is no longer
// the leader.
func (r *raft) stepToLeader(m *Message) error {
	if r.role != StateLeader {
		return nil
	}
	p := findProgress(r.leader.progress, m.From)
	if p == nil {
		return nil
	}
	p.active = true
	r.ackRound(p, m.Context)
	if m.Type == MsgHeartbeatResp {
		if m.Reject {
			r.handleSnapshotRequest(p, m.Hint)
		}
		r.handleHeartbeatResp(p)
		return nil
	}
	if m.Reject && r.cfg.LinearBacktrack {
		if err := r.hintAtPreviousEntry(m); err != nil {
			return err
		}
	}
	before := p.match
	err := r.handleAppendResp(p, m)
	if p.match > before {
		r.maybeSendTimeoutNow(p)
		r.maybeTransferAfterRemoval()
	}
	return err
}

// hintAtPreviousEntry replaces the hint in rejection m with the one a follower would send if it
// were missing only the rejected entry. This makes the leader back up by one entry.
func (r *raft) hintAtPreviousEntry(m *Message) error {
	previous := min(max(m.Index, 1)-1, r.log.last())
	term, err := r.log.term(previous)
	if errors.Is(err, ErrCompacted) {
		term = 0 // a follower doesn't report a term for a compacted entry either
	} else if err != nil {
		return fmt.Errorf("raft: term of entry %d: %w", previous, err)
	}
	m.Hint, m.LogTerm = previous, term
	return nil
}

// stepTermless serves a forwarded request if this node is the leader.
func (r *raft) stepTermless(m *Message) error {
	if r.role != StateLeader {
		return fmt.Errorf("%v from %d: %w", m.Type, m.From, ErrNoLeader)
	}
	switch m.Type {
	case MsgProp:
		return r.proposeForwarded(m.Entries)
	case MsgTransferLeader:
		return r.transferLeader(m.Context)
	default: // MsgReadIndex
		r.leader.reads.ask(readRequest{from: m.From, id: m.Context})
		return nil
	}
}

// proposeForwarded proposes the entries forwarded by another node one at a time, so that an invalid
// configuration change doesn't affect the others.
func (r *raft) proposeForwarded(entries []Entry) error {
	var errs error
	for i := range entries {
		if err := r.propose(entries[i].Type, entries[i].Data); err != nil {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}

// sendDeferred queues a message that makes a promise, so it is sent after the Ready that carries it
// is durable.
func (r *raft) sendDeferred(m Message) {
	m.From = r.id
	if m.Term == 0 {
		m.Term = r.term
	}
	r.addCommit(&m)
	r.outbox.deferred = append(r.outbox.deferred, m)
}
