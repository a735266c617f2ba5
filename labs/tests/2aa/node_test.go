// Helpers for this stage's tests, and the checks that run on every Ready: the term never decreases,
// a vote never changes within its term, and a vote is durable before it is sent.

package stage2aa_test

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// Node options.
func noPreVote(cfg *raft.Config)           { cfg.DisablePreVote = true }
func longElectionTimeout(cfg *raft.Config) { cfg.ElectionTicks, cfg.HeartbeatTicks = 100, 1 }
func noCheckQuorum(cfg *raft.Config)       { cfg.DisableCheckQuorum = true }

// voters returns the ids 1 to n.
func voters(n int) []uint64 { return votersUpTo(n).Voters }

// heartbeat returns a heartbeat with commit index 0.
func heartbeat(from, term uint64) raft.Message { return raftharness.Heartbeat(from, term, 0) }

// newCluster returns a cluster that checks every Ready.
func newCluster(t *testing.T, rule explain.Rule) *cluster {
	c := raftharness.New(t, rule)
	c.BeforeWrite = func(n *node, rd raft.Ready) {
		t.Helper()
		checkVotesAreDurable(n, rd.Immediate())
		checkHardState(n, rd.HardState)
	}
	c.AfterWrite = func(n *node, rd raft.Ready) {
		t.Helper()
		checkVotesAreDurable(n, rd.Messages)
	}
	return c
}

// checkHardState checks that the next hard state doesn't lower the term or change the vote.
func checkHardState(n *node, next raft.HardState) {
	n.Cluster.T.Helper()
	before, _, _ := n.Disk.InitialState()
	voteChanges := before.Vote != raft.None && next.Vote != before.Vote
	switch {
	case next.IsEmpty():
		// The hard state has not changed.
	case next.Term < before.Term:
		terms.Broken(n.Cluster.T, n.Cluster.LastSteps(),
			"a term no lower than in "+formatHardState(before), formatHardState(next))
	case next.Term == before.Term && voteChanges:
		oneVote.Broken(n.Cluster.T, n.Cluster.LastSteps(),
			"the same vote throughout the term: "+formatHardState(before), formatHardState(next))
	}
}

// checkVotesAreDurable checks that the votes in ms are durable, so that a crash can't revoke them.
func checkVotesAreDurable(n *node, ms []raft.Message) {
	n.Cluster.T.Helper()
	hard, _, _ := n.Disk.InitialState()
	for i := range ms {
		m := &ms[i]
		var candidate uint64 // the node that m votes for
		switch {
		case m.Type == raft.MsgVote:
			candidate = n.ID
		case m.Type == raft.MsgVoteResp && !m.Reject:
			candidate = m.To
		default:
			continue
		}
		termIsOver := hard.Term > m.Term
		voteIsDurable := hard.Term == m.Term && hard.Vote == candidate
		if !termIsOver && !voteIsDurable {
			oneVote.Broken(n.Cluster.T, n.Cluster.LastSteps()+"\n     would send "+rafttest.FormatMessage(m),
				"the vote is durable before it is sent", "the durable hard state is "+formatHardState(hard))
		}
	}
}

// ticksUntilCampaign ticks the node until it requests a vote or a pre-vote. It returns the number
// of ticks, or limit+1 if limit ticks aren't enough.
func ticksUntilCampaign(n *node, limit int) int {
	n.Cluster.T.Helper()
	for i := 1; i <= limit; i++ {
		n.Tick()
		if len(voteRequests(n.Drain())) > 0 {
			return i
		}
	}
	return limit + 1
}

// campaignAfter describes the result of calling ticksUntilCampaign with the given limit.
func campaignAfter(ticks, limit int) string {
	if ticks > limit {
		return fmt.Sprintf("no campaign within %d ticks", limit)
	}
	return fmt.Sprintf("a campaign after %d ticks", ticks)
}

// voteRequests returns the vote and pre-vote requests.
func voteRequests(ms []raft.Message) []raft.Message {
	return append(find(ms, raft.MsgPreVote), find(ms, raft.MsgVote)...)
}

// response returns the last message in ms with the given type and recipient. There must be at least
// one such message, and either all or none of them must be rejections.
func response(n *node, ms []raft.Message, t raft.MessageType, to uint64) raft.Message {
	n.Cluster.T.Helper()
	got := find(ms, t, to)
	if len(got) == 0 {
		n.Cluster.Broken(fmt.Sprintf("node %d responds to node %d with %v", n.ID, to, t), format(ms))
	}
	for _, m := range got {
		if m.Reject != got[0].Reject {
			n.Cluster.Broken("one response per request", format(got))
		}
	}
	return got[len(got)-1]
}

// grantsVote delivers a MsgVote or MsgPreVote and reports whether the node grants it. No response
// counts as a refusal.
func grantsVote(n *node, request raft.Message) bool {
	n.Cluster.T.Helper()
	ms := n.Receive(request)
	want := raft.MsgVoteResp
	if request.Type == raft.MsgPreVote {
		want = raft.MsgPreVoteResp
	}
	got := find(ms, want, request.From)
	return len(got) > 0 && !got[0].Reject
}
