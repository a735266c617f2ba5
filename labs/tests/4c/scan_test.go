// Scans: which pairs they return, and how they handle locks.
//
// The scripts use the notation of package kv/txn/scripttest. "prewrite 10 a=1" belongs to the
// transaction that started at 10, and "commit 10 15 a" commits it at 15. The mutation -a deletes a,
// and =a only locks it. "scan 20" reads all keys at timestamp 20; with --keys, it omits the values.

package stage4c_test

import (
	"testing"

	"tinykv/labs/tests/script"
)

func TestScanReturnsVisiblePairs(t *testing.T) {
	script.Play(t, likeGet, `
		prewrite 10 a=1 b=2 c=long     -> ok
		commit 10 15 a b c             -> ok
		prewrite 20 -a d=4             -> ok
		commit 20 25 a d               -> ok
		rollback 30 b                  -> ok
		scan 14                        ->
		scan 24 --keys                 -> a b c
		scan 40 --keys                 -> b c d
		scan 24 --to=c                 -> a=1 b=2`)
}

func TestScanStaysInItsRange(t *testing.T) {
	script.Play(t, likeGet, `
		prewrite 10 a=1 b=2 bb=3 c=4   -> ok
		commit 10 15 a b bb c          -> ok
		scan 20 --from=b --to=c        -> b=2 bb=3
		scan 20 --from=aa              -> b=2 bb=3 c=4
		scan 20 --to=b                 -> a=1
		scan 20 --from=c --to=b        ->`)
}

func TestScanDownwards(t *testing.T) {
	script.Play(t, likeGet, `
		prewrite 10 a=1 b=2 bb=3 c=4   -> ok
		commit 10 15 a b bb c          -> ok
		scan 20 --reverse              -> c=4 bb=3 b=2 a=1
		scan 20 --from=c --to=b --reverse -> bb=3 b=2
		scan 20 --from=b --reverse     -> a=1`)
}

func TestScanStopsAtItsLimit(t *testing.T) {
	script.Play(t, likeGet, `
		prewrite 10 a=1 b=2 c=3        -> ok
		commit 10 15 a b c             -> ok
		prewrite 20 -a                 -> ok
		commit 20 25 a                 -> ok
		# what isn't returned doesn't count
		scan 30 --limit=1              -> b=2
		scan 30 --limit=2              -> b=2 c=3
		scan 30 --limit=0              ->
		scan 30 --limit=1 --reverse    -> c=3
		prewrite 40 aa=4               -> ok
		scan 30 --limit=1              -> b=2`)
}

func TestLockedKeyDoesNotEndAScan(t *testing.T) {
	script.Play(t, goesOn, `
		prewrite 10 a=1 b=2 c=3        -> ok
		commit 10 15 a c               -> ok
		scan 20                        -> a=1 b:KeyIsLocked(10) c=3
		scan 20 --reverse              -> c=3 b:KeyIsLocked(10) a=1
		scan 20 --limit=2              -> a=1 b:KeyIsLocked(10)
		scan 9                         ->`)
}

func TestScanPassesLocksLikeARead(t *testing.T) {
	script.Play(t, likeGet, `
		prewrite 10 a=1 b=2            -> ok
		commit 10 15 a b               -> ok
		prewrite 20 =a -b d=4          -> ok
		scan 19                        -> a=1 b=2
		scan 30                        -> a=1 b:KeyIsLocked(20) d:KeyIsLocked(20)
		scan 30 --resolved=20          -> a=1 b=2
		scan 30 --ignore-locks         -> a=1 b=2
		scan 30 --committed=20         -> a=1 d=4
		scan 30 --committed=20 --keys  -> a d  (no rule)
		scan latest                    -> a=1 b:KeyIsLocked(20) d:KeyIsLocked(20)`)
}
