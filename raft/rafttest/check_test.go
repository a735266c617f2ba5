// The checks must accept correct runs that few seeds reach.

package rafttest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

// Node 2 is the only voter and wins a term that a crash then erases. Node 1 has been removed but
// has the longer log, so it campaigns and wins the same term.
func TestTermThatWasNeverDurableMayGetAnotherLeader(t *testing.T) {
	c := emptyCluster(1, Options{Nodes: 2, Extra: 1})
	c.replaying = true // only the test decides what happens
	one, two := c.nodes[0], c.nodes[1]
	loseNothing := func() { c.settle() }
	loseAppends := func() { c.settle(raft.MsgApp) }
	result := c.catch(func() {
		c.do(&Decision{Verb: VerbStart, Node: 1})
		c.do(&Decision{Verb: VerbStart, Node: 2})
		tickUntil(t, one, one.leads, loseNothing)

		removal := raft.ConfChange{Changes: []raft.ConfChangeSingle{{Type: raft.ConfChangeRemoveNode, NodeID: 1}}}
		c.do(&Decision{Verb: VerbChange, Node: 1, Change: removal})
		c.do(&Decision{Verb: VerbDeliver, Node: 1, To: 2, Type: raft.MsgApp})
		c.do(&Decision{Verb: VerbPropose, Node: 1, Count: 1})
		isOnlyVoter := func() bool { return len(two.app.conf.Voters) == 1 }
		tickUntil(t, one, isOnlyVoter, loseAppends)

		tickUntil(t, two, two.leads, func() {})
		lostTerm := two.rn.Term()
		c.do(&Decision{Verb: VerbCrash, Node: 2, Crash: &Crash{}})
		tickUntil(t, one, func() bool { return !one.leads() }, loseNothing)
		c.do(&Decision{Verb: VerbStart, Node: 2})
		tickUntil(t, one, one.leads, loseAppends)
		require.Equal(t, lostTerm, one.rn.Term())
	})
	require.NoError(t, result.Err)
}

func TestTermThatWasNeverDurableMayGetOtherEntries(t *testing.T) {
	c := emptyCluster(1, Options{Nodes: 1, Config: raft.Config{AsyncStorage: true}})
	c.replaying = true
	one := c.nodes[0]
	result := c.catch(func() {
		for value := range uint64(2) {
			c.do(&Decision{Verb: VerbStart, Node: 1})
			tickUntil(t, one, one.leads, func() {})
			c.do(&Decision{Verb: VerbPropose, Node: 1, Count: 1, Value: value})
			c.do(&Decision{Verb: VerbCrash, Node: 1, Crash: &Crash{}})
		}
	})
	require.NoError(t, result.Err)
}

// tickUntil ticks one node until done returns true.
func tickUntil(t *testing.T, n *node, done func() bool, afterTick func()) {
	t.Helper()
	for ticks := 0; !done(); ticks++ {
		require.Less(t, ticks, 100, "the ticks of node %d", n.id)
		n.c.do(&Decision{Verb: VerbTick, Node: n.id})
		afterTick()
	}
}

// settle completes writes and delivers messages for several rounds, dropping the types in lost.
func (c *Cluster) settle(lost ...raft.MessageType) {
	for range 20 {
		for _, n := range c.nodes {
			c.do(&Decision{Verb: VerbSynced, Node: n.id})
		}
		for _, m := range slices.Clone(c.inTransit) {
			verb := VerbDeliver
			if slices.Contains(lost, m.Type) {
				verb = VerbDrop
			}
			c.do(&Decision{Verb: verb, Node: m.From, To: m.To, Type: m.Type})
		}
	}
}
