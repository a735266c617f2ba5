// Pessimistic locks. "lock 10 25 a" is a request from the transaction that started at 10, with
// for-update timestamp 25. In a prewrite, "a?=1" means that the transaction has locked a.
//
// The scripts use the notation of package kv/txn/scripttest. For each key, the lock command returns
// "exists" or "none", or the value if --values is set. In a prewrite, --expect is the for-update
// timestamp that the lock must have.

package stage4e_test

import (
	"testing"

	"tinykv/labs/tests/script"
)

func TestLockKeepsWritersAway(t *testing.T) {
	script.Play(t, exclusive, `
		lock 10 10 a                   -> none
		records a                      -> locked:pessimistic lock@10
		lock 20 20 a                   -> KeyIsLocked(10)
		lock 5 20 a                    -> KeyIsLocked(10)
		prewrite 20 a=2                -> a:KeyIsLocked(10)
		# readers pass it
		get 30 a                       -> none`)
}

func TestPrewrittenKeyIsLocked(t *testing.T) {
	script.Play(t, exclusive, `
		prewrite 10 b=1                -> ok
		lock 20 20 a b                 -> KeyIsLocked(10)
		records a                      ->`)
}

func TestLockReturnsTheNewestValue(t *testing.T) {
	script.Play(t, newest, `
		prewrite 20 a=1 b=1 c= d=255-bytes -> ok
		commit 20 25 a b c d           -> ok
		prewrite 26 -b                 -> ok
		commit 26 27 b                 -> ok
		# the transaction began before these commits
		lock 10 30 a b x --values      -> 1 none none  (no rule)
		lock 10 30 c --values          ->
		lock 10 30 d                   -> exists`)
}

func TestNewerVersionNeedsANewTimestamp(t *testing.T) {
	script.Play(t, newest, `
		prewrite 20 a=1 =b             -> ok
		commit 20 25 a b               -> ok
		lock 10 24 a                   -> WriteConflict(PessimisticRetry, 25)
		lock 10 24 b                   -> WriteConflict(PessimisticRetry, 25)
		# a client may ask for a time before its start
		lock 30 24 a                   -> WriteConflict(PessimisticRetry, 25)
		lock 10 25 a --values          -> 1  (no rule)`)
}

// With --force, a newer version is not an error. The request locks the key at that version's commit
// timestamp, 25, and returns that timestamp and the value.
func TestForcedLockTakesTheNewerVersion(t *testing.T) {
	script.Play(t, newest, `
		prewrite 20 a=1                -> ok
		commit 20 25 a                 -> ok
		lock 10 12 a --force           -> conflict 25 1
		prewrite 10 a?=2 --for-update=25 --expect=25 -> ok`)
}

// Transaction 10 has locked a at 30, so it can commit the key. An optimistic transaction that
// started at 10 would conflict with the version at 25.
func TestLockedKeyIsCommitted(t *testing.T) {
	script.Play(t, exclusive, `
		prewrite 20 a=1                -> ok
		commit 20 25 a                 -> ok
		lock 10 30 a --values          -> 1
		prewrite 10 a?=2 --for-update=30 -> ok
		commit 10 35 a                 -> ok
		get 40 a                       -> 2`)
}

func TestLaterRequestRenewsTheLock(t *testing.T) {
	script.Play(t, ended, `
		lock 10 10 a                   -> none
		lock 10 20 a                   -> none
		# a copy of the first request is late
		lock 10 10 a                   -> none
		# a request that is no later changes nothing
		lock 10 20 a --min-commit=50   -> none
		status 10 a                    -> locked, min-commit 0
		prewrite 10 a?=1 --for-update=20 --expect=20 -> ok  (no rule)`)
}

// A reader raises the lock's MinCommitTS, and a heartbeat raises its time to live from 1 to 5
// seconds. A later lock request must not lower either.
func TestRenewalKeepsWhatOthersHaveRaised(t *testing.T) {
	script.Play(t, ended, `
		lock 10 10 a --min-commit=11   -> none
		status 10 a --caller=30        -> locked, min-commit 31 MinCommitTSPushed
		heartbeat 10 a --ttl=5000      -> 5000
		lock 10 20 a --min-commit=11   -> none
		status 10 a --now=3s           -> locked, min-commit 31`)
}

func TestLockArrivesAfterThePrewrite(t *testing.T) {
	script.Play(t, ended, `
		lock 10 10 a                   -> none
		prewrite 10 a?=1 --for-update=10 -> ok
		lock 10 20 a                   -> ErrBadMutation
		records a                      -> locked:put@10`)
}

// A late lock request must not lock a key on which its transaction has already been rolled back
// (transaction 10) or committed (transaction 30).
func TestLockArrivesAfterTheEnd(t *testing.T) {
	script.Play(t, ended, `
		rollback 10 a                  -> ok
		lock 10 10 a                   -> PessimisticLockRolledBack
		lock 10 20 a                   -> PessimisticLockRolledBack
		prewrite 30 a=1                -> ok
		commit 30 35 a                 -> ok
		lock 10 20 a                   -> PessimisticLockRolledBack
		lock 30 30 a                   -> WriteConflict(PessimisticRetry, 35)
		lock 30 40 a                   -> WriteConflict(PessimisticRetry, 35)
		lock 30 30 a --force           -> WriteConflict(PessimisticRetry, 35)`)
}

func TestReleasedKeyCanBeLockedAgain(t *testing.T) {
	script.Play(t, released, `
		lock 10 10 a b                 -> none none
		unlock 10 10 x a b             -> ok
		records a                      ->
		records b                      ->
		lock 10 12 a                   -> none
		records a                      -> locked:pessimistic lock@10`)
}

func TestReleaseLeavesOtherLocksAlone(t *testing.T) {
	script.Play(t, released, `
		lock 10 20 a                   -> none
		prewrite 10 b=1                -> ok
		unlock 11 99 a                 -> ok
		unlock 10 99 b                 -> ok
		records b                      -> locked:put@10
		# it was sent before the transaction locked the key again
		unlock 10 19 a                 -> ok
		records a                      -> locked:pessimistic lock@10`)
}

func TestInvalidReleaseIsRefused(t *testing.T) {
	script.Play(t, reported, `
		unlock 0 10 a                  -> ErrBadTimestamp`)
}
