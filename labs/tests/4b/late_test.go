// Commands that arrive twice, late, or after the opposite command (commit or rollback).
//
// The scripts use the notation of package kv/txn/scripttest. "prewrite 10 a=1" belongs to the
// transaction that started at 10, and "commit 10 15 a" commits it at 15. The mutation !a only
// checks that a doesn't exist. "records a" lists the lock and write records for a, newest first:
// 15:put@10 is a put that started at 10 and committed at 15.

package stage4b_test

import (
	"testing"

	"tinykv/labs/tests/script"
)

func TestPrewriteArrivesTwice(t *testing.T) {
	script.Play(t, again, `
		prewrite 10 a=1                -> ok
		prewrite 10 a=1 b=2            -> ok
		records a                      -> locked:put@10
		# the second copy can't change the value
		prewrite 10 a=3                -> ok
		commit 10 15 a b               -> ok
		get 20 a                       -> 1`)
}

func TestPrewriteArrivesAfterTheCommit(t *testing.T) {
	script.Play(t, stays, `
		prewrite 10 a=1 b=1            -> ok
		commit 10 15 a b               -> ok
		prewrite 10 a=1 b=1            -> ok
		records a                      -> 15:put@10
		# also when others have written the key, or are about to
		prewrite 20 a=2                -> ok
		prewrite 10 a=1                -> ok
		records a                      -> locked:put@20 15:put@10
		commit 20 25 a                 -> ok
		prewrite 10 a=1                -> ok
		records a                      -> 25:put@20 15:put@10
		# a key that was only checked has no record of the commit, so its conflict must not decide
		prewrite 30 !c d=1             -> ok
		commit 30 35 d                 -> ok
		prewrite 40 c=2                -> ok
		commit 40 45 c                 -> ok
		prewrite 30 !c d=1             -> ok`)
}

func TestPrewriteArrivesAfterTheRollback(t *testing.T) {
	script.Play(t, stays, `
		rollback 10 a                  -> ok
		prewrite 10 a=1                -> WriteConflict(SelfRolledBack, 10)
		records a                      -> 10:rollback@10
		# also when others have written the key, or are about to
		prewrite 20 a=2                -> ok
		prewrite 10 a=1                -> WriteConflict(SelfRolledBack, 10)
		commit 20 25 a                 -> ok
		prewrite 10 a=1                -> WriteConflict(SelfRolledBack, 10)`)
}

// Transaction 10 commits at 20, and transaction 20 is rolled back. Both records belong at timestamp
// 20, so the commit record carries the rollback as a flag ("+rollback").
func TestRollbackInTheRecordOfACommitCounts(t *testing.T) {
	script.Play(t, stays, `
		prewrite 10 a=1                -> ok
		commit 10 20 a                 -> ok
		rollback 20 a                  -> ok
		records a                      -> 20:put@10+rollback
		prewrite 20 a=2                -> WriteConflict(SelfRolledBack, 20)
		commit 20 25 a                 -> TxnLockNotFound`)
}

func TestCommitArrivesAfterTheRollback(t *testing.T) {
	script.Play(t, stays, `
		prewrite 10 a=1                -> ok
		rollback 10 a                  -> ok
		commit 10 15 a                 -> TxnLockNotFound
		get 20 a                       -> none
		# the version of another transaction is no commit of this one
		prewrite 20 a=2                -> ok
		commit 20 25 a                 -> ok
		commit 10 15 a                 -> TxnLockNotFound`)
}

func TestCommitArrivesTwice(t *testing.T) {
	script.Play(t, again, `
		prewrite 10 a=1                -> ok
		commit 10 15 a                 -> ok
		prewrite 20 a=2                -> ok
		commit 10 15 a                 -> ok
		commit 20 25 a                 -> ok
		commit 10 15 a                 -> ok
		records a                      -> 25:put@20 15:put@10`)
}

// An async commit's commit timestamp doesn't come from the scheduler, so it can equal another
// transaction's start timestamp. Here that transaction is rolled back first, and the commit record
// at 11 must preserve the rollback.
func TestAsyncCommitKeepsARollback(t *testing.T) {
	script.Play(t, stays, `
		prewrite 10 a=1 --async        -> ok, commits at 11
		rollback 11 a                  -> ok
		commit 10 11 a                 -> ok
		records a                      -> 11:put@10+rollback
		prewrite 11 a=2                -> WriteConflict(SelfRolledBack, 11)`)
}
