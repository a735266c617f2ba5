// Pending reads: limits, lost leadership, and cancellation.
//
// A read waits in three stages: for the end of the turn (one iteration of the store's loop) in
// which it arrived, for a quorum to respond to a heartbeat round, and for its read index to be
// applied. The reads in one turn form a batch. checkNotLeader(c, r, id) expects an error naming the
// leader on store id, and depose(c, s) tells s that store 2 is the leader of the next term.

package stage2bc_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

func TestOnlyTheLeaderReads(t *testing.T) {
	c := storetest.New(t, storetest.Options{
		Rule:   refusals,
		Config: func(cfg *store.Config) { cfg.Limits.MaxReads = 3 },
	})
	early := c.Store(2).Read("a")
	c.Run()
	const anyLeader = 0 // there is no leader yet
	checkNotLeader(c, early, anyLeader)
	c.Elect(1)
	c.Tick(1)
	for _, s := range c.Stores[1:] {
		var reads []*storetest.Request
		for range 5 { // more than MaxReads, which limits only reads waiting at a leader
			reads = append(reads, s.Read("a"))
		}
		c.Run()
		for _, r := range reads {
			checkNotLeader(c, r, 1)
		}
	}
	r := c.Store(1).Read("a")
	c.Run()
	checkValue(c, r, storetest.NoValue)
}

func TestRequestsWithWrongPeerOrEpochAreRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: refusals})
	leader := c.Elect(1)
	read := func(what string, change func(rc *store.RequestContext)) *storetest.Request {
		rc := leader.Context()
		change(&rc)
		r := leader.Request("read "+what, func(id uint64) store.Event { return store.Read{ID: id, RequestContext: rc} })
		c.Run()
		return r
	}
	r := read("from peer 12, which is on store 2", func(rc *store.RequestContext) { rc.PeerID = 12 })
	_, ok := storetest.ErrorAs[*region.PeerNotMatchError](r)
	c.Check(ok, r.Name+" fails with PeerNotMatchError", "%s", r)
	for _, epoch := range []region.Epoch{{ConfVer: 1, Version: 2}, {ConfVer: 2, Version: 1}} {
		r = read("with a different epoch", func(rc *store.RequestContext) { rc.Epoch = epoch })
		_, ok = storetest.ErrorAs[*region.EpochNotMatchError](r)
		c.Check(ok, r.Name+" fails with EpochNotMatchError", "%s", r)
	}
	r = read("with the right peer and epoch", func(rc *store.RequestContext) {
		rc.PeerID = 11
		rc.Epoch = region.Epoch{ConfVer: 1, Version: 1}
	})
	c.Check(r.OK(), r.Name+" succeeds", "%s", r)
}

// Only pending reads count toward MaxReads. The test reaches the limit four times. In between, it
// clears the pending reads in each possible way: an answer, cancellation, and loss of leadership.
func TestTooManyReadsAreRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{
		Rule:   explain.NoRule,
		Config: func(cfg *store.Config) { cfg.Limits.MaxReads = 3 },
	})
	leader := c.Elect(1)

	// fill starts MaxReads reads that stay pending and checks that the next read is rejected.
	fill := func(why string) []*storetest.Request {
		t.Helper()
		holdResponses(c)
		reads := []*storetest.Request{leader.Read("a"), leader.Read("a")}
		c.Run()
		reads = append(reads, leader.Read("a"))
		c.Run()
		for _, r := range reads {
			c.MustWait(r, "MaxReads is 3, and "+why)
		}
		r := leader.Read("a")
		c.Run()
		_, ok := storetest.ErrorAs[*region.BusyError](r)
		c.Check(ok, r.Name+" fails with BusyError, because three reads are pending", "%s", r)
		return reads
	}

	reads := fill("no other read is pending")
	healAndDeliver(c)
	for _, r := range reads {
		checkValue(c, r, storetest.NoValue)
	}
	leader.Cancel(reads[0]) // no longer pending, so this doesn't free a slot

	reads = fill("the earlier reads were answered")
	for _, r := range reads {
		leader.Cancel(r)
	}
	c.Run()
	for _, r := range reads {
		checkCancelled(c, r)
	}
	healAndDeliver(c)

	reads = fill("the earlier reads were cancelled")
	depose(c, leader)
	c.Run()
	for _, r := range reads {
		checkNotLeader(c, r, 2)
	}
	healAndDeliver(c)
	c.Isolate(c.Store(2))
	c.Elect(1)

	reads = fill("the earlier reads failed when leadership was lost")
	healAndDeliver(c)
	for _, r := range reads {
		c.Check(r.Answered(), r.Name+" has an answer", "%s", r)
	}
}

// Leadership is lost while reads are waiting for their turn, for a quorum, and for their index to
// be applied.
func TestLostLeadershipFailsPendingReads(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: oneAnswer, Config: applyOnePerTurn})
	leader := c.Elect(1)
	var reads []*storetest.Request

	// checkFailedAndReelect checks that all reads have failed and makes store 1 the leader again.
	checkFailedAndReelect := func() {
		t.Helper()
		for _, r := range reads {
			checkNotLeader(c, r, 2)
		}
		healAndDeliver(c)
		c.Isolate(c.Store(2))
		c.Elect(1)
		c.Heal()
		r := leader.Read("a")
		c.Run()
		c.Check(r.OK(), r.Name+" succeeds, because store 1 is the leader again", "%s", r)
	}

	c.Logf("two reads are waiting for their turn")
	reads = append(reads, leader.Read("a"), leader.Read("a"))
	depose(c, leader)
	c.Run()
	checkFailedAndReelect()

	// Reads waiting for a quorum.
	holdResponses(c)
	reads = []*storetest.Request{leader.Read("a"), leader.Read("a")}
	c.Run()
	reads = append(reads, leader.Read("a"))
	c.Run()
	for _, r := range reads {
		c.MustWait(r, "the network is holding the responses to its round")
	}
	reads = append(reads, leader.Read("a"))
	depose(c, leader)
	c.Run()
	checkFailedAndReelect()

	// Reads waiting for their index to be applied.
	reads = nil
	whileApplying(t, c, leader, 20, func(written int) {
		switch written {
		case 2: // the reads arrive
			c.Logf("all 20 writes are committed; store 1 applies one per turn and has applied up to index %d",
				leader.Applied().Index)
			reads = append(reads, leader.Read("key19"), leader.Read("key19"))
		case 7: // a few turns later, their round is over
			for _, r := range reads {
				c.MustWait(r, "key19 hasn't been applied yet")
			}
			depose(c, leader)
		}
	})
	checkFailedAndReelect()
}

func TestStopFailsPendingReads(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: oneAnswer})
	leader := c.Elect(1)
	holdResponses(c)
	reads := []*storetest.Request{leader.Read("a"), leader.Read("a")}
	c.Run()
	reads = append(reads, leader.Read("a"))
	c.Logf("store 1 receives Stop")
	leader.Deliver(store.Stop{})
	c.Run()
	for _, r := range reads {
		c.Check(r.Answered() && !r.OK(), r.Name+" fails, because the store is stopping", "%s", r)
	}
}

// In each of the three stages, the client cancels the second of three reads. The other two must
// succeed.
func TestCancelledReadIsRemoved(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: oneAnswer, Config: applyOnePerTurn})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	readThreeTimes := func() []*storetest.Request {
		return []*storetest.Request{leader.Read("a"), leader.Read("a"), leader.Read("a")}
	}
	cancelSecond := func(reads []*storetest.Request) {
		t.Helper()
		leader.Cancel(reads[1])
		c.Run()
		checkCancelled(c, reads[1])
		healAndDeliver(c)
		checkValue(c, reads[0], "1")
		checkValue(c, reads[2], "1")
		// Cancelling an already answered read must not produce a second answer.
		leader.Cancel(reads[0])
		leader.Cancel(reads[1])
		c.Run()
	}

	c.Logf("the client cancels a read waiting for its turn")
	cancelSecond(readThreeTimes())

	c.Logf("the client cancels a read waiting for a quorum")
	holdResponses(c)
	reads := readThreeTimes()
	c.Run()
	cancelSecond(reads)

	c.Logf("the client cancels a read waiting for its index to be applied")
	reads = nil
	whileApplying(t, c, leader, 20, func(written int) {
		switch written {
		case 1:
			leader.Read("key19") // an earlier batch
		case 2:
			reads = append(reads, leader.Read("key19"), leader.Read("key19"), leader.Read("key19"))
		case 7: // a few turns later, their round is over
			for _, r := range reads {
				c.MustWait(r, "key19 hasn't been applied yet")
			}
			leader.Cancel(reads[1])
		}
	})
	checkCancelled(c, reads[1])
	checkValue(c, reads[0], "v")
	checkValue(c, reads[2], "v")
}

// Cancelling the only read in a batch must not block later reads.
func TestCancelledBatchDelaysNoRead(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: oneAnswer})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	holdResponses(c)
	alone := leader.Read("a")
	c.Run()
	next := leader.Read("a")
	c.Run()
	leader.Cancel(alone)
	c.Run()
	checkCancelled(c, alone)
	healAndDeliver(c)
	checkValue(c, next, "1")
	next = leader.Read("a")
	c.Run()
	checkValue(c, next, "1")
}

// Responses to rounds from an earlier term don't confirm reads in the current term.
func TestOldResponsesDoNotConfirmReadsOfNextTerm(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: confirmed})
	leader := c.Elect(1)
	holdResponses(c)
	old := leader.Read("a")
	c.Run()
	held := c.Held
	c.Held = nil
	depose(c, leader)
	c.Run()
	checkNotLeader(c, old, 2)

	// Store 1 is the leader again but is cut off from both followers. Then the old responses
	// arrive.
	c.Network = nil
	c.Isolate(c.Store(2))
	c.Elect(1)
	c.Tick(2)
	c.Isolate(c.Store(2), c.Store(3))
	r := leader.Read("a")
	c.Run()
	for i := range held {
		c.Logf("%s  (a held response from an earlier term)", storetest.FormatMessage(&held[i]))
		c.Deliver(held[i])
	}
	c.Run()
	c.MustWait(r, "no follower has confirmed the leader since the read arrived")
	c.Heal()
	c.Tick(2)
	c.Check(r.Answered(), r.Name+" has an answer after the network recovers", "%s", r)
	c.Check(len(c.SentBy(leader, raft.MsgHeartbeat)) > 0, "store 1 sends heartbeats", "none")
}
