// Test helpers for this package: a single node (peer) and a network of nodes (cluster). Unless a
// test overrides them, ElectionTicks is 10, HeartbeatTicks is 1, and LeaseTicks is 8.

package raft_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

// peer is a node that a test drives step by step. It processes a Ready in the simplest order:
// write, apply, send, Advance.
type peer struct {
	*raft.RawNode
	t     testing.TB
	cfg   raft.Config
	disk  *raft.MemoryStorage
	done  []raft.Entry     // the entries applied since the last snapshot
	reads []raft.ReadState // the answers to ReadIndex so far
	last  raft.Ready       // the last Ready, for failure messages
}

// option modifies a node's configuration.
type option func(*raft.Config)

func voters(ids ...uint64) raft.ConfState { return raft.ConfState{Voters: ids} }

// seeded seeds a node's random source with seed and the node's id.
func seeded(seed uint64) option {
	return func(c *raft.Config) { c.Rand = rand.New(rand.NewPCG(seed, c.ID)) }
}

// newPeer starts a node with an empty log.
func newPeer(t testing.TB, id uint64, conf raft.ConfState, opts ...option) *peer {
	t.Helper()
	disk := raft.NewMemoryStorage()
	disk.SetConfState(conf)
	return startPeer(t, id, disk, opts...)
}

// startPeer starts or restarts a node from a disk.
func startPeer(t testing.TB, id uint64, disk *raft.MemoryStorage, opts ...option) *peer {
	t.Helper()
	cfg := raft.Config{ID: id, Storage: disk, Rand: rand.New(rand.NewPCG(id, 7))}
	for _, o := range opts {
		o(&cfg)
	}
	rn, err := raft.NewRawNode(cfg)
	require.NoError(t, err, "start node %d", id)
	return &peer{RawNode: rn, t: t, cfg: cfg, disk: disk}
}

// ready takes and processes one Ready.
func (p *peer) ready() raft.Ready {
	p.t.Helper()
	rd, err := p.Ready()
	require.NoError(p.t, err, "node %d, Ready", p.cfg.ID)
	p.write(rd)
	p.apply(rd)
	p.Advance()
	p.last = rd
	return rd
}

func (p *peer) write(rd raft.Ready) {
	p.t.Helper()
	if rd.Snapshot != nil {
		p.must(p.disk.ApplySnapshot(*rd.Snapshot))
		p.done = nil
	}
	p.must(p.disk.Append(rd.Entries))
	if !rd.HardState.IsEmpty() {
		p.disk.SetHardState(rd.HardState)
	}
}

func (p *peer) apply(rd raft.Ready) {
	p.t.Helper()
	for _, e := range rd.CommittedEntries {
		if e.Type == raft.EntryConfChange {
			cc, err := raft.DecodeConfChange(e.Data)
			p.must(err)
			_, err = p.ApplyConfChange(cc)
			p.must(err)
		}
		p.done = append(p.done, e)
	}
	p.reads = append(p.reads, rd.ReadStates...)
}

// drain processes all Readies and returns their messages.
func (p *peer) drain() []raft.Message {
	p.t.Helper()
	var out []raft.Message
	for n := 0; p.HasReady(); n++ {
		require.LessOrEqual(p.t, n, 1000, "node %d has endless Readies: %+v", p.cfg.ID, p.last)
		out = append(out, p.ready().Messages...)
	}
	return out
}

// step delivers messages to this node, regardless of their To field. It then processes all Readies
// and returns the messages the node sends.
func (p *peer) step(ms ...raft.Message) []raft.Message {
	p.t.Helper()
	for _, m := range ms {
		m.To = p.cfg.ID
		require.NoError(p.t, p.Step(m), "node %d, %v", p.cfg.ID, m.Type)
	}
	return p.drain()
}

func (p *peer) must(err error) {
	p.t.Helper()
	require.NoError(p.t, err, "node %d", p.cfg.ID)
}

func (p *peer) role() raft.StateType { return p.Status().SoftState.State }

// terms returns the term of each entry in the durable log.
func (p *peer) terms() []uint64 {
	first, _ := p.disk.FirstIndex()
	last, _ := p.disk.LastIndex()
	if first > last {
		return nil
	}
	ents, err := p.disk.Entries(first, last+1, ^uint64(0))
	p.must(err)
	var out []uint64
	for _, e := range ents {
		out = append(out, e.Term)
	}
	return out
}

// payloads returns the data of the applied commands.
func (p *peer) payloads() []string {
	var out []string
	for _, e := range p.done {
		if e.Type == raft.EntryNormal && len(e.Data) > 0 {
			out = append(out, string(e.Data))
		}
	}
	return out
}

// find returns the messages of the given type.
func find(ms []raft.Message, t raft.MessageType) []raft.Message {
	var out []raft.Message
	for _, m := range ms {
		if m.Type == t {
			out = append(out, m)
		}
	}
	return out
}

// one returns the only message of the given type.
func one(t testing.TB, ms []raft.Message, typ raft.MessageType) raft.Message {
	t.Helper()
	got := find(ms, typ)
	require.Len(t, got, 1, "want one %v, got %d in %v", typ, len(got), brief(ms))
	return got[0]
}

// brief formats messages for failure output. The letters stand for term, index, log term, number of
// entries, and commit index.
func brief(ms []raft.Message) []string {
	var out []string
	for _, m := range ms {
		out = append(out, fmt.Sprintf("%d->%d %v t%d i%d lt%d n%d c%d rej=%v", m.From, m.To, m.Type, m.Term, m.Index,
			m.LogTerm, len(m.Entries), m.Commit, m.Reject))
	}
	return out
}

// cluster delivers messages between peers immediately and in order, unless cut drops them.
type cluster struct {
	t     testing.TB
	peers []*peer                   // peers[i] has id i+1
	cut   func(m raft.Message) bool // reports whether the network drops a message; may be nil
}

// newCluster starts voters 1 to n, with empty logs and no leader.
func newCluster(t testing.TB, n int, opts ...option) *cluster {
	t.Helper()
	c := &cluster{t: t}
	var ids []uint64
	for i := range n {
		ids = append(ids, uint64(i+1))
	}
	for _, id := range ids {
		c.peers = append(c.peers, newPeer(t, id, voters(ids...), opts...))
	}
	return c
}

func (c *cluster) peer(id uint64) *peer {
	for _, p := range c.peers {
		if p.cfg.ID == id {
			return p
		}
	}
	return nil
}

// settle delivers messages until none are left.
func (c *cluster) settle() {
	c.t.Helper()
	for range 10000 {
		var ms []raft.Message
		for _, p := range c.peers {
			ms = append(ms, p.drain()...)
		}
		if len(ms) == 0 {
			return
		}
		for _, m := range ms {
			to := c.peer(m.To)
			lost := to == nil || (c.cut != nil && c.cut(m))
			if lost {
				continue
			}
			_ = to.Step(m) // a node may reject the message
		}
	}
	c.t.Fatal("the cluster does not settle")
}

// elect makes a node campaign and requires it to win. In a new cluster, the node is then the leader
// for term 1 and has committed its empty entry at index 1.
func (c *cluster) elect(id uint64) *peer {
	c.t.Helper()
	p := c.peer(id)
	p.must(p.Campaign())
	c.settle()
	require.Equal(c.t, raft.StateLeader, p.role(), "node %d did not win", id)
	return p
}

// tick ticks n times, delivering all messages after each tick. It ticks the nodes with the given
// ids, or all nodes if none are given.
func (c *cluster) tick(n int, ids ...uint64) {
	c.t.Helper()
	for range n {
		for _, p := range c.peers {
			if len(ids) == 0 || slices.Contains(ids, p.cfg.ID) {
				p.Tick()
			}
		}
		c.settle()
	}
}

// isolate drops all messages to and from the given nodes.
func (c *cluster) isolate(ids ...uint64) {
	c.cut = func(m raft.Message) bool { return slices.Contains(ids, m.From) || slices.Contains(ids, m.To) }
}

func (c *cluster) heal() { c.cut = nil }
