// Scripts of events and effects, one rule at a time.

package tso_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/scheduler/tso"
)

// script runs each line against an Oracle and compares the effects. Each line has the form "event
// -> effects". The events are:
//
//	request NOW ID COUNT   calls Request
//	persisted NOW          calls Persisted
//	failed                 calls PersistFailed
//	stop                   calls Stop
//
// There are zero or more effects, separated by semicolons:
//
//	persist UPTO
//	grant ID FIRST..LAST
//	reject ID busy|count|storage|stopped|exhausted
//
// NOW and UPTO are in milliseconds. FIRST and LAST are timestamps, written as PHYSICAL.LOGICAL.
func script(t *testing.T, o *tso.Oracle, lines string) {
	t.Helper()
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		line = strings.TrimSpace(line)
		input, want, _ := strings.Cut(line, "->")
		got := show(do(t, o, input))
		require.Equal(t, strings.TrimSpace(want), got,
			"%s\n got: %s\nwant: %s", strings.TrimSpace(input), got, strings.TrimSpace(want))
	}
}

// do applies the event from one script line to the Oracle and returns the effects.
func do(t *testing.T, o *tso.Oracle, input string) []tso.Effect {
	t.Helper()
	verb, args, _ := strings.Cut(strings.TrimSpace(input), " ")
	var now int64
	var id uint64
	var count uint32
	switch verb {
	case "request":
		_, err := fmt.Sscan(args, &now, &id, &count)
		require.NoError(t, err, "bad script line %q", input)
		return o.Request(now, id, count)
	case "persisted":
		_, err := fmt.Sscan(args, &now)
		require.NoError(t, err, "bad script line %q", input)
		return o.Persisted(now)
	case "failed":
		return o.PersistFailed(errors.New("disk failure"))
	case "stop":
		return o.Stop()
	}
	t.Fatalf("unknown verb in script line %q", input)
	return nil
}

// show formats effects in script notation.
func show(effects []tso.Effect) string {
	var words []string
	for _, e := range effects {
		switch e := e.(type) {
		case tso.Persist:
			words = append(words, fmt.Sprintf("persist %d", e.UpTo))
		case tso.Grant:
			words = append(words, fmt.Sprintf("grant %d %v..%v", e.ID, e.First(), e.Last))
		case tso.Reject:
			words = append(words, fmt.Sprintf("reject %d %s", e.ID, reason(e.Err)))
		}
	}
	return strings.Join(words, "; ")
}

// reason returns the word that scripts use for the error in a Reject.
func reason(err error) string {
	for name, target := range map[string]error{
		"busy": tso.ErrBusy, "count": tso.ErrCount, "storage": tso.ErrStorage,
		"stopped": tso.ErrStopped, "exhausted": tso.ErrExhausted,
	} {
		if errors.Is(err, target) {
			return name
		}
	}
	return "undocumented: " + err.Error()
}

func TestGrantWaitsForDurableBound(t *testing.T) {
	script(t, tso.New(0, tso.Options{WindowMillis: 100}), `
		request 1000 1 1   -> persist 1100
		request 1001 2 3   ->
		persisted 1005   -> grant 1 1005.0..1005.0; grant 2 1005.1..1005.3
		request 1005 3 1   -> grant 3 1005.4..1005.4
		request 1006 4 10  -> grant 4 1006.0..1006.9`)
}

func TestBoundIsExtendedAtHalfWindow(t *testing.T) {
	script(t, tso.New(0, tso.Options{WindowMillis: 100}), `
		request 1000 1 1  -> persist 1100
		persisted 1000  -> grant 1 1000.0..1000.0
		request 1049 2 1  -> grant 2 1049.0..1049.0
		request 1050 3 1  -> grant 3 1050.0..1050.0; persist 1150
		request 1099 4 1  -> grant 4 1099.0..1099.0
		persisted 1099  ->
		request 1100 5 1  -> grant 5 1100.0..1100.0; persist 1200`)
}

func TestRestartStartsAtDurableBound(t *testing.T) {
	script(t, tso.New(1100, tso.Options{WindowMillis: 100}), `
		request 1001 1 1  -> persist 1200
		persisted 1002  -> grant 1 1100.0..1100.0
		request 1003 2 1  -> grant 2 1100.1..1100.1`)
}

func TestClockJumpsBack(t *testing.T) {
	script(t, tso.New(0, tso.Options{WindowMillis: 100}), `
		request 1000 1 1  -> persist 1100
		persisted 1000  -> grant 1 1000.0..1000.0
		request 10 2 1    -> grant 2 1000.1..1000.1
		request -5 3 1    -> grant 3 1000.2..1000.2
		request 1001 4 1  -> grant 4 1001.0..1001.0`)
}

func TestClockJumpsAhead(t *testing.T) {
	script(t, tso.New(0, tso.Options{WindowMillis: 100}), `
		request 1000 1 1   -> persist 1100
		persisted 1000   -> grant 1 1000.0..1000.0
		request 9000 2 1   -> persist 9100
		request 1001 3 1   ->
		persisted 1001   -> grant 2 9000.0..9000.0; grant 3 9000.1..9000.1`)
}

func TestClockAfterMaxPhysicalIsIgnored(t *testing.T) {
	script(t, tso.New(500, tso.Options{WindowMillis: 100}), fmt.Sprintf(`
		request %d 1 1  -> persist 600
		persisted %d  -> grant 1 500.0..500.0`, int64(tso.MaxPhysical)+1, int64(1)<<62))
}

// Each millisecond has 262144 timestamps. A request that doesn't fit in the rest of the current
// millisecond gets timestamps from the next one, even though the clock hasn't advanced.
func TestLogicalOverflowAdvancesPhysical(t *testing.T) {
	script(t, tso.New(0, tso.Options{WindowMillis: 100}), `
		request 1000 1 262144  -> persist 1100
		persisted 1000       -> grant 1 1000.0..1000.262143
		request 1000 2 1       -> grant 2 1001.0..1001.0
		request 1000 3 262143  -> grant 3 1001.1..1001.262143
		request 1000 4 2       -> grant 4 1002.0..1002.1
		request 1000 5 262143  -> grant 5 1003.0..1003.262142`)
}

// The window is two milliseconds long, and requests 1 and 2 each use up a whole one, so request 3
// waits until the next bound is durable.
func TestUsedWindowWaitsForDisk(t *testing.T) {
	script(t, tso.New(0, tso.Options{WindowMillis: 2}), `
		request 1000 1 262144  -> persist 1002
		persisted 1000       -> grant 1 1000.0..1000.262143
		request 1000 2 262144  -> grant 2 1001.0..1001.262143; persist 1003
		request 1000 3 1       ->
		persisted 1000       -> grant 3 1002.0..1002.0; persist 1004`)
}

func TestInvalidCountIsRejected(t *testing.T) {
	script(t, tso.New(0, tso.Options{}), `
		request 1000 1 0           -> reject 1 count
		request 1000 2 262145      -> reject 2 count
		request 1000 3 4294967295  -> reject 3 count
		request 1000 4 262144      -> persist 4000`)
}

func TestFailedPersistRejectsWaitingRequests(t *testing.T) {
	script(t, tso.New(0, tso.Options{WindowMillis: 100}), `
		request 1000 1 1  -> persist 1100
		request 1000 2 1  ->
		failed        -> reject 1 storage; reject 2 storage
		failed        ->
		request 1000 3 1  -> persist 1100
		persisted 1000  -> grant 3 1000.0..1000.0`)
}

func TestStopRejectsAllRequests(t *testing.T) {
	script(t, tso.New(0, tso.Options{WindowMillis: 100}), `
		request 1000 1 1  -> persist 1100
		stop          -> reject 1 stopped
		persisted 1000  ->
		failed        ->
		request 1000 2 1  -> reject 2 stopped`)
}

// Each write takes longer than the window, so the clock has passed each bound by the time it is
// durable. The waiting requests still get timestamps, taken from the last millisecond below the
// bound.
func TestSlowDiskDelaysGrants(t *testing.T) {
	script(t, tso.New(0, tso.Options{WindowMillis: 100}), `
		request 1000 1 1  -> persist 1100
		request 1500 2 1  ->
		persisted 2000  -> grant 1 1099.0..1099.0; grant 2 1099.1..1099.1; persist 1199
		request 3000 3 1  ->
		persisted 4000  -> grant 3 1198.0..1198.0; persist 1298
		persisted 5000  -> persist 1397`)
}

func TestMaxPhysicalIsNotExceeded(t *testing.T) {
	script(t, tso.New(tso.MaxPhysical, tso.Options{}), fmt.Sprintf(`
		request 1 1 262144  -> persist %d
		persisted 1       -> grant 1 %d.0..%d.262143
		request 1 2 1       -> reject 2 exhausted`,
		int64(tso.MaxPhysical)+1, int64(tso.MaxPhysical), int64(tso.MaxPhysical)))
	script(t, tso.New(1<<62, tso.Options{}), `request 1 1 1 -> reject 1 exhausted`)
}

func TestWaitingRequestsAreLimited(t *testing.T) {
	o := tso.New(0, tso.Options{})
	const maxWaiting = 1 << 16 // as in oracle.go
	// No bound becomes durable, so all of these requests wait.
	for id := range uint64(maxWaiting) {
		o.Request(1000, id, 1)
	}
	script(t, o, `request 1000 99999 1 -> reject 99999 busy`)
}

func TestIntegerEncodingKeepsOrder(t *testing.T) {
	// Each timestamp is {Physical, Logical}.
	ordered := []tso.Timestamp{{0, 0}, {0, 1}, {0, tso.MaxLogical}, {1, 0}, {1700000000000, 5}, {1700000000001, 0},
		{tso.MaxPhysical, tso.MaxLogical}}
	for i, ts := range ordered {
		assert.Equal(t, ts, tso.FromUint64(ts.Uint64()))
		if i > 0 {
			assert.Less(t, ordered[i-1].Uint64(), ts.Uint64(), "as integers")
		}
	}
	assert.GreaterOrEqual(t, int64(ordered[len(ordered)-1].Uint64()), int64(0),
		"the last timestamp as a signed integer")
}
