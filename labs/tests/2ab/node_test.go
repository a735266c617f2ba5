// Helpers for this stage's tests, and a check that runs on every Ready: the appends a leader sends
// must match its log.

package stage2ab_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

func noPreVote(cfg *raft.Config) { cfg.DisablePreVote = true }

// voters returns the ids 1 to n.
func voters(n int) []uint64 { return votersUpTo(n).Voters }

// newCluster returns a cluster that checks every Ready.
func newCluster(t *testing.T, rule explain.Rule) *cluster {
	c := raftharness.New(t, rule)
	c.AfterWrite = func(n *node, rd raft.Ready) {
		t.Helper()
		checkAppends(n, rd.Messages)
	}
	return c
}

// checkAppends checks that the entries in appends are in the leader's log.
func checkAppends(n *node, ms []raft.Message) {
	n.Cluster.T.Helper()
	for i := range ms {
		m := &ms[i]
		stillLeads := n.Role() == raft.StateLeader && m.Term == n.Term()
		if m.Type != raft.MsgApp || !stillLeads {
			continue
		}
		// Check the entry before the append in the same way as the entries in it.
		previous := raft.Entry{Index: m.Index, Term: m.LogTerm}
		ok := true
		for j, e := range append([]raft.Entry{previous}, m.Entries...) {
			term, err := n.Disk.Term(e.Index)
			otherTerm := err == nil && term != e.Term
			consecutive := e.Index == m.Index+uint64(j)
			if otherTerm || !consecutive {
				ok = false
			}
		}
		if !ok {
			explain.NoRule.Failed(n.Cluster.T, n.Cluster.LastSteps()+"\n     would send "+rafttest.FormatMessage(m),
				"the leader's entries, and the entry before them", fmt.Sprintf("its log has terms %v", terms(n)))
		}
	}
}

// terms returns the terms in the durable log.
func terms(n *node) []uint64 {
	first, _ := n.Disk.FirstIndex()
	last, _ := n.Disk.LastIndex()
	if first > last {
		return nil
	}
	const maxBytes = 1 << 30 // larger than any log in these tests
	ents, err := n.Disk.Entries(first, last+1, maxBytes)
	if err != nil {
		n.Cluster.Broken("Storage returns the log", explain.Error(err))
	}
	var out []uint64
	for _, e := range ents {
		out = append(out, e.Term)
	}
	return out
}

// hasLog fails the test unless the durable log has the given terms.
func hasLog(n *node, want ...uint64) {
	n.Cluster.T.Helper()
	if got := terms(n); !slices.Equal(got, want) {
		n.Cluster.Broken(fmt.Sprintf("node %d's log has terms %v", n.ID, want), fmt.Sprint(got))
	}
}

// committed fails the test unless the node's commit index is want.
func committed(n *node, want uint64) {
	n.Cluster.T.Helper()
	if got := n.Commit(); got != want {
		n.Cluster.Broken(fmt.Sprintf("node %d's commit index is %d", n.ID, want),
			fmt.Sprintf("%d; %s", got, n.Describe()))
	}
}

// responseTo delivers an append and returns the response.
func responseTo(n *node, m raft.Message) raft.Message {
	n.Cluster.T.Helper()
	ms := n.Receive(m)
	got := find(ms, raft.MsgAppResp, m.From)
	if len(got) == 0 {
		n.Cluster.Broken("a response, MsgAppResp", format(ms))
	}
	return got[len(got)-1]
}

// app returns an append from node 2, the leader of the given term. index and logTerm identify the
// entry before the new ones. The append has one new entry per element of logTerms.
func app(term, index, logTerm, commit uint64, logTerms ...uint64) raft.Message {
	return raftharness.App(2, term, index, logTerm, commit, raftharness.Entries(index, logTerms...)...)
}

// leader starts node 1 in a cluster with the given number of voters and makes it the leader of the
// next term. Its log has the given terms. As a new leader, it appends an empty entry, which no
// follower has acknowledged yet. leader also returns the node's first appends.
func leader(c *cluster, size int, logTerms []uint64, opts ...option) (*node, []raft.Message) {
	c.T.Helper()
	opts = append(opts, noPreVote)
	n := c.Start(1, logOf(votersUpTo(size), logTerms...), opts...)
	return elect(n, size)
}

// elect makes node 1 the leader of the next term with a bare majority of votes. size is the number
// of voters. elect returns the node and the messages it sends on receiving those votes.
func elect(n *node, size int) (*node, []raft.Message) {
	n.Cluster.T.Helper()
	n.MustCampaign()
	var ms []raft.Message
	for id := 2; id <= size/2+1; id++ {
		ms = append(ms, n.Receive(voteResp(uint64(id), n.Term(), yes))...)
	}
	if n.Role() != raft.StateLeader {
		n.Cluster.Broken("a leader: it has a quorum of votes", n.Describe())
	}
	return n, ms
}

// compactUpTo replaces the entries up to index with a snapshot that has three voters and no data.
func compactUpTo(t *testing.T, disk *raft.MemoryStorage, index uint64) {
	t.Helper()
	if err := disk.CreateSnapshot(index, votersUpTo(3), nil); err != nil {
		t.Fatal(err)
	}
	if err := disk.Compact(index); err != nil {
		t.Fatal(err)
	}
}

// formatProgress describes what the leader knows about a follower.
func formatProgress(p raft.ProgressStatus) string {
	return fmt.Sprintf("node %d in %v, match %d, next %d", p.ID, p.State, p.Match, p.Next)
}

// formatIndexes describes a list of entry indexes.
func formatIndexes(list []uint64) string {
	const most = 20
	switch n := len(list); {
	case n == 0:
		return "no entry"
	case n > most:
		return fmt.Sprintf("entries %v and %d more", list[:most], n-most)
	}
	return fmt.Sprintf("entries %v", list)
}

// sentTo returns the indexes of the entries in the appends sent to a node.
func sentTo(ms []raft.Message, to uint64) []uint64 {
	var out []uint64
	for _, m := range find(ms, raft.MsgApp, to) {
		for _, e := range m.Entries {
			out = append(out, e.Index)
		}
	}
	return out
}
