// Read index reads: what they return, when they are answered, and what they cost.
//
// The leader uses its commit index as the read index. It confirms its leadership with a round: it
// sends heartbeats, and a quorum responds. It answers the read once it has applied up to the read
// index. The reads in one turn (one iteration of the store's loop) form a batch and share a round.
//
// c.ElectBehind(old, next) isolates the old leader and elects the next one. No time passes on the
// old leader, so it still believes it is the leader.

package stage2bc_test

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/raft"
)

func TestReadSeesAcknowledgedWrites(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: newest})
	leader := c.Elect(1)
	r := leader.Read("a")
	c.Run()
	checkValue(c, r, storetest.NoValue)
	for _, value := range []string{"1", "2", "3"} {
		leader.MustPut("a", value)
		r = leader.Read("a")
		c.Run()
		checkValue(c, r, value)
		c.Citing(explain.NoRule).Check(r.Term() == leader.View().Term,
			fmt.Sprintf("the answer has the leader's term %d", leader.View().Term),
			"term %d", r.Term())
	}
	next := c.ElectBehind(leader, c.Store(2))
	next.MustPut("a", "4")
	r = next.Read("a")
	c.Run()
	checkValue(c, r, "4")
	c.Citing(explain.NoRule).Check(r.Term() == next.View().Term,
		fmt.Sprintf("the answer has the leader's term %d", next.View().Term),
		"term %d", r.Term())
}

func TestSingleStoreServesReads(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: newest, Stores: 1})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	r := leader.Read("a")
	c.Run()
	checkValue(c, r, "1")
}

func TestReadWaitsForAQuorum(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: confirmed, Stores: 5})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	c.Tick(2)
	c.Logf("the network drops responses from stores 3, 4 and 5")
	c.Network = func(m *replica.Message) storetest.Delivery {
		if isResponse(m) && m.From.StoreID > 2 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	r := leader.Read("a")
	c.Run()
	c.Tick(2)
	c.MustWait(r, "only two of five stores have confirmed the leader")
	c.Heal()
	c.Tick(2)
	checkValue(c, r, "1")
}

// A deposed leader that doesn't know about its successor receives a read.
func TestDeposedLeaderServesNoRead(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: newest})
	old := c.Elect(1)
	old.MustPut("a", "1")
	next := c.ElectBehind(old, c.Store(2))
	next.MustPut("a", "2")
	c.Tick(2, next, c.Store(3))
	r := old.Read("a")
	c.Run()
	c.Tick(3, old)
	c.Check(!r.OK(), "store 1 doesn't serve "+r.Name+": store 2 is the leader and has acknowledged a=2",
		"it returns %q", r.Values)
	c.Heal()
	c.Tick(3)
	c.Rule = oneAnswer
	checkNotLeader(c, r, 2)
}

// The followers respond to the first read's round, but their responses are delayed. They then elect
// another leader, which acknowledges a write. A second read reaches the old leader before the
// delayed responses do. Those responses must not confirm the second read.
func TestEarlierRoundDoesNotConfirmRead(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: confirmed})
	old := c.Elect(1)
	old.MustPut("a", "1")
	holdResponses(c)
	first := old.Read("a")
	c.Run()
	c.MustWait(first, "the network is holding the responses to its round")
	c.Logf("the network recovers but still holds the earlier responses")
	c.Network = nil
	next := c.ElectBehind(old, c.Store(2))
	next.MustPut("a", "2")
	second := old.Read("a")
	c.DeliverHeld()
	c.Run()
	c.Check(!second.OK(), "store 1 doesn't serve "+second.Name+": store 2 acknowledged a=2 before the read arrived",
		"it returns %q, confirmed by the earlier round for request %d", second.Values, first.ID)
	third := old.Read("a")
	c.Run()
	c.Check(!third.OK(), "store 1 doesn't serve "+third.Name+": store 2 leads", "it returns %q", third.Values)
	c.Heal()
	c.Tick(3)
	c.Rule = oneAnswer
	checkNotLeader(c, second, 2)
	checkNotLeader(c, third, 2)
	c.Check(first.Answered(), first.Name+" has an answer", "%s", first)
}

// A leader doesn't know the commit index until it has committed an entry from its own term (Raft
// §8).
func TestReadWaitsForEntryOfOwnTerm(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: newest})
	old := c.Elect(1)
	old.MustPut("a", "1")
	c.Logf("the network drops all appends from store 2")
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.From.StoreID == 2 && m.Raft.Type == raft.MsgApp {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	var r *storetest.Request
	next := c.Store(2)
	c.After = func(s *storetest.Store, e store.Effect) {
		_, publishes := e.(store.Publish)
		nextLeads := publishes && s == next && next.Leads()
		if nextLeads && r == nil { // read once, as soon as store 2 has won
			r = next.Read("a")
		}
	}
	c.CampaignBehind(old, next)
	c.Check(r != nil, "store 2 publishes a view in which it is the leader", "%s", c)
	c.Tick(2, next, c.Store(3))
	c.MustWait(r, "the leader hasn't committed an entry from its term")
	c.Network, c.After = nil, nil
	c.Tick(3, next, c.Store(3))
	checkValue(c, r, "1")
}

// The leader has committed 20 writes and applies one per turn. A read of the last key arrives after
// two have been applied. It must wait for all 20.
func TestReadWaitsUntilItsIndexIsApplied(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: appliedFirst, Config: applyOnePerTurn})
	leader := c.Elect(1)
	var r *storetest.Request
	var index uint64 // the read index
	const never = "it has no answer"
	got := never // for the failure message
	whileApplying(t, c, leader, 20, func(written int) {
		if written == 2 {
			c.Logf("all 20 writes are committed; store 1 applies one per turn and has applied up to index %d",
				leader.Applied().Index)
			index = leader.LogState().Last.Index
			r = leader.Read("key19")
		}
		answered := r != nil && r.OK()
		if answered && got == never { // the first time the read is seen to be answered
			got = fmt.Sprintf("it is answered at applied index %d and returns %q", leader.Applied().Index, r.Values)
		}
	})
	c.Check(r.OK() && r.Values[0] == "v",
		fmt.Sprintf("%s is answered when index %d is applied, and returns %q", r.Name, index, "v"),
		"%s", got)
}

// After an election, the new leader has not yet applied every write that the old one acknowledged.
func TestNewLeaderAppliesBeforeItServes(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: newest, Config: applyOnePerTurn})
	old := c.Elect(1)
	writeAll(c, old, 12)
	next := c.Store(2)
	var r *storetest.Request
	c.After = func(s *storetest.Store, e store.Effect) {
		_, publishes := e.(store.Publish)
		nextLeads := publishes && s == next && next.Leads()
		if nextLeads && r == nil { // read the last key once, as soon as store 2 has won
			r = next.Read("key11")
		}
	}
	c.ElectBehind(old, next)
	checkValue(c, r, "v")
}

func TestOneRoundForAllReads(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: oneRound})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	last := leader.LogState().Last.Index
	const each = 100
	for round := range 3 {
		before := len(c.SentBy(leader, raft.MsgHeartbeat))
		var reads []*storetest.Request
		for range each {
			reads = append(reads, leader.Read("a"))
		}
		c.ForgetSteps(c.Steps() - each) // report one line instead of one per read
		c.Logf("store 1 receives %d reads at once", each)
		c.Run()
		sent := len(c.SentBy(leader, raft.MsgHeartbeat)) - before
		c.Check(sent <= 2, "the reads cost at most one heartbeat to each of the two followers", "%d heartbeats", sent)
		for _, r := range reads {
			c.Rule = oneAnswer
			checkValue(c, r, "1")
			c.Rule = oneRound
		}
		c.ForgetSteps(1)
		c.Logf("store 1 has served %d x %d reads", round+1, each)
	}

	now := leader.LogState().Last.Index
	c.Check(now == last, fmt.Sprintf("reads don't add entries: the log still ends at %d", last), "it ends at %d", now)
}

// A read waits for the entries that were committed when it arrived, not for later ones.
func TestReadsDoNotWaitForWrites(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: appliedFirst})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	c.Logf("the network holds responses to appends")
	c.Network = storetest.HoldTypes(raft.MsgAppResp)
	w := leader.Put("a", "2")
	c.Run()
	r := leader.Read("a")
	c.Run()
	c.MustWait(w, "no follower has acknowledged its entry")
	checkValue(c, r, "1")
	healAndDeliver(c)
	c.MustSucceed(w)
}

func TestRegionsConfirmReadsIndependently(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: confirmed, Regions: 2})
	c.Elect(1)
	c.Store(1).MustPut("a", "1")
	c.Store(1).MustPut("b", "2")
	c.Logf("the network holds the followers' responses in region 2")
	c.Network = func(m *replica.Message) storetest.Delivery {
		if isResponse(m) && m.RegionID == 2 {
			return storetest.Hold
		}
		return storetest.Deliver
	}
	a, b := c.Store(1).Read("a"), c.Store(1).Read("b")
	c.Run()
	checkValue(c, a, "1")
	c.MustWait(b, "no quorum in region 2 has confirmed the leader")
	healAndDeliver(c)
	checkValue(c, b, "2")
}

// takeHeld runs the stores and then removes the messages the network is holding. It returns a
// function that delivers them, so a test can deliver groups of responses in any order.
func takeHeld(c *storetest.Cluster) (deliver func()) {
	c.Run()
	held := c.Held
	c.Held = nil
	return func() {
		c.Held = held
		c.DeliverHeld()
		c.Run()
	}
}

// A split makes the pending reads fail. Raft is unaware of this and later confirms their batch.
// That confirmation must not count for a newer read's batch.
func TestFailedBatchConfirmsNoOtherRead(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: confirmed})
	leader := c.Elect(1)
	holdResponses(c)
	leader.Split(1, "m")
	commitSplit := takeHeld(c)
	failed := leader.Read("a")
	confirmFailed := takeHeld(c)
	commitSplit()
	c.Check(failed.Err() != nil, failed.Name+" fails, because the region has split", "%s", failed)
	r := leader.Read("a")
	c.Run()
	confirmFailed()
	c.MustWait(r, "Raft has confirmed only the batch containing "+failed.Name+", which has a different number")

	// Now one round confirms both a failed batch and the next one, so both answers are in the same
	// Ready.
	c = storetest.New(t, storetest.Options{Rule: oneAnswer})
	leader = c.Elect(1)
	holdResponses(c)
	leader.Split(1, "m")
	commitSplit = takeHeld(c)
	failed = leader.Read("a")
	takeHeld(c) // these responses are lost
	commitSplit()
	takeHeld(c) // and so are these
	c.Check(failed.Err() != nil, failed.Name+" fails, because the region has split", "%s", failed)
	r = leader.Read("a")
	healAndDeliver(c)
	c.MustSucceed(r)
}

// The first read finds no lease and waits for a round. The second finds a lease, so Raft confirms
// it first.
func TestBatchesAreConfirmedInAnyOrder(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: oneAnswer, Config: withLeases})
	leader := c.Elect(1)
	holdResponses(c)
	c.Tick(leaseTicks + 1) // the lease expires because the heartbeat responses are held
	renewLease := takeHeld(c)
	first := leader.Read("a")
	confirmFirst := takeHeld(c)
	renewLease()
	second := leader.Read("a")
	c.Run()
	confirmFirst()
	c.MustSucceed(first, second)
}
