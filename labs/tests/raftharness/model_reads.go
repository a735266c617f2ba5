// The model of reads: which request a response answers, and when an answer is due.
//
// A leader confirms reads with a numbered heartbeat round. A follower forwards its reads to the
// leader in numbered batches. Message.Context carries the round or batch number. Read ids come from
// world.serial, so a later read has a higher id.

package raftharness

import (
	"slices"

	"tinykv/raft"
)

// pendingRead is an unanswered read.
type pendingRead struct {
	id        uint64
	committed uint64 // the cluster's commit index when the read began

	// If the read began on a leader, these are the leader's term and latest round at that time, and
	// the answer requires a later round. If it began on any other node, both are 0.
	term, after uint64
	// A term and a round recorded by compareReads. While the node is leader in that term, it must
	// answer the read as soon as a quorum has responded to that round.
	dueTerm, due uint64
}

// reading is what a node has requested and learned about reads since it started.
type reading struct {
	reads     []pendingRead     // oldest first
	ledUpTo   uint64            // world.serial when the node was last leader: reads up to this id need no batch
	sentAfter map[uint64]uint64 // for each batch, the latest read that began before the batch was sent
	inFlight  uint64            // the last batch's number until its response arrives; otherwise 0
	responses []readResponse    // the responses that have arrived since the last Ready
	answerDue bool              // one of these responses is for the batch in flight
}

// readResponse is the leader's response to a batch: the reads with an id <= upTo may use index.
type readResponse struct{ upTo, index uint64 }

// rounds is what a leader has sent and received in its term.
type rounds struct {
	lastRound  uint64           // the latest round in a Ready
	acked      [maxNodes]uint64 // the latest round in any response from each member
	heartbeats [maxNodes]uint64 // the latest round in a heartbeat response
	arrived    map[batch]uint64 // lastRound when each batch first arrived
}

// batch identifies a batch of forwarded reads by sender and number.
type batch struct{ from, number uint64 }

// read calls ReadIndex with a new id and records the read unless the node refuses it.
func (m *member) read() {
	m.serial++
	var err error
	call := func() { err = m.node.ReadIndex(m.serial) }
	r := pendingRead{id: m.serial, committed: uint64(len(m.committed) - 1)}
	if m.leads() {
		r.term = m.term
		r.after = m.lastRound
	}
	m.do(nil, call, func() {
		if err == nil {
			m.reads = append(m.reads, r)
		}
	})
}

// batchArrives follows a MsgReadIndex.
func (m *member) batchArrives(msg *raft.Message) {
	b := batch{msg.From, msg.Context}
	if _, again := m.arrived[b]; m.leads() && !again {
		m.arrived[b] = m.lastRound
	}
}

// batchAnswered follows a MsgReadIndexResp. A response from before a restart doesn't answer any
// reads.
func (m *member) batchAnswered(msg *raft.Message) {
	upTo, known := m.sentAfter[msg.Context]
	if !known {
		return
	}
	m.responses = append(m.responses, readResponse{upTo, msg.Index})
	if msg.Context == m.inFlight {
		fromOwnLeader := m.before.SoftState == raft.SoftState{Lead: msg.From}
		m.answerDue = m.answerDue || fromOwnLeader
		m.inFlight = 0
	}
}

// confirmed reports whether a quorum has responded to a round later than the given one. The model
// doesn't require this with a lease or right after a configuration change.
func (m *member) confirmed(after uint64) bool {
	if m.changed || m.cfg.ReadMode == raft.ReadLease {
		return true
	}
	return m.quorumWithSelf(func(id uint64) bool { return m.acked[id] > after })
}

// compareReadMessage checks a MsgReadIndex or a MsgReadIndexResp in a Ready.
func (m *member) compareReadMessage(msg *raft.Message) {
	if msg.Type == raft.MsgReadIndex {
		usedInStart := m.batches[msg.Context] // 0 if the number is new
		m.check(usedInStart == 0 || usedInStart == m.startID, "5c.3",
			"a batch number it didn't use before restarting")
		m.batches[msg.Context] = m.startID
		if _, again := m.sentAfter[msg.Context]; !again {
			m.sentAfter[msg.Context] = m.serial
			m.inFlight = msg.Context
		}
	} else if m.leads() && msg.Term == m.term {
		after, asked := m.arrived[batch{msg.To, msg.Context}]
		m.check(asked, "5c.1", "no %v: that node never sent such a batch", (*message)(msg))
		m.check(m.confirmed(after), "5c.3", "no %v: no quorum has responded to a round that began after the request",
			(*message)(msg))
	}
}

// compareReads checks the answers in a Ready, and that none that are due are missing.
func (m *member) compareReads(answers []raft.ReadState) {
	for _, a := range answers {
		i := slices.IndexFunc(m.reads, func(r pendingRead) bool { return r.id == a.RequestID })
		m.check(i >= 0, "2ac.2 5c.1", "one answer for read %d", a.RequestID)
		r := m.reads[i]
		m.reads = slices.Delete(m.reads, i, i+1)

		m.check(r.committed <= a.Index && a.Index < uint64(len(m.committed)), "5c.2",
			"a committed read index for read %d of at least %d, which was committed when the read began",
			r.id, r.committed)
		responds := func(o readResponse) bool { return r.id <= o.upTo && a.Index == o.index }
		m.check(r.id <= m.ledUpTo || slices.ContainsFunc(m.responses, responds), "5c.3",
			"read %d gets its index from the response to a batch sent after the read began", r.id)
		needsRound := m.leads() && r.term == m.term
		m.check(!needsRound || m.confirmed(r.after), "5c.3",
			"no answer for read %d: no quorum has responded to a round that began after the read", r.id)
	}
	m.check(!m.answerDue || len(answers) > 0, "2ac.2 5c.1", "the response to its batch answers the reads in that batch")
	m.responses = nil
	m.answerDue = false
	m.checkWaitingReads()
}

// checkWaitingReads checks that a leader doesn't delay a read it could answer.
//
// A leader serves reads once it has committed an entry from its own term. At the first Ready after
// that, the model records the latest round for each waiting read. Once a quorum has responded to
// that round, the read must not wait any longer.
func (m *member) checkWaitingReads() {
	if !m.leads() || m.commit < m.termStart {
		return
	}
	for i := range m.reads {
		switch r := &m.reads[i]; {
		case r.dueTerm != m.term:
			r.dueTerm = m.term
			r.due = m.lastRound
		case m.quorumWithSelf(func(id uint64) bool { return m.heartbeats[id] >= r.due }):
			m.check(false, onlyIf(m.changed, "3ab.8")+"5c.1",
				"an answer for read %d: a quorum has responded to round %d", r.id, r.due)
		}
	}
}
