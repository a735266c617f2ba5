// Commits that save a round trip.
//
// Two phases need two round trips and a timestamp in between, because the commit timestamp must be
// above all reads that have missed the transaction. A store knows the reads that it has served. So
// when it locks a key, it can say at which timestamps the transaction may commit.
//
//	async commit   The transaction is committed as soon as all of its keys are locked, at the greatest of the timestamps
//	               that the stores have returned. The client answers at once and sends Commit in the background. If it
//	               dies, others find the same timestamp with CheckSecondaryLocks, since the primary lists all other
//	               keys.
//	one-phase      All keys are in one region. Prewrite writes versions instead of locks.

package txn

// FastCommit is the part of a PrewriteRequest about commits that save a round trip.
type FastCommit struct {
	AsyncCommit bool
	Secondaries [][]byte // all keys but the primary; in the request that contains the primary
	OnePC       bool     // the request contains the whole transaction

	// MaxReadTS is at least the timestamp of every read that this store has served, and the start
	// timestamp of every transaction that it has rolled back. Timestamps.Prewrite sets it. A read
	// that arrives later is not counted, and may be at or above the resulting commit timestamp. So
	// a later read of the request's keys must wait until the batch is written.
	MaxReadTS uint64

	// MaxCommitTS is the highest timestamp that the client accepts for a fast commit. If the store
	// would choose a higher one, the transaction needs two phases. 0 is no limit.
	MaxCommitTS uint64
}

// commitTimestamps returns the result of a prewrite that locks the targets. Both timestamps of the
// result are 0 if the transaction needs two phases. It needs them in each of these cases:
//   - The client has asked for no fast commit.
//   - The commit timestamp would be above MaxCommitTS.
//   - A part of the transaction was prewritten for two phases.
//   - The request locks some keys and only checks others (OpCheckNotExists). A check leaves no
//     record. If the request is repeated, the check runs again, and may fail although the first
//     request has committed the transaction.
//
// A key that was prewritten before keeps its timestamp, because other clients may have seen it.
func (req *PrewriteRequest) commitTimestamps(targets []target) Prewritten {
	if !req.AsyncCommit && !req.OnePC {
		return Prewritten{}
	}
	ts := req.StartTS + 1 // the lowest timestamp at which all keys can commit
	repeated := false     // some key was prewritten before
	added := false        // some key gets a new lock
	checks := false       // some key is only checked
	for _, t := range targets {
		switch {
		case t.Op == OpCheckNotExists:
			// This key must not raise ts. It gets no lock, and other clients compute the commit
			// timestamp from the locks alone.
			checks = true
		case t.existing == nil:
			added = true
			// The commit must be above the records that the key has already.
			ts = max(ts, t.above+1)
			if t.replaced != nil { // the new lock replaces a pessimistic lock
				ts = max(ts, t.replaced.MinCommitTS)
			}
		case t.existing.AsyncCommit:
			repeated = true
			ts = max(ts, t.existing.MinCommitTS)
		default: // the key was prewritten for two phases
			return Prewritten{}
		}
	}

	// The bounds and checks of the request apply only if it adds a lock. Without a new lock, other
	// clients could not learn of a higher timestamp, or of a fallback to two phases.
	if added {
		ts = max(ts, req.MinCommitTS, req.ForUpdateTS+1, req.MaxReadTS+1)
		tooHigh := req.MaxCommitTS > 0 && ts > req.MaxCommitTS
		if checks || tooHigh {
			return Prewritten{}
		}
	}

	switch {
	case !req.OnePC:
		return Prewritten{MinCommitTS: ts}
	case repeated && !added: // all keys are locked, so the transaction is an async commit already
		return Prewritten{MinCommitTS: ts}
	case repeated: // other clients may have seen the earlier locks, so one phase is not enough
		return Prewritten{}
	}
	return Prewritten{OnePCCommitTS: ts}
}

// repeated returns the result of a prewrite that arrives after the transaction was committed.
func (req *PrewriteRequest) repeated(commitTS uint64) Prewritten {
	switch {
	case req.OnePC:
		return Prewritten{OnePCCommitTS: commitTS}
	case req.AsyncCommit:
		return Prewritten{MinCommitTS: commitTS}
	}
	return Prewritten{}
}
