// The election timer: how long a node waits, what restarts the wait, and which nodes campaign at
// all.
//
// ElectionTicks is 10, so a timeout is 10 to 19 ticks, and 9 ticks are never enough.
// ticksUntilCampaign(n, limit) returns limit+1 if the node doesn't campaign. logOf(conf, 1, 1) is a
// disk whose log has entries with the given terms. voteResp(from, term, granted) and
// heartbeat(from, term) are hand-built messages.

package stage2aa_test

import (
	"fmt"
	"testing"

	"tinykv/raft"
)

// The election timeout is random within its range (§5.2). A node's id seeds its random number
// generator, so the test tries 80 ids.
func TestElectionTimeoutIsInRange(t *testing.T) {
	seen := map[int]bool{}
	for id := uint64(1); id <= 80; id++ {
		c := newCluster(t, timeouts)
		n := c.Start(id, logOf(raft.ConfState{Voters: []uint64{id, 500, 501}})) // two voters that never run
		ticks := ticksUntilCampaign(n, 40)
		c.Logf("no message arrives for %d ticks", min(ticks, 40))
		if ticks < 10 || ticks > 19 {
			c.Broken("with ElectionTicks 10, a campaign after 10 to 19 ticks", campaignAfter(ticks, 40))
		}
		seen[ticks] = true
	}
	if len(seen) < 6 {
		timeouts.Broken(t, "80 nodes with different seeds wait for their first election",
			"most timeout values from 10 to 19 occur", fmt.Sprintf("only these: %v", seen),
			"note: nodes with equal timeouts split the vote again and again")
	}
}

// Each of a node's timeouts is chosen at random, once per wait (§5.2).
func TestElectionTimeoutIsRandomizedEachTime(t *testing.T) {
	for _, opts := range [][]option{{longElectionTimeout}, {longElectionTimeout, noPreVote}} {
		c := newCluster(t, timeouts)
		n := c.StartEmpty(1, votersUpTo(3), opts...)
		short, long := 1000, 0 // the shortest and longest timeouts so far
		for range 60 {
			ticks := ticksUntilCampaign(n, 400)
			if ticks < 100 || ticks > 199 {
				c.Broken("with ElectionTicks 100, each timeout is 100 to 199 ticks", campaignAfter(ticks, 400))
			}
			short, long = min(short, ticks), max(long, ticks)
		}
		c.Steps = []string{"a disconnected node campaigns 60 times"}
		if short > 135 || long < 165 {
			c.Broken("timeouts across the whole range 100 to 199",
				fmt.Sprintf("all of them between %d and %d", short, long),
				"a timeout that is chosen only once, or again on every tick, doesn't cover the whole range")
		}
	}
}

// A campaign restarts the election timer, even if the application started the campaign.
func TestCampaignRestartsElectionTimer(t *testing.T) {
	for _, opts := range [][]option{{noPreVote}, nil} {
		c := newCluster(t, timeouts)
		n := c.StartEmpty(1, votersUpTo(3), opts...)
		n.TickN(9)
		n.MustCampaign()
		if ticks := ticksUntilCampaign(n, 20); ticks < 10 || ticks > 19 {
			c.Broken("with ElectionTicks 10, the next campaign after 10 to 19 ticks", campaignAfter(ticks, 20))
		}
	}
}

// The leader's heartbeats restart the election timer (§5.2).
func TestHeartbeatResetsElectionTimer(t *testing.T) {
	c := newCluster(t, timeouts)
	n := c.StartEmpty(1, votersUpTo(3))
	for i := range 50 {
		ms := n.TickN(9)
		ms = append(ms, n.Receive(heartbeat(2, 1))...)
		if got := voteRequests(ms); len(got) > 0 {
			c.Broken("no campaign while the leader, node 2, sends a heartbeat every 9 ticks",
				fmt.Sprintf("after %d heartbeats: %s", i, format(got)))
		}
	}
	ticks := ticksUntilCampaign(n, 20)
	c.Check(ticks <= 20, "a campaign within 20 ticks of the last heartbeat", "none")
}

// In each term the node ticks 27 times, longer than any timeout. It grants a vote after 9 ticks and
// repeats that vote after 18, so it must never campaign.
func TestGrantedVoteResetsElectionTimer(t *testing.T) {
	c := newCluster(t, timeouts)
	n := c.StartEmpty(1, votersUpTo(5), noPreVote, noCheckQuorum)
	for term := uint64(1); term <= 30; term++ {
		n.Receive(voteResp(2, term, no)) // the term begins, and this node hasn't voted
		candidate := 2 + term%4          // nodes 2 to 5 take turns
		request := raft.Message{Type: raft.MsgVote, From: candidate, Term: term}
		n.TickN(9)
		if !grantsVote(n, request) {
			c.Broken("a vote for the first candidate in a new term", "rejected")
		}
		if got := voteRequests(n.TickN(9)); len(got) > 0 {
			c.Broken("no campaign within 10 ticks of granting a vote", format(got))
		}
		if !grantsVote(n, request) {
			c.Rule = oneVote
			c.Broken("the same vote for a candidate that asks again", "rejected")
		}
		if got := voteRequests(n.TickN(9)); len(got) > 0 {
			c.Broken("no campaign within 10 ticks of granting the same vote again", format(got))
		}
	}
}

// A candidate that can't win must not keep a node that can win from campaigning.
func TestRejectedVoteKeepsElectionTimer(t *testing.T) {
	c := newCluster(t, timeouts)
	n := c.Start(1, logOf(votersUpTo(3), 1, 1), noPreVote)
	n.Receive(voteResp(2, 2, no)) // this node learns of term 2
	for range 19 {
		n.Tick()
		if len(voteRequests(n.Drain())) > 0 {
			return // the node campaigns in time
		}
		// The node rejects this request because node 3's log is too short.
		grantsVote(n, raft.Message{Type: raft.MsgVote, From: 3, Term: 2, Index: 1, LogTerm: 1})
	}
	c.Broken("a campaign within 19 ticks, even though node 3 keeps requesting votes it can't get", "no campaign")
}

// A single node is a majority.
func TestSingleNodeElectsItself(t *testing.T) {
	for _, opts := range [][]option{nil, {noPreVote}} {
		c := newCluster(t, liveness)
		n := c.StartEmpty(1, votersUpTo(1), opts...)
		n.TickN(19)
		n.MustBe(raft.StateLeader, 1)
		if s := n.Status(); s.HardState.Vote != 1 {
			c.Broken("a leader that has voted for itself", n.Describe())
		}
	}
}

// A learner doesn't campaign.
func TestOnlyVotersCampaign(t *testing.T) {
	c := newCluster(t, onlyVoters)
	n := c.Start(4, logOf(raft.ConfState{Voters: voters(3), Learners: []uint64{4}}))
	if ms := voteRequests(n.TickN(60)); len(ms) > 0 {
		c.Broken("a learner never campaigns", format(ms))
	}
	if !grantsVote(n, raft.Message{Type: raft.MsgVote, From: 1, Term: 1}) {
		c.Broken("a learner grants votes: it may already be a voter without knowing it (§6)", "rejected")
	}
}

func TestLeaderDoesNotCampaign(t *testing.T) {
	for _, opts := range [][]option{nil, {noPreVote}} {
		c := newCluster(t, onlyVoters).StartAll(votersUpTo(3), opts...)
		n := c.Elect(1)
		term := n.Term()
		if ms := voteRequests(n.MustCampaign()); len(ms) > 0 {
			c.Broken("a leader doesn't campaign", format(ms))
		}
		n.MustBe(raft.StateLeader, term)
		c.Tick(50)
		n.MustBe(raft.StateLeader, term)
	}
}

func TestGrantedPreVoteKeepsElectionTimer(t *testing.T) {
	c := newCluster(t, timeouts)
	n := c.StartEmpty(1, votersUpTo(3))
	for range 19 {
		if len(find(n.TickN(1), raft.MsgPreVote)) > 0 {
			return // the node campaigns in time
		}
		granted := grantsVote(n, raft.Message{Type: raft.MsgPreVote, From: 3, Term: 1})
		c.Check(granted, "a pre-vote for node 3", "refused")
	}
	c.Broken("a campaign within 19 ticks: a granted pre-vote doesn't restart the election timer", "no campaign")
}
