package raft

import "fmt"

// Linearizable reads without a log entry (dissertation §6.4). A read is linearizable if the state
// includes every entry that was committed when the read arrived. The leader's commit index covers
// them, but the leader must confirm that it is still the leader. For that it starts a round of
// heartbeats after the request. If a quorum responds, no other leader had been elected when the
// round began. One round confirms all requests that wait for it.
//
// The rounds of a leader are numbered. Heartbeats and appends carry the number of the newest round,
// and the responses return it.
//
//	ReadIndex ---> asked ---> (Ready: a new round begins) ---> waiting ---> (a quorum has responded) ---> ReadState
//
// With ReadLease, a confirmed round also grants a lease, counted from the tick at which it began.
// During the lease no other leader can be elected, because the voters of a quorum have just heard
// from this leader and ignore candidates ("stickiness", election.go). So reads need no round
// (dissertation §6.4.1). Three cases need care:
//   - A leadership transfer overrides stickiness, so transfer.go revokes the lease.
//   - A restarted voter doesn't remember its leader, so it grants no vote until ElectionTicks
//     have passed (raft.noVoteBefore).
//   - Clocks drift, so LeaseTicks is less than ElectionTicks.

// readRequest is a read that waits until the leader has confirmed its leadership.
type readRequest struct {
	from  uint64 // the node that forwarded the request, or None
	id    uint64 // the argument of ReadIndex, or the number of a forwarded batch
	index uint64 // the read index
	round uint64 // the heartbeat round that must confirm the read
}

// readRounds is the leader's state for reads.
type readRounds struct {
	round   uint64        // the newest round
	asked   []readRequest // the requests that wait for a round to begin
	waiting []readRequest // the requests that wait for a quorum, oldest first; round and index are set

	confirmed    uint64       // the newest round to which a quorum has responded
	begun        []roundStart // with ReadLease: the rounds that aren't confirmed yet, oldest first
	leaseFrom    uint64       // the tick from which the lease counts, if hasLease
	hasLease     bool         // a round has granted a lease, which may have expired since
	leaseRevoked bool         // the leader has sent MsgTimeoutNow in this term
}

// roundStart records when an unconfirmed round began.
type roundStart struct{ round, tick uint64 }

func (q *readRounds) ask(req readRequest) { q.asked = append(q.asked, req) }

// readIndex implements RawNode.ReadIndex.
func (r *raft) readIndex(id uint64) error {
	if r.role == StateLeader {
		r.leader.reads.ask(readRequest{id: id})
		return nil
	}
	if r.lead == None {
		return fmt.Errorf("read at node %d: %w", r.id, ErrNoLeader)
	}
	r.forwarded.collected = append(r.forwarded.collected, id)
	return nil
}

// readsDue reports whether any pending request can be served or can start a round. Requests must
// wait until the leader has committed an entry of its own term; before that it doesn't know which
// entries are committed (§8).
func (r *raft) readsDue() bool { return len(r.leader.reads.asked) > 0 && r.committedInTerm() }

// serveReads gives the new requests in r.leader.reads their read index, if [raft.readsDue] allows
// it. The node must be the leader.
//
// If no other leader can exist, the requests are answered immediately. Otherwise they all wait for
// one heartbeat round that can confirm them.
//
// See [raft.inLease], [raft.selfIsQuorum], [raft.startRound], [raft.broadcastHeartbeat] and
// [raft.answerRead].
func (r *raft) serveReads() {
	if !r.readsDue() {
		return
	}
	q := &r.leader.reads
	sure := r.inLease() || r.selfIsQuorum()
	if !sure {
		// Only responses to heartbeats that leave after a request has arrived prove that this node
		// still led at that time. So a round that is already in flight doesn't count.
		r.startRound()
	}
	for _, req := range q.asked {
		req.index, req.round = r.log.committed, q.round
		if sure {
			r.answerRead(req)
			continue
		}
		q.waiting = append(q.waiting, req)
	}
	q.asked = q.asked[:0]
	if !sure {
		r.broadcastHeartbeat()
	}
}

// selfIsQuorum reports whether this node alone is a quorum.
func (r *raft) selfIsQuorum() bool {
	return r.members.hasQuorum(func(id uint64) bool { return id == r.id })
}

// startRound starts a new heartbeat round.
func (r *raft) startRound() {
	q := &r.leader.reads
	q.round++
	if r.cfg.ReadMode == ReadLease {
		q.begun = append(q.begun, roundStart{round: q.round, tick: r.now})
		r.confirmReads() // a single voter confirms it at once
	}
}

// ackRound records that a member responded to a message of the given round.
func (r *raft) ackRound(p *progress, round uint64) {
	if round <= p.ackedRound || round > r.leader.reads.round {
		return
	}
	p.ackedRound = round
	r.confirmReads()
}

// confirmReads finds the newest round to which a quorum has responded. It renews the lease, and
// answers all requests that wait for that round or an earlier one.
func (r *raft) confirmReads() {
	q, list := &r.leader.reads, r.leader.progress
	confirmed := r.members.quorumValue(func(id uint64) uint64 {
		if id == r.id {
			return q.round
		}
		if p := findProgress(list, id); p != nil {
			return p.ackedRound
		}
		return 0
	})
	q.confirmed = max(q.confirmed, confirmed)
	r.renewLease()
	n := 0
	for n < len(q.waiting) && q.waiting[n].round <= q.confirmed {
		r.answerRead(q.waiting[n])
		n++
	}
	q.waiting = append(q.waiting[:0], q.waiting[n:]...)
}

// answerRead answers a request that this leader has confirmed. A request of this node gets a
// ReadState. A request that a follower has forwarded gets a MsgReadIndexResp that has req.id as
// Context.
//
// The follower must not have to wait for a heartbeat to apply req.index. No other node gets a
// message because of this request. The follower can have left the configuration.
//
// See [progress].
func (r *raft) answerRead(req readRequest) {
	if req.from == None {
		r.outbox.readStates = append(r.outbox.readStates, ReadState{RequestID: req.id, Index: req.index})
		return
	}
	r.send(Message{Type: MsgReadIndexResp, To: req.from, Index: req.index, Context: req.id})
	// The follower serves the read only when it has applied req.index, and it may not know yet that
	// this index is committed. So its next append is due now, to carry the commit index.
	if p := findProgress(r.leader.progress, req.from); p != nil {
		p.sendCommit = true
	}
}

// forwardedReads is a follower's state for reads. It forwards requests to the leader in batches,
// one at a time: requests that arrive while a batch is in flight form the next one. Reads survive a
// change of leader, because the batch is sent again to the new one. The caller of this package may
// still give up on such reads (RawNode.ForgetReads), as kv/raftstore does.
type forwardedReads struct {
	collected []uint64 // ids that aren't sent yet
	sent      []uint64 // the ids of the batch in flight
	batch     uint64   // that batch's number; it starts at random, so that no response from before a restart matches
	elapsed   int      // ticks since the batch was sent
}

// forget drops all requests. The batch's number stays, so a late response matches no later batch.
func (f *forwardedReads) forget() { f.sent, f.collected = f.sent[:0], f.collected[:0] }

// forwardReadsDue reports whether a batch can be sent.
func (r *raft) forwardReadsDue() bool {
	f := &r.forwarded
	return r.role != StateLeader && r.lead != None && len(f.collected) > 0 && len(f.sent) == 0
}

// forwardReads sends all collected requests to the leader as one batch, if [raft.forwardReadsDue]
// allows it. No response to an earlier batch may answer them.
//
// See [forwardedReads] and [raft.sendReadBatch].
func (r *raft) forwardReads() {
	if !r.forwardReadsDue() {
		return
	}
	f := &r.forwarded
	f.sent = append(f.sent, f.collected...)
	f.collected = f.collected[:0]
	f.batch++
	r.sendReadBatch()
}

// sendReadBatch asks the leader for the read index of the batch in flight.
func (r *raft) sendReadBatch() {
	r.forwarded.elapsed = 0
	r.send(Message{Type: MsgReadIndex, To: r.lead, Context: r.forwarded.batch})
}

// tickForwardedReads resends a batch whose request or response may be lost.
func (r *raft) tickForwardedReads() {
	f := &r.forwarded
	if len(f.sent) == 0 || r.lead == None {
		return
	}
	f.elapsed++
	if f.elapsed > r.cfg.HeartbeatTicks {
		r.sendReadBatch()
	}
}

// handleReadIndexResp gives each request of the batch m.Context one ReadState with the leader's
// index. m can be late or a duplicate, and counts only for the batch in flight.
func (r *raft) handleReadIndexResp(m *Message) {
	f := &r.forwarded
	if len(f.sent) == 0 || m.Context != f.batch {
		return
	}
	for _, id := range f.sent {
		r.outbox.readStates = append(r.outbox.readStates, ReadState{RequestID: id, Index: m.Index})
	}
	f.sent = f.sent[:0]
}

// takeForwardedReads moves the requests that waited for a leader to this node, which has become the
// leader.
func (r *raft) takeForwardedReads() {
	f := &r.forwarded
	for _, id := range f.sent {
		r.leader.reads.ask(readRequest{id: id})
	}
	for _, id := range f.collected {
		r.leader.reads.ask(readRequest{id: id})
	}
	f.forget()
}

// keepReadsOfLeader runs when a leader steps down. It keeps this node's own requests for the next
// leader. It drops forwarded requests, because their senders resend them.
func (r *raft) keepReadsOfLeader() {
	if r.leader == nil {
		return
	}
	for _, list := range [][]readRequest{r.leader.reads.waiting, r.leader.reads.asked} {
		for _, req := range list {
			if req.from == None {
				r.forwarded.collected = append(r.forwarded.collected, req.id)
			}
		}
	}
}
