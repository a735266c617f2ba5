package raft

// Sending in parallel with the write (dissertation §10.2.1). A leader's appends promise nothing
// about its own disk, so they may be sent before its write completes. In return, the leader must
// know exactly which of its entries are durable.

// send queues a message that promises nothing about this node's disk and so may be sent before the
// disk write. It sets m.From. If m.Term is 0 and the type needs a term, it sets m.Term to r.term.
//
// See [outbox] and [MessageType.isTermless].
func (r *raft) send(m Message) {
	m.From = r.id
	if !m.Type.isTermless() && m.Term == 0 {
		m.Term = r.term
	}
	r.outbox.immediate = append(r.outbox.immediate, m)
}

// Immediate returns the messages the caller may send before rd's write is durable, such as a
// leader's appends (dissertation §10.2.1). There are none while the node's term is not durable, or
// if Config.SequentialAppend is set. Appending to the result doesn't modify rd.Messages.
func (rd *Ready) Immediate() []Message { return rd.Messages[:rd.immediate:rd.immediate] }

// Deferred returns the messages in rd.Messages that Immediate doesn't return. The caller sends them
// after the write is durable. For example, a vote must wait because a crash must not undo it.
func (rd *Ready) Deferred() []Message { return rd.Messages[rd.immediate:] }

// persisted runs on every node after a write becomes durable. A leader's own progress then covers
// exactly its durable entries, even while later ones are being written. Updating that progress may
// commit entries. A removed leader has no progress of its own.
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

// clipWrites adjusts u.writes when the log is truncated after lastKept. When a pending write
// completes, all of its entries that are still in the log, and no others, must count as durable.
func (u *unstable) clipWrites(lastKept uint64) {
	for i := range u.writes {
		u.writes[i].last = min(u.writes[i].last, lastKept)
	}
}
