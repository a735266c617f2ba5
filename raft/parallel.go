package raft

// Sending in parallel with the write (dissertation §10.2.1). A leader's appends promise nothing
// about its own disk, so they may leave before its write ends. In return the leader must know
// exactly which of its entries are durable.

// send queues a message that promises nothing about this node's disk, and so may be sent before the
// disk write. It sets m.From. If m.Term is 0 and the type needs a term, it sets r.term.
//
// See [outbox] and [MessageType.isTermless].
func (r *raft) send(m Message) {
	m.From = r.id
	if !m.Type.isTermless() && m.Term == 0 {
		m.Term = r.term
	}
	r.outbox.immediate = append(r.outbox.immediate, m)
}

// Immediate returns the messages that the caller may send before the write of rd is durable, such
// as a leader's appends (dissertation §10.2.1). There are none while the node's term is not
// durable, or with Config.SequentialAppend. Appending to the result doesn't change rd.Messages.
func (rd *Ready) Immediate() []Message { return rd.Messages[:rd.immediate:rd.immediate] }

// Deferred returns the messages of rd.Messages that Immediate doesn't return. The caller sends
// these messages after the write is durable. For example, a vote must wait, because a crash must
// not undo it.
func (rd *Ready) Deferred() []Message { return rd.Messages[rd.immediate:] }

// persisted runs on every node after a write has become durable. A leader's own progress then
// covers exactly its durable entries, even while later ones are being written, and that can commit
// entries. A removed leader has no progress of its own.
//
// See [unstable] and [raft.maybeCommit].
func (r *raft) persisted() {
	if r.role != StateLeader {
		return
	}
	if p := findProgress(r.leader.progress, r.id); p != nil && p.match < r.log.offset-1 {
		p.match = r.log.offset - 1
		p.next = p.match + 1
		r.maybeCommit()
	}
}

// clipWrites corrects u.writes when the log is truncated after lastKept. When a pending write ends,
// all its entries that are still in the log must count as durable, and no others.
func (u *unstable) clipWrites(lastKept uint64) {
	for i := range u.writes {
		u.writes[i].last = min(u.writes[i].last, lastKept)
	}
}
