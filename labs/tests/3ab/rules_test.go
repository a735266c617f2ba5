// Package stage3ab_test grades exercise 3ab: membership change, seen only through raft.RawNode and
// its messages.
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

// Short names for the functions of the test harness.
var (
	bootstrap, with       = raftharness.Bootstrap, raftharness.With
	voters, votersUpTo    = raftharness.Voters, raftharness.VotersUpTo
	add, learner, removal = raftharness.AddVoter, raftharness.AddLearner, raftharness.Remove
	change                = raftharness.Change
)

// The rules of the handout 3ab.
var (
	arithmetic = explain.Rule{ID: "INV-3ab.1",
		Says: "A change has the documented result, or returns ErrBadConfChange and changes nothing"}
	oneStep = explain.Rule{ID: "INV-3ab.2",
		Says: "A single step changes one voter. Larger changes use a joint configuration"}
	whenApplied = explain.Rule{ID: "INV-3ab.3",
		Says: "A configuration counts from the moment when it is applied"}
	oneAtATime = explain.Rule{ID: "INV-3ab.4",
		Says: "A leader appends a change only when all earlier changes are applied, the changes of earlier leaders " +
			"included"}
	refused = explain.Rule{ID: "INV-3ab.5",
		Says: "An impossible change is refused when it is proposed, and never enters a log"}
	both = explain.Rule{ID: "INV-3ab.6",
		Says: "A joint configuration needs a majority of the old and of the new voters"}
	leaves = explain.Rule{ID: "INV-3ab.7",
		Says: "The current leader leaves an automatic joint configuration once. An explicit one stays until " +
			"the caller leaves it"}
	follows = explain.Rule{ID: "INV-3ab.8",
		Says: "When a smaller quorum takes effect, everything that it decides happens immediately: commits, reads, " +
			"elections"}
	noVote = explain.Rule{ID: "INV-3ab.9",
		Says: "A learner receives the log and counts in no quorum. After its promotion it counts"}
	outside = explain.Rule{ID: "INV-3ab.10",
		Says: "A removed member receives nothing, and is no transfer target. It campaigns only if it was a " +
			"voter and its log has uncommitted entries, which other nodes may need. Progress of remaining " +
			"members is kept. New members receive the log"}
	frozen = explain.Rule{ID: "INV-3ab.11",
		Says: "A configuration that was handed out never changes"}
	safety = explain.Rule{ID: "INV-3ab.12",
		Says: "The cluster preserves Raft's guarantees, whatever is requested and whatever fails"}
)
