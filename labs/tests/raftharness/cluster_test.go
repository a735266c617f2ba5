// Tests of the harness itself: the steps in a report, and the network. The graded tests cover the
// rest.

package raftharness

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/explain"
	"tinykv/raft"
)

var rule = explain.Rule{ID: "INV-9a.1", Says: "a rule"}

func TestReportShowsStepsOnceAndInOrder(t *testing.T) {
	c := New(t, rule)
	recent := append(slices.Repeat([]string{"recent"}, 19), `node 1: Propose("x")`)
	c.Steps = slices.Concat([]string{"old", "old", "node 1: TransferLeader(3)", "old", "old", "old"}, recent)
	want := slices.Concat([]string{"(2 earlier steps)", "node 1: TransferLeader(3)", "(3 earlier steps)"}, recent)
	assert.Equal(t, want, strings.Split(c.LastSteps(), "\n"))
}

func TestTicksAreCombined(t *testing.T) {
	c := New(t, rule).StartAll(VotersUpTo(1))
	c.Steps = nil
	c.Tick(3)
	c.Logf("something")
	c.Tick(1)
	if want := []string{"3 ticks", "something", "1 tick"}; !slices.Equal(c.Steps, want) {
		t.Errorf("steps %q, want %q", c.Steps, want)
	}
}

func TestIsolatedNodesReceiveNothing(t *testing.T) {
	c := Bootstrap(t, rule, VotersUpTo(3))
	c.Elect(1)
	// receives runs one tick and reports whether the node receives a heartbeat.
	receives := func(id uint64) bool {
		c.Sent = nil
		c.Tick(1)
		return len(Find(c.Sent, raft.MsgHeartbeat, id)) > 0
	}
	c.Isolate(3)
	if receives(3) || !receives(2) {
		t.Error("want node 3 isolated, but not node 2")
	}
	c.Drop = func(m raft.Message) bool { return m.To == 2 }
	if receives(2) {
		t.Error("Drop should drop all messages to node 2")
	}
	c.Heal()
	if !receives(2) || !receives(3) {
		t.Error("after Heal, both nodes should receive heartbeats")
	}
}

func TestNodesApplyEntries(t *testing.T) {
	c := Bootstrap(t, rule, VotersUpTo(3), With(raft.Config{ElectionTicks: 20}))
	n := c.Elect(1)
	n.MustPropose("x")
	n.MustChange(AddLearner(4))
	c.Run()
	c.Tick(2)
	for _, n := range c.Nodes {
		if !slices.Equal(n.Payloads(), []string{"x"}) || len(n.Status().ConfState.Learners) != 1 {
			t.Errorf("applied %q: %s", n.Payloads(), n.Describe())
		}
		if n.Config.ElectionTicks != 20 || n.Config.ID != n.ID {
			t.Errorf("node %d runs with %+v", n.ID, n.Config)
		}
	}
}
