// Package stage2ab_test grades exercise 2ab: log replication and commit, using hand-built messages
// and seeded clusters.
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

// yes is a value for the last argument to voteResp(from, term, granted).
const yes = true

// The rules from handout 2ab.
var (
	matching = explain.Rule{ID: "INV-2ab.1",
		Says: "A follower accepts an append if and only if its log contains the preceding entry with the same term, " +
			"or it has compacted that entry. This holds even if its member list is empty or doesn't include the " +
			"leader or the follower itself"}
	conflicts = explain.Rule{ID: "INV-2ab.2",
		Says: "The log is replaced starting at the first conflicting entry. If there is no conflict, nothing " +
			"is removed"}
	ackedPrefix = explain.Rule{ID: "INV-2ab.3",
		Says: "An acknowledgement carries the index at which the append ends. If the append begins below " +
			"the follower's commit index, the acknowledgement may carry that commit index instead"}
	followerCommit = explain.Rule{ID: "INV-2ab.4",
		Says: "A follower advances its commit index to the leader's, but only as far as the logs are known to match. " +
			"The commit index never decreases"}
	quorum = explain.Rule{ID: "INV-2ab.5",
		Says: "A leader commits an entry when a quorum of voters has made it durable and the entry is from the " +
			"leader's own term. The leader counts like any other voter"}
	appendOnly = explain.Rule{ID: "INV-2ab.6",
		Says: "A leader only appends to its log. No node replaces a committed entry"}
	convergence = explain.Rule{ID: "INV-2ab.7",
		Says: "A rejection identifies the last entry at which the logs could still match, so the leader finds the " +
			"point where they agree in at most one round trip per differing term"}
	staleMessages = explain.Rule{ID: "INV-2ab.8",
		Says: "Stale, duplicate and reordered responses never lower match and never advance anything too far"}
	bounds = explain.Rule{ID: "INV-2ab.9",
		Says: "A follower receives each missing entry once, in messages of at most MaxMessageBytes, within its " +
			"window. Messages are sent one at a time in the probe state, and not at all while a snapshot is in flight"}
	immutable = explain.Rule{ID: "INV-2ab.10",
		Says: "A message doesn't change once it has been handed out"}
	safety = explain.Rule{ID: "INV-2ab.11",
		Says: "No two nodes apply different entries at the same index, and committed entries are never lost"}
	liveness = explain.Rule{ID: "INV-2ab.12",
		Says: "As long as a quorum is connected, proposals are committed, and followers learn the commit index from " +
			"the next heartbeat"}
	onePendingChange = explain.Rule{ID: "INV-2ab.13",
		Says: "The leader doesn't append a configuration change until the previous one has been applied"}
	rounds = explain.Rule{ID: "INV-2ab.14",
		Says: "Appends and heartbeats carry the leader's current heartbeat round number in Context, and responses " +
			"echo that number. Reads rely on this (2bc)"}
	storageErrors = explain.Rule{ID: "INV-2ab.15",
		Says: "Storage errors are returned. The node doesn't send anything that depends on data it couldn't read"}
)
