// The replica's part of asynchronous log writes. Usually the log is synced within a turn, and Done
// tells raft that the turn's Ready is durable. With asynchronous log writes the sync ends after the
// turn. Package store then calls DelayPersisted in the turn, and Persisted after the sync.

package replica

// TermChanged reports whether the current turn publishes a new term of this peer.
func (r *Replica) TermChanged() bool { return r.next.Term != r.published.Term }

// DelayPersisted keeps Done from telling raft that the Ready of the current turn is durable. It
// returns the number of that Ready, which the caller later passes to Persisted. It returns 0 if the
// turn has no Ready.
func (r *Replica) DelayPersisted() (number uint64) {
	number = r.inProgress.number
	r.inProgress.number = 0
	return number
}

// Persisted tells raft that every Ready up to and including number is durable.
func (r *Replica) Persisted(number uint64) { r.node.Persisted(number) }
