package rafttest

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/sim/simkit"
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
	var f Flood
	for tick := range int64(2 * floodLimit) {
		assert.False(t, f.Count(tick, 0, &raft.Message{Type: raft.MsgHeartbeat}))
	}
}

func TestEveryCauseHasASentence(t *testing.T) {
	for verb := VerbStart; verb <= VerbRecover; verb++ {
		if d := (Decision{Verb: verb}); isCause(d) && verb != VerbCrash {
			assert.NotEqual(t, d.String(), d.sentence())
		}
	}
}
