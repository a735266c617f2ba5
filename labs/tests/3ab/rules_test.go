// Package stage3ab_test grades exercise 3ab: membership change, observed only through raft.RawNode
// and its messages.
//
// rules_test.go holds the handout's rules; package raftharness is the test harness.
package stage3ab_test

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
	bootstrap, with       = raftharness.Bootstrap, raftharness.With
	voters, votersUpTo    = raftharness.Voters, raftharness.VotersUpTo
	add, learner, removal = raftharness.AddVoter, raftharness.AddLearner, raftharness.Remove
	change                = raftharness.Change
)

// The rules from handout 3ab.
var (
	arithmetic = explain.Rule{ID: "INV-3ab.1",
		Says: "A change either has the documented result or returns ErrBadConfChange and has no effect"}
	oneStep = explain.Rule{ID: "INV-3ab.2",
		Says: "A single step changes one voter. Larger changes use a joint configuration"}
	whenApplied = explain.Rule{ID: "INV-3ab.3",
		Says: "A configuration takes effect as soon as it is applied"}
	oneAtATime = explain.Rule{ID: "INV-3ab.4",
		Says: "A leader appends a change only after all earlier changes have been applied, including those from " +
			"earlier leaders"}
	refused = explain.Rule{ID: "INV-3ab.5",
		Says: "An impossible change is rejected when it is proposed and never enters a log"}
	both = explain.Rule{ID: "INV-3ab.6",
		Says: "A joint configuration needs a majority of the old voters and a majority of the new ones"}
	leaves = explain.Rule{ID: "INV-3ab.7",
		Says: "The current leader leaves an automatic joint configuration exactly once. An explicit one remains " +
			"until the caller leaves it"}
	follows = explain.Rule{ID: "INV-3ab.8",
		Says: "When a smaller quorum takes effect, everything it decides happens immediately: commits, reads and " +
			"elections"}
	noVote = explain.Rule{ID: "INV-3ab.9",
		Says: "A learner receives the log but doesn't count towards any quorum until it is promoted"}
	outside = explain.Rule{ID: "INV-3ab.10",
		Says: "A removed member receives nothing and can't be a transfer target. It campaigns only if it was a voter " +
			"and its log has uncommitted entries, which other nodes may need. The remaining members keep their " +
			"progress. New members receive the log"}
	frozen = explain.Rule{ID: "INV-3ab.11",
		Says: "A configuration never changes once it has been handed out"}
	safety = explain.Rule{ID: "INV-3ab.12",
		Says: "The cluster preserves Raft's guarantees, no matter what is requested or what fails"}
)
