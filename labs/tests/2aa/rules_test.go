// Package stage2aa_test grades exercise 2aa: leader election, using hand-built messages and seeded
// clusters.
//
// rules_test.go holds the handout's rules; package raftharness is the test harness.
package stage2aa_test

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
	votersUpTo, logOf         = raftharness.VotersUpTo, raftharness.LogOf
	find, format              = raftharness.Find, raftharness.FormatMessages
	voteResp, formatHardState = raftharness.VoteResp, raftharness.FormatHardState
)

// Values for the last argument to voteResp(from, term, granted).
const yes, no = true, false

// The rules from handout 2aa.
var (
	terms = explain.Rule{ID: "INV-2aa.1",
		Says: "A node's term never decreases. The node enters a later term as a follower, even if its member list is " +
			"empty or doesn't include the sender or the node itself. A message from an earlier term has no effect"}
	oneVote = explain.Rule{ID: "INV-2aa.2",
		Says: "A node grants at most one vote per term, and repeats it if the same candidate asks again and is still " +
			"up to date. The vote is durable before the response is sent"}
	upToDate = explain.Rule{ID: "INV-2aa.3",
		Says: "A vote goes only to a candidate whose log is at least as up to date as the voter's. In a term with no " +
			"leader, the first such candidate gets it"}
	majority = explain.Rule{ID: "INV-2aa.4",
		Says: "A leader has votes from a quorum, one per voter, all for this term"}
	oneLeader = explain.Rule{ID: "INV-2aa.5",
		Says: "A term has at most one leader"}
	timeouts = explain.Rule{ID: "INV-2aa.6",
		Says: "A follower waits ElectionTicks to 2*ElectionTicks-1 ticks, chosen at random for each wait. When it " +
			"hears from its leader or grants a vote, its timer restarts with the same timeout"}
	campaigns = explain.Rule{ID: "INV-2aa.7",
		Says: "A candidate sends every other voter a request that says where its log ends and which term the " +
			"election is for"}
	preVote = explain.Rule{ID: "INV-2aa.8",
		Says: "A pre-vote doesn't change either side's term or vote"}
	stickiness = explain.Rule{ID: "INV-2aa.9",
		Says: "A node that is hearing from a leader doesn't help replace it, unless the leader itself asks for " +
			"that (Force)"}
	stepDown = explain.Rule{ID: "INV-2aa.10",
		Says: "A candidate gives up when it can no longer win or when its term has a leader"}
	newLeader = explain.Rule{ID: "INV-2aa.11",
		Says: "A new leader appends an empty entry in its own term, sends it to all members, and forgets what " +
			"earlier leaders knew about them"}
	onlyVoters = explain.Rule{ID: "INV-2aa.12",
		Says: "Only voters campaign. A leader doesn't"}
	liveness = explain.Rule{ID: "INV-2aa.13",
		Says: "As long as a quorum is connected, a leader is elected within a few timeouts and remains the leader"}
)
