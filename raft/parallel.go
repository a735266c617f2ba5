package raft

// Sending in parallel with the write (dissertation §10.2.1). A leader's appends promise nothing
// about its own disk, so they may leave before its write ends. In return the leader must know
// exactly which of its entries are durable.

// send is for a message m that promises nothing about this node's disk. (Votes and acknowledgements
// use sendDeferred.) send fills in two fields of m, and then adds m to outbox.immediate. Ready
// later decides whether that list can leave before the write to disk.
//   - Set m.From to r.id.
//   - If m.Term is 0 and messages of m.Type need a term (isTermless is false), set m.Term to
//     r.term. Otherwise leave m.Term unchanged.
func (r *raft) send(m Message) {
	m.From = r.id
	if !m.Type.isTermless() && m.Term == 0 {
		m.Term = r.term
	}
	r.outbox.immediate = append(r.outbox.immediate, m)
}

// Immediate returns the messages that the caller is allowed to send while it still writes rd to the
// disk (dissertation §10.2.1). They are at the beginning of rd.Messages, and the field rd.immediate
// says how many they are.
//
// Examples are a leader's appends and heartbeats, and the requests that a follower forwards. While
// this node's term is not durable, rd.immediate is already 0, so the result is empty.
//
// The caller is allowed to add elements to the result with Go's built-in append. That must not
// overwrite any element of rd.Messages.
func (rd *Ready) Immediate() []Message { return rd.Messages[:rd.immediate:rd.immediate] }

// Deferred returns the messages of rd.Messages that Immediate doesn't return. The caller sends
// these messages after the write is durable. For example, a vote must wait, because a crash must
// not undo it.
func (rd *Ready) Deferred() []Message { return rd.Messages[rd.immediate:] }

// persisted lets a leader count its own durable entries for the quorum. It runs on every node after
// a write has become durable.
//
// In two cases nothing changes:
//   - This node is not the leader.
//   - The leader has no progress for itself, because it was removed from the configuration.
//
// Otherwise the leader's own progress gets these values, even while later entries are still being
// written:
//
//	match = the index of the last durable entry (U1 in unstable.go says which entry that is)
//	next  = match + 1
//
// Then call maybeCommit, which commits the entries that now have a quorum of voters.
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

// clipWrites runs when the log is truncated. The argument lastKept is the index of the last entry
// that stays. All later entries are replaced. u.writes has one record for each pending write, with
// the index at which that write ends.
//
// A pending write contains the old entries, and doesn't make their replacements durable. So if the
// index in a record is greater than lastKept, lower it to lastKept. The other records don't change.
//
// Example: two pending writes end at the indexes 4 and 9. After clipWrites(6) they end at 4 and 6.
func (u *unstable) clipWrites(lastKept uint64) {
	for i := range u.writes {
		u.writes[i].last = min(u.writes[i].last, lastKept)
	}
}
