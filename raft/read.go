package raft

import "fmt"

// Linearizable reads without a log entry (dissertation §6.4). A read is linearizable if the state
// includes every entry that was committed when the read arrived. The leader's commit index covers
// those entries, but the leader must confirm that it is still the leader. To do so, it starts a
// heartbeat round after the request arrives. If a quorum responds, no other leader had been
// elected when the round began. A single round confirms all the requests waiting for it.
//
// A leader numbers its rounds. Heartbeats and appends carry the latest round number, and responses
// echo it.
//
//	ReadIndex ---> asked ---> (Ready: a new round begins) ---> waiting ---> (a quorum has responded) ---> ReadState
//
// With ReadLease, a confirmed round also grants a lease, measured from the tick at which the round
// began. No other leader can be elected during the lease, because a quorum of voters has just heard
// from this leader and ignores candidates ("stickiness", election.go). Reads therefore need no
// round (dissertation §6.4.1). Three cases need care:
//   - A leadership transfer overrides stickiness, so transfer.go revokes the lease.
//   - A restarted voter doesn't remember its leader, so it grants no vote until ElectionTicks
//     have passed (raft.noVoteBefore).
//   - Clocks drift, so LeaseTicks is less than ElectionTicks.

// readRequest is a read waiting for the leader to confirm its leadership.
type readRequest struct {
	from  uint64 // the node that forwarded the request, or None
	id    uint64 // the argument to ReadIndex, or the number of a forwarded batch
	index uint64 // the read index
	round uint64 // the heartbeat round that must confirm the read
}

// readRounds is the leader's state for reads.
type readRounds struct {
	round   uint64        // the latest round
	asked   []readRequest // requests waiting for a round to begin
	waiting []readRequest // requests waiting for a quorum, oldest first; round and index are set

	confirmed    uint64       // the latest round acknowledged by a quorum
	begun        []roundStart // with ReadLease: the rounds not yet confirmed, oldest first
	leaseFrom    uint64       // the tick from which the lease is measured, if hasLease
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
// wait until the leader has committed an entry from its own term; until then, it doesn't know which
// entries are committed (§8).
func (r *raft) readsDue() bool { return len(r.leader.reads.asked) > 0 && r.committedInTerm() }

// serveReads assigns a read index to the new requests in r.leader.reads, if [raft.readsDue] allows
// it. The node must be the leader.
//
// If no other leader can exist, the requests are answered immediately. Otherwise they all wait for
// a single heartbeat round that can confirm them.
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
		// Only responses to heartbeats sent after a request arrived prove that this node was still
		// the leader at that time. A round already in flight therefore doesn't count.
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
		r.confirmReads() // a sole voter confirms the round immediately
	}
}

// ackRound records that a member responded to a message from the given round.
func (r *raft) ackRound(p *progress, round uint64) {
	if round <= p.ackedRound || round > r.leader.reads.round {
		return
	}
	p.ackedRound = round
	r.confirmReads()
}

// confirmReads finds the latest round acknowledged by a quorum. It renews the lease and answers all
// requests waiting for that round or an earlier one.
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

// answerRead answers a request that this leader has confirmed. A local request gets a ReadState. A
// request forwarded by a follower gets a MsgReadIndexResp with Context set to req.id.
//
// The follower must not have to wait for a heartbeat before it can apply req.index. The request
// triggers no message to any node but that follower, which may have left the configuration.
//
// See [progress].
func (r *raft) answerRead(req readRequest) {
	if req.from == None {
		r.outbox.readStates = append(r.outbox.readStates, ReadState{RequestID: req.id, Index: req.index})
		return
	}
	r.send(Message{Type: MsgReadIndexResp, To: req.from, Index: req.index, Context: req.id})
	// The follower can't serve the read until it has applied req.index, and it may not yet know
	// that this index is committed. Schedule an append now to send it the commit index.
	if p := findProgress(r.leader.progress, req.from); p != nil {
		p.sendCommit = true
	}
}

// forwardedReads is a follower's state for reads. The follower forwards requests to the leader one
// batch at a time: requests that arrive while a batch is in flight form the next one. Reads survive
// a leader change, because the batch is resent to the new leader. Users of this package may still
// give up on such reads (RawNode.ForgetReads), as kv/raftstore does.
type forwardedReads struct {
	collected []uint64 // ids not yet sent
	sent      []uint64 // the ids in the in-flight batch
	batch     uint64   // that batch's number; initially random, so no pre-restart response matches
	elapsed   int      // ticks since the batch was sent
}

// forget drops all requests. It keeps the batch number, so a late response can't match a later
// batch.
func (f *forwardedReads) forget() { f.sent, f.collected = f.sent[:0], f.collected[:0] }

// forwardReadsDue reports whether a batch can be sent.
func (r *raft) forwardReadsDue() bool {
	f := &r.forwarded
	return r.role != StateLeader && r.lead != None && len(f.collected) > 0 && len(f.sent) == 0
}

// forwardReads sends all collected requests to the leader as one batch, if [raft.forwardReadsDue]
// allows it. They must not be answered by a response to an earlier batch.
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

// sendReadBatch asks the leader for the in-flight batch's read index.
func (r *raft) sendReadBatch() {
	r.forwarded.elapsed = 0
	r.send(Message{Type: MsgReadIndex, To: r.lead, Context: r.forwarded.batch})
}

// tickForwardedReads resends a batch whose request or response may have been lost.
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

// handleReadIndexResp gives each request in batch m.Context one ReadState with the leader's index.
// m may be late or a duplicate; it is ignored unless it is for the in-flight batch.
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

// takeForwardedReads takes over the requests that were waiting for a leader, now that this node has
// become the leader.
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
// leader. It drops forwarded requests, because their senders will resend them.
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
