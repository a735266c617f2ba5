// Commits that save a round trip.
//
// Two-phase commit needs two round trips with a timestamp in between, because the commit timestamp
// must be above every read that missed the transaction. A store knows which reads it has served, so
// when it locks a key, it can tell at which timestamps the transaction may commit.
//
//	async commit   The transaction is committed as soon as all of its keys are locked, at the greatest of the timestamps
//	               that the stores returned. The client returns immediately and sends Commit in the background. If it
//	               dies, others find the same timestamp with CheckSecondaryLocks, since the primary lists all other
//	               keys.
//	one-phase      All keys are in one region. Prewrite writes versions instead of locks.

package txn

// FastCommit holds the PrewriteRequest fields for commits that save a round trip.
type FastCommit struct {
	AsyncCommit bool
	Secondaries [][]byte // all keys except the primary; set in the request that contains the primary
	OnePC       bool     // the request contains the whole transaction

	// MaxReadTS is at least as high as the timestamp of every read this store has served and the
	// start timestamp of every transaction it has rolled back. Timestamps.Prewrite sets it. A read
	// that arrives later is not counted and may be at or above the resulting commit timestamp, so a
	// later read of the request's keys must wait until the batch is written.
	MaxReadTS uint64

	// MaxCommitTS is the highest timestamp the client accepts for a fast commit. If the store would
	// choose a higher one, the transaction needs two phases. 0 means no limit.
	MaxCommitTS uint64
}

// commitTimestamps returns the result of a prewrite that locks the targets. Both timestamps in the
// result are 0 if the transaction needs two phases, which happens in each of these cases:
//   - The client didn't ask for a fast commit.
//   - The commit timestamp would be above MaxCommitTS.
//   - Part of the transaction was prewritten for two-phase commit.
//   - The request locks some keys and only checks others (OpCheckNotExists). A check leaves no
//     record. If the request is repeated, the check runs again and may fail even though the first
//     request committed the transaction.
//
// A key that was already prewritten keeps its timestamp, because other clients may have seen it.
func (req *PrewriteRequest) commitTimestamps(targets []target) Prewritten {
	if !req.AsyncCommit && !req.OnePC {
		return Prewritten{}
	}
	ts := req.StartTS + 1 // the lowest timestamp at which all keys can commit
	repeated := false     // some key was already prewritten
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
			// The commit must be above the key's existing records.
			ts = max(ts, t.above+1)
			if t.replaced != nil { // the new lock replaces a pessimistic lock
				ts = max(ts, t.replaced.MinCommitTS)
			}
		case t.existing.AsyncCommit:
			repeated = true
			ts = max(ts, t.existing.MinCommitTS)
		default: // the key was prewritten for two-phase commit
			return Prewritten{}
		}
	}

	// The request's bounds and checks apply only if it adds a lock. Without a new lock, other
	// clients could not learn of a higher timestamp or a fallback to two phases.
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
	case repeated && !added: // all keys are locked, so the transaction is already an async commit
		return Prewritten{MinCommitTS: ts}
	case repeated: // other clients may have seen the earlier locks, so one phase is not enough
		return Prewritten{}
	}
	return Prewritten{OnePCCommitTS: ts}
}

// repeated returns the result of a prewrite that arrives after the transaction has committed.
func (req *PrewriteRequest) repeated(commitTS uint64) Prewritten {
	switch {
	case req.OnePC:
		return Prewritten{OnePCCommitTS: commitTS}
	case req.AsyncCommit:
		return Prewritten{MinCommitTS: commitTS}
	}
	return Prewritten{}
}
