// The candidate's side of an election: its requests, how it counts the responses, and when it gives
// up. Most tests run only node 1 and build the other nodes' messages by hand.
//
// logOf(conf, 1, 1, 3) is a disk whose log entries have these terms and whose current term is the
// last of them. voteResp(from, term, granted) is a response to a vote request. 3/2 is the entry
// with index 3 and term 2. An election timeout is 10 to 19 ticks.

package stage2aa_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
)

// isRequestOfTerm4 reports whether m is the request that the next two tests expect: for term 4,
// from a node whose log ends at 3/3, and without Force, which is set only in an election after a
// leadership transfer.
func isRequestOfTerm4(m raft.Message) bool {
	rightLogEnd := m.Index == 3 && m.LogTerm == 3
	return m.Term == 4 && rightLogEnd && !m.Force
}

// A candidate requests votes (figure 2, Candidates).
func TestCandidateRequestsVotesFromAllVoters(t *testing.T) {
	c := newCluster(t, campaigns)
	conf := raft.ConfState{Voters: []uint64{1, 2, 3, 5}, Learners: []uint64{4}}
	n := c.Start(1, logOf(conf, 1, 1, 3), noPreVote)
	ms := n.MustCampaign()
	n.MustBe(raft.StateCandidate, 4)
	if vote := n.Status().HardState.Vote; vote != 1 {
		c.Broken("a candidate votes for itself", n.Describe())
	}
	for _, to := range []uint64{2, 3, 5} {
		got := find(ms, raft.MsgVote, to)
		if len(got) == 0 {
			c.Broken(fmt.Sprintf("a MsgVote to voter %d", to), format(ms))
		}
		if !isRequestOfTerm4(got[0]) {
			c.Broken("a vote request for term 4 from a node whose log ends at 3/3, without Force", format(got))
		}
	}
	if got := find(ms, raft.MsgVote, 1, 4); len(got) > 0 {
		c.Citing(explain.NoRule).Broken("no request to itself or to learner 4", format(got))
	}
}

// The pre-candidate's side of a pre-vote (dissertation §9.6).
func TestPreCandidateKeepsTermAndVote(t *testing.T) {
	c := newCluster(t, preVote)
	n := c.Start(1, logOf(votersUpTo(3), 1, 1, 3))
	before := n.Status().HardState
	ms := n.MustCampaign()
	for _, to := range []uint64{2, 3} {
		got := find(ms, raft.MsgPreVote, to)
		if len(got) == 0 || !isRequestOfTerm4(got[0]) {
			c.Broken(fmt.Sprintf("a MsgPreVote to node %d for term 4, log ends at 3/3, without Force", to), format(ms))
		}
	}
	if now := n.Status().HardState; now != before || n.Role() != raft.StatePreCandidate {
		c.Broken("a pre-candidate with an unchanged hard state: "+formatHardState(before), n.Describe())
	}
	n.TickN(60)
	if now := n.Status().HardState; now != before {
		c.Broken("no change without responses, even after many tries: "+formatHardState(before), n.Describe())
	}

	// A quorum grants the pre-vote, so the election begins.
	n = n.Restart()
	n.MustCampaign()
	ms = n.Receive(raft.Message{Type: raft.MsgPreVoteResp, From: 3, Term: 4})
	n.MustBe(raft.StateCandidate, 4)
	if got := find(ms, raft.MsgVote); len(got) != 2 || got[0].Force {
		c.Broken("after a quorum of pre-votes, a MsgVote without Force to each of the others", format(ms))
	}
}

func TestCandidateKnowsNoLeader(t *testing.T) {
	for _, opts := range [][]option{{noPreVote}, nil} {
		c := newCluster(t, campaigns)
		n := c.StartEmpty(1, votersUpTo(3), opts...)
		n.Receive(heartbeat(2, 1))
		ticks := ticksUntilCampaign(n, 20)
		if ticks > 20 || n.Lead() != raft.None {
			c.Broken("after its timeout, a node campaigns and no longer reports a leader", n.Describe())
		}
	}
}

// The voter's side of a pre-vote.
func TestGrantedPreVoteLeavesVoteFree(t *testing.T) {
	c := newCluster(t, preVote)
	n := c.StartEmpty(1, votersUpTo(5))
	before := n.Status().HardState
	for _, from := range []uint64{3, 4, 5} {
		ms := n.Receive(raft.Message{Type: raft.MsgPreVote, From: from, Term: 1})
		if m := response(n, ms, raft.MsgPreVoteResp, from); m.Reject || m.Term != 1 {
			c.Broken("a pre-vote for every node that could win, in the requested term", format(ms))
		}
	}
	if now := n.Status().HardState; now != before {
		c.Broken("the hard state doesn't change: "+formatHardState(before), n.Describe())
	}
	if !grantsVote(n, raft.Message{Type: raft.MsgVote, From: 2, Term: 1}) {
		c.Broken("node 2 still gets the vote in term 1", "refused")
	}
}

// A node in term 6 rejects pre-votes. The rejection carries term 6 so that a stale pre-candidate
// learns that term. However, it never carries a term lower than the pre-candidate's own, which is
// one below the requested term. Staying silent doesn't count as rejecting, because a response also
// carries the commit index (see raft/election_commit.go).
func TestRejectedPreVoteCarriesTerm(t *testing.T) {
	c := newCluster(t, explain.NoRule)
	disk := logOf(votersUpTo(3), 1, 1)
	disk.SetHardState(raft.HardState{Term: 6})
	n := c.Start(1, disk)
	for _, asked := range []uint64{5, 6} { // neither term is higher than the node's
		ms := n.Receive(raft.Message{Type: raft.MsgPreVote, From: 2, Term: asked, Index: 9, LogTerm: 1})
		if len(find(ms, raft.MsgPreVoteResp, 2)) == 0 {
			c.Broken("a rejection with term 6. Node 2's log is more up to date, and it will keep campaigning for "+
				"this term unless it learns that the term has begun", format(ms))
		}
		for _, m := range find(ms, raft.MsgPreVoteResp, 2) {
			if !m.Reject || m.Term != 6 {
				c.Broken("a rejection with term 6", format(ms))
			}
		}
	}
	for _, asked := range []uint64{7, 9} { // the candidate's term is 6 or 8, and its log is too short
		ms := n.Receive(raft.Message{Type: raft.MsgPreVote, From: 2, Term: asked})
		answers := find(ms, raft.MsgPreVoteResp, 2)
		isWrong := func(m raft.Message) bool { return !m.Reject || m.Term != asked-1 }
		if len(answers) == 0 || slices.ContainsFunc(answers, isWrong) {
			c.Broken(fmt.Sprintf("a rejection with the candidate's term, %d", asked-1), format(ms))
		}
	}

	// A pre-candidate in term 1 that receives such a rejection moves to term 6.
	late := c.Start(2, logOf(votersUpTo(3), 1))
	late.MustCampaign()
	late.Receive(raft.Message{Type: raft.MsgPreVoteResp, From: 1, Term: 6, Reject: true})
	late.MustBe(raft.StateFollower, 6)
}

// Pre-votes for a different term aren't responses to this node's request.
func TestPreVotesForOtherTermsAreIgnored(t *testing.T) {
	c := newCluster(t, majority)
	n := c.StartEmpty(1, votersUpTo(5))
	n.MustCampaign()
	n.Receive(raft.Message{Type: raft.MsgPreVoteResp, From: 2, Term: 9},
		raft.Message{Type: raft.MsgPreVoteResp, From: 3, Term: 9})
	if n.Role() != raft.StatePreCandidate || n.Term() != 0 {
		c.Citing(explain.NoRule).Broken("pre-votes for term 9 don't count for a node that requests them for term 1",
			n.Describe())
	}

	// A duplicate pre-vote counts only once.
	n.Receive(raft.Message{Type: raft.MsgPreVoteResp, From: 2, Term: 1},
		raft.Message{Type: raft.MsgPreVoteResp, From: 2, Term: 1})
	if n.Role() != raft.StatePreCandidate {
		c.Broken("still a pre-candidate: 2 of 5 pre-votes are not a quorum", n.Describe())
	}
	n.Receive(raft.Message{Type: raft.MsgPreVoteResp, From: 3, Term: 1})
	n.MustBe(raft.StateCandidate, 1)

	// More pre-votes arrive after the real election has begun.
	n.Receive(raft.Message{Type: raft.MsgPreVoteResp, From: 4, Term: 1},
		raft.Message{Type: raft.MsgPreVoteResp, From: 5, Term: 1},
		raft.Message{Type: raft.MsgPreVoteResp, From: 4, Term: 2})
	if n.Role() != raft.StateCandidate {
		c.Broken("still a candidate: pre-votes don't count as votes", n.Describe())
	}
}

// Vote counting for all cluster sizes from 2 to 6 (§5.2).
func TestQuorumOfVotesElectsLeader(t *testing.T) {
	for size := 2; size <= 6; size++ {
		for refusals := 0; refusals < size; refusals++ {
			c := newCluster(t, majority)
			n := c.StartEmpty(1, votersUpTo(size), noPreVote)
			n.MustCampaign()
			granted, refused := 1, 0 // the candidate votes for itself
			for id := 2; id <= size; id++ {
				grant := id > 1+refusals // the rejections arrive first
				n.Receive(voteResp(uint64(id), 1, grant))
				if grant {
					granted++
				} else {
					refused++
				}
				want := raft.StateCandidate
				quorum := size/2 + 1
				switch {
				case granted >= quorum:
					want = raft.StateLeader
				case size-refused < quorum: // even all the remaining votes wouldn't be enough
					want = raft.StateFollower
				}
				if n.Role() != want {
					if !n.IsLeader() {
						c.Rule = explain.NoRule // the rule only says when a node must not lead
					}
					c.Broken(fmt.Sprintf("with %d of %d votes granted and %d refused: %v",
						granted, size, refused, want),
						n.Describe())
				}
				if want != raft.StateCandidate {
					break
				}
			}
		}
	}
}

func TestDuplicateVoteCountsOnce(t *testing.T) {
	c := newCluster(t, majority)
	n := c.StartEmpty(1, votersUpTo(5), noPreVote)
	n.MustCampaign()
	n.Receive(voteResp(2, 1, yes), voteResp(2, 1, yes), voteResp(2, 1, yes))
	if n.Role() != raft.StateCandidate {
		c.Broken("still a candidate: 2 of 5 votes, one of them received three times", n.Describe())
	}
	n.Receive(voteResp(3, 1, no), voteResp(3, 1, no), voteResp(3, 1, no))
	if n.Role() != raft.StateCandidate {
		c.Broken("still a candidate: one rejection, received three times", n.Describe())
	}
	n.Receive(voteResp(4, 1, yes))
	n.MustBe(raft.StateLeader, 1)
}

func TestInvalidVotesAreIgnored(t *testing.T) {
	c := newCluster(t, majority)
	conf := raft.ConfState{Voters: voters(3), Learners: []uint64{4}}
	n := c.Start(1, logOf(conf), noPreVote)
	n.MustCampaign()
	n.MustCampaign()
	n.MustBe(raft.StateCandidate, 2)
	n.Receive(voteResp(2, 1, yes)) // a vote from the earlier term
	n.MustBe(raft.StateCandidate, 2)
	n.Receive(voteResp(4, 2, yes), voteResp(9, 2, yes)) // a learner and a non-member
	n.MustBe(raft.StateCandidate, 2)
	n.Receive(voteResp(1, 2, yes)) // the candidate's own vote, again
	n.MustBe(raft.StateCandidate, 2)
	n.Receive(voteResp(2, 2, yes))
	n.MustBe(raft.StateLeader, 2)
}

// A new campaign starts with no votes.
func TestNewCampaignResetsVotes(t *testing.T) {
	c := newCluster(t, majority)
	n := c.StartEmpty(1, votersUpTo(5), noPreVote)
	n.MustCampaign()
	n.Receive(voteResp(2, 1, yes))
	n.MustCampaign()
	n.Receive(voteResp(3, 2, yes))
	if n.Role() != raft.StateCandidate {
		c.Broken("still a candidate: 2 of 5 votes in term 2", n.Describe())
	}
	n.Receive(voteResp(2, 2, yes))
	n.MustBe(raft.StateLeader, 2)
}

// A joint configuration needs two majorities (§6).
func TestJointElectionNeedsBothMajorities(t *testing.T) {
	c := newCluster(t, majority)
	conf := raft.ConfState{Voters: []uint64{1, 4, 5}, VotersOutgoing: []uint64{1, 2, 3}}
	n := c.Start(1, logOf(conf), noPreVote)
	n.MustCampaign()
	n.Receive(voteResp(2, 1, yes), voteResp(3, 1, yes))
	if n.Role() != raft.StateCandidate {
		c.Broken("still a candidate: the outgoing voters alone are not a quorum", n.Describe())
	}
	n.Receive(voteResp(4, 1, yes))
	n.MustBe(raft.StateLeader, 1)

	// On a second attempt, a majority of the outgoing voters rejects the candidate.
	n = c.Start(1, logOf(conf), noPreVote)
	n.MustCampaign()
	n.Receive(voteResp(2, 1, no), voteResp(3, 1, no))
	if n.Role() != raft.StateFollower {
		c.Broken("a follower: one of the two majorities rejected the candidate", n.Describe())
	}
}

func TestCandidateFollowsLeaderOfItsTerm(t *testing.T) {
	for _, kind := range []raft.MessageType{raft.MsgHeartbeat, raft.MsgApp} {
		c := newCluster(t, stepDown)
		n := c.StartEmpty(1, votersUpTo(3), noPreVote)
		n.MustCampaign()
		n.Receive(raft.Message{Type: kind, From: 3, Term: 1})
		n.MustBe(raft.StateFollower, 1)
		if n.Lead() != 3 {
			c.Broken("a follower of node 3", n.Describe())
		}
		n.Receive(voteResp(2, 1, yes), voteResp(3, 1, yes))
		if n.Role() != raft.StateFollower {
			c.Broken("still a follower: late votes don't count", n.Describe())
		}
	}
}

// A candidate that loses an election campaigns again after its timeout.
func TestLostElectionIsRetried(t *testing.T) {
	for _, opts := range [][]option{{noPreVote}, nil} {
		c := newCluster(t, stepDown)
		n := c.Start(1, logOf(votersUpTo(3), 1), opts...)
		rejection := voteResp(raft.None, 2, no) // the loop below sets the sender
		ms := n.MustCampaign()
		if len(find(ms, raft.MsgPreVote)) > 0 {
			rejection = raft.Message{Type: raft.MsgPreVoteResp, Term: 1, Reject: true}
		}
		for _, from := range []uint64{2, 3} {
			rejection.From = from
			n.Receive(rejection)
		}
		n.MustBe(raft.StateFollower, rejection.Term)
		if ticks := ticksUntilCampaign(n, 19); ticks > 19 || ticks < 10 {
			c.Broken("the next campaign after 10 to 19 ticks", campaignAfter(ticks, 19))
		}
	}
}

// Node 1 has been removed, so it is not in its own configuration. Such a node still campaigns,
// because the others may need its uncommitted entries. Once it has lost an election, it must stop.
func TestRejectedRemovedNodeStopsCampaigning(t *testing.T) {
	c := newCluster(t, stepDown)
	n := c.Start(1, logOf(raft.ConfState{Voters: []uint64{2, 3}}, 1, 1), noPreVote)
	n.MustCampaign()
	if n.Role() != raft.StateCandidate {
		stepDown.Interrupted(t, "The node doesn't campaign",
			c.LastSteps(), "a candidate, which can then lose", n.Describe())
	}
	n.Receive(voteResp(2, 2, no), voteResp(3, 2, no))
	ms := voteRequests(n.TickN(20))
	c.Check(len(ms) == 0, "no more campaigns: losing an election resets the removed field", "%s", format(ms))
}
