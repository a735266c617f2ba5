// Package stage3aa_test grades exercise 3aa: leadership transfer, seen only through raft.RawNode
// and its messages.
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

// Short names for the functions of the test harness.
var (
	bootstrap, with    = raftharness.Bootstrap, raftharness.With
	voters, votersUpTo = raftharness.Voters, raftharness.VotersUpTo
	find               = raftharness.Find
	add, removal       = raftharness.AddVoter, raftharness.Remove
	change             = raftharness.Change
)

// The rules of the handout 3aa.
var (
	electsTarget = explain.Rule{ID: "INV-3aa.1",
		Says: "Leadership goes to the requested voter without waiting for an election timeout"}
	wholeLog = explain.Rule{ID: "INV-3aa.2",
		Says: "The leader sends TimeoutNow only to a node that has its whole log. A target that lags receives the " +
			"missing entries first"}
	noProposals = explain.Rule{ID: "INV-3aa.3",
		Says: "During a transfer the leader appends no proposal"}
	timesOut = explain.Rule{ID: "INV-3aa.4",
		Says: "A transfer that takes longer than an election timeout is cancelled, and the leader accepts " +
			"proposals again"}
	latestRequest = explain.Rule{ID: "INV-3aa.5",
		Says: "The last request counts. Another target replaces the first, the same target changes nothing, and " +
			"the leader as target cancels the transfer"}
	targets = explain.Rule{ID: "INV-3aa.6",
		Says: "The target must be a voter. A request that can't be served returns an error that names the reason"}
	forwards = explain.Rule{ID: "INV-3aa.7",
		Says: "A follower forwards the request to the leader that it knows"}
	obeysLeader = explain.Rule{ID: "INV-3aa.8",
		Says: "Only a follower with a vote acts on TimeoutNow, and only from the leader that it follows"}
	overrides = explain.Rule{ID: "INV-3aa.9",
		Says: "The target campaigns in the next term immediately, without a pre-vote, and stickiness doesn't protect " +
			"the old leader"}
	lease = explain.Rule{ID: "INV-3aa.10",
		Says: "A leader uses no lease during a transfer, and none in this term after it sent TimeoutNow"}
	successor = explain.Rule{ID: "INV-3aa.11",
		Says: "A leader that lost its vote leads until a voter has its whole log, and transfers leadership to that " +
			"voter"}
	safety = explain.Rule{ID: "INV-3aa.12",
		Says: "The cluster preserves Raft's guarantees, whatever is requested and whatever fails"}
)
