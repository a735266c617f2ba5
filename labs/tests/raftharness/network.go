// The network. It delivers messages immediately and in order, unless a test cuts links.

package raftharness

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
)

// StartAll starts a node with an empty log for each member of a configuration. It returns c.
func (c *Cluster) StartAll(conf raft.ConfState, options ...Option) *Cluster {
	c.T.Helper()
	for _, id := range members(conf) {
		c.StartEmpty(id, conf, options...)
	}
	return c
}

// Bootstrap returns a cluster whose nodes start with the configuration in a snapshot, as when a
// program creates a new group. The nodes apply configuration changes. A failure shows the state of
// all nodes.
func Bootstrap(t *testing.T, rule explain.Rule, conf raft.ConfState, options ...Option) *Cluster {
	t.Helper()
	c := New(t, rule, options...)
	c.showNodes = true
	c.AtApply = (*Node).ApplyChange
	var cfg raft.Config // used only to find out which ReadMode the options set
	for _, o := range options {
		o(&cfg)
	}
	for _, id := range members(conf) {
		if cfg.ReadMode == raft.ReadLease {
			// A bootstrapped disk is in term 1. With leases, the node would mistake its start for a
			// restart and refuse all votes during its first election timeout, so it starts in term
			// 0 with an empty log instead.
			c.StartEmpty(id, conf)
			continue
		}
		disk := raft.NewMemoryStorage()
		disk.Bootstrap(conf)
		c.Start(id, disk)
	}
	c.Steps = nil
	return c
}

// members returns the ids of all voters and learners, sorted.
func members(conf raft.ConfState) []uint64 {
	ids := slices.Concat(conf.Voters, conf.VotersOutgoing, conf.Learners)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// ApplyChange passes an applied configuration change to the node. Bootstrap sets AtApply to it.
func (n *Node) ApplyChange(e raft.Entry) {
	n.Cluster.T.Helper()
	if e.Type != raft.EntryConfChange {
		return
	}
	cc, err := raft.DecodeConfChange(e.Data)
	if err == nil {
		_, err = n.ApplyConfChange(cc)
	}
	n.Must(fmt.Sprintf("applies the change %v at index %d", cc.Changes, e.Index), err)
}

// Run delivers the given messages, then all others, until no node has any left.
func (c *Cluster) Run(ms ...raft.Message) {
	c.T.Helper()
	for range 10 * MaxReadies {
		for _, n := range c.Nodes {
			ms = append(ms, n.drain()...)
		}
		if len(ms) == 0 {
			return
		}
		c.Deliver(ms)
		ms = nil
	}
	c.interrupted("The nodes never stop sending", "no more messages without further input",
		fmt.Sprintf("%d rounds of messages; the last steps repeat", 10*MaxReadies))
}

// Deliver delivers messages to their recipients.
func (c *Cluster) Deliver(ms []raft.Message) {
	for _, m := range ms {
		to := c.Node(m.To)
		cut := slices.Contains(c.isolated, m.From) || slices.Contains(c.isolated, m.To)
		lost := to == nil || cut || (c.Drop != nil && c.Drop(m))
		if lost {
			c.Logf("%s  (lost)", formatMessage(&m))
			continue
		}
		c.Logf("%s", formatMessage(&m))
		c.Sent = append(c.Sent, m)
		if err := to.Step(m); err != nil { // a node may reject the message; tests check its state
			c.Logf("node %d: Step returns an error: %v", m.To, err)
		}
	}
}

// SentOf returns the delivered messages of the given type.
func (c *Cluster) SentOf(t raft.MessageType) []raft.Message { return Find(c.Sent, t) }

// Tick ticks all nodes, or the given ones, and delivers all messages after each tick.
func (c *Cluster) Tick(ticks int, ids ...uint64) {
	c.T.Helper()
	for range ticks {
		c.logTick("")
		for _, n := range c.Nodes {
			if len(ids) == 0 || slices.Contains(ids, n.ID) {
				n.Tick()
			}
		}
		c.Run()
	}
}

// Elect makes a node the leader. Elections belong to an earlier stage, so the report shows this as
// a single step.
func (c *Cluster) Elect(id uint64) *Node {
	c.T.Helper()
	n := c.Node(id)
	before := len(c.Steps)
	n.Must("Campaign()", n.Campaign())
	c.Run()
	if n.Role() != raft.StateLeader {
		c.interrupted("An election fails",
			fmt.Sprintf("node %d becomes leader: all other nodes can reach it", id), c.Describe())
	}
	c.Steps = c.Steps[:before]
	c.Logf("node %d: Campaign(); it becomes leader in term %d", id, n.Term())
	return n
}

// Leaders returns the leaders among the nodes that aren't isolated.
func (c *Cluster) Leaders() []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool {
		return n.Role() != raft.StateLeader || slices.Contains(c.isolated, n.ID)
	})
}

// Isolate cuts all links to and from the given nodes and heals all other links.
func (c *Cluster) Isolate(ids ...uint64) {
	c.Logf("nodes %v are isolated", ids)
	c.isolated = ids
}

// Heal undoes Isolate and Drop.
func (c *Cluster) Heal() {
	c.Logf("all links are up")
	c.isolated = nil
	c.Drop = nil
}
