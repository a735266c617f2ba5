// Tests for how a run explains its failure: flood detection (flood.go) and the sentences that
// describe faults (sentence.go).

package rafttest

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/simkit"
	"tinykv/raft"
)

func TestRequestThatRepeatsEndsTheRun(t *testing.T) {
	c := emptyCluster(1, Options{})
	result := c.catch(func() {
		for range 2 * floodLimit {
			c.transmit(c.nodes[0], raft.Message{Type: raft.MsgApp, From: 1, To: 2, Term: 3})
		}
	})
	assert.Equal(t, "flood", simkit.Invariant(result.Err))
	assert.ErrorContains(t, result.Err, "1->2 App t3")
}

func TestRequestMayRepeatInEachTick(t *testing.T) {
	const region = 0
	var f Flood
	for tick := range int64(2 * floodLimit) {
		exceeded := f.Count(tick, region, &raft.Message{Type: raft.MsgHeartbeat})
		assert.False(t, exceeded)
	}
}

// Decision.sentence falls back to Decision.String for an unknown verb. Faults and client calls must
// never need that fallback. VerbCrash is excluded because its sentence comes from Decision.Crash,
// which is nil here.
func TestEveryCauseHasASentence(t *testing.T) {
	for verb := VerbStart; verb <= VerbRecover; verb++ {
		d := Decision{Verb: verb}
		if isCause(d) && verb != VerbCrash {
			assert.NotEqual(t, d.String(), d.sentence())
		}
	}
}
