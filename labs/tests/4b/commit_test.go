// The two phases of a commit: prewrite and commit.
//
// The scripts use the notation of package kv/txn/scripttest. "prewrite 10 a=1" belongs to the
// transaction that started at 10, and "commit 10 15 a" commits it at 15. The mutation -a deletes a,
// =a only locks it, +a=1 inserts it, and !a checks that it doesn't exist. "records a" lists the
// lock and write records for a, newest first: 15:put@10 is a put that started at 10 and committed
// at 15. "long-values" counts the values that are stored separately because they are too long for a
// lock or a write record; the word "long" stands for such a value. "lock 20 25 a" takes a
// pessimistic lock for transaction 20, with for-update timestamp 25.

package stage4b_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/script"
)

func TestCommitMakesValuesVisible(t *testing.T) {
	script.Play(t, visible, `
		prewrite 10 a=1 b=2            -> ok
		commit 10 15 a b               -> ok
		get 14 a                       -> none
		get 15 a                       -> 1
		get 15 b                       -> 2
		records a                      -> 15:put@10`)
}

func TestEachKindOfChangeIsCommitted(t *testing.T) {
	script.Play(t, visible, `
		prewrite 10 a=1 b= c=long      -> ok
		commit 10 15 a b c             -> ok
		get 20 b                       ->
		long-values                    -> 1  (no rule)
		prewrite 20 -a =b              -> ok
		commit 20 25 a b               -> ok
		get 30 a                       -> none  (no rule)
		get 30 b                       ->
		records a                      -> 25:delete@20 15:put@10
		records b                      -> 25:lock@20 15:put@10`)
}

// A value of up to 255 bytes is stored in the lock and later in the write record, so a reader finds
// it without a second read.
func TestShortValueIsInTheLock(t *testing.T) {
	script.Play(t, visible, `
		prewrite 10 a=255-bytes        -> ok
		long-values                    -> 0
		prewrite 10 b=256-bytes        -> ok
		long-values                    -> 1  (no rule)`)
}

func TestKeysAreCommittedOneByOne(t *testing.T) {
	script.Play(t, visible, `
		prewrite 10 a=1 b=2            -> ok
		commit 10 15 a                 -> ok
		get 20 a                       -> 1
		get 20 b                       -> KeyIsLocked(10)
		commit 10 15 b                 -> ok
		get 20 b                       -> 2`)
}

func TestCommitNeedsTheLock(t *testing.T) {
	script.Play(t, visible, `
		commit 10 15 a                 -> TxnLockNotFound
		prewrite 20 a=2                -> ok
		commit 10 15 a                 -> TxnLockNotFound
		records a                      -> locked:put@20
		# one key without a lock: nothing is committed
		prewrite 30 b=3                -> ok
		commit 30 35 b c               -> TxnLockNotFound
		records b                      -> locked:put@30`)
}

// A commit timestamp must be above the start timestamp and at most txn.MaxTimestamp, which
// is 9223372036854775807.
func TestCommitTimestampIsAboveTheStart(t *testing.T) {
	script.Play(t, reported, `
		prewrite 10 a=1                -> ok
		commit 10 10 a                 -> ErrBadTimestamp
		commit 10 9 a                  -> ErrBadTimestamp
		commit 10 latest a             -> ErrBadTimestamp
		commit 10 11 a                 -> ok
		prewrite 20 a=2                -> ok
		commit 20 9223372036854775807 a -> ok
		get 15 a                       -> 1
		# extendCommit refuses the timestamp of another transaction's commit
		prewrite 45 z=1                -> ok
		commit 45 50 z                 -> ok
		lock 40 55 z                   -> exists
		commit 40 50 z                 -> ErrBadTimestamp
		get 50 z                       -> 1  (no rule)`)
}

// A client locks a key pessimistically and commits without prewriting it. The commit leaves a write
// record of kind lock, which doesn't change the value.
func TestPessimisticLockIsCommittedAsALock(t *testing.T) {
	script.Play(t, visible, `
		prewrite 10 a=1                -> ok
		commit 10 15 a                 -> ok
		lock 20 20 a                   -> exists
		commit 20 25 a                 -> ok
		records a                      -> 25:lock@20 15:put@10
		get 30 a                       -> 1`)
}

func TestLockRecordSaysWhereTheLastChangeIs(t *testing.T) {
	h := explain.History{T: t, Rule: visible}
	s := scripttest.New(t)
	for _, command := range []string{"prewrite 10 a=1", "commit 10 15 a", "prewrite 20 =a", "commit 20 25 a"} {
		h.Logf("%s", command)
		result := s.Do(command)
		h.Check(result == "ok", "ok", "%s", result)
	}
	snap, err := s.Engine.Snapshot()
	h.Must("a snapshot of the engine", err)
	defer snap.Close()
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	h.Logf("the record for a at 25")
	v, _, err := reader.At(mvcc.NewKey([]byte("a")), 25)
	h.Must("reading the record", err)
	h.Check(v.LastChange.CommitTS == 15, "a LastChange with CommitTS 15, as in the lock", "%+v", v.LastChange)
}

func TestCommitBelowAReaderFails(t *testing.T) {
	script.Play(t, notBelow, `
		prewrite 10 a=1 --min-commit=20 -> ok
		get 19 a                       -> none  (no rule)
		commit 10 19 a                 -> CommitTSExpired(20)
		records a                      -> locked:put@10
		commit 10 20 a                 -> ok  (no rule)
		get 20 a                       -> 1`)
}

func TestRequestLocksAllKeysOrNone(t *testing.T) {
	script.Play(t, allOrNone, `
		prewrite 10 b=1 d=1            -> ok
		prewrite 20 a=2 b=2 c=2 d=2    -> b:KeyIsLocked(10) d:KeyIsLocked(10)  (no rule)
		records a                      ->
		records c                      ->
		prewrite 30 e=1                -> ok
		commit 30 35 e                 -> ok
		prewrite 25 f=2 e=2            -> WriteConflict(Optimistic, 35)  (no rule)
		records f                      ->
		# the first conflict decides, whatever the other keys are
		prewrite 40 g=1                -> ok
		commit 40 45 g                 -> ok
		prewrite 25 b=2 e=2 f=2 g=2    -> WriteConflict(Optimistic, 35)`)
}

func TestNewerVersionIsAConflict(t *testing.T) {
	script.Play(t, conflicts, `
		prewrite 20 a=1                -> ok
		commit 20 25 a                 -> ok
		prewrite 10 a=2                -> WriteConflict(Optimistic, 25)
		prewrite 24 a=2                -> WriteConflict(Optimistic, 25)
		prewrite 26 a=2                -> ok`)
}

// A transaction sees a version committed exactly at its start timestamp, so that version is not a
// conflict.
func TestVersionAtTheStartIsNoConflict(t *testing.T) {
	script.Play(t, conflicts, `
		prewrite 10 a=1                -> ok
		commit 10 20 a                 -> ok
		prewrite 20 a=2                -> ok  (no rule)
		get 20 a                       -> KeyIsLocked(20)  (no rule)`)
}

// Transaction 20 has only locked the key, without changing it. Its commit still conflicts with an
// older writer.
func TestProtectedKeyIsAConflict(t *testing.T) {
	script.Play(t, conflicts, `
		prewrite 20 =a                 -> ok
		commit 20 25 a                 -> ok
		prewrite 10 a=2                -> WriteConflict(Optimistic, 25)`)
}

func TestOldVersionIsNoConflict(t *testing.T) {
	script.Play(t, conflicts, `
		prewrite 10 a=1 b=1            -> ok
		commit 10 15 a b               -> ok
		prewrite 20 a=2                -> ok
		commit 20 25 a                 -> ok
		prewrite 30 a=3 b=3            -> ok
		get 30 b                       -> KeyIsLocked(30)  (no rule)`)
}

func TestInsertNeedsAKeyWithoutAValue(t *testing.T) {
	script.Play(t, insert, `
		prewrite 10 a=1                -> ok
		commit 10 15 a                 -> ok
		prewrite 20 +a=2               -> AlreadyExist
		prewrite 20 !a                 -> AlreadyExist
		prewrite 20 -a                 -> ok
		commit 20 25 a                 -> ok
		prewrite 30 !a +b=1            -> ok  (no rule)
		records a                      -> 25:delete@20 15:put@10  (no rule)
		prewrite 30 +a=3               -> ok
		commit 30 35 a b               -> ok
		get 40 a                       -> 3
		# a lock record or a rollback above the value doesn't hide it
		prewrite 50 =a                 -> ok
		commit 50 55 a                 -> ok
		prewrite 60 +a=6               -> AlreadyExist
		# the value was committed when the transaction began
		prewrite 65 c=1                -> ok
		commit 65 70 c                 -> ok
		prewrite 70 +c=7               -> AlreadyExist`)
}
