// Tests for Clock. The arguments to Now are the wall clock time and the elapsed time, in
// milliseconds.

package tso_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/scheduler/tso"
)

func TestClockFollowsAWallClockThatJumpsAhead(t *testing.T) {
	var c tso.Clock
	assert.EqualValues(t, 5000, c.Now(5000, 0))
	assert.EqualValues(t, 90_000, c.Now(90_000, 10))
}

func TestClockAdvancesWhileTheWallClockIsBehind(t *testing.T) {
	var c tso.Clock
	c.Now(90_000, 0)
	// One second later, the wall clock has jumped back. The Clock advances by 99% of that second.
	assert.EqualValues(t, 90_990, c.Now(6000, 1000))
}

// The Clock is set 3 seconds ahead and runs 1% slower, so the wall clock catches up at 300
// seconds.
func TestWallClockCatchesUpWithAClockThatWasSetAhead(t *testing.T) {
	var c tso.Clock
	c.Advance(3000, 0)
	assert.Greater(t, c.Now(299_000, 299_000), int64(299_000))
	assert.EqualValues(t, 301_000, c.Now(301_000, 301_000))
}
