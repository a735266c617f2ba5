// Configuration changes in a cluster, and their consequences.
//
// add(id) makes a node a voter, learner(id) makes it a learner, and removal(id) removes it. The
// election timeout is 10 ticks.

package stage3ab_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

func conf(n *node) raft.ConfState { return n.Status().ConfState }

func committed(n *node) uint64 { return n.Status().HardState.Commit }

// join starts nodes that have no log or configuration.
func join(c *cluster, ids ...uint64) {
	for _, id := range ids {
		c.Start(id, raft.NewMemoryStorage())
	}
}

// checkConf checks the configuration of the given nodes.
func checkConf(c *cluster, want raft.ConfState, ids ...uint64) {
	c.T.Helper()
	for _, id := range ids {
		got := conf(c.Node(id))
		c.Check(same(got, want), fmt.Sprintf("node %d: %s", id, show(want)), "%s", show(got))
	}
}

// refuses checks that the leader rejects a change with the given error and leaves its log
// unchanged.
func refuses(n *node, want error, cc raft.ConfChange) {
	n.Cluster.T.Helper()
	last := n.LastIndex()
	err := n.ProposeConfChange(cc)
	n.Cluster.Logf("node %d: ProposeConfChange(%v)", n.ID, cc.Changes)
	n.Cluster.Check(errors.Is(err, want), "error: "+want.Error(), "%s", explain.Mismatch(err, want))
	n.Cluster.Check(n.LastIndex() == last, "the log doesn't grow", "it grew from %d to %d", last, n.LastIndex())
}

// A new voter receives the log and counts toward quorums (dissertation §4.1).
func TestAddVoter(t *testing.T) {
	c := bootstrap(t, outside, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustPropose("before")
	join(c, 4)
	leader.MustChange(add(4))
	c.Run()
	leader.MustPropose("after")
	c.Tick(2)
	checkConf(c, voters(1, 2, 3, 4), 1, 2, 3, 4)
	applied := c.Node(4).Payloads() // the "before" command may have arrived in a snapshot
	c.Check(slices.Equal(applied, []string{"after"}) || len(applied) == 2,
		"node 4 applies the commands", "it applied %q", applied)
	c.Isolate(3)
	leader.MustPropose("with 4")
	c.Tick(1)
	c.Check(slices.Contains(leader.Payloads(), "with 4"), "1, 2 and 4 are a majority of four",
		"applied %q", leader.Payloads())
}

// The old configuration commits the change and stays in effect until the change is applied.
func TestChangeTakesEffectWhenApplied(t *testing.T) {
	c := bootstrap(t, whenApplied, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustChange(add(4))
	checkConf(c, voters(1, 2, 3), 1)
	index := leader.LastIndex()
	leader.Drain()
	leader.Receive(raft.Message{Type: raft.MsgAppResp, From: 2, Term: leader.Term(), Index: index})
	c.Check(committed(leader) == index, "nodes 1 and 2, a majority of three, commit the change",
		"committed %d of %d", committed(leader), index)
	checkConf(c, voters(1, 2, 3, 4), 1)

	// A removal that has only been proposed has no effect either.
	c = bootstrap(t, whenApplied, votersUpTo(3))
	leader = c.Elect(1)
	leader.MustChange(removal(3))
	leader.MustPropose("x")
	leader.Drain()
	checkConf(c, voters(1, 2, 3), 1)
	c.Check(len(leader.Payloads()) == 0, "no entry is committed: node 1 alone is not a majority",
		"applied %q", leader.Payloads())
}

// Once node 4 is a voter, two nodes are no longer a majority. Node 4 is added but never started,
// and node 3 is isolated.
func TestAppliedChangeNeedsNewMajority(t *testing.T) {
	c := bootstrap(t, whenApplied, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustChange(add(4))
	c.Run()
	before := committed(leader)
	c.Isolate(3)
	leader.MustPropose("x")
	c.Run()
	c.Check(committed(leader) == before, "an unchanged commit index: 2 of 4 is not a majority",
		"committed %d, was %d", committed(leader), before)
}

// The previous change must be applied, not just committed (§6).
func TestOneChangeAtATime(t *testing.T) {
	c := bootstrap(t, oneAtATime, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustChange(add(4))
	refuses(leader, raft.ErrConfChangePending, change(add(5)))
	index := leader.LastIndex()
	leader.Drain()
	err := leader.Step(raft.Message{Type: raft.MsgAppResp, From: 2, To: 1, Term: leader.Term(), Index: index})
	if err != nil {
		c.Broken("the node accepts the response", explain.Error(err))
	}
	c.Logf("node 2 acknowledges the change: it is committed, but not applied")
	refuses(leader, raft.ErrConfChangePending, change(add(5)))
	leader.MustPropose("a command")
	c.Run()
	leader.MustChange(add(5))
}

// A new leader's log may contain an unapplied change, so the leader doesn't accept another one
// until it has applied its log.
func TestNewLeaderWaitsForPendingChange(t *testing.T) {
	c := bootstrap(t, oneAtATime, votersUpTo(3))
	leader := c.Elect(1)
	c.Drop = func(m raft.Message) bool { return m.Type == raft.MsgAppResp } // so no entry is committed
	leader.MustChange(removal(3))
	c.Run()
	c.Logf("node 1 restarts with the uncommitted change in its log")
	c.Start(1, leader.Disk)
	c.Tick(20)

	// Any node may have won the election. The winner can't commit because acknowledgements are
	// being dropped.
	leader = nil
	for _, n := range c.Nodes {
		if n.Role() == raft.StateLeader {
			leader = n
		}
	}
	if leader == nil {
		leader = c.Elect(2)
	}
	refuses(leader, raft.ErrConfChangePending, change(removal(2)))

	c.Heal()
	c.Tick(3)
	c.Check(leader.Role() != raft.StateLeader || same(conf(leader), voters(1, 2)),
		"the previous leader's change is applied",
		"%s", show(conf(leader)))
}

// A leader that has applied its whole log accepts a change.
func TestNewLeaderProposesChange(t *testing.T) {
	c := bootstrap(t, oneAtATime, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustPropose("x")
	c.Run()
	leader.MustChange(removal(3))
	c.Tick(2)
	checkConf(c, voters(1, 2), 1, 2)
}

// A leader doesn't append invalid changes.
func TestInvalidChangeIsNotAppended(t *testing.T) {
	c := bootstrap(t, refused, votersUpTo(1))
	leader := c.Elect(1)
	for _, cc := range []raft.ConfChange{change(removal(1)), change(learner(1)), change(add(raft.None)), change()} {
		refuses(leader, raft.ErrBadConfChange, cc)
	}
	forwarded := raft.Entry{Type: raft.EntryConfChange, Data: change(removal(1)).Encode()}
	err := leader.Step(raft.Message{Type: raft.MsgProp, From: 2, To: 1, Entries: []raft.Entry{forwarded}})
	c.Check(err != nil, "an error for a forwarded change too", "none")
	leader.MustChange(add(2)) // the rejected changes are not pending
}

// A removal shrinks the quorum. The leader immediately commits entries that have reached the new
// quorum.
func TestRemovalCommitsPendingEntries(t *testing.T) {
	c := bootstrap(t, follows, votersUpTo(2))
	leader := c.Elect(1)
	leader.MustChange(removal(2))
	index := leader.LastIndex()
	leader.MustPropose("x")
	leader.Drain()
	c.Logf("node 2 acknowledges its removal, but not the entry after it")
	leader.Receive(raft.Message{Type: raft.MsgAppResp, From: 2, Term: leader.Term(), Index: index})
	c.Check(slices.Equal(leader.Payloads(), []string{"x"}), "x is committed: node 1 is the only voter",
		"applied %q", leader.Payloads())
}

// A removal shrinks the quorum. The leader immediately serves reads that the new quorum has
// confirmed.
func TestRemovalConfirmsPendingReads(t *testing.T) {
	c := bootstrap(t, follows, votersUpTo(2))
	leader := c.Elect(1)
	leader.MustChange(removal(2))
	index := leader.LastIndex()
	leader.Drain()
	leader.Must("ReadIndex(7)", leader.ReadIndex(7))
	leader.Drain()
	c.Check(len(leader.Reads) == 0, "the read waits for node 2", "it was served")
	leader.Receive(raft.Message{Type: raft.MsgAppResp, From: 2, Term: leader.Term(), Index: index})
	c.Check(len(leader.Reads) == 1, "the read is served: node 1 is the only voter", "it is still waiting")
}

// A removal shrinks the quorum, so a candidate may already have enough votes. A candidate that is
// itself removed becomes a follower.
func TestRemovalDecidesElection(t *testing.T) {
	n := alone(t, follows, voters(1, 2))
	n.Must("Campaign()", n.Campaign())
	n.Drain()
	_, err := n.ApplyConfChange(change(removal(2)))
	n.Must("ApplyConfChange(remove 2)", err)
	n.Drain()
	n.Cluster.Check(n.Role() == raft.StateLeader, "node 1 is the leader: it is the only voter", "it is a %v", n.Role())

	n = alone(t, outside, voters(1, 2, 3))
	n.Must("Campaign()", n.Campaign())
	n.Drain()
	_, err = n.ApplyConfChange(change(removal(1)))
	n.Must("ApplyConfChange(remove 1)", err)
	n.Drain()
	n.Cluster.Check(n.Role() == raft.StateFollower, "node 1 has no vote, so it isn't a candidate",
		"it is a %v", n.Role())
	err = n.Campaign()
	n.Cluster.Check(errors.Is(err, raft.ErrNotPromotable), "ErrNotPromotable", "%s",
		explain.Mismatch(err, raft.ErrNotPromotable))
}

// joint is a configuration in which voters 4 and 5 replace voters 2 and 3. Node 1 is both an old
// and a new voter.
var joint = raft.ConfState{Voters: []uint64{1, 4, 5}, VotersOutgoing: []uint64{1, 2, 3}}

// An election needs both majorities (§6).
func TestJointElection(t *testing.T) {
	for _, tt := range []struct {
		from []uint64 // the nodes that vote for node 1
		want bool     // whether node 1 is elected
	}{
		{from: []uint64{2, 3}, want: false},
		{from: []uint64{4, 5}, want: false},
		{from: []uint64{2, 4}, want: true},
		{from: []uint64{5, 3}, want: true},
	} {
		n := alone(t, both, joint, with(raft.Config{DisablePreVote: true}))
		n.Must("Campaign()", n.Campaign())
		n.Drain()
		for _, id := range tt.from {
			n.Receive(raft.Message{Type: raft.MsgVoteResp, From: id, Term: n.Term()})
		}
		elected := n.Role() == raft.StateLeader
		n.Cluster.Check(elected == tt.want, fmt.Sprintf("elected by %v: %v", tt.from, tt.want),
			"it is a %v", n.Role())
	}
}

// Committing an entry needs both majorities (§6).
func TestJointCommit(t *testing.T) {
	for _, tt := range []struct {
		cut  []uint64 // the isolated nodes
		want bool     // whether the leader commits
	}{
		{cut: []uint64{2, 3}, want: false},
		{cut: []uint64{4, 5}, want: false},
		{cut: []uint64{3, 5}, want: true},
		{cut: []uint64{2}, want: true},
	} {
		c := bootstrap(t, both, joint)
		leader := c.Elect(1)
		before := committed(leader)
		c.Isolate(tt.cut...)
		leader.MustPropose("x")
		c.Run()
		commits := committed(leader) > before
		if len(leader.Status().ConfState.VotersOutgoing) == 0 {
			c.Rule = leaves // the leader has left a configuration that only the caller may leave
		}
		c.Check(commits == tt.want, fmt.Sprintf("committed without %v: %v", tt.cut, tt.want),
			"committed %d, was %d", committed(leader), before)
	}
}

// countLeaves returns the number of empty changes the node has applied. An empty change leaves the
// joint configuration.
func countLeaves(n *node) int {
	leaves := 0
	for _, e := range n.Applied {
		cc, err := raft.DecodeConfChange(e.Data)
		if e.Type == raft.EntryConfChange && err == nil && len(cc.Changes) == 0 {
			leaves++
		}
	}
	return leaves
}

// Two voters replace two others. The leader leaves the joint configuration exactly once.
func TestReplaceTwoVoters(t *testing.T) {
	c := bootstrap(t, leaves, votersUpTo(3))
	leader := c.Elect(1)
	join(c, 4, 5)
	leader.MustChange(add(4), add(5), removal(2), removal(3))
	c.Tick(4)
	checkConf(c, voters(1, 4, 5), 1, 4, 5)
	c.Check(countLeaves(leader) == 1, "the leader leaves the joint configuration once", "%d times", countLeaves(leader))
	c.Isolate(2, 3, 5)
	leader.MustPropose("x")
	c.Tick(1)
	c.Check(slices.Contains(leader.Payloads(), "x"), "1 and 4 are a majority of the new voters",
		"applied %q", leader.Payloads())
}

// A new leader leaves the joint configuration that its predecessor entered.
func TestNextLeaderLeavesJoint(t *testing.T) {
	conf := raft.ConfState{Voters: []uint64{1, 2, 4}, VotersOutgoing: []uint64{1, 2, 3}, AutoLeave: true}
	c := bootstrap(t, leaves, conf)
	leader := c.Elect(2)
	c.Tick(3)
	checkConf(c, voters(1, 2, 4), 1, 2, 4)
	c.Check(countLeaves(leader) == 1, "the leader leaves the joint configuration once", "%d times", countLeaves(leader))
}

// The leader proposes the empty change that leaves the joint configuration, but the network keeps
// it from being committed. The leader must not propose a second empty change in the meantime.
func TestJointIsLeftOnce(t *testing.T) {
	conf := raft.ConfState{Voters: []uint64{1, 2, 4}, VotersOutgoing: []uint64{1, 2, 3}, AutoLeave: true}
	c := bootstrap(t, leaves, conf)
	c.Drop = func(m raft.Message) bool { // configuration changes are dropped
		return slices.ContainsFunc(m.Entries, func(e raft.Entry) bool { return e.Type == raft.EntryConfChange })
	}
	leader := c.Elect(1)
	for range 5 {
		c.Tick(1)
		leader.MustPropose("a command")
		refuses(leader, raft.ErrConfChangePending, change(add(7)))
	}
	c.Heal()
	c.Tick(3)
	checkConf(c, voters(1, 2, 4), 1, 2)
	c.Check(countLeaves(leader) == 1, "the leader leaves the joint configuration once", "%d times", countLeaves(leader))
}

// An explicit joint configuration lasts until an empty change ends it.
func TestExplicitJointNeedsExplicitLeave(t *testing.T) {
	c := bootstrap(t, leaves, votersUpTo(3))
	leader := c.Elect(1)
	cc := raft.ConfChange{Transition: raft.ConfChangeJointExplicit, Changes: []raft.ConfChangeSingle{learner(3)}}
	leader.Must("ProposeConfChange(explicit joint, make 3 a learner)", leader.ProposeConfChange(cc))
	c.Tick(5)
	want := raft.ConfState{Voters: []uint64{1, 2}, VotersOutgoing: []uint64{1, 2, 3}, LearnersNext: []uint64{3}}
	checkConf(c, want, 1, 2, 3)
	leader.MustChange() // the empty change
	c.Tick(2)
	checkConf(c, raft.ConfState{Voters: []uint64{1, 2}, Learners: []uint64{3}}, 1, 2, 3)
}

// A learner receives the log but counts toward quorums only after it is promoted (dissertation
// §4.2.1).
func TestLearner(t *testing.T) {
	c := bootstrap(t, noVote, votersUpTo(3))
	leader := c.Elect(1)
	join(c, 4)
	leader.MustChange(learner(4))
	c.Tick(2)

	c.Isolate(2, 3)
	leader.MustPropose("x")
	c.Tick(1)
	c.Check(len(leader.Payloads()) == 0, "no commit: node 1 and a learner are not a majority",
		"applied %q", leader.Payloads())
	c.Check(c.Node(4).LastIndex() == leader.LastIndex(), "the learner has the log",
		"its log ends at %d", c.Node(4).LastIndex())
	err := c.Node(4).Campaign()
	c.Check(errors.Is(err, raft.ErrNotPromotable), "ErrNotPromotable: a learner may not campaign",
		"%s", explain.Mismatch(err, raft.ErrNotPromotable))

	// Promote the learner.
	c.Heal()
	c.Tick(2)
	leader.MustChange(add(4))
	c.Run()
	c.Isolate(3)
	leader.MustPropose("y")
	c.Tick(1)
	c.Check(slices.Equal(leader.Payloads(), []string{"x", "y"}), "three of four voters commit",
		"applied %q", leader.Payloads())
}

// The leader sends nothing to a removed member and aborts any transfer to it.
func TestRemovedMemberIsSentNothing(t *testing.T) {
	c := bootstrap(t, outside, votersUpTo(3))
	leader := c.Elect(1)
	c.Isolate(3)
	leader.MustChange(removal(3))
	leader.Must("TransferLeader(3)", leader.TransferLeader(3))
	c.Run()
	leader.MustPropose("after the transfer")
	c.Heal()
	c.Sent = nil
	c.Tick(3)
	for _, m := range c.Sent {
		c.Check(m.From != 1 || m.To != 3, "no message to node 3", "%s", rafttest.FormatMessage(&m))
	}
	for _, s := range leader.Status().Progress {
		c.Check(s.ID != 3, "progress for nodes 1 and 2", "progress for node %d", s.ID)
	}
}

// A change preserves the progress that the leader tracks for the other members.
func TestChangeKeepsProgressOfOthers(t *testing.T) {
	c := bootstrap(t, outside, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustPropose("x")
	c.Run()
	before := leader.Status().Progress
	_, err := leader.ApplyConfChange(change(add(4)))
	leader.Must("ApplyConfChange(add 4)", err)
	after := leader.Status().Progress
	c.Check(len(after) == 4 && slices.Equal(after[:3], before), fmt.Sprintf("%+v and one more", before), "%+v", after)
	c.Check(after[3].ID == 4 && after[3].Match == 0, "match 0 for node 4", "%+v", after[3])

	// The progress also records whether a member has responded recently. A change must not touch
	// that flag. If every change set it, an isolated leader that keeps applying changes would never
	// step down.
	c = bootstrap(t, outside, votersUpTo(3))
	leader = c.Elect(1)
	c.Isolate(1)
	for id := uint64(4); id < 34; id++ { // one change per tick, for three election timeouts
		if leader.Role() != raft.StateLeader {
			break
		}
		c.Logf("node 1: ApplyConfChange(add learner %d)", id)
		_, err = leader.ApplyConfChange(change(learner(id)))
		leader.Must("ApplyConfChange", err)
		leader.TickN(1)
	}
	c.Check(leader.Role() != raft.StateLeader,
		"node 1 steps down: nodes 2 and 3 have been silent for three election timeouts",
		"it is still the leader")
}

// A leader steps down unless a quorum has responded recently. For its first election timeout, a new
// member is treated as having responded, which gives it time to start.
func TestNewMemberCountsAsActiveAtFirst(t *testing.T) {
	c := bootstrap(t, explain.NoRule, votersUpTo(1))
	leader := c.Elect(1)
	c.Tick(5)
	leader.MustChange(add(2))
	c.Tick(8) // less than an election timeout; node 2 never responds
	c.Check(leader.Role() == raft.StateLeader, "node 1 remains the leader while node 2 starts",
		"it is a %v", leader.Role())
}

// A change drops the lease, which was granted by a quorum of the old configuration.
func TestChangeDropsLease(t *testing.T) {
	c := bootstrap(t, explain.NoRule, votersUpTo(3), with(raft.Config{ReadMode: raft.ReadLease}))
	leader := c.Elect(1)
	c.Tick(2)
	c.Check(leader.InLease(), "node 1 has a lease", "InLease is false")
	_, err := leader.ApplyConfChange(change(add(4)))
	leader.Must("ApplyConfChange(add 4)", err)
	c.Check(!leader.InLease(), "no lease: the quorum has changed", "InLease is true")
}

// A leader that removes itself commits the change, and then another node takes over (dissertation
// §4.2.2).
func TestLeaderRemovesItself(t *testing.T) {
	c := bootstrap(t, outside, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustChange(removal(1))
	c.Run()
	lead := c.Node(2).Lead()
	c.Citing(explain.NoRule).Check(lead == 2 || lead == 3, "node 2 or 3 becomes the leader immediately",
		"the leader is %d", lead)
	c.Tick(3)
	checkConf(c, voters(2, 3), 2, 3)
	c.Tick(40)
	c.Check(leader.Role() == raft.StateFollower && leader.Term() <= c.Node(2).Term(),
		"node 1 remains a follower and doesn't start an election",
		"it is a %v in term %d", leader.Role(), leader.Term())
}

// Continuous changes while nodes crash and the network fails.
func TestChangesUnderFaults(t *testing.T) {
	rules := map[string]string{"": safety.Headline()} // the key "" matches all safety invariants
	for _, scenario := range []rafttest.Scenario{
		{
			Name:      "changing",
			Options:   rafttest.Options{Extra: 3, Ticks: 800},
			MustCover: []string{"configuration changed", "joint configuration"},
		},
		{
			Name:      "restarts",
			Options:   rafttest.Options{Nodes: 4, Extra: 2, Bias: rafttest.BiasRestarts},
			MustCover: []string{"configuration changed"},
		},
		{
			Name:      "lease",
			Options:   rafttest.Options{Extra: 2, Ticks: 600, Config: raft.Config{ReadMode: raft.ReadLease}},
			MustCover: []string{"configuration changed"},
		},
	} {
		scenario.Seeds, scenario.Rules = 40, rules
		rafttest.RunSeeds(t, scenario)
	}
}

// The leader applies the removal of node 5 during a transfer to node 3. The transfer continues.
func TestTransferToVoterContinuesAfterChange(t *testing.T) {
	c := bootstrap(t, outside, votersUpTo(5))
	leader := c.Elect(1)
	c.Isolate(3)
	leader.MustChange(removal(5))
	leader.Must("TransferLeader(3)", leader.TransferLeader(3))
	c.Run()
	checkConf(c, voters(1, 2, 3, 4), 1)
	c.Heal()
	c.Tick(3)
	c.Check(c.Node(3).Role() == raft.StateLeader, "node 3 leads: it is still a voter, so the transfer continues",
		"%s", c.Describe())
}

// Node 1 has applied its own removal, which is followed by an uncommitted entry. It still
// campaigns, because the other nodes may not know that the removal is committed and may need its
// entries.
func TestRemovedNodeWithUncommittedEntriesCampaigns(t *testing.T) {
	n := alone(t, whenApplied, votersUpTo(3))
	change := raft.ConfChange{Changes: []raft.ConfChangeSingle{removal(1)}}
	list := []raft.Entry{
		{Index: 1, Term: 1, Type: raft.EntryConfChange, Data: change.Encode()},
		{Index: 2, Term: 1},
	}
	const leader, term, prevIndex, prevTerm, commit = 2, 1, 0, 0, 1
	n.Receive(raftharness.App(leader, term, prevIndex, prevTerm, commit, list...))
	checkConf(n.Cluster, voters(2, 3), 1)
	sent := n.TickN(20) // two election timeouts
	n.Cluster.Check(len(sent) > 0,
		"node 1 campaigns: it has lost its vote (removed), and its entry 2/1 is not committed",
		"no campaign")
}
