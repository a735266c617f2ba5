// The new regions' logs, peers and first leaders.
//
// Most tests split region 1 at "g", which creates region 2. Region r's peer on store s has id
// 10*r+s, so peer 24 is region 2's peer on store 4. vote(kind, from, to, term) returns a vote
// request for region 2 from one store to another. The helpers are in rules_test.go.

package stage3bb_test

import (
	"errors"
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// hasRecord reports whether an effect writes a region's record. A record's key is 'r' followed by
// the region id as eight big-endian bytes.
func hasRecord(e store.Effect, regionID byte) bool {
	w, ok := e.(store.WriteData)
	if !ok {
		return false
	}
	for op := range w.Batch.Ops() {
		if op.CF == engine.Meta && op.Key[0] == 'r' && op.Key[8] == regionID {
			return true
		}
	}
	return false
}

// A store can't start if its data contains a region's record (range, epoch and peers) but the
// region's log is missing, because the store may have lost its vote along with the log. The new log
// must therefore be durable before the record is written. The test crashes store 2 right after it
// writes the record: the data disk keeps everything, and the log disk loses unsynced writes.
func TestLogIsDurableBeforeRecord(t *testing.T) {
	c := newCluster(t, ownLog, storetest.Options{})
	leader, s := c.Elect(1), c.Store(2)
	putKeys(leader, "a", "h")
	c.After = func(written *storetest.Store, e store.Effect) {
		if written == s && hasRecord(e, 2) {
			s.CrashDisks(storetest.LoseUnsynced, storetest.KeepAll)
		}
	}
	c.MustSucceed(leader.Split(1, "g"))
	c.Citing(explain.NoRule).Check(!s.Running(), "store 2 writes region 2's record and crashes", "%s", s)
	c.After = nil
	s.Start()
	state := s.LogState(2)
	c.Check(state.Truncated == replica.InitialPosition && state.Hard.Commit == replica.InitialPosition.Index,
		"region 2's log starts after 5/5, which is committed", "it starts after %s, and %d is committed",
		storetest.FormatPosition(state.Truncated), state.Hard.Commit)
	c.Tick(5)
	mustHave(s, `1 ["", "g"), 2 ["g", end)`)
	mustWork(c)
}

// The data engine loses the split in a crash, so the store reapplies it from region 1's log. This
// must not reset region 2's log, because other peers rely on its contents.
func TestNewRegionKeepsItsLogWhenDataIsLost(t *testing.T) {
	c := newCluster(t, ownLog, storetest.Options{})
	leader := c.Elect(1)
	putKeys(leader, "a", "h", "q")
	split(leader, 1, "g", "p")
	putKeys(leader, "i", "j")
	for _, s := range c.Stores {
		before := s.LogState(2)
		s.LoseData()
		c.Run()
		after := s.LogState(2)
		sameVote := after.Hard.Term == before.Hard.Term && after.Hard.Vote == before.Hard.Vote
		kept := after.Last == before.Last && sameVote
		want := fmt.Sprintf(
			"store %d applies the split again, and region 2 still has its log up to %s, term %d and vote %d",
			s.ID, storetest.FormatPosition(before.Last), before.Hard.Term, before.Hard.Vote)
		c.Check(kept, want,
			"up to %s, term %d, vote %d", storetest.FormatPosition(after.Last), after.Hard.Term, after.Hard.Vote)
	}
	c.Tick(60)
	for _, s := range c.Stores {
		mustHave(s, `1 ["", "g"), 2 ["g", "p"), 3 ["p", end)`)
		c.Check(s.Get("j") == "1", fmt.Sprintf("store %d has j=1", s.ID), "j=%s", s.Get("j"))
	}
	mustWork(c)
}

// Store 3 has voted in region 2 but hasn't received any of that region's entries yet. When it
// reapplies the split after a crash, it must keep the vote.
func TestNewRegionKeepsItsVoteWhenDataIsLost(t *testing.T) {
	c := newCluster(t, ownLog, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	c.Network = func(m *replica.Message) storetest.Delivery {
		asksForVote := m.Raft.Type == raft.MsgVote || m.Raft.Type == raft.MsgPreVote
		if m.RegionID == 2 && m.To.StoreID == s.ID && !asksForVote {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	split(leader, 1, "g")
	before := s.LogState(2)
	c.Check(before.Hard.Vote == 21 && before.Last == replica.InitialPosition,
		"store 3 has voted for peer 21 and has no entries for region 2",
		"%s, the log ends at %s", storetest.FormatHard(before.Hard), storetest.FormatPosition(before.Last))
	s.LoseData()
	c.Run()
	after := s.LogState(2).Hard
	c.Check(after.Term == before.Hard.Term && after.Vote == 21,
		"store 3 applies the split again and still has its vote",
		"%s", storetest.FormatHard(after))
}

// earlyPeer returns a cluster in which store 4 (s) has a region 2 peer, without data, before the
// split that creates region 2. The given vote requests for region 2 create that peer. Only then
// does store 4 join region 1, because it would refuse those requests if its region 1 already
// covered region 2's keys. After that, the network drops all of region 2's messages.
func earlyPeer(t *testing.T, requests ...replica.Message) (c *storetest.Cluster, leader, s *storetest.Store) {
	t.Helper()
	c = newCluster(t, ownLog, storetest.Options{Extra: 1})
	leader, s = c.Elect(1), c.Store(4)
	putKeys(leader, "a", "h")
	for _, m := range requests {
		c.Logf("%s", storetest.FormatMessage(&m))
		c.Deliver(m)
		c.Run()
	}
	c.Check(s.Core.Stats().Peers == 1, "store 4 has a peer of region 2", "%d peers", s.Core.Stats().Peers)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, 4)))
	c.Tick(5)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 2 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	return c, leader, s
}

// Store 4 votes in region 2 before applying the split. Afterwards, it must still have the same term
// and vote, and must reject another candidate in that term.
func TestSplitKeepsVoteOfPeerWithoutData(t *testing.T) {
	for _, restarts := range []bool{false, true} { // after a restart, only the log has the vote
		testVoteOfPeerWithoutData(t, restarts)
	}
}

func testVoteOfPeerWithoutData(t *testing.T, restarts bool) {
	t.Helper()
	c, leader, s := earlyPeer(t, vote(raft.MsgVote, 1, 4, 9))
	if restarts {
		s.Restart(storetest.LoseUnsynced)
		c.Tick(3)
	}
	c.Before = func(s *storetest.Store, e store.Effect) {
		if p, ok := e.(store.Publish); ok && s.ID == 4 {
			for _, v := range p.Views {
				c.Citing(ownLog).Check(v.Region.ID != 2 || v.Term >= 9,
					"the published term of region 2 is at least 9", "it is %d", v.Term)
			}
		}
	}

	split(leader, 1, "g")
	hard := s.LogState(2).Hard
	c.Check(hard.Term == 9 && hard.Vote == 21, "store 4 has voted for peer 21 in term 9", "%s",
		storetest.FormatHard(hard))
	mustHave(s, `1 ["", "g"), 2 ["g", end)`)
	c.Check(s.Core.Stats().Peers == 2, "store 4 has one peer of region 1 and one of region 2", "%d peers",
		s.Core.Stats().Peers)

	m := vote(raft.MsgVote, 2, 4, 9)
	c.Logf("%s", storetest.FormatMessage(&m))
	c.Deliver(m)
	c.Run()
	all := answers(s)
	c.Check(len(all) > 0 && all[len(all)-1].Raft.Reject, "it rejects peer 22 in the same term", "%d answers", len(all))
}

// splitBehind splits region 1 at g. Store s has the entry, but the network holds back the message
// that carries the new commit index.
func splitBehind(leader, s *storetest.Store) {
	c := leader.Cluster
	c.T.Helper()
	request := leader.Split(1, "g")
	network := c.Network
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 1 && m.To.StoreID == s.ID && request.Answered() {
			return storetest.Hold
		}
		return network(m)
	}
	c.MustSucceed(request)
	c.Check(published(s) == `1 ["", end)`,
		fmt.Sprintf("store %d has the entry but doesn't know that it is committed", s.ID), "%s", published(s))
	c.Network = network
}

// Store 4 votes and applies the split in the same turn (one iteration of its loop). At that point
// the vote exists only in memory, and it must not be lost.
func TestSplitKeepsVoteOfTheSameTurn(t *testing.T) {
	c, leader, s := earlyPeer(t, vote(raft.MsgVote, 1, 4, 9))
	splitBehind(leader, s)
	m := vote(raft.MsgVote, 2, 4, 10)
	c.DeliverHeld()
	c.Logf("%s", storetest.FormatMessage(&m))
	c.Deliver(m)
	c.Run()
	mustHave(s, `1 ["", "g"), 2 ["g", end)`)
	hard := s.LogState(2).Hard
	c.Check(hard.Term == 10 && hard.Vote == 22, "store 4 has voted for peer 22 in term 10", "%s",
		storetest.FormatHard(hard))
}

// Before store 4 applies the split, region 2 replaces peer 24 on that store with peer 99 and then
// removes peer 99 too. The split entry still names peer 24, but the split must not recreate that
// peer.
//
// The store removes a destroyed peer's log in the turn after a sync. If sameTurn is set, store 4
// applies the split in the turn that removes peer 99's log. Otherwise, it does so in an earlier
// turn.
func TestPeerRemovedBeforeSplitDoesNotReturn(t *testing.T) {
	forPeer99 := vote(raft.MsgVote, 1, 4, 9)
	forPeer99.To.ID = 99
	forPeer99.Raft.To = 99
	forPeer99.Epoch = region.Epoch{ConfVer: 3, Version: 2}
	for _, sameTurn := range []bool{false, true} {
		// The first request creates peer 24, the second destroys it, and the third creates peer 99.
		c, leader, s := earlyPeer(t, vote(raft.MsgVote, 1, 4, 9), forPeer99, forPeer99)
		c.Rule = sameStores

		// According to the scheduler, region 2 has no peer on store 4, so peer 99 is destroyed too.
		s.Deliver(store.CurrentRegion{Region: region.Region{
			ID:    2,
			Epoch: region.Epoch{ConfVer: 5, Version: 2},
			Peers: []region.Peer{{ID: 21, StoreID: 1}},
		}})
		s.HoldJobs = simstore.Is[store.SyncData]
		c.Run()
		c.Check(s.Core.Stats().Peers == 1,
			"store 4 has destroyed peers 24 and 99 of region 2 and has one peer of region 1", "%d peers",
			s.Core.Stats().Peers)

		if sameTurn {
			splitBehind(leader, s)
			c.DeliverHeld()
		} else {
			split(leader, 1, "g")
		}
		for _, j := range s.Jobs {
			j.Finish()
		}
		s.HoldJobs = nil
		c.Tick(3)
		c.Check(published(s) == `1 ["", "g")` && s.Get("h") == storetest.NoValue,
			`store 4 has region 1 ["", "g") only, and no data of region 2`,
			"regions %s, h=%s", published(s), s.Get("h"))

		s.Restart(storetest.LoseUnsynced)
		c.Tick(3)
		c.Check(published(s) == `1 ["", "g")`, "the same after a restart", "%s", published(s))
	}
}

// No correct leader proposes a split into an existing region. Replacing that region would lose its
// data.
func TestSplitIntoExistingRegionStopsStore(t *testing.T) {
	c := newCluster(t, ownLog, storetest.Options{Regions: 2})
	leader, s := c.Elect(1), c.Store(2)
	putKeys(leader, "a", "b")
	c.Tick(1)
	c.Network = storetest.DropAll
	s.MayFail = true
	c.Logf("region 1's log has a split into region 2, which already exists")
	appendTo(s, splitEntry(c, firstEpoch, command.NewRegion{ID: 2, Start: []byte("ag"), PeerIDs: []uint64{91, 92, 93}}))
	c.Check(s.Stopped && errors.Is(s.Err, store.ErrCorrupt), "store 2 stops with store.ErrCorrupt",
		"stopped: %t, error: %v", s.Stopped, s.Err)
	c.Check(s.Get("b") == "1", "region 2 keeps its data: b=1", "b=%s", s.Get("b"))
}

// The store that leads the old region campaigns in the new regions immediately, and no other store
// does. No time passes after the split, so an election timeout can't help.
func TestNewRegionsHaveLeadersAtOnce(t *testing.T) {
	for _, mode := range []raft.ReadMode{raft.ReadQuorum, raft.ReadLease} {
		c := newCluster(t, leadsAtOnce, storetest.Options{Config: func(cfg *store.Config) { cfg.Raft.ReadMode = mode }})
		leader := c.Elect(2)
		c.MustSucceed(leader.Split(1, "g", "p"))
		for _, id := range []uint64{2, 3} {
			c.Check(leader.Leads(id), fmt.Sprintf("store 2, which leads region 1, leads region %d without a tick", id),
				"%s", c)
		}
		for _, s := range c.Others(leader) {
			for _, m := range c.SentBy(s, raft.MsgVote, raft.MsgPreVote) {
				c.Check(m.RegionID == 1, "no other store campaigns in a new region", "%s", storetest.FormatMessage(&m))
			}
		}
	}
}

// withLateFollowers returns a cluster whose followers don't yet know that a split is committed. The
// new region's first candidate, on store 1, has requested their pre-votes.
func withLateFollowers(t *testing.T) *storetest.Cluster {
	t.Helper()
	c := newCluster(t, leadsAtOnce, storetest.Options{})
	leader := c.Elect(1)
	request := leader.Split(1, "g")
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 1 && m.Raft.Type == raft.MsgApp && request.Answered() {
			return storetest.Hold
		}
		return storetest.Deliver
	}
	c.MustSucceed(request)
	for _, s := range c.Others(leader) {
		c.Check(s.Core.Stats().Refused[replica.SplitPending] > 0,
			fmt.Sprintf("store %d has refused the vote request: its split is pending", s.ID),
			"%s", s)
	}
	c.Check(!leader.Leads(2), "region 2 has no leader yet", "%s", leader)
	return c
}

// No time passes, so the candidate doesn't retry. In the second cluster, store 2 applies the split
// first and grants the pre-vote. Its vote is lost, so the candidate needs a vote from store 3,
// whose split is still pending when the request arrives.
func TestEarlyVoteRequestsAreAnswered(t *testing.T) {
	c := withLateFollowers(t)
	c.Heal()
	c.DeliverHeld()
	c.Run()
	c.Check(c.Store(1).Leads(2), "once the others have applied the split, region 2 has a leader without a tick",
		"%s", c)

	c = withLateFollowers(t)
	c.Network = func(m *replica.Message) storetest.Delivery {
		switch {
		case m.RegionID == 1 && m.To.StoreID == 3:
			return storetest.Hold
		case m.Raft.Type == raft.MsgVoteResp && m.From.StoreID == 2:
			return storetest.Drop
		}
		return storetest.Deliver
	}
	for _, m := range c.Held {
		if m.To.StoreID == 2 {
			c.Deliver(m)
		}
	}
	c.Run()
	c.Check(!c.Store(1).Leads(2), "region 2 has no leader yet", "%s", c)
	c.Heal()
	c.DeliverHeld()
	c.Run()
	c.Check(c.Store(1).Leads(2), "once store 3 has applied the split too, region 2 has a leader without a tick",
		"%s", c)
}

// A store keeps the 16 newest vote requests for regions whose split it hasn't applied yet, and
// answers them after the split. Here, store 3 is lagging and receives one request for region 2
// among messages for made-up regions.
func TestNewestVoteRequestsAreKept(t *testing.T) {
	request := vote(raft.MsgVote, 2, 3, 9)
	// many returns one message for each of n made-up regions, with ids starting at 50.
	many := func(n int, kind raft.MessageType) (list []replica.Message) {
		for i := range n {
			m := vote(kind, 2, 3, 9)
			m.RegionID = 50 + uint64(i)
			list = append(list, m)
		}
		return list
	}
	for _, tt := range []struct {
		name          string
		before, after []replica.Message // what arrives before and after the request for region 2
		kept          bool              // whether store 3 eventually answers that request
	}{
		{"alone", nil, nil, true},
		{"after 100 requests for other regions", many(100, raft.MsgVote), nil, true},
		{"before 15 requests for other regions", nil, many(15, raft.MsgVote), true},
		{"before 16 requests for other regions", nil, many(16, raft.MsgVote), false},
		{"before 100 heartbeats for other regions", nil, many(100, raft.MsgHeartbeat), true},
	} {
		c := newCluster(t, leadsAtOnce, storetest.Options{})
		leader, s := c.Elect(1), c.Store(3)
		c.Tick(1)

		// Store 3 receives no region 1 messages for now, and region 2's real messages are dropped.
		c.Network = func(m *replica.Message) storetest.Delivery {
			switch {
			case m.RegionID != 1:
				return storetest.Drop
			case m.To.StoreID == 3:
				return storetest.Hold
			}
			return storetest.Deliver
		}
		c.MustSucceed(leader.Split(1, "g"))
		c.Logf("store 3 receives a vote request for region 2 %s", tt.name)
		for _, list := range [][]replica.Message{tt.before, {request}, tt.after} {
			for _, m := range list {
				c.Deliver(m)
			}
		}
		c.Run()
		c.Check(len(answers(s)) == 0 && s.Core.Stats().Peers == 1, "store 3 can't respond before the split", "%s", s)

		// Store 3 receives the split.
		c.Network = only(2, s, storetest.Drop)
		c.DeliverHeld()
		c.Run()
		what := "the request is lost: 16 newer ones are kept"
		if tt.kept {
			what = "it responds to the request once it has applied the split"
		}
		answered := len(answers(s)) > 0
		c.Check(answered == tt.kept, what, "%d answers", len(answers(s)))
	}
}

// Store 4 destroys peer 24 before applying the split that would create it. The tombstone, which
// records the destroyed peer, has an id of exactly 24 and must prevent the split from creating the
// peer.
func TestSplitDoesNotRestoreTheLastRemovedPeer(t *testing.T) {
	c, leader, s := earlyPeer(t, vote(raft.MsgVote, 1, 4, 9))
	c.Rule = sameStores
	c.Logf("the scheduler tells store 4 that region 2 has removed peer 24")
	s.Deliver(store.CurrentRegion{Region: region.Region{ID: 2, Epoch: region.Epoch{ConfVer: 5, Version: 2},
		Peers: []region.Peer{{ID: 21, StoreID: 1}}}})
	c.Run()
	split(leader, 1, "g")
	c.Tick(3)
	c.Check(published(s) == `1 ["", "g")`,
		`store 4 has region 1 ["", "g") only, because peer 24 has a tombstone`, "regions %s", published(s))
	replaysDespiteLaterRemoval(t)
}

// replaysDespiteLaterRemoval checks that only a removal in the log counts. The new region's peer
// was running before the crash, so replaying the split must bring it back.
func replaysDespiteLaterRemoval(t *testing.T) {
	c := newCluster(t, sameStores, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	s.HoldJobs = simstore.Is[store.SyncData]
	split(leader, 1, "g")
	c.Tick(1)
	c.Network = storetest.DropAll

	s.LoseData()
	c.Logf("the scheduler reports that region 1 has since removed peer 13; at the split, isMember is still true")
	later := region.Epoch{ConfVer: 9, Version: 2}
	remaining := []region.Peer{storetest.Peer(1, 1)}
	s.Deliver(store.CurrentRegion{Region: region.Region{ID: 1, Epoch: later, Peers: remaining}})
	c.Tick(1)
	c.Check(published(s) == `2 ["g", end)`, `store 3 has region 2 ["g", end) only`, "regions %s", published(s))
}

var errDisk = errors.New("disk failure")

// failingLog is a log whose State method fails for region 2. If ifExists is set, State fails once
// region 2's log exists. Otherwise, it fails as long as that log doesn't exist.
type failingLog struct {
	raftlog.Log
	ifExists bool
}

func (l failingLog) State(regionID uint64) (raftlog.State, bool, error) {
	state, exists, err := l.Log.State(regionID)
	if regionID == 2 && exists == l.ifExists {
		return raftlog.State{}, false, errDisk
	}
	return state, exists, err
}

func TestLogErrorDuringSplitStopsStore(t *testing.T) {
	for _, tt := range []struct {
		when      string
		logExists bool
	}{
		{when: "its log is created", logExists: false},
		{when: "its peer is opened", logExists: true},
	} {
		c := newCluster(t, ownLog, storetest.Options{
			Stores: 1,
			Config: func(cfg *store.Config) { cfg.Log = failingLog{Log: cfg.Log, ifExists: tt.logExists} },
		})
		s := c.Elect(1)
		s.MayFail = true
		c.Logf("Log.State fails for region 2 when %s", tt.when)
		s.Split(1, "g")
		c.Run()
		c.Check(errors.Is(s.Err, errDisk), "store 1 stops with the error from the log", "%s",
			explain.Mismatch(s.Err, errDisk))
	}
}
