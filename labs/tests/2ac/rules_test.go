// Package stage2ac_test grades exercise 2ac: RawNode and Ready, as seen by the program that drives
// a node.
//
// rules_test.go holds the handout's rules; package raftharness is the test harness.
package stage2ac_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
)

// Short names for the test harness.
type node = raftharness.Node

var (
	panics                     = raftharness.Panics
	voters, logOf              = raftharness.Voters, raftharness.LogOf
	entries, find              = raftharness.Entries, raftharness.Find
	app, heartbeat             = raftharness.App, raftharness.Heartbeat
	formatReady, formatEntries = raftharness.FormatReady, raftharness.FormatEntries
)

// newCluster returns an empty cluster for testing a rule.
func newCluster(t testing.TB, rule explain.Rule, options ...raftharness.Option) *raftharness.Cluster {
	c := raftharness.New(t, rule, options...)
	c.Durability = durable
	return c
}

// The rules from handout 2ac.
var (
	asksOnly = explain.Rule{ID: "INV-2ac.1",
		Says: "HasReady is true if and only if a Ready would contain something. It is false between Ready and Advance"}
	once = explain.Rule{ID: "INV-2ac.2",
		Says: "Each entry, message, snapshot and read state appears in exactly one Ready"}
	hardState = explain.Rule{ID: "INV-2ac.3",
		Says: "A changed hard state appears in the next Ready, with all its fields. An unchanged one doesn't"}
	mustSync = explain.Rule{ID: "INV-2ac.4",
		Says: "MustSync is set for a new term, a vote, entries or a snapshot, but not for a commit index alone"}
	promises = explain.Rule{ID: "INV-2ac.5",
		Says: "Votes, acknowledgements and all messages from a term that isn't yet durable are deferred"}
	inOrder = explain.Rule{ID: "INV-2ac.6",
		Says: "Committed entries are handed out once, in log order, in chunks limited by MaxApplyBytes"}
	durable = explain.Rule{ID: "INV-2ac.7",
		Says: "Nothing counts as durable or applied before Advance, and Advance covers only the last Ready"}
	immutable = explain.Rule{ID: "INV-2ac.8",
		Says: "Anything that has been handed out stays unchanged"}
	restart = explain.Rule{ID: "INV-2ac.9",
		Says: "A restarted node resumes from its durable state and doesn't apply any entry twice"}
	storageErrors = explain.Rule{ID: "INV-2ac.10",
		Says: "Storage errors are returned, and no work is lost"}
	called = explain.Rule{ID: "INV-2ac.11",
		Says: "Calling Ready and Advance out of order causes a panic that describes the mistake"}
	together = explain.Rule{ID: "INV-2ac.12",
		Says: "A cluster of these nodes preserves Raft's guarantees, no matter which nodes crash between any two steps"}
	continues = explain.Rule{ID: "INV-2ac.13",
		Says: "Work waiting for a configuration change to be applied resumes in Advance"}
)
