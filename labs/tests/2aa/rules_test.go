// Package stage2aa_test grades exercise 2aa: leader election, with messages made by hand and with
// seeded clusters.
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

// The last argument of voteResp(from, term, granted).
const yes, no = true, false

// The rules of the handout 2aa.
var (
	terms = explain.Rule{ID: "INV-2aa.1",
		Says: "A node's term never decreases. It enters a later term as a follower, even if its list of " +
			"members is empty, or lacks the sender or the node itself. A message of an earlier term has no effect"}
	oneVote = explain.Rule{ID: "INV-2aa.2",
		Says: "A node gives at most one vote per term, and repeats it if that candidate asks again and is still " +
			"up to date. The vote is durable before the response is sent"}
	upToDate = explain.Rule{ID: "INV-2aa.3",
		Says: "A vote goes only to a candidate whose log is at least as up to date as the voter's. The first such" +
			" candidate of a term without a leader gets it"}
	majority = explain.Rule{ID: "INV-2aa.4",
		Says: "A leader has the votes of a quorum, one from each voter, all for this term"}
	oneLeader = explain.Rule{ID: "INV-2aa.5",
		Says: "A term has at most one leader"}
	timeouts = explain.Rule{ID: "INV-2aa.6",
		Says: "A follower waits ElectionTicks to 2*ElectionTicks-1 ticks, drawn for each wait. When it " +
			"hears from its leader or grants a vote, its timer restarts with the same timeout"}
	campaigns = explain.Rule{ID: "INV-2aa.7",
		Says: "A candidate asks every other voter, with the end of its log and the term of the election"}
	preVote = explain.Rule{ID: "INV-2aa.8",
		Says: "A pre-vote changes neither term nor vote, on either side"}
	stickiness = explain.Rule{ID: "INV-2aa.9",
		Says: "A node that hears from a leader doesn't help to replace it, unless the leader itself wants that " +
			"(Force)"}
	stepDown = explain.Rule{ID: "INV-2aa.10",
		Says: "A candidate gives up when it can't win any more, or when its term has a leader"}
	newLeader = explain.Rule{ID: "INV-2aa.11",
		Says: "A new leader appends an empty entry of its term, sends it to all members, and forgets what earlier " +
			"leaders knew of them"}
	onlyVoters = explain.Rule{ID: "INV-2aa.12",
		Says: "Only voters campaign. A leader doesn't"}
	liveness = explain.Rule{ID: "INV-2aa.13",
		Says: "While a quorum is connected, a leader is elected within a few timeouts, and stays"}
)
