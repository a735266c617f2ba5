package rafttest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/simkit"
)

// Rule 1 of package raft allows a store to write Entries before HardState and to lose the latter.
// Node 3 loses it in a write that contains two membership changes. It must not win an election with
// the quorum from before both changes. Node 2's restarts simulate election timeouts.
func TestTornWriteOfTwoChangesLosesNoCommittedEntry(t *testing.T) {
	s := &Script{}
	s.Check(func(failure simkit.Failure) { assert.Fail(t, failure.Text, failure.Invariant) })
	do := func(commands ...string) {
		for _, c := range commands {
			if out := s.Do(c); len(out) > 0 {
				t.Log("> " + c + "\n" + strings.Join(out, "\n"))
			}
		}
	}
	do("cluster 3", "campaign 1", "settle", "tick 1 1", "settle", "join 4", "join 5")

	// Nodes 1 and 2 commit the first change, but node 2 doesn't find out.
	do("cut 3", "change 1 +4", "deliver 1->2", "deliver 2->1", "cut 2", "settle", "tick 1 1", "settle")
	do("change 1 +5", "settle")

	// Node 3 receives both changes in one append and crashes between writing the entries and the
	// hard state.
	three := s.nodes[2]
	have, _ := three.disk.LastIndex()
	last, _ := s.nodes[0].disk.LastIndex()
	entries, err := s.nodes[0].disk.Entries(have+1, last+1, 1<<20)
	require.NoError(t, err)
	do("crash 3")
	require.NoError(t, three.disk.Append(entries))
	do("restart 3", "heal")

	// Node 2 grants the pre-vote. The vote request to it is delayed.
	do("crash 2", "restart 2", "campaign 3", "deliver 3->2", "deliver 2->3", "drop 3->1")

	// Meanwhile, node 2 receives the second change. Nodes 1, 4 and 5 then commit x.
	exchange := func(ids ...string) {
		for range 6 {
			for _, id := range ids {
				do("deliver 1->"+id, "deliver "+id+"->1")
			}
		}
	}
	do("tick 1 1")
	exchange("2", "4")
	do("tick 1 1")
	exchange("4", "5")
	do("propose 1 x")
	exchange("4", "5")
	require.Greater(t, s.nodes[0].rn.HardState().Commit, last, "the commit index, which must cover x")

	do("drop 1->2", "drop 1->3", "crash 2", "restart 2", "deliver 3->2", "deliver 2->3", "status", "logs")
	assert.False(t, three.rn.IsLeader(), "node 3 leads without the committed entry x")
}
