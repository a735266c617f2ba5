// Replication in whole clusters. A log is written as the list of its entries' terms, starting at
// index 1. c.Nodes[i] is node i+1.

package stage2ab_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// linear is an option that makes a leader ignore the hint in a rejection and go back one entry.
func linear(cfg *raft.Config) { cfg.LinearBacktrack = true }

// pair starts three nodes: node 1 with the log mine, node 2 with the log theirs, and node 3 with an
// empty log. Node 1 wins the election in the term after the highest term in either log.
func pair(c *cluster, mine, theirs []uint64, opts ...option) {
	c.T.Helper()
	own := logOf(votersUpTo(3), mine...)
	lastTerm := slices.Max(mine)
	for _, term := range theirs {
		lastTerm = max(lastTerm, term)
	}
	own.SetHardState(raft.HardState{Term: lastTerm})
	c.Start(1, own, opts...)
	c.Start(2, logOf(votersUpTo(3), theirs...), opts...)
	c.Start(3, logOf(votersUpTo(3)), opts...)
	c.Elect(1)
}

// Every follower in figure 7 of the Raft paper ends up with the leader's log.
func TestFigure7(t *testing.T) {
	mine := []uint64{1, 1, 1, 4, 4, 5, 5, 6, 6, 6}
	for name, theirs := range explain.InOrder(map[string][]uint64{
		"a": {1, 1, 1, 4, 4, 5, 5, 6, 6},
		"b": {1, 1, 1, 4},
		"c": {1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6},
		"d": {1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7},
		"e": {1, 1, 1, 4, 4, 4, 4},
		"f": {1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3},
	}) {
		for _, opts := range [][]option{nil, {linear}} {
			c := newCluster(t, convergence)
			c.Logf("figure 7 (%s): a follower whose log has terms %v", name, theirs)
			pair(c, mine, theirs, opts...)
			c.Tick(3)
			want := append(slices.Clone(mine), c.Nodes[0].Term()) // plus the new leader's empty entry
			for _, n := range c.Nodes {
				hasLog(n, want...)
				committed(n, uint64(len(want)))
			}
		}
	}
}

// A hundred conflicting entries from the same term cost one round trip (end of §5.3).
func TestRejectionsSkipTerms(t *testing.T) {
	hundred := func(term uint64) []uint64 { return slices.Repeat([]uint64{term}, 100) }
	mine := slices.Concat(hundred(1), hundred(4))
	theirs := slices.Concat(hundred(1), hundred(2), hundred(3))
	c := newCluster(t, convergence)
	pair(c, mine, theirs)
	rejected := slices.DeleteFunc(c.SentOf(raft.MsgAppResp), func(m raft.Message) bool { return !m.Reject })
	if n := len(rejected); n > 6 {
		c.Broken("at most 6 rejections for a log that differs in two terms", fmt.Sprint(n))
	}
	hasLog(c.Nodes[1], append(mine, 5)...) // plus the leader's empty entry from term 5
}

// With LinearBacktrack, the leader ignores the hint, and the logs still converge.
func TestLinearBacktrackStepsByOne(t *testing.T) {
	c := newCluster(t, convergence)
	n, _ := leader(c, 3, []uint64{1, 1, 1, 1}, linear)
	// Node 2 rejects the append after entry 4. Its hint, 0, would send the leader back to the
	// start.
	sent := n.Receive(reject(2, 2, 4, 0, 0))
	ms := find(sent, raft.MsgApp, 2)
	if len(ms) != 1 || ms[0].Index == 0 || ms[0].Index > 3 {
		c.Broken("an append after entry 3: with LinearBacktrack, the provided code changes the hint to 3/1", format(ms))
	}

	c = newCluster(t, convergence)
	pair(c, []uint64{1, 1, 1, 1, 4, 4}, []uint64{1, 1, 2, 2, 2, 2}, linear)
	hasLog(c.Nodes[1], 1, 1, 1, 1, 4, 4, 5)
}

// Three nodes apply the same commands in the same order (§5).
func TestThreeNodesReplicate(t *testing.T) {
	c := newCluster(t, safety).StartAll(votersUpTo(3))
	n := c.Elect(1)
	want := []string{"a", "b", "c", "d"}
	for _, s := range want {
		n.MustPropose(s)
		c.Run()
	}
	c.Tick(2)
	for _, n := range c.Nodes {
		if !slices.Equal(n.Payloads(), want) {
			c.Broken(fmt.Sprintf("node %d applied %v", n.ID, want), fmt.Sprint(n.Payloads()))
		}
	}
}

// An isolated leader rejoins with entries that no other node has.
func TestUncommittedEntriesOfDeposedLeaderAreReplaced(t *testing.T) {
	c := newCluster(t, safety).StartAll(votersUpTo(3))
	old := c.Elect(1)
	c.Isolate(1)
	old.MustPropose("lost 1")
	old.MustPropose("lost 2")
	c.Run()
	committed(old, 1) // only the empty entry from its term

	// Nodes 2 and 3 tick 60 times, and one of them becomes the leader.
	c.Tick(60, 2, 3)
	var lead *node
	for _, n := range c.Nodes[1:] {
		if n.Role() == raft.StateLeader {
			lead = n
		}
	}
	if lead == nil {
		c.Broken("node 2 or 3 is the leader", c.Describe())
	}
	lead.MustPropose("kept")
	c.Run()
	c.Heal()
	c.Tick(10)
	for _, n := range c.Nodes {
		if !slices.Equal(n.Payloads(), []string{"kept"}) {
			c.Broken(fmt.Sprintf("node %d applied only the new leader's command, \"kept\"", n.ID),
				fmt.Sprint(n.Payloads()))
		}
	}
}

// rules maps each invariant checked by the simulator in package rafttest to the handout rule that a
// failure cites.
var rules = map[string]string{
	"state-machine-safety": safety.Headline(),
	"leader-completeness":  safety.Headline(),
	"durable-quorum":       quorum.Headline(),
	"monotone":             followerCommit.Headline(),
	"liveness":             liveness.Headline(),
}

// Delay, loss, duplication, partitions, crashes and restarts.
func TestReplicationUnderFaults(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Name:      "three nodes",
		Seeds:     40,
		Rules:     rules,
		MustCover: []string{"crash", "partition", "message duplicated", "log truncated"},
	})
	rafttest.RunSeeds(t, rafttest.Scenario{
		Name:      "five nodes",
		Seeds:     25,
		Rules:     rules,
		Options:   rafttest.Options{Nodes: 5},
		MustCover: []string{"crash", "log truncated"},
	})
}

func TestReplicationWithSmallLimits(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     30,
		Rules:     rules,
		MustCover: []string{"log truncated"},
		Options: rafttest.Options{
			Config: raft.Config{MaxInflightMessages: 1, MaxMessageBytes: 30, LinearBacktrack: true},
			// A follower may be missing hundreds of entries. With these limits, each entry takes
			// one round trip to find and another to send.
			LivenessTicks: 1600,
		},
	})
}
