// A test of the Oracle under random faults: clock jumps, a slow or failing disk, crashes and stops.
// Invariants T1 to T5, listed in doc.go, are checked after every step.

package tso_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/scheduler/tso"
)

var seedFlag = flag.Uint64("seed", 0, "run only this seed of the seeded test")

func TestTimestampsIncreaseUnderRandomFaults(t *testing.T) {
	first, count := uint64(1), uint64(300)
	if *seedFlag != 0 {
		first, count = *seedFlag, 1
	}
	var reached [numEvents]int
	for seed := first; seed < first+count; seed++ {
		r := newTestRun(seed, &reached)
		const stepsPerSeed = 400
		for range stepsPerSeed {
			err := r.step()
			require.NoError(t, err, "seed %d, step %d: %v\nreplay: go test ./scheduler/tso -run %s -seed %d",
				seed, r.steps, err, t.Name(), seed)
		}
	}
	if *seedFlag != 0 {
		return
	}
	for e, n := range reached {
		assert.NotZero(t, n, "no seed reached %s", eventNames[e])
	}
}

// The situations that the test counts. Each must occur for at least one seed.
const (
	granted = iota
	refused
	crashedWhilePersisting
	failedButDurable
	clockBack
	clockAhead
	logicalOverflow
	numEvents
)

var eventNames = [numEvents]string{
	granted:                "a grant",
	refused:                "a refusal",
	crashedWhilePersisting: "a crash during a persist",
	failedButDurable:       "a failed persist that was durable",
	clockBack:              "a clock going back",
	clockAhead:             "a clock jumping ahead",
	logicalOverflow:        "a logical part that overflows",
}

// testRun is an Oracle with a simulated clock and disk.
type testRun struct {
	rng    *rand.Rand
	oracle *tso.Oracle
	now    int64
	steps  int

	durable  int64 // the bound loaded on restart
	inFlight int64 // the bound being written, or 0
	lastUpTo int64 // the bound in this Oracle's last Persist

	nextID uint64
	open   map[uint64]uint32 // each waiting request's count, by id
	last   tso.Timestamp     // the highest timestamp granted by any Oracle

	reached *[numEvents]int // how often each situation has occurred across all seeds
}

func newTestRun(seed uint64, reached *[numEvents]int) *testRun {
	r := &testRun{rng: rand.New(rand.NewPCG(seed, 0)), now: 1_700_000_000_000, reached: reached}
	r.restart()
	return r
}

// restart replaces the Oracle with a new one that resumes from the durable bound and has a random
// window. A window of 0 selects the default.
func (r *testRun) restart() {
	windows := []int64{0, 1, 2, 10, 3000}
	window := windows[r.rng.IntN(len(windows))]
	r.oracle = tso.New(r.durable, tso.Options{WindowMillis: window})
	r.open = map[uint64]uint32{}
	r.inFlight = 0
	r.lastUpTo = 0
}

// step performs a random event and checks its effects.
func (r *testRun) step() error {
	r.steps++
	// The mix is 55% requests, 20% disk responses, 19% clock changes, 4% crashes and 2% stops.
	switch p := r.rng.IntN(100); {
	case p < 55:
		r.nextID++
		count := r.someCount()
		r.open[r.nextID] = count
		return r.check(r.oracle.Request(r.now, r.nextID, count))
	case p < 75:
		return r.diskAnswers()
	case p < 94:
		r.moveClock()
	case p < 98:
		r.crash()
	default:
		if err := r.check(r.oracle.Stop()); err != nil {
			return err
		}
		if len(r.open) != 0 {
			return fmt.Errorf("T4: %d requests without an answer after Stop", len(r.open))
		}
		r.crash() // an in-flight write may still complete before the next leader starts
	}
	return nil
}

// someCount returns a count for a request. Most counts are small, some are large, and some are
// invalid (0 or MaxCount+1).
func (r *testRun) someCount() uint32 {
	switch r.rng.IntN(10) {
	case 0:
		return 0
	case 1:
		return tso.MaxCount + uint32(r.rng.IntN(2))
	case 2:
		return uint32(r.rng.IntN(tso.MaxCount))
	}
	return uint32(1 + r.rng.IntN(100))
}

// diskAnswers completes the in-flight write, either successfully or with an error.
func (r *testRun) diskAnswers() error {
	if r.inFlight == 0 {
		return r.check(r.oracle.Persisted(r.now)) // has no effect
	}
	upTo := r.inFlight
	r.inFlight = 0
	switch r.rng.IntN(5) {
	case 0: // the write fails
		return r.check(r.oracle.PersistFailed(errors.New("disk full")))
	case 1: // the write is durable but reports an error
		r.durable = upTo
		r.reached[failedButDurable]++
		return r.check(r.oracle.PersistFailed(errors.New("timeout")))
	}

	// The write succeeds.
	r.durable = upTo
	waited := len(r.open)
	if err := r.check(r.oracle.Persisted(r.now)); err != nil {
		return err
	}
	if waited > 0 && len(r.open) == waited {
		return errors.New("T5: a persisted bound served no request")
	}
	return nil
}

// moveClock makes the clock jump back or forward by up to about three hours, or advance slightly.
func (r *testRun) moveClock() {
	switch r.rng.IntN(6) {
	case 0:
		r.now -= r.rng.Int64N(10_000_000)
		r.reached[clockBack]++
	case 1:
		r.now += r.rng.Int64N(10_000_000)
		r.reached[clockAhead]++
	case 2:
		r.now++
	default:
		r.now += r.rng.Int64N(50)
	}
}

// crash restarts the Oracle. An in-flight write may or may not have become durable.
func (r *testRun) crash() {
	if r.inFlight != 0 {
		r.reached[crashedWhilePersisting]++
		if r.rng.IntN(2) == 0 {
			r.durable = r.inFlight
		}
	}
	r.restart()
}

// check checks effects against the invariants.
func (r *testRun) check(effects []tso.Effect) error {
	for _, e := range effects {
		switch e := e.(type) {
		case tso.Persist:
			if r.inFlight != 0 {
				return fmt.Errorf("T3: persist %d while %d is in flight", e.UpTo, r.inFlight)
			}
			if e.UpTo < r.lastUpTo || e.UpTo < r.durable {
				return fmt.Errorf("T3: persist %d after %d, with %d durable", e.UpTo, r.lastUpTo, r.durable)
			}
			r.inFlight, r.lastUpTo = e.UpTo, e.UpTo
		case tso.Grant:
			if err := r.checkGrant(e); err != nil {
				return err
			}
			r.reached[granted]++
		case tso.Reject:
			if _, ok := r.open[e.ID]; !ok {
				return fmt.Errorf("T4: request %d is rejected, but doesn't wait", e.ID)
			}
			delete(r.open, e.ID)
			r.reached[refused]++
		}
	}
	if len(r.open) > 0 && r.inFlight == 0 {
		return fmt.Errorf("T4: %d requests wait, but not for the disk", len(r.open))
	}
	return nil
}

func (r *testRun) checkGrant(g tso.Grant) error {
	count, ok := r.open[g.ID]
	switch {
	case !ok:
		return fmt.Errorf("T4: request %d is granted, but doesn't wait", g.ID)
	case count != g.Count:
		return fmt.Errorf("request %d for %d timestamps got %d", g.ID, count, g.Count)
	case g.First().Logical < 0 || g.Last.Logical > tso.MaxLogical:
		return fmt.Errorf("grant %v..%v spans two milliseconds", g.First(), g.Last)
	case g.First().Uint64() <= r.last.Uint64():
		return fmt.Errorf("T1: %v is granted after %v", g.First(), r.last)
	case g.Last.Physical >= r.durable:
		return fmt.Errorf("T2: %v is granted, but only %d is durable", g.Last, r.durable)
	}
	// Count a grant that didn't fit in the previous grant's millisecond and moved to the next one.
	if r.last.Logical+int64(g.Count) > tso.MaxLogical && g.Last.Physical == r.last.Physical+1 {
		r.reached[logicalOverflow]++
	}
	delete(r.open, g.ID)
	r.last = g.Last
	return nil
}
