// Swarm testing: each seed draws its own set of faults and features, and their rates.

package txntest

import "math/rand/v2"

// swarm describes what happens in a run. The zero value has no faults.
type swarm struct {
	// Percentages of requests.
	slow         int // the request or its client is delayed by seconds
	lostRequest  int
	lostResponse int
	repeated     int // the network delivers it again
	failed       int // a store or the scheduler returns an unrelated error; the request has no effect
	impatient    int // it doesn't wait for a lock in the store
	fallback     int // it is a prewrite whose MaxCommitTS is too low, so a fast commit falls back to 2PC

	// Percentages of transactions.
	abandoned   int // its client leaves the locks for others to resolve after commit or rollback
	pessimistic int
	insert      int // its puts require the key to be absent
	checkOnly   int // it checks a key that it doesn't write
	unchecked   int // it is pessimistic and skips the check on keys it hasn't locked
	unforced    int // its lock requests omit Force, so they conflict with newer versions
	causal      int // its fast commit doesn't fetch a new timestamp; see Options.CausalCommits

	faults         []func(*simulation) // one of these is injected from time to time
	collects       bool                // there is a collector
	waitsForOldest bool                // the safe point never passes a running transaction, as in TiDB
	readsAhead     bool                // some reads use future timestamps

	// The physical part of the scheduler's timestamps advances in steps of this size. Within a
	// step, the scheduler counts up by 1, so with a long step, a commit timestamp chosen by a store
	// often equals one allocated by the scheduler.
	clockStepMillis int64
}

// newSwarm draws the faults and features for a run.
func newSwarm(random *rand.Rand) swarm {
	// pick returns one of the rates. A rate listed twice is twice as likely.
	pick := func(rates ...int) int { return rates[random.IntN(len(rates))] }
	fault := func() int { return pick(0, 0, 3, 15) }
	feature := func() int { return pick(0, 0, 30, 80) }
	w := swarm{
		slow:            pick(0, 3, 10, 25),
		lostRequest:     fault(),
		lostResponse:    pick(0, 5, 25),
		repeated:        fault(),
		failed:          fault(),
		fallback:        fault(),
		impatient:       pick(0, 0, 50, 100),
		abandoned:       feature(),
		pessimistic:     pick(0, 25, 70),
		insert:          pick(0, 0, 20),
		checkOnly:       feature(),
		causal:          feature(),
		unforced:        feature(),
		collects:        random.IntN(3) > 0,
		waitsForOldest:  random.IntN(2) == 0,
		readsAhead:      random.IntN(6) == 0,
		clockStepMillis: int64(pick(1, 2000)),
		unchecked:       feature(),
	}
	if w.readsAhead {
		w.faults = append(w.faults, (*simulation).readAhead)
	}

	// Each of these faults is enabled with probability one half.
	faults := []func(*simulation){
		(*simulation).crashClient, (*simulation).heartbeat, (*simulation).changeLeader, (*simulation).restartStore,
		(*simulation).splitOrMerge,
	}
	for _, f := range faults {
		if random.IntN(2) == 0 {
			w.faults = append(w.faults, f)
		}
	}
	return w
}
