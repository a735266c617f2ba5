package raft_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

// The cost of entries and reads, in messages and allocations. These numbers don't depend on the
// machine, so tests can check them.

// propose proposes the given number of entries on the leader and then runs the group until it is
// idle. The trio type is defined in bench_test.go.
func (c *trio) propose(tb testing.TB, batch int, data []byte) {
	for range batch {
		require.NoError(tb, c.nodes[0].Propose(data))
	}
	c.pump()
}

// An entry costs one append and one acknowledgement per follower. So do 64 entries in one Ready.
func TestMessagesPerEntry(t *testing.T) {
	tests := []struct {
		name  string
		batch int
		opt   option
		want  int // messages per batch
	}{
		{name: "one", batch: 1, opt: func(*raft.Config) {}, want: 4},
		{name: "sixty-four", batch: 64, opt: func(*raft.Config) {}, want: 4},
		// Sending the commit index takes a second append and acknowledgement per follower.
		{name: "one, eager commit", batch: 1, opt: func(c *raft.Config) { c.EagerCommit = true }, want: 8},
		// Each of the two followers receives 64 appends and responds with one acknowledgement.
		{
			name:  "sixty-four, eager append",
			batch: 64,
			opt:   func(c *raft.Config) { c.EagerAppend = true },
			want:  2*64 + 2,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTrio(t, tt.opt)
			c.messages = 0
			for range 10 {
				c.propose(t, tt.batch, []byte("x"))
			}
			assert.Equal(t, 10*tt.want, c.messages, "%d messages per batch", c.messages/10)
		})
	}
}

// An entry takes few allocations. The count includes all three nodes and their storage.
func TestAllocationsPerEntry(t *testing.T) {
	for _, tt := range []struct {
		batch int
		max   float64 // per entry
	}{{batch: 1, max: 4}, {batch: 64, max: 0.25}} {
		t.Run(fmt.Sprint(tt.batch), func(t *testing.T) {
			c := newTrio(t)
			data := make([]byte, 16)
			for range 100 { // warm up
				c.propose(t, tt.batch, data)
			}
			perBatch := testing.AllocsPerRun(200, func() { c.propose(t, tt.batch, data) })
			got := perBatch / float64(tt.batch)
			t.Logf("%.3f allocations per entry", got)
			assert.LessOrEqual(t, got, tt.max)
		})
	}
}

// The followers apply the client's payload without copying it.
func TestPayloadIsNotCopied(t *testing.T) {
	c := newCluster(t, 3)
	data := []byte("payload")
	p := c.elect(1)
	p.must(p.Propose(data))
	c.tick(2)
	for _, q := range c.peers {
		assert.Same(t, &data[0], &q.done[len(q.done)-1].Data[0], "node %d has a copy", q.cfg.ID)
	}
}

// 64 reads share one round: two heartbeats and two responses. With a lease, they need no messages.
func TestMessagesPerRead(t *testing.T) {
	for _, tt := range []struct {
		mode raft.ReadMode
		want int
	}{{raft.ReadQuorum, 4}, {raft.ReadLease, 0}} {
		c := newTrio(t, func(cfg *raft.Config) { cfg.ReadMode = tt.mode })
		c.nodes[0].Tick() // with ReadLease, this heartbeat round grants the lease
		c.pump()
		c.messages, c.reads = 0, 0
		for id := range uint64(64) {
			require.NoError(t, c.nodes[0].ReadIndex(id))
		}
		c.pump()
		assert.Equal(t, tt.want, c.messages, "mode %d", tt.mode)
		assert.Equal(t, 64, c.reads, "mode %d", tt.mode)
	}
}

// An idle group sends one heartbeat and one response per follower every HeartbeatTicks.
func TestIdleGroup(t *testing.T) {
	c := newTrio(t, func(cfg *raft.Config) { cfg.HeartbeatTicks = 2 })
	c.messages = 0
	for range 100 {
		for _, n := range c.nodes {
			n.Tick()
		}
		c.pump()
	}
	assert.Equal(t, 50*4, c.messages) // 50 rounds, each with two heartbeats and two responses
}

// Failover takes little more than one election timeout because split votes are rare: when two
// simultaneous pre-candidates have equal logs, the one with the higher id has priority.
func TestFailOverTicks(t *testing.T) {
	var ticks []int
	for seed := range uint64(300) {
		ticks = append(ticks, failOver(t, seed))
	}
	slices.Sort(ticks)
	p50, p99 := ticks[150], ticks[297] // the median and the 99th percentile of 300 runs
	t.Logf("p50 %d, p99 %d, max %d ticks", p50, p99, ticks[299])
	assert.LessOrEqual(t, p50, 15)
	assert.LessOrEqual(t, p99, 25)
}

// failOver returns the number of ticks from the leader's failure until a new one is elected. The
// leader is nodes[0], with id 1. To simulate its failure, it gets no more ticks or messages.
// Messages between the other two nodes arrive within a tick.
func failOver(t *testing.T, seed uint64) int {
	c := newTrio(t, seeded(seed))
	for n := 1; n < 1000; n++ {
		for i := 1; i < 3; i++ {
			c.nodes[i].Tick()
		}
		c.pumpWithoutNode1()
		if c.nodes[1].IsLeader() || c.nodes[2].IsLeader() {
			return n
		}
	}
	t.Fatal("no leader in 1000 ticks")
	return 0
}

// pumpWithoutNode1 is like pump, but skips node 1's Readies and drops messages sent to it.
func (c *trio) pumpWithoutNode1() {
	for busy := true; busy; {
		busy = false
		for i := 1; i < 3; i++ {
			for c.nodes[i].HasReady() {
				c.do(i, c.nodes[i])
			}
		}
		for _, m := range c.queue {
			if m.To != 1 {
				_ = c.nodes[m.To-1].Step(m)
				busy = true
			}
		}
		c.queue = c.queue[:0]
	}
}
