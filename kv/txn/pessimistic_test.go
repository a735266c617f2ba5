// Tests of pessimistic transactions. Package scripttest explains the script notation. "lock 10 20
// a" locks key a for transaction 10 with for-update timestamp 20. In a prewrite, "a?=1" means that
// the transaction expects to hold a pessimistic lock on a. A "forgotten" lock is a pessimistic lock
// that its transaction has neither prewritten nor released.

package txn_test

import "testing"

func TestPessimisticLocks(t *testing.T) {
	run(t, map[string]string{
		"lock, prewrite, commit": `
			prewrite 5 a=0        -> ok
			commit 5 6 a          -> ok
			lock 10 10 a b --values -> 0 none
			lock 20 20 a          -> KeyIsLocked(10)
			get 30 a              -> 0
			prewrite 10 a?=1 b?=2 --for-update=10 -> ok
			get 30 a              -> KeyIsLocked(10)
			commit 10 15 a b      -> ok
			lock 12 14 a          -> WriteConflict(PessimisticRetry, 15)
			lock 20 latest a      -> ErrBadTimestamp
			lock 20 25 a --min-commit=latest -> ErrBadTimestamp
			lock 20 25 a          -> exists`,
		"a commit at the timestamp of another commit": `
			prewrite 15 k=U       -> ok
			commit 15 20 k        -> ok
			lock 10 25 k          -> exists
			prewrite 10 k?=T --for-update=25 -> ok
			commit 10 20 k        -> ErrBadTimestamp
			commit 10 30 k        -> ok
			get 20 k              -> U`,
		"a commit at the timestamp of a rollback": `
			rollback 20 k         -> ok
			lock 10 25 k          -> none
			prewrite 10 k?=T --for-update=25 -> ok
			commit 10 20 k        -> ok
			lock 20 30 k          -> PessimisticLockRolledBack`,
		"a lock as of a time before the start": `
			prewrite 5 a=0        -> ok
			commit 5 8 a          -> ok
			lock 20 7 a --values  -> WriteConflict(PessimisticRetry, 8)
			lock 20 8 a --values  -> 0
			prewrite 20 a?=1 --for-update=8 --one-pc -> committed at 21
			lock 20 8 a           -> WriteConflict(PessimisticRetry, 21)
			rollback 30 a         -> ok
			lock 30 8 a           -> PessimisticLockRolledBack`,
		"the key must not exist": `
			prewrite 5 a=0        -> ok
			commit 5 6 a          -> ok
			lock 10 10 b !a       -> AlreadyExist
			records b             -> `,
		"lock only what exists": `
			lock 10 10 a --if-exists --values -> none
			records a             ->`,
		"a reader has raised the minimal commit timestamp": `
			lock 10 10 a --min-commit=11 -> none
			status 10 a --caller=30 -> locked, min-commit 31 MinCommitTSPushed
			prewrite 10 a?=1 --for-update=10 -> ok
			commit 10 20 a        -> CommitTSExpired(31)`,
		"force a lock on a newer version": `
			prewrite 20 a=1       -> ok
			commit 20 25 a        -> ok
			lock 10 12 a --force  -> conflict 25 1
			lock 10 30 a --force  -> exists
			prewrite 10 a?=2 --for-update=30 --expect=25 -> PessimisticLockNotFound
			prewrite 10 a?=2 --for-update=30 --expect=30 -> ok`,
		"a forced lock that arrives after the commit": `
			lock 10 10 a --force  -> none
			prewrite 10 a?=1 --for-update=10 -> ok
			commit 10 15 a        -> ok
			lock 10 10 a --force  -> WriteConflict(PessimisticRetry, 15)
			resolve 10 15         -> ok
			get 20 a              -> 1`,
		"a newer version that prevents a forced lock is a conflict": `
			prewrite 20 a=1 -b    -> ok
			commit 20 25 a b      -> ok
			lock 10 12 !a --force -> WriteConflict(PessimisticRetry, 25)
			lock 10 12 b --force --if-exists --values -> WriteConflict(PessimisticRetry, 25)`,
		"a key that the transaction has locked must not exist": `
			prewrite 5 a=0        -> ok
			commit 5 6 a          -> ok
			lock 10 10 a          -> exists
			lock 10 12 !a         -> AlreadyExist`,
		// The transaction first locks a with "old" as its primary and then switches the primary to
		// a, so the lock on a still names the old primary.
		"the primary has a lock from the time of another primary": `
			lock 10s 10s old a    -> none none
			prewrite 10s b=1 --primary=a --for-update=10s -> ok
			status 10s a --verify --pessimistic --now=99s -> PrimaryMismatch
			status 10s a --verify -> TxnNotFound
			status 10s a --verify --rollback --now=99s -> rolled back LockNotExistRollback
			records a             -> 10s+0:rollback@10s+0`,
		"an expired lock is removed, and the transaction goes on": `
			lock 10s 10s a        -> none
			status 10s a --now=12s --pessimistic -> rolled back TTLExpirePessimisticRollback
			records a             ->
			lock 10s 13s a        -> none`,
		// Stores choose the timestamps for fast commits, so two transactions may share one.
		"a forgotten lock doesn't replace the version of another transaction": `
			prewrite 10 a=1 --async --for-update=10 --max-read=30 -> ok, commits at 31
			prewrite 20 b=2 --one-pc --max-read=30 -> committed at 31
			lock 10 10 b --force  -> conflict 31 2
			resolve 10 31         -> ok
			get 40 b              -> 2
			records b             -> 31:put@20`,
		"a forgotten lock doesn't keep the others from being resolved": `
			lock 10 10 b --min-commit=11 -> none
			prewrite 10 a=1 --for-update=10 -> ok
			status 10 b --caller=30 -> locked, min-commit 31 MinCommitTSPushed
			resolve 10 15         -> ok
			get 40 a              -> 1`,
		"a forgotten lock is committed without a change": `
			lock 10 10 a          -> none
			commit 10 15 a        -> ok
			get 20 a              -> none
			records a             -> 15:lock@10`,
	})
}

func TestPessimisticPrewrite(t *testing.T) {
	run(t, map[string]string{
		"a lost lock, and an unchanged key": `
			prewrite 10 a?=1 --for-update=10 -> ok`,
		"a lost lock, and a new version": `
			prewrite 20 a=2       -> ok
			commit 20 25 a        -> ok
			prewrite 10 a?=1 --for-update=10 -> PessimisticLockNotFound`,
		"a lost lock, and the lock of another transaction": `
			prewrite 20 a=2       -> ok
			prewrite 10 a?=1 --for-update=10 -> PessimisticLockNotFound`,
		"a key that is protected by another one": `
			prewrite 20 a=2       -> ok
			commit 20 25 a        -> ok
			lock 10 30 row        -> none
			prewrite 10 row?=1 a=1 --for-update=30 -> ok`,
		"a repeated request finds that the key was not protected": `
			prewrite 20 a=2       -> ok
			commit 20 25 a        -> ok
			rollback 40 a         -> ok
			prewrite 10 a=1 --for-update=24 --retry -> PessimisticLockNotFound
			prewrite 10 a=1 --for-update=25 --retry -> ok`,
		"a key that is checked late": `
			prewrite 20 a=2       -> ok
			commit 20 25 a        -> ok
			prewrite 10 a=1 --for-update=30 --check -> WriteConflict(LazyUniquenessCheck, 25)
			prewrite 30 +a=1 --for-update=30 --check -> AlreadyExist`,
		"a lost lock comes before the failed assertion that it causes": `
			prewrite 20 index=2 row=2 -> ok
			commit 20 25 index row -> ok
			prewrite 10 index=1 row?=1 --for-update=10 --assert=none -> PessimisticLockNotFound
			prewrite 10 index=1 --for-update=10 --assert=none -> AssertionFailed(20, 25)`,
		"fast assertions are checked where the key is read anyway": `
			prewrite 10 a=1 --assert=exists --fast -> AssertionFailed(0, 0)
			prewrite 10 a=1 --for-update=10 --assert=exists --fast --check -> AssertionFailed(0, 0)
			prewrite 10 a=1 --for-update=10 --assert=exists --fast --retry -> AssertionFailed(0, 0)
			prewrite 10 a?=1 --for-update=10 --assert=exists --fast -> AssertionFailed(0, 0)
			lock 10 10 a          -> none
			prewrite 10 a?=1 --for-update=10 --assert=exists -> AssertionFailed(0, 0)
			prewrite 10 a?=1 index=1 --for-update=10 --assert=exists --fast -> ok`,
		"late prewrites of unlocked keys": `
			prewrite 10 a=1 --for-update=10 -> ok
			commit 10 15 a        -> ok
			prewrite 10 a=1 --for-update=10 -> ok
			records a             -> 15:put@10
			rollback 20 a         -> ok
			prewrite 20 a=1 --for-update=20 -> WriteConflict(SelfRolledBack, 20)`,
	})
}
