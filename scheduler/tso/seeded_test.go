// Random faults: clocks that jump, a disk that is slow or fails, crashes and stops. The invariants
// are checked after every step.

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
		w := newTestRun(seed, &reached)
		for range 400 {
			err := w.step()
			require.NoError(t, err, "seed %d, step %d: %v\nreplay: go test ./scheduler/tso -run %s -seed %d",
				seed, w.steps, err, t.Name(), seed)
		}
	}
	if *seedFlag != 0 {
		return
	}
	for e, n := range reached {
		assert.NotZero(t, n, "no seed reached %s", eventNames[e])
	}
}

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

	durable  int64 // the bound that a restart loads
	inFlight int64 // the bound that is being written, or 0
	lastUpTo int64 // the last bound of this oracle

	nextID uint64
	open   map[uint64]uint32 // counts of waiting requests, by id
	last   tso.Timestamp     // the greatest one granted by any Oracle

	reached *[numEvents]int
}

func newTestRun(seed uint64, reached *[numEvents]int) *testRun {
	w := &testRun{rng: rand.New(rand.NewPCG(seed, 0)), now: 1_700_000_000_000, reached: reached}
	w.restart()
	return w
}

func (w *testRun) restart() {
	windows := []int64{0, 1, 2, 10, 3000}
	window := windows[w.rng.IntN(len(windows))]
	w.oracle = tso.New(w.durable, tso.Options{WindowMillis: window})
	w.open = map[uint64]uint32{}
	w.inFlight = 0
	w.lastUpTo = 0
}

// step performs a random event and checks its effects.
func (w *testRun) step() error {
	w.steps++
	switch p := w.rng.IntN(100); {
	case p < 55:
		w.nextID++
		count := w.someCount()
		w.open[w.nextID] = count
		return w.check(w.oracle.Request(w.now, w.nextID, count))
	case p < 75:
		return w.diskAnswers()
	case p < 94:
		w.moveClock()
	case p < 98:
		w.crash()
	default:
		if err := w.check(w.oracle.Stop()); err != nil {
			return err
		}
		if len(w.open) != 0 {
			return fmt.Errorf("T4: %d requests without an answer after Stop", len(w.open))
		}
		w.crash() // a write in flight may still complete before the next leader starts
	}
	return nil
}

func (w *testRun) someCount() uint32 {
	switch w.rng.IntN(10) {
	case 0:
		return 0
	case 1:
		return tso.MaxCount + uint32(w.rng.IntN(2))
	case 2:
		return uint32(w.rng.IntN(tso.MaxCount))
	}
	return uint32(1 + w.rng.IntN(100))
}

func (w *testRun) diskAnswers() error {
	if w.inFlight == 0 {
		return w.check(w.oracle.Persisted(w.now)) // changes nothing
	}
	upTo := w.inFlight
	w.inFlight = 0
	switch w.rng.IntN(5) {
	case 0:
		return w.check(w.oracle.PersistFailed(errors.New("disk full")))
	case 1:
		w.durable = upTo
		w.reached[failedButDurable]++
		return w.check(w.oracle.PersistFailed(errors.New("timeout")))
	}
	w.durable = upTo
	waited := len(w.open)
	if err := w.check(w.oracle.Persisted(w.now)); err != nil {
		return err
	}
	if waited > 0 && len(w.open) == waited {
		return errors.New("T5: a persisted bound served no request")
	}
	return nil
}

func (w *testRun) moveClock() {
	switch w.rng.IntN(6) {
	case 0:
		w.now -= w.rng.Int64N(10_000_000)
		w.reached[clockBack]++
	case 1:
		w.now += w.rng.Int64N(10_000_000)
		w.reached[clockAhead]++
	case 2:
		w.now++
	default:
		w.now += w.rng.Int64N(50)
	}
}

func (w *testRun) crash() {
	if w.inFlight != 0 {
		w.reached[crashedWhilePersisting]++
		if w.rng.IntN(2) == 0 {
			w.durable = w.inFlight
		}
	}
	w.restart()
}

// check checks effects against the invariants.
func (w *testRun) check(effects []tso.Effect) error {
	for _, e := range effects {
		switch e := e.(type) {
		case tso.Persist:
			if w.inFlight != 0 {
				return fmt.Errorf("T3: persist %d while %d is in flight", e.UpTo, w.inFlight)
			}
			if e.UpTo < w.lastUpTo || e.UpTo < w.durable {
				return fmt.Errorf("T3: persist %d after %d, with %d durable", e.UpTo, w.lastUpTo, w.durable)
			}
			w.inFlight, w.lastUpTo = e.UpTo, e.UpTo
		case tso.Grant:
			if err := w.checkGrant(e); err != nil {
				return err
			}
			w.reached[granted]++
		case tso.Reject:
			if _, ok := w.open[e.ID]; !ok {
				return fmt.Errorf("T4: request %d is rejected, but doesn't wait", e.ID)
			}
			delete(w.open, e.ID)
			w.reached[refused]++
		}
	}
	if len(w.open) > 0 && w.inFlight == 0 {
		return fmt.Errorf("T4: %d requests wait, but not for the disk", len(w.open))
	}
	return nil
}

func (w *testRun) checkGrant(g tso.Grant) error {
	count, ok := w.open[g.ID]
	switch {
	case !ok:
		return fmt.Errorf("T4: request %d is granted, but doesn't wait", g.ID)
	case count != g.Count:
		return fmt.Errorf("request %d for %d timestamps got %d", g.ID, count, g.Count)
	case g.First().Logical < 0 || g.Last.Logical > tso.MaxLogical:
		return fmt.Errorf("grant %v..%v spans two milliseconds", g.First(), g.Last)
	case g.First().Uint64() <= w.last.Uint64():
		return fmt.Errorf("T1: %v is granted after %v", g.First(), w.last)
	case g.Last.Physical >= w.durable:
		return fmt.Errorf("T2: %v is granted, but only %d is durable", g.Last, w.durable)
	}
	if w.last.Logical+int64(g.Count) > tso.MaxLogical && g.Last.Physical == w.last.Physical+1 {
		w.reached[logicalOverflow]++
	}
	delete(w.open, g.ID)
	w.last = g.Last
	return nil
}
