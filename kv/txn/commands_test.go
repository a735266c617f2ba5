// Tests of heartbeats, lock scans, batch reads, resolving named keys, and reads with CheckTS. The
// graded tests for exercises 4b and 4c cover the other commands. Each line of a script is a command
// and its expected result. Package scripttest explains the notation.

package txn_test

import "testing"

func TestHeartbeat(t *testing.T) {
	run(t, map[string]string{
		"a heartbeat prolongs the lock": `
			heartbeat 10s a --ttl=5000 -> TxnNotFound
			prewrite 10s a=1      -> ok
			heartbeat 10s a --ttl=5000 -> 5000
			heartbeat 10s a --ttl=3000 -> 5000
			status 10s a --now=15s -> locked, min-commit 0`,
		"a time to live without end": `
			prewrite 10s a=1      -> ok
			heartbeat 10s a --ttl=18446744073709551615 -> 18446744073709551615
			status 10s a --now=latest -> locked, min-commit 0`,
	})
}

func TestLocksAreFound(t *testing.T) {
	run(t, map[string]string{
		"in a range": `
			prewrite 10 a=1 b=2   -> ok
			prewrite 20 c=3       -> ok
			locks 20              -> a:KeyIsLocked(10) b:KeyIsLocked(10) c:KeyIsLocked(20)
			locks 19              -> a:KeyIsLocked(10) b:KeyIsLocked(10)
			locks 20 --limit=1    -> a:KeyIsLocked(10)
			locks 20 --from=b --to=c -> b:KeyIsLocked(10)`,
	})
}

func TestBatchGetGoesOnAfterALockedKey(t *testing.T) {
	run(t, map[string]string{
		"in the order of the request": `
			prewrite 10 a=1 b=2 c=3 -> ok
			commit 10 15 a c      -> ok
			batch-get 20 c b a x  -> c=3 b:KeyIsLocked(10) a=1`,
	})
}

func TestResolveOfNamedKeys(t *testing.T) {
	run(t, map[string]string{
		"a rollback comes before the prewrite": `
			prewrite 10 a=1       -> ok
			resolve-keys 10 0 a b -> ok
			records b             -> 10:rollback@10
			prewrite 10 b=1       -> WriteConflict(SelfRolledBack, 10)`,
		"a commit leaves keys without a lock alone": `
			prewrite 10 a=1       -> ok
			resolve-keys 10 15 a b -> ok
			scan 20               -> a=1
			records b             ->`,
	})
}

func TestReadChecksItsTimestamp(t *testing.T) {
	run(t, map[string]string{
		"a newer version": `
			prewrite 10 a=1 b=1 c=1 -> ok
			commit 10 15 a b c    -> ok
			prewrite 20 -b        -> ok
			commit 20 25 b        -> ok
			batch-get 24 a c --check-ts -> a=1 c=1
			batch-get 24 a b --check-ts -> WriteConflict(RCCheckTS, 25)
			batch-get 25 a b --check-ts -> a=1
			scan 24 --check-ts --limit=1 -> a=1
			scan 24 --check-ts --limit=2 -> WriteConflict(RCCheckTS, 25)
			scan 24 --check-ts --to=b -> a=1
			scan 24 --check-ts --reverse --limit=1 -> c=1
			scan 24 --check-ts --reverse --limit=2 -> WriteConflict(RCCheckTS, 25)
			scan 9 --check-ts --from=c -> WriteConflict(RCCheckTS, 15)`,
		"a lock of any age that changes the value": `
			prewrite 20 a=1 =b    -> ok
			lock 20 20 c          -> none
			batch-get 10 b c --check-ts ->
			batch-get 10 a --check-ts -> WriteConflict(RCCheckTS, 0)
			scan 30 --check-ts    -> WriteConflict(RCCheckTS, 0)
			scan 30 --check-ts --resolved=20 ->`,
	})
}
