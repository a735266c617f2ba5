// The replica's part of asynchronous log writes: a Ready becomes durable after its turn. Package
// store decides when.

package replica

// TermChanged reports whether the current turn publishes a new term of this peer.
func (r *Replica) TermChanged() bool { return r.next.Term != r.published.Term }

// DelayPersisted keeps Done from telling raft that the Ready of the current turn is durable. It
// returns the number of that Ready, for Persisted; 0 if the turn has none.
func (r *Replica) DelayPersisted() (number uint64) {
	number = r.inProgress.number
	r.inProgress.number = 0
	return number
}

// Persisted tells raft that every Ready up to and including number is durable.
func (r *Replica) Persisted(number uint64) { r.node.Persisted(number) }
