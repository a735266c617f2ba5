// Package stage2ab_test grades exercise 2ab: log replication and commit, with messages made by hand
// and with seeded clusters.
//
// rules_test.go holds the handout's rules; package raftharness is the test harness.
package stage2ab_test

import (
	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
)

// Short names for the test harness.
type (
	cluster = raftharness.Cluster
	node    = raftharness.Node
	option  = raftharness.Option
)

var (
	votersUpTo, logOf = raftharness.VotersUpTo, raftharness.LogOf
	find, format      = raftharness.Find, raftharness.FormatMessages
	voteResp          = raftharness.VoteResp
	ack, reject       = raftharness.Ack, raftharness.Reject
)

// yes is the last argument of voteResp(from, term, granted).
const yes = true

// The rules of the handout 2ab.
var (
	matching = explain.Rule{ID: "INV-2ab.1",
		Says: "A follower accepts an append if and only if its log contains the entry before it, with the same " +
			"term, or has compacted that entry. That holds even if its list of members is empty, or lacks the " +
			"leader or the follower itself"}
	conflicts = explain.Rule{ID: "INV-2ab.2",
		Says: "The log is replaced from the first conflicting entry on. Without a conflict nothing is removed"}
	ackedPrefix = explain.Rule{ID: "INV-2ab.3",
		Says: "An acknowledgement carries the index at which the append ends. If the append begins below " +
			"the follower's commit index, the acknowledgement may carry that commit index instead"}
	followerCommit = explain.Rule{ID: "INV-2ab.4",
		Says: "A follower advances its commit index to the leader's, but no further than the logs are known to be " +
			"equal. The index never decreases"}
	quorum = explain.Rule{ID: "INV-2ab.5",
		Says: "A leader commits an entry when a quorum of voters has made it durable, and the entry is of its own " +
			"term. The leader counts like any other voter"}
	appendOnly = explain.Rule{ID: "INV-2ab.6",
		Says: "A leader only appends to its log. No node replaces a committed entry"}
	convergence = explain.Rule{ID: "INV-2ab.7",
		Says: "A rejection names the last entry at which the logs can still be equal. So the leader finds the " +
			"place where they agree in at most one round trip per differing term"}
	staleMessages = explain.Rule{ID: "INV-2ab.8",
		Says: "Stale, duplicate and reordered responses never lower match, and never raise anything too far"}
	bounds = explain.Rule{ID: "INV-2ab.9",
		Says: "A follower receives each missing entry once, in messages of at most MaxMessageBytes, within its " +
			"window. In probe there is one message at a time, and while a snapshot is in flight there is none"}
	immutable = explain.Rule{ID: "INV-2ab.10",
		Says: "A message doesn't change after it was handed out"}
	safety = explain.Rule{ID: "INV-2ab.11",
		Says: "No two nodes apply different entries at one index, and committed entries stay"}
	liveness = explain.Rule{ID: "INV-2ab.12",
		Says: "While a quorum is connected, proposals are committed, and followers learn the commit index with the " +
			"next heartbeat"}
	onePendingChange = explain.Rule{ID: "INV-2ab.13",
		Says: "The leader appends no configuration change before the previous one is applied"}
	rounds = explain.Rule{ID: "INV-2ab.14",
		Says: "An append and a heartbeat carry the number of the leader's current heartbeat round in " +
			"Context, and the response repeats that number. Reads rely on that (2bc)"}
	storageErrors = explain.Rule{ID: "INV-2ab.15",
		Says: "An error of Storage is returned. The node sends nothing that depends on what it couldn't read"}
)
