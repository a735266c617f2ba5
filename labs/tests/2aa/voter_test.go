// The voter's side of an election, and how a node handles messages from other terms. Most tests run
// only one node and build the other nodes' messages by hand.
//
// In a vote request, Index and LogTerm identify the candidate's last entry. Many tests use Index 9
// to give the candidate a longer log than the voter's. logOf(conf, 1, 1) is a disk whose log has
// entries with the given terms, the last of which is its current term. The other messages are
// heartbeat(from, term) and voteResp(from, term, granted).

package stage2aa_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
)

// One vote per term, repeated if the response was lost (figure 2, RequestVote).
func TestOneVotePerTerm(t *testing.T) {
	c := newCluster(t, oneVote)
	n := c.StartEmpty(1, votersUpTo(3))
	for _, ask := range []struct {
		from, term uint64
		want       bool // whether the vote is granted
		why        string
	}{
		{2, 1, true, "this node hasn't voted in term 1"},
		{3, 1, false, "this node voted for node 2 in term 1"},
		{2, 1, true, "this node voted for node 2; the response may have been lost"},
		{3, 2, true, "this node hasn't voted in term 2"},
		{2, 2, false, "this node voted for node 3 in term 2"},
		{2, 1, false, "term 1 is over"},
	} {
		if got := grantsVote(n, raft.Message{Type: raft.MsgVote, From: ask.from, Term: ask.term}); got != ask.want {
			if ask.want && ask.term == 2 {
				c.Rule = upToDate // the first candidate of a term gets the vote
			}
			c.Broken(fmt.Sprintf("granted: %v, because %s", ask.want, ask.why), fmt.Sprintf("granted: %v", got))
		}
	}
}

func TestCandidateVotesOnlyForItself(t *testing.T) {
	c := newCluster(t, oneVote)
	n := c.StartEmpty(1, votersUpTo(3), noPreVote)
	n.MustCampaign()
	if grantsVote(n, raft.Message{Type: raft.MsgVote, From: 2, Term: 1, Index: 5, LogTerm: 1}) {
		c.Broken("rejected: a candidate has voted for itself in term 1", "granted to node 2")
	}
	n.MustBe(raft.StateCandidate, 1)
}

// A vote request for a term that already has a leader doesn't make a follower forget that leader.
func TestVoteRequestKeepsLeaderOfTerm(t *testing.T) {
	c := newCluster(t, stickiness)
	n := c.StartEmpty(1, votersUpTo(3), noCheckQuorum)
	n.Receive(heartbeat(2, 3))
	// Node 3 can't win term 3, so either response is correct.
	grantsVote(n, raft.Message{Type: raft.MsgVote, From: 3, Term: 3, Index: 9, LogTerm: 3})
	c.Check(n.Lead() == 2 && n.Term() == 3, "a follower of node 2 in term 3", "%s", n.Describe())
}

// A vote survives a crash. newCluster checks that it is durable before it is sent.
func TestVoteSurvivesRestart(t *testing.T) {
	c := newCluster(t, oneVote)
	n := c.StartEmpty(1, votersUpTo(3))
	if !grantsVote(n, raft.Message{Type: raft.MsgVote, From: 2, Term: 4}) {
		c.Broken("a vote for the first candidate", "rejected")
	}
	n = n.Restart()
	if grantsVote(n, raft.Message{Type: raft.MsgVote, From: 3, Term: 4, Index: 9, LogTerm: 3}) {
		c.Broken("rejected: it voted for node 2 in term 4", "granted to node 3")
	}
	if !grantsVote(n, raft.Message{Type: raft.MsgVote, From: 2, Term: 4}) {
		c.Broken("granted again to node 2", "rejected")
	}

	// A new node 1 votes for itself and restarts.
	n = c.StartEmpty(1, votersUpTo(3), noPreVote)
	n.MustCampaign()
	n = n.Restart()
	if grantsVote(n, raft.Message{Type: raft.MsgVote, From: 2, Term: 1, Index: 9, LogTerm: 1}) {
		c.Broken("rejected: the candidate's vote for itself survives too", "granted to node 2")
	}
}

// The log with the higher last term is more up to date; if the terms are equal, the longer log is
// (§5.4.1).
func TestVoteNeedsUpToDateLog(t *testing.T) {
	tests := []struct {
		voterIndex  int    // the index of the voter's last entry, whose term is 2
		index, term uint64 // the candidate's last entry
		want        bool   // whether the vote is granted
		why         string
	}{
		{3, 3, 2, true, "same last entry"},
		{3, 4, 2, true, "longer, same last term"},
		{3, 2, 2, false, "shorter, same last term"},
		{3, 1, 3, true, "shorter, but a higher last term"},
		{3, 3, 1, false, "same length, but a lower last term"},
		{3, 9, 1, false, "longer, but a lower last term"},
		{3, 0, 0, false, "empty"},
		{3, 1 << 32, 2, true, "much longer, same last term"},
		{256, 255, 2, false, "long, but shorter, same last term"},
	}
	for _, kind := range []raft.MessageType{raft.MsgVote, raft.MsgPreVote} {
		for _, tt := range tests {
			c := newCluster(t, upToDate)
			entryTerms := append(slices.Repeat([]uint64{1}, tt.voterIndex-1), 2)
			n := c.Start(1, logOf(votersUpTo(3), entryTerms...))
			request := raft.Message{Type: kind, From: 2, Term: 5, Index: tt.index, LogTerm: tt.term}
			if got := grantsVote(n, request); got != tt.want {
				c.Broken(fmt.Sprintf("granted: %v. The voter's log ends at %d/2, the candidate's at %d/%d: %s",
					tt.want, tt.voterIndex, tt.index, tt.term, tt.why),
					fmt.Sprintf("granted: %v", got))
			}
			if kind == raft.MsgVote && n.Term() != 5 {
				terms.Broken(t, c.LastSteps(), "term 5, whether the vote is granted or not", n.Describe())
			}
		}

		c := newCluster(t, upToDate)
		if !grantsVote(c.StartOutdated(), raft.Message{Type: kind, From: 2, Term: 1}) {
			c.Broken("granted: the candidate's configuration may be newer than the voter's (§6)", "not granted")
		}
		c = newCluster(t, upToDate)
		if !grantsVote(c.StartUnlisted(), raft.Message{Type: kind, From: 2, Term: 1}) {
			c.Broken("granted: the candidate's configuration may be newer than the voter's (§6)", "not granted")
		}
	}
}

func TestCandidateOfEarlierTermIsRejected(t *testing.T) {
	c := newCluster(t, terms)
	disk := logOf(votersUpTo(3), 1, 1)
	disk.SetHardState(raft.HardState{Term: 4})
	n := c.Start(1, disk)
	ms := n.Receive(raft.Message{Type: raft.MsgVote, From: 2, Term: 3, Index: 9, LogTerm: 1})
	for _, m := range find(ms, raft.MsgVoteResp, 2) {
		if !m.Reject || m.Term != 4 {
			c.Broken("a rejection with term 4 for a candidate in term 3", format(ms))
		}
	}
	if h := n.Status().HardState; h.Term != 4 || h.Vote != raft.None {
		c.Broken("term 4 with no vote", n.Describe())
	}
	c.Rule = upToDate
	granted := grantsVote(n, raft.Message{Type: raft.MsgVote, From: 2, Term: 4, Index: 9, LogTerm: 1})
	c.Check(granted, "a vote for the same candidate in term 4", "no vote")
}

// A node in term 4 receives heartbeats and an append from the leader of term 3. They must not
// change its leader, its log or its election timer.
func TestLeaderOfEarlierTermIsRejected(t *testing.T) {
	c := newCluster(t, terms)
	n := c.Start(1, logOf(votersUpTo(3), 1, 4))
	n.Receive(heartbeat(2, 3))
	n.Receive(raft.Message{Type: raft.MsgApp, From: 2, Term: 3, Index: 1, LogTerm: 1, Commit: 2,
		Entries: []raft.Entry{{Term: 3, Index: 2}}})
	logIsUnchanged := n.Status().LastTerm == 4
	if n.Lead() != raft.None || n.Term() != 4 || !logIsUnchanged {
		c.Broken("in term 4 the node doesn't follow the leader of term 3", n.Describe())
	}

	campaigned := false
	for range 19 { // the longest election timeout
		n.Tick()
		if !campaigned {
			campaigned = len(voteRequests(n.Drain())) > 0
		}
		n.Receive(heartbeat(2, 3))
	}
	if !campaigned {
		c.Broken("a campaign: heartbeats from an earlier term don't restart the election timer",
			"no campaign within 19 ticks")
	}
}

// Whatever its role, a node that sees a higher term becomes a follower in that term (§5.1).
func TestHigherTermMakesFollower(t *testing.T) {
	messages := []struct {
		m    raft.Message
		lead uint64 // the node's known leader afterwards
	}{
		{heartbeat(2, 7), 2},
		{raft.Message{Type: raft.MsgApp, From: 2, Term: 7}, 2},
		{raft.Message{Type: raft.MsgAppResp, From: 2, Term: 7, Reject: true}, raft.None},
		{voteResp(2, 7, no), raft.None},
		{raft.Message{Type: raft.MsgPreVoteResp, From: 2, Term: 7, Reject: true}, raft.None},
		{raft.Message{Type: raft.MsgHeartbeatResp, From: 2, Term: 7}, raft.None},
	}
	roles := []raft.StateType{raft.StateFollower, raft.StatePreCandidate, raft.StateCandidate, raft.StateLeader}
	for _, role := range roles {
		for _, tt := range messages {
			c := newCluster(t, terms)
			n := startInRole(c, role)
			n.Receive(tt.m)
			if n.Role() != raft.StateFollower || n.Term() != 7 || n.Lead() != tt.lead {
				c.Broken(fmt.Sprintf("a %v becomes a follower in term 7 with leader %d", role, tt.lead), n.Describe())
			}
			if n.Status().HardState.Vote != raft.None {
				c.Broken("a node enters a new term without a vote", n.Describe())
			}
		}
	}
}

// startInRole starts node 1 as one of three voters and puts it in the given role.
func startInRole(c *cluster, role raft.StateType) *node {
	c.T.Helper()
	switch role {
	case raft.StateFollower:
		return c.StartEmpty(1, votersUpTo(3))
	case raft.StatePreCandidate:
		n := c.StartEmpty(1, votersUpTo(3))
		n.MustCampaign()
		return n
	case raft.StateCandidate:
		n := c.StartEmpty(1, votersUpTo(3), noPreVote)
		n.MustCampaign()
		return n
	}
	return c.StartAll(votersUpTo(3)).Elect(1)
}

// Only a higher term deposes a leader.
func TestVoteRequestOfSameTermDoesNotDeposeLeader(t *testing.T) {
	for _, opts := range [][]option{nil, {noPreVote, noCheckQuorum}} {
		c := newCluster(t, explain.NoRule).StartAll(votersUpTo(3), opts...)
		n := c.Elect(1)
		if grantsVote(n, raft.Message{Type: raft.MsgVote, From: 2, Term: 1, Index: 9, LogTerm: 1}) {
			c.Broken("the leader of term 1 grants no votes in that term", "granted")
		}
		n.MustBe(raft.StateLeader, 1)
	}
}

// MsgTimeoutNow tells a node to campaign immediately. It may be the first message the node receives
// from the leader of term 4. The node must accept that leader and campaign in term 5.
func TestLeaderOfLaterTermIsKnown(t *testing.T) {
	c := newCluster(t, terms)
	n := c.StartEmpty(1, votersUpTo(3))
	n.Receive(heartbeat(2, 1), raft.Message{Type: raft.MsgTimeoutNow, From: 3, Term: 4})
	n.MustBe(raft.StateCandidate, 5)

	c = newCluster(t, terms)
	c.Logf("node 1 was just added, so it doesn't know any members, even itself")
	n = c.StartEmpty(1, raft.ConfState{})
	n.Receive(heartbeat(2, 1))
	n.MustBe(raft.StateFollower, 1)

	n = newCluster(t, terms).StartOutdated()
	n.Receive(heartbeat(2, 1))
	n.MustBe(raft.StateFollower, 1)
	n.Receive(raft.Message{Type: raft.MsgTimeoutNow, From: 2, Term: 4})
	n.MustBe(raft.StateCandidate, 5)
}

// Leader stickiness: a node that has heard from its leader within the last ElectionTicks (10)
// doesn't grant votes or pre-votes. This protects a working leader (§6; dissertation §4.2.3).
func TestNoVoteWhileLeaderIsAlive(t *testing.T) {
	c := newCluster(t, stickiness)
	n := c.StartEmpty(1, votersUpTo(3))
	n.Receive(heartbeat(2, 1))
	if grantsVote(n, raft.Message{Type: raft.MsgPreVote, From: 3, Term: 2, Index: 9, LogTerm: 1}) {
		c.Broken("no pre-vote: the leader, node 2, has just sent a heartbeat", "granted")
	}
	n.TickN(9)
	ms := n.Receive(raft.Message{Type: raft.MsgVote, From: 3, Term: 9, Index: 9, LogTerm: 1})
	if len(find(ms, raft.MsgVoteResp)) > 0 || n.Term() != 1 {
		c.Broken("9 ticks after the heartbeat, the node ignores the request: it keeps its term and doesn't respond",
			n.Describe()+", sends "+format(ms))
	}

	// The leader itself also refuses.
	c = newCluster(t, stickiness).StartAll(votersUpTo(3))
	lead := c.Elect(1)
	granted := grantsVote(lead, raft.Message{Type: raft.MsgVote, From: 3, Term: 9, Index: 9, LogTerm: 1})
	if granted || lead.Term() != 1 {
		c.Broken("a leader ignores vote requests", lead.Describe())
	}
	if grantsVote(lead, raft.Message{Type: raft.MsgPreVote, From: 3, Term: 2, Index: 9, LogTerm: 1}) {
		c.Broken("a leader doesn't grant pre-votes", "granted")
	}
}

func TestVotesAfterLeaderFallsSilent(t *testing.T) {
	c := newCluster(t, liveness)
	for _, kind := range []raft.MessageType{raft.MsgPreVote, raft.MsgVote} {
		// The node is a learner so that it won't start its own campaign during the 20 ticks.
		n := c.Start(4, logOf(raft.ConfState{Voters: voters(3), Learners: []uint64{4}}))
		n.Receive(heartbeat(2, 1))
		n.TickN(20)
		if !grantsVote(n, raft.Message{Type: kind, From: 3, Term: 9, Index: 9, LogTerm: 1}) {
			c.Broken("20 ticks after the last heartbeat, "+kind.String()+" is granted", "rejected")
		}
	}
	n := c.StartEmpty(1, votersUpTo(3), noCheckQuorum)
	n.Receive(heartbeat(2, 1))
	if !grantsVote(n, raft.Message{Type: raft.MsgVote, From: 3, Term: 9, Index: 9, LogTerm: 1}) {
		c.Broken("with DisableCheckQuorum there is no stickiness: the vote in term 9 is granted", "rejected")
	}
}

// After a leadership transfer, the target campaigns on the leader's behalf. Its request has Force
// set, so a node votes even though it has just heard from that leader.
func TestForcedVoteOverridesStickiness(t *testing.T) {
	c := newCluster(t, stickiness)
	n := c.StartEmpty(1, votersUpTo(3))
	n.Receive(heartbeat(2, 1))
	ms := n.Receive(raft.Message{Type: raft.MsgVote, From: 3, Term: 2, Force: true})
	if m := response(n, ms, raft.MsgVoteResp, 3); m.Reject || n.Term() != 2 {
		c.Broken("a vote in term 2: the leader requested the election", format(ms))
	}
}
