// The replica's side of asynchronous log writes. Normally the log is synced within a turn, and Done
// tells raft that the turn's Ready is durable. With asynchronous log writes, the sync completes
// after the turn, so package store calls DelayPersisted during the turn and Persisted after the
// sync.

package replica

// TermChanged reports whether the current turn publishes a new term for this peer.
func (r *Replica) TermChanged() bool { return r.next.Term != r.published.Term }

// DelayPersisted prevents Done from telling raft that the current turn's Ready is durable. It
// returns that Ready's number, which the caller later passes to Persisted, or 0 if the turn has no
// Ready.
func (r *Replica) DelayPersisted() (number uint64) {
	number = r.inProgress.number
	r.inProgress.number = 0
	return number
}

// Persisted tells raft that every Ready up to and including number is durable.
func (r *Replica) Persisted(number uint64) { r.node.Persisted(number) }
