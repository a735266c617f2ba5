// Rollbacks, and ending other clients' transactions.
//
// The scripts use the notation of package kv/txn/scripttest. "prewrite 10 a=1" belongs to the
// transaction that started at 10, and "commit 10 15 a" commits it at 15. The mutation -a deletes a,
// and =a only locks it. "resolve 10 15" commits all of transaction 10's locks at 15, and "resolve
// 10 0" rolls them back. "records a" lists the lock and write records for a, newest first:
// 15:put@10 is a put that started at 10 and committed at 15.

package stage4c_test

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/script"
)

func TestRollbackRemovesLocksAndValues(t *testing.T) {
	script.Play(t, gone, `
		prewrite 10 a=1 b=long -c =d   -> ok
		rollback 10 a b c d            -> ok
		records a                      -> 10:rollback@10
		records d                      -> 10:rollback@10
		long-values                    -> 0
		get 20 a                       -> none`)
}

func TestRollbackComesBeforeThePrewrite(t *testing.T) {
	script.Play(t, gone, `
		rollback 10 a                  -> ok
		records a                      -> 10:rollback@10
		prewrite 10 a=1                -> WriteConflict(SelfRolledBack, 10)
		commit 10 15 a                 -> TxnLockNotFound`)
}

func TestCommittedTransactionIsNotRolledBack(t *testing.T) {
	script.Play(t, stays, `
		prewrite 10 a=1 b=1            -> ok
		commit 10 15 a                 -> ok
		rollback 10 a                  -> Committed(15)
		# nothing is rolled back if one key is committed
		rollback 10 b a                -> Committed(15)
		records b                      -> locked:put@10
		get 20 a                       -> 1`)
}

func TestRollbackLeavesOthersAlone(t *testing.T) {
	script.Play(t, others, `
		prewrite 10 a=1                -> ok
		commit 10 15 a                 -> ok
		prewrite 20 a=long             -> ok
		rollback 30 a                  -> ok
		rollback 12 a                  -> ok
		records a                      -> locked:put@20 30:rollback@30 15:put@10 12:rollback@12
		commit 20 25 a                 -> ok
		get 24 a                       -> 1`)
}

// Transaction 20 began when transaction 10 committed. The rollback record and the commit record
// both belong at timestamp 20, so one record must hold both.
func TestRollbackKeepsACommitAtItsStart(t *testing.T) {
	script.Play(t, others, `
		prewrite 10 a=1                -> ok
		commit 10 20 a                 -> ok
		rollback 20 a                  -> ok
		records a                      -> 20:put@10+rollback  (no rule)
		get 20 a                       -> 1
		prewrite 20 a=2                -> WriteConflict(SelfRolledBack, 20)
		commit 10 20 a                 -> ok`)
}

func TestReadersPassRollbacks(t *testing.T) {
	script.Play(t, others, `
		prewrite 10 a=1 b=1            -> ok
		commit 10 15 a                 -> ok
		rollback 20 a                  -> ok
		rollback 30 a                  -> ok
		get 40 a                       -> 1
		# b commits below rollbacks that were written before
		rollback 20 b                  -> ok
		rollback 30 b                  -> ok
		commit 10 15 b                 -> ok
		get 40 b                       -> 1  (no rule)
		scan 40                        -> a=1 b=1
		scan 40 --reverse              -> b=1 a=1`)
}

// A rollback record's LastChange field points to the newest put or delete below it. For key "a",
// that is the put at 15. Key "b" has no put or delete, which its record indicates with a CommitTS
// of 0.
func TestRollbackSaysWhereTheLastChangeIs(t *testing.T) {
	h := explain.History{T: t, Rule: quick}
	s := scripttest.New(t)
	for _, command := range []string{
		"prewrite 10 a=1", "commit 10 15 a", "rollback 20 a", "rollback 30 a", "rollback 30 b",
	} {
		h.Logf("%s", command)
		result := s.Do(command)
		h.Check(result == "ok", "ok", "%s", result)
	}
	snap, err := s.Engine.Snapshot()
	h.Must("a snapshot of the engine", err)
	defer snap.Close()
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	for key, want := range explain.InOrder(map[string]uint64{"a": 15, "b": 0}) {
		h.Logf("the record for %s at 30", key)
		v, _, err := reader.At(mvcc.NewKey([]byte(key)), 30)
		h.Must("reading the record", err)
		h.Check(v.LastChange.Records > 0 && v.LastChange.CommitTS == want,
			fmt.Sprintf("LastChange with CommitTS %d and Records above 0", want), "%+v", v.LastChange)
	}
}

// The lock is taken at a physical time of 10 seconds and lives for one second. The output shows
// that timestamp as 10s+0.
func TestCleanupWaitsForTheTimeToLive(t *testing.T) {
	script.Play(t, alive, `
		prewrite 10s a=1               -> ok
		cleanup 10s a --now=11s        -> KeyIsLocked(10s+0)
		cleanup 10s a --now=12s        -> ok
		records a                      -> 10s+0:rollback@10s+0`)
}

func TestResolveCommits(t *testing.T) {
	script.Play(t, primary, `
		prewrite 10 a=1 b=2 c=3        -> ok
		commit 10 15 a                 -> ok
		resolve 10 15                  -> ok
		scan 30                        -> a=1 b=2 c=3  (no rule)
		records b                      -> 15:put@10
		# MaxTimestamp is a valid commit timestamp
		prewrite 40 d=4                -> ok
		resolve 40 9223372036854775807 -> ok
		# a pessimistic lock was no part of the commit: it leaves no record
		lock 50 50 e                   -> none
		resolve 50 55                  -> ok
		records e                      ->  (no rule)`)
}

func TestResolveRollsBack(t *testing.T) {
	script.Play(t, primary, `
		prewrite 10 a=1 b=2            -> ok
		resolve 10 0                   -> ok
		scan 30                        ->
		prewrite 10 b=2                -> WriteConflict(SelfRolledBack, 10)`)
}

func TestResolveCommitsOnlyAboveTheStart(t *testing.T) {
	script.Play(t, reported, `
		prewrite 10 a=1                -> ok
		resolve 10 9                   -> ErrBadTimestamp
		resolve 10 10                  -> ErrBadTimestamp
		resolve 10 latest              -> ErrBadTimestamp
		resolve 10 11                  -> ok`)
}

func TestResolveLeavesOthersAlone(t *testing.T) {
	script.Play(t, others, `
		prewrite 10 a=1                -> ok
		prewrite 20 b=2                -> ok
		lock 30 30 c                   -> none
		resolve 10 15                  -> ok
		records b                      -> locked:put@20
		records c                      -> locked:pessimistic lock@30
		resolve 20 0                   -> ok
		scan 40                        -> a=1`)
}

// The client saw a lock held by transaction 10. By the time its request arrives, another
// transaction has locked the key. The last argument to txn.Resolve, ended, holds each transaction's
// commit timestamp, or 0 for a rollback.
func TestResolveSkipsAKeyWithAnotherLock(t *testing.T) {
	h := explain.History{T: t, Rule: others}
	s := scripttest.New(t)
	h.Logf("prewrite 20 a=2 -> %s", s.Do("prewrite 20 a=2"))
	snap, err := s.Engine.Snapshot()
	h.Must("a snapshot of the engine", err)
	defer snap.Close()
	h.Logf("Resolve on key a: transaction 10 is rolled back")
	batch, err := txn.Resolve(snap, [][]byte{[]byte("a")}, map[uint64]uint64{10: 0})
	h.Must("Resolve", err)
	h.Check(batch == nil || batch.Len() == 0, "no change: transaction 20 is not in the ended map",
		"the batch changes the key")
	h.Logf("Resolve on key a: transaction 20 is rolled back")
	batch, err = txn.Resolve(snap, [][]byte{[]byte("a")}, map[uint64]uint64{20: 0})
	h.Must("Resolve", err)
	h.Check(batch != nil && batch.Len() > 0, "a batch that removes the lock", "no change")
}
