// Reads, and the locks they encounter.
//
// The scripts use the notation of package kv/txn/scripttest. "prewrite 10 a=1" belongs to the
// transaction that started at 10, and "commit 10 15 a" commits it at 15. The mutation -a deletes a,
// and =a only locks it. "get 20 a" reads at timestamp 20, and its options set fields in txn.Read.
// KeyIsLocked(10) shows the lock's start timestamp.

package stage4b_test

import (
	"errors"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/script"
)

// The test stores the version directly, so it doesn't depend on any other function in the stage.
func TestReadWithoutLocks(t *testing.T) {
	h := explain.History{T: t, Rule: explain.NoRule}
	s := scripttest.New(t)
	h.Logf("the store has a=1, committed at 15")
	batch := new(engine.Batch)
	write := mvcc.Write{Kind: mvcc.KindPut, StartTS: 10, ShortValue: []byte("1")}
	mvcc.PutWrite(batch, mvcc.NewKey([]byte("a")), 15, write)
	h.Must("a write to the engine", s.Engine.Write(batch, engine.Buffered))
	for _, read := range []struct{ command, want string }{
		{"get 20 a", "1"}, {"get 14 a", "none"}, {"get 20 b", "none"},
	} {
		h.Logf("%s", read.command)
		got := s.Do(read.command)
		h.Check(got == read.want, read.want, "%s", got)
	}
}

func TestLockStopsAReadAboveItsStart(t *testing.T) {
	script.Play(t, waits, `
		prewrite 10 a=1 b=2            -> ok
		get 9 b                        -> none  (no rule)
		get 10 b                       -> KeyIsLocked(10)
		get 20 b                       -> KeyIsLocked(10)
		get 20 a                       -> KeyIsLocked(10)
		get 20 c                       -> none`)
}

func TestLockOfADeleteStopsARead(t *testing.T) {
	script.Play(t, waits, `
		prewrite 10 a=1                -> ok
		commit 10 15 a                 -> ok
		prewrite 20 -a                 -> ok  (no rule)
		get 19 a                       -> 1  (no rule)
		get 20 a                       -> KeyIsLocked(20)`)
}

func TestReadersPassLocksWithoutAChange(t *testing.T) {
	script.Play(t, passes, `
		prewrite 10 a=1                -> ok
		commit 10 15 a                 -> ok
		# a transaction that only protects the key
		prewrite 20 =a                 -> ok
		get 30 a                       -> 1
		commit 20 25 a                 -> ok
		# a pessimistic lock
		lock 40 40 a                   -> exists
		get 50 a                       -> 1`)
}

func TestMinCommitTSLetsAReaderPass(t *testing.T) {
	script.Play(t, passes, `
		prewrite 10 a=1 --min-commit=30 -> ok
		get 29 a                       -> none  (no rule)
		get 30 a                       -> KeyIsLocked(10)  (no rule)`)
}

func TestReadersPassResolvedTransactions(t *testing.T) {
	script.Play(t, passes, `
		prewrite 10 a=1                -> ok
		get 20 a --resolved=10         -> none
		get 20 a --resolved=9          -> KeyIsLocked(10)`)
}

func TestReaderMayIgnoreLocks(t *testing.T) {
	script.Play(t, passes, `
		prewrite 10 a=1                -> ok
		get 20 a --ignore-locks        -> none
		get 20 a                       -> KeyIsLocked(10)`)
}

// With --committed=10, the reader knows that transaction 10 committed in time for its read, so it
// takes the value from the lock.
func TestCommittedLockIsRead(t *testing.T) {
	script.Play(t, visible, `
		prewrite 10 a=1 b=2 c=long     -> ok
		commit 10 15 a                 -> ok
		get 20 b --committed=10        -> 2
		get 20 b --committed=9         -> KeyIsLocked(10)`)
}

// A read of the latest version isn't tied to a timestamp. If it finds a lock on the primary, the
// transaction has not committed yet, so the read may return the old value. A lock on any other key
// proves nothing: the primary may already be committed.
func TestLatestReadPassesThePrimary(t *testing.T) {
	script.Play(t, passes, `
		prewrite 10 a=1 b=2            -> ok
		get latest a                   -> none
		get latest b                   -> KeyIsLocked(10)  (no rule)`)
}

// With async commit, a transaction is committed as soon as all keys are locked, so the primary's
// lock may belong to a committed transaction.
func TestLatestReadWaitsForAnAsyncCommit(t *testing.T) {
	script.Play(t, waits, `
		prewrite 10 a=1 --async        -> ok, commits at 11
		get latest a                   -> KeyIsLocked(10)`)
}

func TestLockedErrorHasTheWholeLock(t *testing.T) {
	h := explain.History{T: t, Rule: explain.NoRule}
	s := scripttest.New(t)
	h.Logf("prewrite 10 a=1 b=2 -> %s", s.Do("prewrite 10 a=1 b=2"))
	snap, err := s.Engine.Snapshot()
	h.Must("a snapshot of the engine", err)
	defer snap.Close()
	h.Logf("get 20 b")
	_, _, err = txn.Get(snap, []byte("b"), txn.Read{TS: 20})
	var locked *txn.KeyIsLockedError
	h.Check(errors.As(err, &locked), "KeyIsLockedError", "%s", explain.Error(err))
	h.Check(string(locked.Key) == "b" && string(locked.Lock.Primary) == "a" && locked.Lock.TTL == 1000,
		`the key "b", the primary "a" and TTL 1000: the reader needs them to resolve the lock`,
		"key %q, primary %q, TTL %d",
		locked.Key, locked.Lock.Primary, locked.Lock.TTL)
}
