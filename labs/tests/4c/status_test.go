// What the primary says about a transaction.
//
// The scripts use the notation of package kv/txn/scripttest. "prewrite 10 a=1" belongs to the
// transaction that started at 10, and "commit 10 15 a" commits it at 15. "status 10 a" calls
// txn.CheckStatus for that transaction, with a as the primary. The options set fields in
// txn.StatusRequest: --now is CurrentTS, --caller is CallerStartTS, and --rollback is
// RollbackIfNotExist. The timestamp 10s has a physical time of 10 seconds, and 10s+1 is the next
// timestamp. A lock lives for one second.

package stage4c_test

import (
	"testing"

	"tinykv/labs/tests/script"
)

func TestStatusOfEndedTransactions(t *testing.T) {
	script.Play(t, primary, `
		prewrite 10 a=1                -> ok
		commit 10 15 a                 -> ok
		rollback 20 a                  -> ok
		status 10 a --now=99s --rollback -> committed at 15
		status 20 a --now=99s --rollback -> rolled back
		# also while another transaction has the lock
		prewrite 30 a=3                -> ok
		status 10 a                    -> committed at 15
		status 20 a                    -> rolled back`)
}

func TestLiveTransactionStays(t *testing.T) {
	script.Play(t, alive, `
		prewrite 10s a=1               -> ok
		status 10s a --now=10s         -> locked, min-commit 0  (no rule)
		status 10s a --now=11s --rollback -> locked, min-commit 0
		commit 10s 12s a               -> ok`)
}

func TestExpiredTransactionIsRolledBack(t *testing.T) {
	script.Play(t, alive, `
		prewrite 10s a=1               -> ok
		status 10s a --now=12s         -> rolled back TTLExpireRollback  (no rule)
		records a                      -> 10s+0:rollback@10s+0  (no rule)
		commit 10s 13s a               -> TxnLockNotFound`)
}

func TestTransactionWithoutATrace(t *testing.T) {
	script.Play(t, alive, `
		status 10 a                    -> TxnNotFound  (no rule)
		records a                      ->
		status 10 a --rollback         -> rolled back LockNotExistRollback
		prewrite 10 a=1                -> WriteConflict(SelfRolledBack, 10)  (no rule)
		# another transaction's lock says nothing about this one
		prewrite 20 b=2                -> ok
		status 10 b                    -> TxnNotFound
		status 10 b --rollback         -> rolled back LockNotExistRollback
		records b                      -> locked:put@20 10:rollback@10`)
}

// A reader at 30 raises the lock's MinCommitTS to 31. The transaction can then commit only above
// the read's timestamp, so the reader doesn't have to wait for it.
func TestReaderPushesTheCommit(t *testing.T) {
	script.Play(t, pushed, `
		prewrite 10 a=1 b=1 --min-commit=11 -> ok
		status 10 a --caller=30        -> locked, min-commit 31 MinCommitTSPushed
		status 10 a --caller=20        -> locked, min-commit 31 MinCommitTSPushed
		commit 10 30 a                 -> CommitTSExpired(31)
		commit 10 31 a                 -> ok
		get 30 a                       -> none
		prewrite 50 c=1 --min-commit=60 -> ok
		status 50 c --caller=60        -> locked, min-commit 61 MinCommitTSPushed`)
}

// A lock without a MinCommitTS comes from a client that doesn't know about the field and wouldn't
// respect a minimum, so a reader doesn't set MinCommitTS on such a lock.
func TestCommitWithoutAMinimumIsNotPushed(t *testing.T) {
	script.Play(t, pushed, `
		prewrite 10 a=1                -> ok
		status 10 a --caller=30        -> locked, min-commit 0
		commit 10 15 a                 -> ok`)
}

// A client that checks the lock because it wants to write doesn't send a CallerStartTS, so
// MinCommitTS is unchanged.
func TestWriterPushesNothing(t *testing.T) {
	script.Play(t, pushed, `
		prewrite 10 a=1 --min-commit=11 -> ok
		status 10 a                    -> locked, min-commit 11`)
}

func TestLatestReadPassesWithoutAChange(t *testing.T) {
	script.Play(t, pushed, `
		prewrite 10 a=1 --min-commit=11 -> ok
		status 10 a --caller=latest    -> locked, min-commit 11 MinCommitTSPushed
		commit 10 15 a                 -> ok
		# but it ends a dead transaction, as any caller does
		prewrite 20s b=1               -> ok
		status 20s b --caller=latest --now=22s -> rolled back TTLExpireRollback`)
}

func TestSecondaryIsNotTakenForThePrimary(t *testing.T) {
	script.Play(t, primary, `
		prewrite 10s b=1 --primary=a   -> ok
		status 10s b --verify --now=99s -> PrimaryMismatch  (no rule)
		records b                      -> locked:put@10s+0
		prewrite 10s a=1               -> ok
		status 10s a --verify          -> locked, min-commit 0
		# a client that doesn't ask for the check
		status 10s b                   -> locked, min-commit 0`)
}

func TestAsyncCommitIsNotDecidedByItsPrimary(t *testing.T) {
	script.Play(t, async, `
		prewrite 10s a=1 b=1 --async   -> ok, commits at 10s+1
		status 10s a --now=99s --rollback -> locked, min-commit 10s+1
		status 10s a --caller=50s      -> locked, min-commit 10s+1
		# a store has refused the async commit: the primary decides after all
		status 10s a --now=99s --force-sync -> rolled back TTLExpireRollback  (no rule)`)
}

func TestPessimisticLocksOfDeadClients(t *testing.T) {
	script.Play(t, alive, `
		lock 10s 10s a                 -> none
		status 10s a --now=11s --pessimistic -> locked, min-commit 0
		status 10s a --now=12s --pessimistic -> rolled back TTLExpirePessimisticRollback  (no rule)
		# the transaction may go on: there is no rollback
		records a                      ->
		status 10s a --rollback --pessimistic -> rolled back LockNotExistDoNothing  (no rule)
		records a                      ->
		# a client that has found a lock with a value needs a decision
		lock 20s 20s b                 -> none
		status 20s b --now=22s         -> rolled back TTLExpireRollback  (no rule)
		records b                      -> 20s+0:rollback@20s+0
		# the primary has a value by now
		prewrite 30s c=1               -> ok
		status 30s c --now=32s --pessimistic -> rolled back TTLExpireRollback`)
}
