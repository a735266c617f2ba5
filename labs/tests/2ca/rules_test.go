// Package stage2ca_test grades exercise 2ca: snapshots in Raft, on the leader and on the follower.
//
// rules_test.go holds the handout's rules; package raftharness is the test harness.
package stage2ca_test

import (
	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
)

// Short names for the test harness.
type (
	cluster = raftharness.Cluster
	node    = raftharness.Node
)

var (
	newCluster, panics         = raftharness.New, raftharness.Panics
	voters, logOf              = raftharness.Voters, raftharness.LogOf
	entries, find              = raftharness.Entries, raftharness.Find
	app, heartbeat             = raftharness.App, raftharness.Heartbeat
	formatReady, formatEntries = raftharness.FormatReady, raftharness.FormatEntries
)

// The rules from handout 2ca.
var (
	sends = explain.Rule{ID: "INV-2ca.1",
		Says: "A follower receives a snapshot if and only if its next entry has been compacted. The log continues " +
			"right after the snapshot"}
	oneAtATime = explain.Rule{ID: "INV-2ca.2",
		Says: "While a snapshot is in flight to a follower, that follower receives no appends and no other snapshots"}
	goesOn = explain.Rule{ID: "INV-2ca.3",
		Says: "Once a snapshot has been installed or delivered, the leader continues right after it. A lost snapshot " +
			"is resent"}
	onlyForward = explain.Rule{ID: "INV-2ca.4",
		Says: "A snapshot never undoes committed entries and never truncates a log that contains the snapshot's " +
			"last entry"}
	replaces = explain.Rule{ID: "INV-2ca.5",
		Says: "An installed snapshot replaces the log, the commit index, the membership and the state"}
	answers = explain.Rule{ID: "INV-2ca.6",
		Says: "A follower responds to a snapshot from its leader with the index up to which their logs match, once " +
			"the log is durable up to there"}
	refuses = explain.Rule{ID: "INV-2ca.7",
		Says: "A snapshot that is invalid or from an earlier term changes nothing"}
	compacts = explain.Rule{ID: "INV-2ca.8",
		Says: "A log is compacted only up to its snapshot, and it retains the term of the last deleted entry"}
	asksAgain = explain.Rule{ID: "INV-2ca.9",
		Says: "If a snapshot isn't ready, the leader asks again after the next heartbeat response. Other Storage " +
			"errors are returned"}
	own = explain.Rule{ID: "INV-2ca.10",
		Says: "A snapshot that a node creates or receives shares no metadata with its caller or its sender"}
	together = explain.Rule{ID: "INV-2ca.11",
		Says: "A cluster that compacts its logs preserves Raft's guarantees, no matter which messages are lost or " +
			"which nodes crash"}
)
