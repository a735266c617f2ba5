package raft_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

// trio runs three nodes in one loop, with no faults, to measure the cost of the library.
type trio struct {
	nodes    [3]*raft.RawNode
	disks    [3]*raft.MemoryStorage
	queue    []raft.Message // messages in flight
	messages int            // number of messages sent
	applied  [3]int         // number of entries each node has applied
	reads    int            // number of reads answered
}

// newTrio starts three nodes and makes nodes[0], which has id 1, the leader.
func newTrio(tb testing.TB, opts ...option) *trio {
	tb.Helper()
	c := &trio{}
	for i := range c.nodes {
		c.disks[i] = raft.NewMemoryStorage()
		c.disks[i].SetConfState(voters(1, 2, 3))
		cfg := raft.Config{ID: uint64(i + 1), Storage: c.disks[i], Rand: rand.New(rand.NewPCG(uint64(i), 1))}
		for _, o := range opts {
			o(&cfg)
		}
		rn, err := raft.NewRawNode(cfg)
		require.NoError(tb, err)
		c.nodes[i] = rn
	}
	require.NoError(tb, c.nodes[0].Campaign())
	c.pump()
	require.True(tb, c.nodes[0].IsLeader(), "no leader")
	return c
}

// pump processes Readies and delivers messages until none are left.
func (c *trio) pump() {
	for {
		for i, rn := range c.nodes {
			for rn.HasReady() {
				c.do(i, rn)
			}
		}
		if len(c.queue) == 0 {
			return
		}
		for _, m := range c.queue {
			_ = c.nodes[m.To-1].Step(m)
		}
		c.queue = c.queue[:0]
	}
}

// do processes one Ready from rn, which is c.nodes[i].
func (c *trio) do(i int, rn *raft.RawNode) {
	rd, err := rn.Ready()
	if err != nil {
		panic(err)
	}
	if err := c.disks[i].Append(rd.Entries); err != nil {
		panic(err)
	}
	if !rd.HardState.IsEmpty() {
		c.disks[i].SetHardState(rd.HardState)
	}
	c.applied[i] += len(rd.CommittedEntries)
	c.reads += len(rd.ReadStates)
	c.messages += len(rd.Messages)
	c.queue = append(c.queue, rd.Messages...)
	rn.Advance()
}

// compact bounds the logs, as a server would. Once a node has applied more than 1000 entries and
// nearly its whole log, it keeps only the last 100 applied entries.
func (c *trio) compact() {
	for i, d := range c.disks {
		last, _ := d.LastIndex()
		applied := c.nodes[i].Status().Applied
		if applied > 1000 && last-applied < 10 {
			_ = d.CreateSnapshot(applied, voters(1, 2, 3), nil)
			_ = d.Compact(applied - 100)
		}
	}
}

// BenchmarkPropose measures the time from proposing an entry until the leader applies it. batch is
// the number of proposals that share a Ready.
func BenchmarkPropose(b *testing.B) {
	for _, size := range []int{16, 256, 4096} {
		for _, batch := range []int{1, 64} {
			b.Run(fmt.Sprintf("%dB/batch%d", size, batch), func(b *testing.B) {
				c := newTrio(b)
				data := make([]byte, size)
				b.ReportAllocs()
				c.messages = 0
				before := c.applied[0]
				for i := 0; i < b.N; i += batch {
					for range batch {
						if err := c.nodes[0].Propose(data); err != nil {
							b.Fatal(err)
						}
					}
					c.pump()
					if i%8192 == 0 {
						c.compact()
					}
				}
				done := c.applied[0] - before
				b.ReportMetric(float64(c.messages)/float64(done), "msgs/entry")
			})
		}
	}
}

// BenchmarkReadIndex measures a read on the leader. batch is the number of reads that share a
// Ready.
func BenchmarkReadIndex(b *testing.B) {
	for _, mode := range []raft.ReadMode{raft.ReadQuorum, raft.ReadLease} {
		for _, batch := range []int{1, 64} {
			b.Run(fmt.Sprintf("mode%d/batch%d", mode, batch), func(b *testing.B) {
				c := newTrio(b, func(cfg *raft.Config) { cfg.ReadMode = mode })
				c.nodes[0].Tick() // with ReadLease, this heartbeat round grants the lease
				c.pump()
				c.messages, c.reads = 0, 0
				b.ReportAllocs()
				for i := 0; i < b.N; i += batch {
					for j := range batch {
						if err := c.nodes[0].ReadIndex(uint64(i + j)); err != nil {
							b.Fatal(err)
						}
					}
					c.pump()
				}
				b.ReportMetric(float64(c.messages)/float64(c.reads), "msgs/read")
			})
		}
	}
}

// BenchmarkIdle measures one tick on all three nodes in an idle group.
func BenchmarkIdle(b *testing.B) {
	c := newTrio(b, func(cfg *raft.Config) { cfg.HeartbeatTicks = 2 })
	b.ReportAllocs()
	for b.Loop() {
		for _, n := range c.nodes {
			n.Tick()
		}
		c.pump()
	}
}
