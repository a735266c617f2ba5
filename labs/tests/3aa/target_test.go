// The target's side of a transfer: when a node obeys TimeoutNow, and how it campaigns.
//
// Most tests send handcrafted messages to a single node. In these messages, node 2 is the leader of
// term 5. A bootstrapped log ends at index 1, term 1.

package stage3aa_test

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
)

// The target skips the pre-vote, which the others would reject because their leader is alive.
func TestTimeoutNowForcesElection(t *testing.T) {
	c := bootstrap(t, overrides, votersUpTo(5))
	leader := c.Elect(1)
	c.Tick(1) // all nodes have just received a heartbeat
	term := leader.Term()
	c.Sent = nil
	transfer(leader, 4)
	c.Run()
	c.Check(len(c.SentOf(raft.MsgPreVote)) == 0, "no PreVote", "%d of them", len(c.SentOf(raft.MsgPreVote)))
	asked := c.SentOf(raft.MsgVote)
	c.Check(len(asked) == 4, "four vote requests", "%d", len(asked))
	for _, m := range asked {
		c.Check(m.From == 4 && m.Term == term+1 && m.Force, "a vote request from node 4 in the next term, with Force",
			"from %d in term %d, Force is %v", m.From, m.Term, m.Force)
	}
	leads(c, 4, term+1)
}

// follower sends a node a heartbeat that makes it follow node 2 in the given term.
func follower(c *cluster, id, term uint64) *node {
	n := c.Node(id)
	n.Receive(raft.Message{Type: raft.MsgHeartbeat, From: 2, Term: term})
	return n
}

// A node obeys TimeoutNow only from the current term's leader, and only if the node is a follower
// and a voter.
func TestTimeoutNowNeedsCurrentLeader(t *testing.T) {
	conf := raft.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}}
	call := raft.Message{Type: raft.MsgTimeoutNow, From: 2, Term: 5}
	for _, tt := range []struct {
		name string
		id   uint64 // the receiver
		call raft.Message
		want bool // whether the node campaigns
	}{
		{"from the leader", 1, call, true},
		{"from a leader of an earlier term", 1, raft.Message{Type: call.Type, From: 2, Term: 4}, false},
		{"from another node in the same term", 1, raft.Message{Type: call.Type, From: 3, Term: 5}, false},
		{"to a learner", 4, call, false},
	} {
		c := bootstrap(t, obeysLeader, conf)
		c.Logf("TimeoutNow %s", tt.name)
		n := follower(c, tt.id, 5)
		asked := find(n.Receive(tt.call), raft.MsgVote)
		requestsVotes := len(asked) > 0
		inNextTerm := n.Term() == 6
		c.Check(requestsVotes == tt.want && inNextTerm == tt.want, fmt.Sprintf("node %d campaigns: %v", tt.id, tt.want),
			"%d vote requests, term %d", len(asked), n.Term())
	}

	// The leader need not be in the node's configuration.
	c := raftharness.New(t, obeysLeader)
	c.StartOutdated()
	obeys(c, 1)
}

// A candidate, or a node that doesn't know the leader, ignores TimeoutNow.
func TestTimeoutNowNeedsFollower(t *testing.T) {
	// Node 1 is a candidate.
	c := bootstrap(t, obeysLeader, votersUpTo(3), with(raft.Config{DisablePreVote: true}))
	n := c.Node(1)
	n.Must("Campaign()", n.Campaign())
	n.Drain()
	term := n.Term()
	asked := find(n.Receive(raft.Message{Type: raft.MsgTimeoutNow, From: 2, Term: term}), raft.MsgVote)
	c.Check(len(asked) == 0 && n.Term() == term, fmt.Sprintf("still a candidate in term %d", term),
		"%d vote requests, term %d", len(asked), n.Term())

	// Node 1 learns of term 5 from a vote request, so it is a follower with no known leader.
	c = bootstrap(t, obeysLeader, votersUpTo(3))
	n = c.Node(1)
	n.Receive(raft.Message{Type: raft.MsgVote, From: 3, Term: 5, Index: 1, LogTerm: 1})
	asked = find(n.Receive(raft.Message{Type: raft.MsgTimeoutNow, From: 2, Term: 5}), raft.MsgVote)
	c.Check(len(asked) == 0 && n.Term() == 5, "no campaign: the node doesn't know the leader of term 5",
		"%d vote requests, term %d", len(asked), n.Term())
	obeys(c, 1)
}

// A node that isn't a member yet isn't a voter, so it doesn't campaign.
func TestTimeoutNowNeedsVoter(t *testing.T) {
	c := bootstrap(t, obeysLeader, votersUpTo(3))
	disk := raft.NewMemoryStorage()
	disk.Bootstrap(voters(1, 2, 3))
	n := c.Start(9, disk)
	follower(c, 9, 5)
	n.Receive(raft.Message{Type: raft.MsgTimeoutNow, From: 2, Term: 5})
	c.Check(n.Role() == raft.StateFollower && n.Term() == 5, "node 9 is a follower in term 5",
		"it is a %v in term %d", n.Role(), n.Term())
	obeys(c, 1)
}

// Node 1 receives TimeoutNow before it has applied a committed change that removes it, so it
// ignores the message. It may still campaign after an election timeout, because the other nodes may
// need its uncommitted entry.
func TestRemovedNodeIgnoresTimeoutNow(t *testing.T) {
	c := bootstrap(t, obeysLeader, votersUpTo(3))
	n := follower(c, 1, 5)
	list := []raft.Entry{
		{Term: 5, Index: 2, Type: raft.EntryConfChange, Data: change(removal(1)).Encode()},
		{Term: 5, Index: 3},
	}
	n.MustStep(raft.Message{Type: raft.MsgApp, From: 2, Term: 5, Index: 1, LogTerm: 1, Commit: 2, Entries: list})
	n.MustStep(raft.Message{Type: raft.MsgTimeoutNow, From: 2, Term: 5})
	asked := find(n.Drain(), raft.MsgVote)
	c.Check(len(asked) == 0 && n.Term() == 5, "no campaign: the change removes node 1",
		"%d vote requests, term %d", len(asked), n.Term())
	obeys(c, 3)
}

// A node that has yet to apply a committed configuration change has an outdated configuration. It
// campaigns after applying the change, provided the term hasn't changed.
func TestTimeoutNowWaitsForConfChange(t *testing.T) {
	for _, newerLeader := range []bool{false, true} {
		c := bootstrap(t, explain.NoRule, votersUpTo(3))
		n := follower(c, 1, 5)
		e := raft.Entry{Term: 5, Index: 2, Type: raft.EntryConfChange, Data: change(add(4)).Encode()}
		calls := []raft.Message{
			{Type: raft.MsgApp, From: 2, To: 1, Term: 5, Index: 1, LogTerm: 1, Commit: 2, Entries: []raft.Entry{e}},
			{Type: raft.MsgTimeoutNow, From: 2, To: 1, Term: 5},
		}
		if newerLeader {
			calls = append(calls, raft.Message{Type: raft.MsgHeartbeat, From: 3, To: 1, Term: 6})
		}
		c.Logf("node 1 receives a committed change and, before applying it, TimeoutNow; then a heartbeat from a "+
			"higher term: %v",
			newerLeader)

		// Step alone applies nothing. The change is applied in Drain below.
		for _, m := range calls {
			if err := n.Step(m); err != nil {
				c.Logf("  rejected: %v", err)
			}
		}
		roleBeforeApply := n.Role()
		c.Check(roleBeforeApply == raft.StateFollower, "no campaign before the change is applied",
			"it is a %v", roleBeforeApply)
		asked := find(n.Drain(), raft.MsgVote)
		if newerLeader {
			c.Check(len(asked) == 0 && n.Term() == 6, "node 1 follows node 3 in term 6",
				"%d vote requests, term %d", len(asked), n.Term())
			continue
		}
		c.Check(len(asked) == 3 && asked[0].Force, "then three vote requests with Force",
			"%d vote requests", len(asked))
	}
}

// TimeoutNow triggers a single campaign. If the node loses, it doesn't campaign again when it
// applies an entry.
func TestTimeoutNowExpiresWithItsTerm(t *testing.T) {
	c := bootstrap(t, obeysLeader, votersUpTo(3))
	n := follower(c, 1, 5)
	n.Receive(raft.Message{Type: raft.MsgTimeoutNow, From: 2, Term: 5})
	e := raft.Entry{Term: 6, Index: 2}
	app := raft.Message{Type: raft.MsgApp, From: 3, Term: 6, Index: 1, LogTerm: 1, Commit: 2, Entries: []raft.Entry{e}}
	asked := find(n.Receive(app), raft.MsgVote)
	c.Check(len(asked) == 0 && n.Term() == 6 && n.Lead() == 3, "node 1 follows node 3, the winner of term 6",
		"%d vote requests, term %d, following %d", len(asked), n.Term(), n.Lead())
	obeys(c, 1)
}

// obeys checks that a node campaigns once node 2, as the leader of a later term, sends it
// TimeoutNow. A node that ignores every TimeoutNow would pass the tests that expect it to ignore
// one, so each of those tests ends with this check.
func obeys(c *cluster, id uint64) {
	c.T.Helper()
	n := follower(c, id, c.Node(id).Term()+1)
	asked := find(n.Receive(raft.Message{Type: raft.MsgTimeoutNow, From: 2, Term: n.Term()}), raft.MsgVote)
	c.Rule = overrides
	c.Check(len(asked) > 0, fmt.Sprintf("node %d campaigns: its leader has sent TimeoutNow", id), "no vote requests")
}
