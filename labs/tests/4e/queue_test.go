// The queue and deadlocks.
//
// "add 1 30 a 10" adds request 1, in which transaction 30 waits for transaction 10 on key a. In a
// result, the same wait appears as "30>10:a", and "wakes 2" refers to a request. A transaction is
// identified by its start timestamp, so lower means older. harness_test.go lists all commands.

package stage4e_test

import (
	"fmt"
	"testing"
)

func TestOldestTransactionIsWoken(t *testing.T) {
	play(t, byRank, `
		released a      -> wakes none
		add 1 30 a 10
		add 2 20 a 10
		add 3 40 a 10
		add 4 15 b 10
		released a      -> wakes 2
		released b      -> wakes 4`)
}

// Transaction 20 is older, but it holds no locks that others could be waiting for.
func TestTransactionWithLocksGoesFirst(t *testing.T) {
	play(t, byRank, `
		add 1 20 a 10 first
		add 2 30 a 10
		# this transaction has begun seconds later
		add 3 900000000 a 10
		released a      -> wakes 2
		remove 2        -> wakes 1`)
}

func TestRequestsOfOneTransactionAreWokenByID(t *testing.T) {
	play(t, byRank, `
		add 2 20 a 10
		add 1 20 a 10
		add 3 20 a 10
		released a      -> wakes 1`)
}

func TestFreeKeyIsReserved(t *testing.T) {
	play(t, byRank, `
		add 1 20 a 10
		reserved a      -> 0
		released a      -> wakes 1
		reserved a      -> 20
		reserved b      -> 0
		# a younger transaction finds the reservation, and waits
		add 2 30 a 20
		reserved a      -> 20
		locked a 20
		reserved a      -> 0`)
}

func TestLockGoesThroughTheQueue(t *testing.T) {
	play(t, byRank, `
		add 1 20 a 10
		add 2 30 a 10
		released a      -> wakes 1
		locked a 20
		remove 1        -> wakes none
		released a      -> wakes 2
		locked a 30
		remove 2        -> wakes none
		released a      -> wakes none`)
}

func TestWokenRequestPassesTheKeyOn(t *testing.T) {
	play(t, passedOn, `
		add 1 20 a 10
		add 2 30 a 10
		add 3 40 a 10
		released a      -> wakes 1
		remove 2        -> wakes none
		remove 1        -> wakes 3
		reserved a      -> 40
		remove 3        -> wakes none
		reserved a      -> 0`)
}

func TestRequestsFollowTheHolder(t *testing.T) {
	play(t, follows, `
		waits           -> none
		add 1 30 a 10
		add 2 20 a 10
		waits           -> 30>10:a 20>10:a
		released a      -> wakes 2
		waits           -> 30>20:a
		# an older transaction has overtaken both
		locked a 5
		waits           -> 30>5:a 20>5:a
		# a request may be the first to tell of a new holder
		add 3 40 a 7
		waits           -> 30>7:a 20>7:a 40>7:a`)
}

func TestRemovedRequestNoLongerWaits(t *testing.T) {
	play(t, follows, `
		add 1 10 b 20
		remove 1        -> wakes none
		remove 1        -> wakes none
		waits           -> none
		add 2 20 a 10
		released b      -> wakes none
		locked b 30
		# the transaction's other request still counts
		add 3 20 c 40
		remove 2        -> wakes none
		add 4 10 d 20
		add 5 40 d 20   -> Deadlock(20>40:c 40>20:d)`)
}

func TestDeadlockOfTwo(t *testing.T) {
	play(t, cycles, `
		add 1 10 b 20
		add 2 20 a 10   -> Deadlock(10>20:b 20>10:a)
		waits           -> 10>20:b
		released a      -> wakes none`)
}

func TestDeadlockOfThree(t *testing.T) {
	play(t, cycles, `
		# transaction 10 waits on two keys, and only the second one leads back
		add 1 10 x 50
		add 2 10 b 20
		add 3 20 c 30
		add 4 40 c 30
		add 5 30 a 10   -> Deadlock(10>20:b 20>30:c 30>10:a)`)
}

func TestTwoWaysToOneTransactionAreNoCycle(t *testing.T) {
	play(t, cycles, `
		add 1 20 d 40
		add 2 30 d 40
		add 3 10 b 20
		add 4 10 c 30
		add 5 50 a 10
		waits           -> 20>40:d 30>40:d 10>20:b 10>30:c 50>10:a`)
}

func TestDeadlockWithTheNextHolder(t *testing.T) {
	play(t, cycles, `
		add 1 20 a 10
		add 2 30 a 10
		released a      -> wakes 1
		add 3 20 b 30   -> Deadlock(30>20:a 20>30:b)
		add 4 10 b 30`)
}

// A new holder can close a cycle without a new request: after "locked a 30", transactions 20 and 30
// wait for each other. Such a cycle lasts until one of its requests times out. The search for
// request 3 reaches that cycle and must still terminate.
func TestSearchEndsInACycleOfOthers(t *testing.T) {
	play(t, cycles, `
		add 1 20 a 10
		add 2 30 b 20
		locked a 30
		add 3 40 b 20
		released b      -> wakes 2`)
}

// Each transaction waits for the next one on two keys, so there are 2^60 paths from the first to
// the last. A search that tried every path would never finish.
func TestSearchVisitsEachTransactionOnce(t *testing.T) {
	h := newHarness(t, cycles)
	for ts := 60; ts > 0; ts-- {
		// Requests 2*ts and 2*ts+1 wait for transaction ts+1 on keys a<ts> and b<ts>.
		h.expect(fmt.Sprintf("add %d %d a%d %d", 2*ts, ts, ts, ts+1), "ok")
		h.expect(fmt.Sprintf("add %d %d b%d %d", 2*ts+1, ts, ts, ts+1), "ok")
	}
	h.expect("released a60", "wakes 120")
}
