// Leases during transfers, and how a removed leader picks its successor.
//
// The election timeout is 10 ticks and a lease lasts 8. A transfer is aborted after an election
// timeout, so after c.Tick(12) a transfer has either succeeded or been aborted.

package stage3aa_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// newLeaseCluster returns a cluster whose leader, node 1, has a lease.
func newLeaseCluster(t *testing.T) (*cluster, *node) {
	t.Helper()
	c := bootstrap(t, lease, votersUpTo(3), with(raft.Config{ReadMode: raft.ReadLease}))
	leader := c.Elect(1)
	c.Tick(2)
	c.Check(leader.InLease(), "a lease: a quorum has just responded to heartbeats", "InLease is false")
	return c, leader
}

// readsAlone requests a read and reports whether the node serves it without hearing from other
// nodes. id identifies the read request.
func readsAlone(n *node, id uint64) bool {
	n.Cluster.T.Helper()
	n.Must(fmt.Sprintf("ReadIndex(%d)", id), n.ReadIndex(id))
	before := len(n.Reads)
	n.Drain()
	return len(n.Reads) > before
}

// A lease lasts LeaseTicks, measured from the start of the last heartbeat round that a quorum
// acknowledged.
func TestLeaseExpires(t *testing.T) {
	c, leader := newLeaseCluster(t)
	c.Rule = explain.NoRule
	c.Check(readsAlone(leader, 1), "during the lease, a read is served immediately", "it waits")
	c.Isolate(1)
	c.Tick(8) // LeaseTicks; the last confirmed round began one tick earlier
	c.Check(!leader.InLease() && !readsAlone(leader, 2), "no lease 8 ticks after the last confirmed round",
		"InLease is %v", leader.InLease())
}

// With ReadQuorum there is no lease.
func TestNoLeaseWithoutLeaseMode(t *testing.T) {
	c := bootstrap(t, lease, votersUpTo(3))
	leader := c.Elect(1)
	c.Tick(2)
	c.Check(!leader.InLease() && !readsAlone(leader, 1), "with ReadQuorum each read waits for a quorum",
		"InLease is %v", leader.InLease())
	newLeaseCluster(t) // the same steps yield a lease in the other mode
}

// A membership change ends the lease. Only a quorum of the new configuration can grant the leader a
// new one.
func TestNewConfigurationEndsLease(t *testing.T) {
	c, leader := newLeaseCluster(t)
	leader.MustChange(add(4))
	c.Run()
	c.Check(!leader.InLease(), "no lease until the new quorum has confirmed a round", "InLease is true")
	c.Tick(2)
	c.Check(leader.InLease(), "a lease again", "InLease is false")
}

// During a transfer, reads wait for a quorum because the target may win before the lease expires.
func TestNoLeaseDuringTransfer(t *testing.T) {
	c, leader := newLeaseCluster(t)
	c.Isolate(3)
	leader.MustPropose("makes node 3 lag")
	c.Run()
	transfer(leader, 3)
	c.Check(!leader.InLease(), "no lease once the transfer begins", "InLease is true")
	c.Check(!readsAlone(leader, 1), "the read waits for a quorum", "it was served immediately")
	c.Tick(1)
	c.Check(!leader.InLease(), "still no lease after heartbeat responses", "InLease is true")
}

// TimeoutNow may arrive after the leader has aborted the transfer. The target can then win while
// the old leader's lease would still be valid.
func TestTimeoutNowRevokesLease(t *testing.T) {
	c, leader := newLeaseCluster(t)
	term := leader.Term()
	// The network holds back every TimeoutNow until the leader has aborted the transfer.
	var late []raft.Message
	c.Drop = func(m raft.Message) bool {
		if m.Type == raft.MsgTimeoutNow {
			late = append(late, m)
		}
		return m.Type == raft.MsgTimeoutNow
	}
	transfer(leader, 3)
	c.Tick(12)
	leads(c, 1, term)
	c.Check(len(late) > 0, "the leader sends TimeoutNow", "it doesn't")
	c.Check(!leader.InLease() && !readsAlone(leader, 1), "no lease in this term, even after the transfer was aborted",
		"InLease is %v", leader.InLease())

	c.Drop = nil
	c.Isolate(1) // the old leader is isolated, and the delayed TimeoutNow arrives
	c.Node(3).Receive(late[0])
	c.Run()
	c.Check(!leader.InLease(), "no lease: the old leader may have been deposed", "InLease is true")
}

// Another transfer doesn't restore the lease. The leader has sent TimeoutNow to the first target
// and can't know that the message was lost.
func TestRevokedLeaseIsNotRestoredByNextTransfer(t *testing.T) {
	c, leader := newLeaseCluster(t)
	c.Isolate(2)
	leader.MustPropose("x")
	c.Tick(1)
	c.Check(leader.InLease(), "a lease, granted by node 3", "InLease is false")
	c.Drop = func(m raft.Message) bool { return m.Type == raft.MsgTimeoutNow }
	transfer(leader, 3)
	c.Run()
	transfer(leader, 2) // is missing an entry, so it gets no TimeoutNow
	c.Tick(12)
	c.Check(leader.Role() == raft.StateLeader && !leader.InLease() && !readsAlone(leader, 1),
		"a leader without a lease: node 3 may have campaigned and won",
		"it is a %v, InLease is %v", leader.Role(), leader.InLease())
}

// The revocation lasts only until the term ends, so the next leader has a lease.
func TestNewTermHasLeaseAgain(t *testing.T) {
	c, leader := newLeaseCluster(t)
	transfer(leader, 3)
	c.Tick(2)
	leader = c.Node(3)
	leads(c, 3, leader.Term())
	c.Tick(2)
	c.Check(leader.InLease(), "the new leader has a lease", "InLease is false")
	transfer(leader, 1)
	c.Tick(3)
	c.Check(c.Node(1).InLease(), "node 1 has a lease when it is the leader again", "InLease is false")
}

// removeLeader makes the leader remove itself and then delivers all messages.
func removeLeader(c *cluster, leader *node) {
	c.T.Helper()
	leader.MustChange(removal(leader.ID))
	c.Run()
}

// A removed leader transfers leadership as soon as possible (dissertation §4.2.2).
func TestRemovedLeaderTransfersLeadership(t *testing.T) {
	c := bootstrap(t, successor, votersUpTo(3))
	leader := c.Elect(1)
	term := leader.Term()
	removeLeader(c, leader)
	lead := c.Node(2).Lead()
	c.Check(lead == 2 || lead == 3, "node 2 or 3 becomes the leader without a tick", "the leader is %d", lead)
	leads(c, lead, term+1)
}

// A removed leader drops proposals, even before it finds a successor.
func TestRemovedLeaderDropsProposals(t *testing.T) {
	c := bootstrap(t, successor, votersUpTo(3))
	leader := c.Elect(1)
	c.Drop = func(m raft.Message) bool { return m.Type == raft.MsgTimeoutNow }
	removeLeader(c, leader)
	c.Check(leader.Role() == raft.StateLeader, "node 1 remains the leader until another node wins",
		"it is a %v", leader.Role())
	dropsProposals(leader)
	c.Tick(5)
	dropsProposals(leader)
	c.Heal()
	c.Tick(12)
	c.Check(len(c.SentOf(raft.MsgTimeoutNow)) > 0, "a TimeoutNow for its successor", "none")
}

// The successor must have the whole log. A lagging voter receives the missing entries first.
func TestSuccessorHasWholeLog(t *testing.T) {
	c := bootstrap(t, successor, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustChange(removal(1))
	removalIndex := leader.LastIndex()
	leader.MustPropose("tail")
	checkTimeoutNow(leader, c)
	messages := leader.Drain()

	c.Logf("nodes 2 and 3 receive the change, but not the last entry")
	for _, m := range find(messages, raft.MsgApp) {
		if len(m.Entries) > 0 && m.Index < removalIndex {
			m.Entries = m.Entries[:removalIndex-m.Index] // drops the entries after the removal
			for _, answer := range c.Node(m.To).Receive(m) {
				leader.Receive(answer)
			}
		}
	}
	dropsProposals(leader) // there is no successor yet

	c.Run()
	c.Tick(30)
	lead := c.Node(2).Lead()
	c.Check(lead == 2 || lead == 3, "node 2 or 3 becomes the leader", "the leader is %d", lead)
	n := c.Node(lead)
	c.Check(len(n.Payloads()) == 1, "the new leader has the last entry", "it applied %q", n.Payloads())
}

// If TimeoutNow is lost, the leader sends another one after an election timeout.
func TestRemovedLeaderResendsTimeoutNow(t *testing.T) {
	c := bootstrap(t, successor, votersUpTo(3))
	leader := c.Elect(1)
	sent := 0
	c.Drop = func(m raft.Message) bool {
		if m.Type != raft.MsgTimeoutNow {
			return false
		}
		sent++
		return sent == 1 // only the first one is lost
	}
	removeLeader(c, leader)
	c.Check(sent == 1 && leader.Role() == raft.StateLeader, "one TimeoutNow, and node 1 remains the leader",
		"%d of them, node 1 is a %v", sent, leader.Role())
	c.Tick(12)
	c.Check(sent >= 2, "another TimeoutNow after an election timeout", "%d in total", sent)
	lead := c.Node(2).Lead()
	c.Check(lead == 2 || lead == 3, "node 2 or 3 eventually leads", "node %d does", lead)
}

// Neither a learner nor an unresponsive voter can be the successor.
func TestSuccessorIsActiveVoter(t *testing.T) {
	c := bootstrap(t, successor, raft.ConfState{Voters: []uint64{2, 3, 4}, Learners: []uint64{1}})
	leader := c.Elect(3)
	c.Tick(1)
	c.Isolate(2)
	removeLeader(c, leader)
	c.Tick(2)
	sent := c.SentOf(raft.MsgTimeoutNow)
	c.Check(len(sent) > 0, "node 3 sends TimeoutNow", "it doesn't")
	for _, m := range sent {
		c.Check(m.To == 4, "TimeoutNow to node 4: node 2 is isolated, node 1 has no vote", "to node %d", m.To)
	}
}

// The removed leader chooses a successor, which then stops responding. Once that transfer times
// out, the leader must choose another voter, even though the first successor has the whole log.
func TestSilentSuccessorIsReplaced(t *testing.T) {
	c := bootstrap(t, successor, votersUpTo(4))
	leader := c.Elect(1)
	first := raft.None // the first successor, which the first TimeoutNow is sent to
	c.Drop = func(m raft.Message) bool {
		if m.Type == raft.MsgTimeoutNow && first == raft.None {
			first = m.To
		}
		return first != raft.None && (m.To == first || m.From == first)
	}
	removeLeader(c, leader)
	c.Check(first != raft.None, "node 1 sends TimeoutNow", "it doesn't")
	c.Logf("node %d no longer sends or receives messages", first)
	c.Tick(50)
	otherVoter := 2 + first%3 // node 2, 3 or 4, but not first
	lead := c.Node(otherVoter).Lead()
	c.Check(lead > 1 && lead != first, "another voter is the leader", "the leader is %d", lead)
}

// A removed leader sends TimeoutNow to only one voter, because two candidates would split the vote.
func TestRemovedLeaderHasOneSuccessor(t *testing.T) {
	c := bootstrap(t, successor, votersUpTo(3))
	leader := c.Elect(1)
	slow := true // node 2, the first voter, acknowledges the removal later than node 3
	var targets []uint64
	c.Drop = func(m raft.Message) bool {
		if m.Type == raft.MsgTimeoutNow {
			targets = append(targets, m.To)
			return true
		}
		return slow && m.Type == raft.MsgAppResp && m.From == 2
	}
	removeLeader(c, leader)
	c.Check(len(targets) == 1 && targets[0] == 3, "one TimeoutNow, to node 3", "to nodes %v", targets)
	slow = false
	c.Tick(2)
	c.Check(!slices.Contains(targets, 2), "none to node 2: the transfer to node 3 is in progress",
		"to nodes %v", targets)
}

// A leader that is still a voter transfers leadership only on request.
func TestVotingLeaderDoesNotTransfer(t *testing.T) {
	c := bootstrap(t, successor, votersUpTo(3))
	leader := c.Elect(1)
	term := leader.Term()
	leader.MustChange(removal(3))
	leader.MustPropose("x")
	c.Tick(25)
	leads(c, 1, term)
	c.Check(len(c.SentOf(raft.MsgTimeoutNow)) == 0, "no TimeoutNow",
		"%d of them", len(c.SentOf(raft.MsgTimeoutNow)))
	removeLeader(c, leader)
	c.Tick(2)
	c.Check(len(c.SentOf(raft.MsgTimeoutNow)) > 0, "a TimeoutNow, now that the leader has no vote", "none")
}

// rules makes the simulator cite the safety rule for any violated safety invariant. The key ""
// matches all of them.
var rules = map[string]string{"": safety.Headline()}

// Continuous transfers while nodes crash and the network fails.
func TestTransfersUnderFaults(t *testing.T) {
	for _, scenario := range []rafttest.Scenario{
		{
			Name:      "quorum",
			Options:   rafttest.Options{Bias: rafttest.BiasTransfers},
			MustCover: []string{"leadership handed over"},
		},
		{
			Name: "lease",
			Options: rafttest.Options{
				Bias:   rafttest.BiasTransfers,
				Ticks:  600,
				Config: raft.Config{ReadMode: raft.ReadLease},
			},
			MustCover: []string{"leadership handed over"},
		},
		{
			Name:      "changing",
			Options:   rafttest.Options{Bias: rafttest.BiasTransfers, Extra: 2, Ticks: 600},
			MustCover: []string{"leadership handed over"},
		},
	} {
		scenario.Seeds, scenario.Rules = 30, rules
		rafttest.RunSeeds(t, scenario)
	}
}
