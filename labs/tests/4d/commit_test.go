// Committing: which requests the client sends, in what order, and what it may conclude.
//
// The tests run against a recorder (see recorder_test.go) and compare the client's calls line by
// line. Keys with the same first letter are in the same region, and timestamps start at 1. r.write
// commits a transaction and then calls Finish, so the lines after "Commit returns" come from
// Finish.

package stage4d_test

import (
	"context"
	"errors"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// requireNoError checks that a commit succeeded.
func (r *recorder) requireNoError(err error) {
	r.t.Helper()
	r.require(err == nil, "Commit succeeds", "%s", explain.Error(err))
}

func TestPrimaryIsCommittedBetweenTheOthers(t *testing.T) {
	r := newRecorder(t, explain.NoRule)
	r.requireNoError(r.write(percolator.TwoPhase, "a1", "a2", "b"))
	r.requireCalls(`
		timestamp 1
		prewrite a1 a2 b, primary a1
		timestamp 2
		commit the primary: a1 a2 at 2
		Commit returns
		commit b at 2`)
}

func TestAsyncCommitEndsWithThePrewrite(t *testing.T) {
	r := newRecorder(t, fast)
	r.requireNoError(r.write(percolator.AsyncCommit, "a", "b"))
	r.requireCalls(`
		timestamp 1
		timestamp 2
		prewrite a b, primary a
		Commit returns
		commit a b at 3`)
}

func TestOnePhaseCommitLeavesNothingToDo(t *testing.T) {
	r := newRecorder(t, fast)
	r.requireNoError(r.write(percolator.OnePhase, "a1", "a2"))
	r.requireCalls(`
		timestamp 1
		timestamp 2
		prewrite a1 a2, primary a1
		Commit returns`)
}

// One of the two stores refuses the async commit by returning no MinCommitTS. The client falls back
// to two-phase commit.
func TestStoreCanDemandTwoPhases(t *testing.T) {
	for part := range 2 {
		r := newRecorder(t, fast)
		r.prewritten = func(req txn.PrewriteRequest) (percolator.Prewritten, error) {
			result := r.prewriteAll(req)
			result.Parts[part].MinCommitTS = 0
			return result, nil
		}
		r.requireNoError(r.write(percolator.AsyncCommit, "a", "b"))
		r.requireCalls(`
			timestamp 1
			timestamp 2
			prewrite a b, primary a
			timestamp 3
			commit the primary: a at 3
			Commit returns
			commit b at 3`)
	}
}

func TestAsyncCommitTakesTheGreatestTimestampOfTheStores(t *testing.T) {
	for part := range 2 {
		r := newRecorder(t, later)
		r.prewritten = func(req txn.PrewriteRequest) (percolator.Prewritten, error) {
			result := r.prewriteAll(req)
			result.Parts[part].MinCommitTS = 30 // another client has read there at 29
			return result, nil
		}
		r.requireNoError(r.write(percolator.AsyncCommit, "a", "b"))
		r.requireCalls(`
			timestamp 1
			timestamp 2
			prewrite a b, primary a
			Commit returns
			commit a b at 30`)
	}
}

// A reader at timestamp 2 has read past the primary's lock, so the transaction must commit above 2.
func TestCommitTakesALaterTimestampAfterAReader(t *testing.T) {
	r := newRecorder(t, explain.NoRule)
	r.commitPrimary = func(commitTS uint64) error {
		if commitTS == 2 {
			return expiredAt(2, 3)
		}
		return nil
	}
	r.requireNoError(r.write(percolator.TwoPhase, "a"))
	r.requireCalls(`
		timestamp 1
		prewrite a, primary a
		timestamp 2
		commit the primary: a at 2
		timestamp 3
		commit the primary: a at 3
		Commit returns`)
}

// Another client has read b at 3, although the scheduler has only allocated timestamps up to 2, so
// the lock on b can't be committed below 4. The store holding a refuses the async commit, so the
// client needs a commit timestamp and waits until it gets 4. Then the primary requires at least 6,
// and the client waits again.
func TestCommitWaitsForTheMinimumOfItsLocks(t *testing.T) {
	r := newRecorder(t, explain.NoRule)
	r.prewritten = func(req txn.PrewriteRequest) (percolator.Prewritten, error) {
		result := r.prewriteAll(req)
		result.Parts[0].MinCommitTS = 0
		result.Parts[1].MinCommitTS = 4
		return result, nil
	}
	r.commitPrimary = func(commitTS uint64) error {
		if commitTS < 6 {
			return expiredAt(commitTS, 6)
		}
		return nil
	}
	r.requireNoError(r.write(percolator.AsyncCommit, "a", "b"))
	r.requireCalls(`
		timestamp 1
		timestamp 2
		prewrite a b, primary a
		timestamp 3
		wait
		timestamp 4
		commit the primary: a at 4
		timestamp 5
		wait
		timestamp 6
		commit the primary: a at 6
		Commit returns
		commit b at 6`)
}

// The prewrite locks "a" but hits a conflict on "b", so "a" must be rolled back.
func TestConflictRollsBackTheKeysThatAreLocked(t *testing.T) {
	r := newRecorder(t, honest)
	r.prewritten = func(req txn.PrewriteRequest) (percolator.Prewritten, error) {
		firstKey := percolator.Part{Mutations: req.Mutations[:1]}
		return percolator.Prewritten{Parts: []percolator.Part{firstKey}}, errConflict
	}
	err := r.write(percolator.TwoPhase, "a", "b")
	r.require(errors.As(err, new(*txn.WriteConflictError)), "WriteConflictError", "%s",
		explain.Mismatch(err, errConflict))
	r.rule = cleansUp
	if last := len(r.calls) - 1; r.calls[last] == "roll back b" { // unnecessary but harmless
		r.calls = r.calls[:last]
	}
	r.requireCalls(`
		timestamp 1
		prewrite a b, primary a
		Commit returns
		roll back a`)
}

func TestLostPrewriteIsRolledBackOnAllKeys(t *testing.T) {
	r := newRecorder(t, honest)
	r.prewritten = func(txn.PrewriteRequest) (percolator.Prewritten, error) {
		return percolator.Prewritten{Unanswered: true}, errCluster
	}
	err := r.write(percolator.TwoPhase, "a", "b")
	r.require(errors.Is(err, errCluster) && !errors.Is(err, percolator.ErrUndetermined),
		"the cluster's error, not ErrUndetermined", "%s",
		explain.Mismatch(err, errCluster))
	r.rule = cleansUp
	r.requireCalls(`
		timestamp 1
		prewrite a b, primary a
		Commit returns
		roll back a
		roll back b`)
}

func TestRefusedCommitIsRolledBack(t *testing.T) {
	r := newRecorder(t, honest)
	r.commitPrimary = func(uint64) error { return errNoLock }
	err := r.write(percolator.TwoPhase, "a", "b")
	r.require(errors.As(err, new(*txn.TxnLockNotFoundError)), "TxnLockNotFoundError", "%s",
		explain.Mismatch(err, errNoLock))
	r.rule = cleansUp
	r.requireCalls(`
		timestamp 1
		prewrite a b, primary a
		timestamp 2
		commit the primary: a at 2
		Commit returns
		roll back a
		roll back b`)
}

// Rolling back the primary fails, so the client must not roll back b.
func TestNothingIsRolledBackUnlessThePrimaryIs(t *testing.T) {
	r := newRecorder(t, cleansUp)
	r.commitPrimary = func(uint64) error { return errNoLock }
	r.failAt = 6 // the sixth line below: "roll back a"
	_ = r.write(percolator.TwoPhase, "a", "b")
	r.requireCalls(`
		timestamp 1
		prewrite a b, primary a
		timestamp 2
		commit the primary: a at 2
		Commit returns
		roll back a`)
}

// requireUndetermined checks that the outcome is unknown and that the client leaves the keys alone.
func (r *recorder) requireUndetermined(err error) {
	r.t.Helper()
	r.require(errors.Is(err, percolator.ErrUndetermined), "ErrUndetermined", "%s",
		explain.Mismatch(err, percolator.ErrUndetermined))
	r.require(r.calls[len(r.calls)-1] == "Commit returns", "the client does nothing after Commit", "%s",
		r.calls[len(r.calls)-1])
}

func TestLostCommitOfThePrimaryIsUndetermined(t *testing.T) {
	// A cluster retries a request that got no response. The first attempt may have committed the
	// primary, and the retry may then fail with any of these errors.
	for _, err := range []error{errCluster, context.DeadlineExceeded, errTooOld, percolator.ErrUndetermined} {
		r := newRecorder(t, honest)
		r.commitPrimary = func(uint64) error { return err }
		r.requireUndetermined(r.write(percolator.TwoPhase, "a", "b"))
	}
}

// The prewrite may have committed the transaction. A rollback could contradict what others have
// read.
func TestLostPrewriteOfAFastCommitIsUndetermined(t *testing.T) {
	for _, mode := range []percolator.Mode{percolator.AsyncCommit, percolator.OnePhase} {
		for _, err := range []error{errCluster, errLockLost} {
			r := newRecorder(t, honest)
			r.prewritten = func(txn.PrewriteRequest) (percolator.Prewritten, error) {
				return percolator.Prewritten{Unanswered: true}, err
			}
			r.requireUndetermined(r.write(mode, "a", "b"))
		}
	}
}

// The client has not sent anything that could still commit the transaction. In the second case, the
// prewrite for a got no response, but the one for b was never sent. Commit detects this itself.
func TestFailedPrewriteIsNotUndetermined(t *testing.T) {
	for _, result := range []percolator.Prewritten{{}, {Unanswered: true, UnansweredKeys: [][]byte{[]byte("a")}}} {
		r := newRecorder(t, honest)
		r.prewritten = func(txn.PrewriteRequest) (percolator.Prewritten, error) { return result, errCluster }
		err := r.write(percolator.AsyncCommit, "a", "b")
		r.require(errors.Is(err, errCluster) && !errors.Is(err, percolator.ErrUndetermined),
			"the cluster's error, not ErrUndetermined, which only Commit adds", "%s",
			explain.Mismatch(err, errCluster))
	}
}

func TestCommitWithoutATimestampIsRolledBack(t *testing.T) {
	r := newRecorder(t, cleansUp)
	r.failAt = 3 // the third line below: "timestamp 2"
	err := r.write(percolator.TwoPhase, "a", "b")
	r.require(errors.Is(err, errCluster), "the cluster's error", "%s", explain.Mismatch(err, errCluster))
	r.requireCalls(`
		timestamp 1
		prewrite a b, primary a
		timestamp 2
		Commit returns
		roll back a
		roll back b`)
}

// The first prewrite attempt got no response, and the retry hit a write conflict. If the first
// attempt had locked that key, the retry would have succeeded, and a delayed copy will hit the same
// conflict. So the transaction can't commit.
func TestRefusedPrewriteIsNotUndetermined(t *testing.T) {
	r := newRecorder(t, honest)
	r.prewritten = func(txn.PrewriteRequest) (percolator.Prewritten, error) {
		return percolator.Prewritten{Unanswered: true}, errConflict
	}
	err := r.write(percolator.AsyncCommit, "a", "b")
	r.require(errors.As(err, new(*txn.WriteConflictError)) && !errors.Is(err, percolator.ErrUndetermined),
		"WriteConflictError, and not ErrUndetermined", "%s", explain.Mismatch(err, errConflict))
	r.requireCalls(`
		timestamp 1
		timestamp 2
		prewrite a b, primary a
		Commit returns
		roll back a
		roll back b`)
}

func TestPrewriteResolvesLocksAndTriesTheRestAgain(t *testing.T) {
	r := newRecorder(t, explain.NoRule)
	r.now = 9 // transaction 7 is older
	r.locks = []*txn.KeyIsLockedError{lockOf(7, "b", mvcc.KindPut)}
	r.status = always(txn.Status{CommitTS: 8})
	r.requireNoError(r.write(percolator.TwoPhase, "a", "b"))
	r.requireCalls(`
		timestamp 10
		prewrite a b, primary a
		timestamp 11
		check transaction 7 at p
		end transaction 7 on b at 8
		prewrite b, primary a
		timestamp 12
		commit the primary: a at 12
		Commit returns
		commit b at 12`)
}

// The client's transaction starts at 1 and encounters a lock held by live transaction 7. Waiting
// for a younger transaction could cause a deadlock, so Commit must fail.
func TestCommitDoesNotWaitForAYoungerTransaction(t *testing.T) {
	r := newRecorder(t, patient)
	younger := lockOf(7, "b", mvcc.KindPut)
	prewrites := 0
	r.status = always(txn.Status{Lock: &younger.Lock})
	r.prewritten = func(req txn.PrewriteRequest) (percolator.Prewritten, error) {
		prewrites++
		// The lock disappears after three attempts, so a client that wrongly waits doesn't loop
		// forever.
		if prewrites <= 3 {
			r.locks = []*txn.KeyIsLockedError{younger}
		}
		return r.prewriteAll(req), nil
	}
	err := r.write(percolator.TwoPhase, "a", "b")
	r.require(errors.As(err, new(*txn.WriteConflictError)),
		"the WriteConflictError from checkWait: transaction 7 is younger and keeps b locked",
		"%s", explain.Error(err))
}

func TestAsyncCommitGoesOnAfterALock(t *testing.T) {
	r := newRecorder(t, fast)
	r.now = 9 // transaction 7 is older
	r.locks = []*txn.KeyIsLockedError{lockOf(7, "b", mvcc.KindPut)}
	r.status = always(txn.Status{CommitTS: 8})
	r.requireNoError(r.write(percolator.AsyncCommit, "a", "b"))
	r.requireCalls(`
		timestamp 10
		timestamp 11
		prewrite a b, primary a
		timestamp 12
		check transaction 7 at p
		end transaction 7 on b at 8
		prewrite b, primary a
		Commit returns
		commit a b at 13`)
}
