// Tests of async commit and one-phase commit. Package scripttest explains the script notation. If a
// prewrite with --async or --one-pc returns only "ok", it has fallen back to two phases.

package txn_test

import "testing"

func TestAsyncCommit(t *testing.T) {
	run(t, map[string]string{
		"the commit timestamp is above all reads": `
			prewrite 10 a=1 --async --max-read=30 -> ok, commits at 31
			get 30 a              -> none
			get 31 a              -> KeyIsLocked(10)`,
		"a repeated prewrite keeps the timestamp": `
			prewrite 10 a=1 --async --max-read=30 -> ok, commits at 31
			prewrite 10 a=1 --async --max-read=40 --max-commit=35 -> ok, commits at 31
			commit 10 31 a        -> ok
			prewrite 10 a=1 --async --max-read=50 -> ok, commits at 31`,
		"the client's limit": `
			prewrite 10 a=1 --async --max-read=30 --max-commit=30 -> ok
			status 10 a           -> locked, min-commit 0
			commit 10 35 a        -> ok`,
		"a part was prewritten for two phases": `
			prewrite 10 a=1       -> ok
			prewrite 10 a=1 b=1 --async -> ok`,
		// Another transaction writes b, so the retried prewrite fails. If the first request had
		// been an async commit, readers would commit the transaction despite that failure.
		"a key that is only checked needs two phases": `
			prewrite 10 a=1 !b --async --max-read=30 -> ok
			prewrite 20 b=2 --one-pc --max-read=30 -> committed at 31
			prewrite 10 a=1 !b --async --max-read=40 -> WriteConflict(Optimistic, 31)
			status 10 a --now=99s -> rolled back TTLExpireRollback`,
		// These requests must not fall back to two phases. They don't write a lock that could
		// record the fallback, so other clients would commit at a different timestamp from the
		// transaction's own client.
		"a request that adds no lock keeps the async commit": `
			prewrite 10 a=1 --async --max-read=30 -> ok, commits at 31
			prewrite 10 a=1 !b --async --max-read=40 -> ok, commits at 31
			prewrite 10 !c --async --primary=a --max-read=40 -> ok, commits at 11`,
		"above the commit of an unlocked key": `
			prewrite 20 k=2 --one-pc --max-read=30 -> committed at 31
			prewrite 10 k=1 --async --for-update=10 --max-read=30 -> ok, commits at 32`,
		"the secondaries decide": `
			prewrite 10 a=1 b=1 c=1 --async --max-read=30 -> ok, commits at 31
			status 10 a --now=99s -> locked, min-commit 31
			secondaries 10 b c    -> b:KeyIsLocked(10) c:KeyIsLocked(10)
			resolve 10 31         -> ok
			secondaries 10 b c    -> committed at 31`,
		"a missing secondary rolls the transaction back": `
			prewrite 10 a=1 --async -> ok, commits at 11
			secondaries 10 b c    -> rolled back
			prewrite 10 b=1 c=1 --async --primary=a -> WriteConflict(SelfRolledBack, 10)`,
		"a pessimistic secondary rolls the transaction back": `
			lock 10 10 b          -> none
			secondaries 10 b      -> rolled back
			records b             -> 10:rollback@10`,
		"force two phases": `
			prewrite 10s a=1 --async -> ok, commits at 10s+1
			status 10s a --now=12s --force-sync -> rolled back TTLExpireRollback`,
		// Transaction 31 started at transaction 10's commit timestamp and was rolled back.
		"the rollback record at the commit timestamp stays": `
			prewrite 10 a=1 --async --max-read=30 -> ok, commits at 31
			rollback 31 a         -> ok
			commit 10 31 a        -> ok
			records a             -> 31:put@10+rollback
			prewrite 31 a=1       -> WriteConflict(SelfRolledBack, 31)`,
	})
}

func TestOnePhaseCommit(t *testing.T) {
	run(t, map[string]string{
		"no locks": `
			prewrite 10 a=1 b=long -c --one-pc --max-read=30 -> committed at 31
			get 30 a              -> none
			get 31 a              -> 1
			records b             -> 31:put@10`,
		"it may arrive again": `
			prewrite 10 a=1 --one-pc --max-read=30 -> committed at 31
			prewrite 10 a=1 --one-pc --max-read=40 -> committed at 31
			records a             -> 31:put@10`,
		"a part was prewritten before": `
			prewrite 10 a=1 --async -> ok, commits at 11
			prewrite 10 a=1 b=1 --one-pc -> ok
			records b             -> locked:put@10`,
		// Two regions have merged, and the client retries both parts in one request. All the keys
		// are already locked, so the transaction uses async commit.
		"all parts were prewritten before": `
			prewrite 10 a=1 --async --max-read=30 -> ok, commits at 31
			prewrite 10 b=1 --async --primary=a --max-read=40 -> ok, commits at 41
			prewrite 10 a=1 b=1 --async --one-pc --max-read=50 -> ok, commits at 41`,
		"the client's limit": `
			prewrite 10 a=1 --one-pc --max-read=30 --max-commit=30 -> ok
			records a             -> locked:put@10`,
		"pessimistic locks are released": `
			lock 10 20 a          -> none
			prewrite 10 a?=1 --one-pc --for-update=20 -> committed at 21
			records a             -> 21:put@10`,
		// A one-phase commit would leave no record on b. After a split, a retried request might
		// reach b alone and would not learn that the transaction had committed.
		"a key that is only checked needs two phases": `
			prewrite 10 a=1 !b --one-pc -> ok
			records a             -> locked:put@10`,
		"above the commit of an unlocked key": `
			lock 10 10 row        -> none
			prewrite 20 k=2 --one-pc --max-read=30 -> committed at 31
			prewrite 10 row?=1 k=1 --one-pc --for-update=10 --max-read=30 -> committed at 32
			records k             -> 32:put@10 31:put@20`,
		"above the commit that a forced lock has passed": `
			prewrite 20 k=2 --one-pc --max-read=30 -> committed at 31
			lock 10 10 k --force  -> conflict 31 2
			prewrite 10 k?=1 --one-pc --for-update=10 --max-read=30 -> committed at 32`,
		"conflicts": `
			prewrite 20 a=1 --one-pc -> committed at 21
			prewrite 15 a=1 b=1 --one-pc -> WriteConflict(Optimistic, 21)
			records b             ->`,
	})
}
