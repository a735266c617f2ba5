// What a new leader does first, and elections in whole clusters.
//
// logOf(conf, 1, 1) is a disk whose log entries have these terms and whose current term is the last
// of them. voteResp(from, term, granted) and heartbeat(from, term) are hand-built messages.
// c.Nodes[i] is node i+1. An election timeout is 10 to 19 ticks.

package stage2aa_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// A new leader begins its term with an empty entry (§5.2, §8).
func TestNewLeaderAppendsEmptyEntry(t *testing.T) {
	c := newCluster(t, newLeader)
	conf := raft.ConfState{Voters: voters(3), Learners: []uint64{4}}
	n := c.Start(1, logOf(conf, 1, 1), noPreVote)
	n.MustCampaign()
	ms := n.Receive(voteResp(3, 2, yes))
	n.MustBe(raft.StateLeader, 2)
	if n.Lead() != 1 {
		c.Citing(explain.NoRule).Broken("a leader that reports itself as the leader", n.Describe())
	}

	const maxBytes = 1 << 20
	ents, err := n.Disk.Entries(3, 4, maxBytes) // only entry 3
	hasEntry := err == nil && len(ents) == 1 && ents[0].Term == 2
	isEmpty := hasEntry && ents[0].Type == raft.EntryNormal && len(ents[0].Data) == 0
	if !isEmpty {
		c.Broken("the leader appends empty entry 3 in term 2", fmt.Sprintf("entries %v, %v", ents, err))
	}
	if last := n.Status().LastIndex; last != 3 {
		c.Broken("one new entry", n.Describe())
	}
	for _, to := range []uint64{2, 3, 4} {
		apps := find(ms, raft.MsgApp, to)
		hasOnlyEntry3 := len(apps) > 0 && apps[0].Index == 2 && len(apps[0].Entries) == 1
		if !hasOnlyEntry3 {
			c.Broken(fmt.Sprintf("the first MsgApp to member %d contains exactly entry 3/2", to),
				format(ms), "a new progress starts after the log's last entry at that moment")
		}
	}
}

// A leader checks every 10 ticks whether a quorum has responded. The first check always passes;
// without responses, the leader steps down at the second. These ticks must be counted from when it
// wins, not from when its campaign starts. Here a candidate wins after 9 ticks. Counting from the
// campaign would put the second check 11 ticks after the win, so the test requires the node to
// still be leader after 15.
func TestNewLeaderRestartsItsTimers(t *testing.T) {
	c := newCluster(t, newLeader)
	n := c.StartEmpty(1, votersUpTo(3), noPreVote)
	n.MustCampaign()
	n.TickN(9)
	n.Receive(voteResp(2, 1, yes))
	n.MustBe(raft.StateLeader, 1)
	n.TickN(15)
	n.MustBe(raft.StateLeader, 1)
}

// Node 1 is the leader in term 1 and learns that node 3 has entry 1. It is then deposed and becomes
// leader again in term 3. The followers' logs may have changed in between, so it must forget what
// it knew about them (§5.3).
func TestNewLeaderResetsProgress(t *testing.T) {
	c := newCluster(t, newLeader)
	n := c.StartEmpty(1, votersUpTo(3), noPreVote)
	n.MustCampaign()
	n.Receive(voteResp(3, 1, yes), raft.Message{Type: raft.MsgAppResp, From: 3, Term: 1, Index: 1})
	n.Receive(heartbeat(2, 2))
	n.MustBe(raft.StateFollower, 2)
	n.MustCampaign()
	n.Receive(voteResp(2, 3, yes))
	n.MustBe(raft.StateLeader, 3)
	for _, p := range n.Status().Progress {
		if p.ID != 1 && (p.Match != 0 || p.Next < 1) {
			c.Broken("match is 0 for a member that hasn't responded in this term",
				fmt.Sprintf("node %d: match %d, next %d", p.ID, p.Match, p.Next))
		}
	}
}

// A cluster elects one leader, and all nodes follow it.
func TestClusterElectsOneLeader(t *testing.T) {
	for _, size := range []int{2, 3, 5} {
		for _, opts := range [][]option{nil, {noPreVote}} {
			c := newCluster(t, liveness).StartAll(votersUpTo(size), opts...)
			c.Tick(100)
			if got := c.Leaders(); len(got) != 1 {
				c.Broken("one leader after 100 ticks", fmt.Sprintf("%d\n%s", len(got), c.Describe()))
			}
			lead := c.Leaders()[0]
			for _, n := range c.Nodes {
				if n.Lead() != lead.ID || n.Term() != lead.Term() {
					c.Broken(fmt.Sprintf("all nodes follow node %d", lead.ID), c.Describe())
				}
			}
			term := lead.Term()
			c.Tick(100)
			lead.MustBe(raft.StateLeader, term)
		}
	}
}

// When the leader fails, the others elect a new one in a higher term.
func TestFailedLeaderIsReplaced(t *testing.T) {
	for _, opts := range [][]option{nil, {noPreVote}} {
		c := newCluster(t, liveness).StartAll(votersUpTo(3), opts...)
		c.Elect(1)
		c.Tick(5)
		c.Isolate(1)
		c.Tick(200)
		got := c.Leaders()
		if len(got) != 1 || got[0].Term() < 2 {
			c.Broken("node 1 is isolated: one of the others is the leader in a higher term", c.Describe())
		}
		c.Heal()
		c.Tick(50)
		if got := c.Leaders(); len(got) != 1 || c.Nodes[0].Lead() != got[0].ID {
			c.Broken("node 1 has reconnected: all nodes follow one leader", c.Describe())
		}
	}
}

// Randomized timeouts resolve a split vote (§5.2).
func TestSplitVoteIsResolved(t *testing.T) {
	for seed := uint64(1); seed <= 20; seed++ {
		c := newCluster(t, liveness)
		ownRand := func(cfg *raft.Config) { cfg.Rand = rand.New(rand.NewPCG(seed, cfg.ID)) }
		c.StartAll(votersUpTo(2), noPreVote, ownRand)
		// Both nodes campaign before either receives the other's request.
		requests := c.Nodes[0].MustCampaign()
		requests = append(requests, c.Nodes[1].MustCampaign()...)
		c.Run(requests...)
		if len(c.Leaders()) > 0 {
			oneVote.Failed(t, c.LastSteps(), "no leader: the two candidates have one vote each", c.Describe())
		}
		c.Tick(300)
		if got := c.Leaders(); len(got) != 1 {
			c.Broken("one leader within 300 ticks of a split vote", c.Describe())
		}
	}
}

// With pre-vote, an isolated node rejoins without disrupting the leader (dissertation §9.6).
func TestReturningNodeDoesNotDeposeLeader(t *testing.T) {
	c := newCluster(t, preVote).StartAll(votersUpTo(3))
	n := c.Elect(1)
	c.Isolate(3)
	c.Tick(200)
	if term := c.Nodes[2].Term(); term != 1 {
		c.Broken("an isolated node stays in term 1, however often it requests pre-votes", c.Nodes[2].Describe())
	}
	c.Heal()
	c.Tick(20)
	n.MustBe(raft.StateLeader, 1)
	if c.Nodes[2].Lead() != 1 {
		c.Broken("node 3 follows node 1 again", c.Describe())
	}
}

// A node with a higher term but an outdated log can't win. The others must elect a leader that it
// then follows.
func TestNodeInHigherTermRejoins(t *testing.T) {
	for _, opts := range [][]option{nil, {noPreVote}} {
		c := newCluster(t, liveness).StartAll(votersUpTo(3), opts...)
		c.Elect(1)
		c.Tick(3)
		late := logOf(votersUpTo(3))
		late.SetHardState(raft.HardState{Term: 9})
		c.Nodes[2] = c.Start(3, late, opts...)
		c.Tick(150)
		got := c.Leaders()
		anotherNodeLeads := len(got) == 1 && got[0].ID != 3
		if !anotherNodeLeads || c.Nodes[2].Lead() != got[0].ID {
			c.Broken("node 3, in term 9 with an empty log, follows node 1 or 2", c.Describe())
		}
	}
}

// rules maps each invariant checked by the simulator in package rafttest to the handout rule that a
// failure cites.
var rules = map[string]string{
	"election-safety":     oneLeader.Headline(),
	"monotone":            terms.Headline(),
	"persist-before-send": oneVote.Headline(),
	"liveness":            liveness.Headline(),
}

// Delay, loss, duplication, partitions, crashes and restarts.
func TestElectionsUnderFaults(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Name:      "three nodes",
		Seeds:     30,
		Rules:     rules,
		MustCover: []string{"crash", "partition", "message duplicated", "stepped down"},
	})
	rafttest.RunSeeds(t, rafttest.Scenario{
		Name:      "five nodes, no pre-vote",
		Seeds:     30,
		Rules:     rules,
		Options:   rafttest.Options{Nodes: 5, Config: raft.Config{DisablePreVote: true, DisableCheckQuorum: true}},
		MustCover: []string{"crash", "one-way cut", "stepped down"},
	})
}

// A restart within a term may lose a vote that isn't durable.
func TestElectionsUnderRestarts(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     30,
		Rules:     rules,
		MustCover: []string{"crash"},
		Options:   rafttest.Options{Bias: rafttest.BiasRestarts, Config: raft.Config{DisablePreVote: true}},
	})
}

// A follower forwards a read to its leader and gets no response. Once the follower has become
// leader itself and committed an entry, it must serve that read. To do so, it sends heartbeats.
func TestNewLeaderServesItsForwardedReads(t *testing.T) {
	c := newCluster(t, newLeader)
	n := c.StartEmpty(1, votersUpTo(3), noPreVote)
	n.Receive(heartbeat(2, 1))
	n.Must("ReadIndex(7), which node 2 never answers", n.ReadIndex(7))
	n.MustCampaign()
	n.Receive(voteResp(3, 2, yes))
	ms := n.Receive(raft.Message{Type: raft.MsgAppResp, From: 3, Term: 2, Index: 1})
	c.Check(len(find(ms, raft.MsgHeartbeat, 3)) > 0,
		"heartbeats to confirm the read: the new leader has taken it over (takeForwardedReads)",
		"%s", format(ms))
}
