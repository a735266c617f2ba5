// Package stage3aa_test grades exercise 3aa: leadership transfer, observed only through
// raft.RawNode and its messages.
//
// rules_test.go holds the handout's rules; package raftharness is the test harness.
package stage3aa_test

import (
	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
)

// Short names for the test harness.
type (
	cluster = raftharness.Cluster
	node    = raftharness.Node
)

// Short names for the test harness's functions.
var (
	bootstrap, with    = raftharness.Bootstrap, raftharness.With
	voters, votersUpTo = raftharness.Voters, raftharness.VotersUpTo
	find               = raftharness.Find
	add, removal       = raftharness.AddVoter, raftharness.Remove
	change             = raftharness.Change
)

// The rules from handout 3aa.
var (
	electsTarget = explain.Rule{ID: "INV-3aa.1",
		Says: "Leadership moves to the requested voter without waiting for an election timeout"}
	wholeLog = explain.Rule{ID: "INV-3aa.2",
		Says: "The leader sends TimeoutNow only to a node that has its entire log. A lagging target receives the " +
			"missing entries first"}
	noProposals = explain.Rule{ID: "INV-3aa.3",
		Says: "The leader doesn't append proposals during a transfer"}
	timesOut = explain.Rule{ID: "INV-3aa.4",
		Says: "A transfer that takes longer than an election timeout is cancelled, and the leader accepts " +
			"proposals again"}
	latestRequest = explain.Rule{ID: "INV-3aa.5",
		Says: "The latest request wins. Naming a new target replaces the old one, naming the same target has no " +
			"effect, and naming the leader cancels the transfer"}
	targets = explain.Rule{ID: "INV-3aa.6",
		Says: "The target must be a voter. A request that can't be served returns an error that says why"}
	forwards = explain.Rule{ID: "INV-3aa.7",
		Says: "A follower forwards the request to its known leader"}
	obeysLeader = explain.Rule{ID: "INV-3aa.8",
		Says: "Only a voting follower acts on TimeoutNow, and only if it comes from the leader it follows"}
	overrides = explain.Rule{ID: "INV-3aa.9",
		Says: "The target campaigns in the next term immediately, without a pre-vote, and stickiness doesn't protect " +
			"the old leader"}
	lease = explain.Rule{ID: "INV-3aa.10",
		Says: "A leader doesn't use a lease during a transfer, or for the rest of the term after sending TimeoutNow"}
	successor = explain.Rule{ID: "INV-3aa.11",
		Says: "A leader that is no longer a voter keeps leading until a voter has its entire log, then transfers " +
			"leadership to that voter"}
	safety = explain.Rule{ID: "INV-3aa.12",
		Says: "The cluster preserves Raft's guarantees, no matter what is requested or what fails"}
)
