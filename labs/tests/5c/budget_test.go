// Budgets for batched reads and follower reads. Each test measures one cost and fails if it exceeds
// Max. Reference is the cost of the reference solution, and no solution can get below Limit. The
// helpers are in index_test.go and follower_test.go.

package stage5c_test

import (
	"testing"
	"time"

	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim"
	"tinykv/labs/tests/budget"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
)

// messagesOfReads returns the number of messages sent for 64 reads on one node. id selects the
// node: 1 is the leader and 2 is a follower.
func messagesOfReads(t *testing.T, id uint64, mode raft.ReadMode) int {
	t.Helper()
	c, _ := elected(t, oneAnswer, raftharness.With(raft.Config{ReadMode: mode}))
	ask(c.Node(id), 1, 64)
	c.Run()
	messages := len(c.Sent)
	checkAnswered(c.Node(id), 64)
	// A read must not get a second answer later.
	c.Tick(2)
	checkAnswered(c.Node(id), 64)
	return messages
}

func TestBudgetOfLeaderReads(t *testing.T) {
	budget.Budget{
		What:      "messages for 64 reads, leader",
		Max:       4,
		Reference: 4,
		Limit:     2,
		Advice:    "All reads in a Ready can share one round: see serveReads.",
	}.Count(t, messagesOfReads(t, 1, raft.ReadQuorum))
}

func TestBudgetOfLeaseReads(t *testing.T) {
	budget.Budget{
		What:      "messages for 64 reads, lease",
		Max:       0,
		Reference: 0,
		Limit:     0,
		Advice:    "A leader with a lease doesn't need a round: see serveReads.",
	}.Count(t, messagesOfReads(t, 1, raft.ReadLease))
}

func TestBudgetOfForwardedReads(t *testing.T) {
	budget.Budget{
		What:      "messages for 64 reads, follower",
		Max:       8,
		Reference: 8,
		Limit:     2,
		Advice: "All collected reads can share one request, and only their node needs an append: " +
			"see forwardReads and answerRead.",
	}.Count(t, messagesOfReads(t, 2, raft.ReadQuorum))
}

// A follower can serve its read only once it has applied up to the read index, so it must learn the
// commit index along with the answer, from an append or a heartbeat. A heartbeat that starts a
// round for the read would also carry the commit index, so the test drops that heartbeat.
func TestBudgetOfCommitIndex(t *testing.T) {
	c, leader := elected(t, oneAnswer, raftharness.With(raft.Config{ReadMode: raft.ReadLease}))
	for range 8 {
		leader.MustPropose("a")
	}
	c.Run()
	var round uint64 // the latest round the leader has sent
	for _, m := range c.Sent {
		if m.From == leader.ID {
			round = max(round, m.Context)
		}
	}
	c.Drop = func(m raft.Message) bool {
		beginsRound := m.Type == raft.MsgHeartbeat && m.To == 2 && m.Context > round
		if beginsRound {
			round = m.Context
		}
		return beginsRound
	}
	ask(c.Node(2), 1, 1)
	c.Run()
	checkAnswered(c.Node(2), 1)
	budget.Budget{
		What:      "entries waiting for a heartbeat",
		Max:       0,
		Reference: 0,
		Limit:     0,
		Advice:    "The follower can't apply up to its read index until it learns the commit index: see answerRead.",
	}.Count(t, int(leader.Commit()-c.Node(2).Commit()))
}

// A follower and a learner each receive two reads, twice. They must serve all eight.
func TestBudgetOfRefusedReads(t *testing.T) {
	c, leader, learner := stores(t, fresh)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 3)))
	refused := 0
	for _, s := range []*storetest.Store{c.Store(2), learner, c.Store(2), learner} {
		reads := []*storetest.Request{s.ReplicaRead("k"), s.ReplicaRead("k")}
		c.Run()
		for _, r := range reads {
			if !r.OK() {
				refused++
			}
		}
	}
	budget.Budget{
		What:      "follower reads (of 8) not served",
		Max:       0,
		Reference: 0,
		Limit:     0,
		Advice:    "Followers and learners can serve reads: see ReplicaRead and servesFollowerReads.",
	}.Count(t, refused)
}

func TestBudgetOfBusyLeader(t *testing.T) {
	w := budget.Workload(sim.OpGet, 60, 200*time.Microsecond)
	w.FollowerReads = true
	w.Read = time.Millisecond
	budget.Budget{
		What:      "ms for 600 gets that take 1 ms each",
		Max:       400,
		Reference: 306,
		Limit:     200,
		Advice:    "Two followers can serve twice as many reads as one leader: see ReplicaRead.",
	}.Count(t, int(budget.Measure(t, w).Elapsed.Milliseconds()))
}
