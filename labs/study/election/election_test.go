package election

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func downtime(t *testing.T, longest time.Duration, paperTimer bool) time.Duration {
	d, err := Downtime(Setting{
		Min: 150 * time.Millisecond, Max: longest,
		RoundTrip: 5 * time.Millisecond, Sync: 10 * time.Millisecond,
		PaperTimer: paperTimer,
	}, 1)
	require.NoError(t, err)
	return d
}

func TestEqualTimeoutsSplitEveryVote(t *testing.T) {
	assert.Equal(t, Timeout, downtime(t, 150*time.Millisecond, true))
}

func TestRandomTimeoutsElectALeader(t *testing.T) {
	assert.Less(t, downtime(t, 300*time.Millisecond, true), time.Second)
}

func TestLostElectionsMoveOurEqualTimeoutsApart(t *testing.T) {
	assert.Less(t, downtime(t, 150*time.Millisecond, false), Timeout)
}

func TestLowChoicesAreExactlyTheFirstOnes(t *testing.T) {
	rnd := rand.New(lowChoices{rnd: rand.New(rand.NewPCG(1, 2)), first: 3, all: 600})
	seen := map[int]bool{}
	for range 100 {
		seen[rnd.IntN(600)] = true
		seen[int(rnd.Uint64()%600)] = true
	}
	assert.Equal(t, map[int]bool{0: true, 1: true, 2: true}, seen)
}
