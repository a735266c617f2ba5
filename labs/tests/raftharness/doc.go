// Package raftharness is the harness for package raft's graded tests. It runs real nodes on
// in-memory disks, connected by a network that delivers messages immediately unless a test cuts
// links. It records the test's steps and prints them when a handout rule is broken.
//
//	test ── Receive, TickN, MustPropose ──► Node: RawNode on a Disk ── Drain, TakeReady ──► messages, Readies
//	test ── Run, Tick, Elect, Isolate ────► Cluster: all nodes and the network between them ──► Sent
//	          └──────── Logf ─────────────► Steps ──► Broken: the steps, what was expected, what came
//
// Invariants:
//
//  1. Tests use only the raft.RawNode API and its messages. The harness follows package raft's
//     rules for callers.
//  2. Runs are deterministic: each node uses its id as its random seed.
//  3. A failure report uses the protocol's notation and ends with the steps that led to the
//     failure.
//
// Example:
//
//	c := raftharness.New(t, oneVote)
//	n := c.StartEmpty(1, raftharness.Voters(1, 2, 3))
//	ms := n.Receive(raft.Message{Type: raft.MsgVote, From: 2, Term: 1})
//	if len(raftharness.Find(ms, raft.MsgVoteResp, 2)) == 0 {
//		c.Broken("a response to node 2", raftharness.FormatMessages(ms))
//	}
//
// [Script.Run] is a stage's property-based test: it runs short random scripts and checks every call
// to a node against a model of the contracts. One script in twenty is large (large.go). Long runs
// with random faults and delays belong in package rafttest.
package raftharness
