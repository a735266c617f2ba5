// Sending snapshots: open engine snapshots, complete and broken streams, and reports to raft.
//
// Unless a test says otherwise, store 1 is the leader and the away variable is store 3, which has
// fallen behind and needs a snapshot. A turn is one iteration of a store's loop. The helpers that
// start these clusters are in rules_test.go.

package stage2cc_test

import (
	"errors"
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// The leader no longer has the follower's next entry, so it sends a snapshot. The follower then has
// the leader's data in all column families, without the keys deleted in the meantime.
func TestLaggingStoreGetsSnapshot(t *testing.T) {
	c, leader, away := laggingCluster(t, logContinues, storetest.Options{})
	sent := recordStreams(c, leader)
	waitUntilEqual(c, leader, away)
	c.Check(away.Get("overwritten") == "after" && away.Get("old") == storetest.NoValue,
		"store 3 has overwritten=after, and no key named old",
		"overwritten=%s, old=%s", away.Get("overwritten"), away.Get("old"))
	c.Check(len(sent.list) == 1, "store 1 sends one snapshot", "%d snapshots", len(sent.list))
	leader.MustPut("new", "1")
	c.Tick(2)
	waitUntilEqual(c, leader, away)
	c.Check(len(sent.list) == 1, "store 1 sends entries after the snapshot, not a second snapshot",
		"%d snapshots", len(sent.list))
	checkNothingLeft(c)
}

// eagerAppend makes raft send on every proposal, so raft may request a snapshot at any time, not
// only when it returns a Ready.
func eagerAppend(cfg *store.Config) { cfg.Raft.EagerAppend = true }

// proposeDuringTurn delivers the held messages and a proposal just before the leader writes the
// data in its next turn. The held messages (see holdResponses) show that store 3 is missing
// entries, so raft requests a snapshot for store 3 while the peer's in-memory applied index is
// ahead of the data engine.
func proposeDuringTurn(c *storetest.Cluster, leader *storetest.Store) {
	c.T.Helper()
	previousHook := c.Before
	done := false
	c.Before = func(s *storetest.Store, e store.Effect) {
		_, writesData := e.(store.WriteData)
		if writesData && s == leader && !done {
			done = true
			c.Logf("before store %d writes its data, it receives the held messages and a proposal:", s.ID)
			c.Network = nil
			c.DeliverHeld()
			s.Put("meanwhile", "1")
			s.HandleInbox()
		}
		previousHook(s, e)
	}
}

// holdResponses holds all messages from store 3 to the leader, so the leader doesn't learn that
// store 3 is missing entries.
func holdResponses(c *storetest.Cluster, leader, away *storetest.Store) {
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.From == storetest.Peer(1, away.ID) && m.To.StoreID == leader.ID {
			return storetest.Hold
		}
		return storetest.Deliver
	}
}

// Raft requests a snapshot in the middle of a turn, while the peer's applied index is ahead of the
// data engine. checkEffects compares the header with the engine snapshot being sent.
func TestSnapshotPositionMatchesItsData(t *testing.T) {
	c, leader, away := laggingCluster(t, headerMatchesData, storetest.Options{Config: eagerAppend})
	sent := recordStreams(c, leader)
	holdResponses(c, leader, away)
	before := leader.Applied()
	proposeDuringTurn(c, leader)
	r := leader.Put("late", "1")
	c.Run()
	c.MustSucceed(r)
	c.Check(len(sent.list) == 1, "store 1 sends one snapshot", "%d snapshots", len(sent.list))
	at := sent.list[0].Header.Position
	c.Check(at == before,
		"the snapshot has the applied position from before the turn's data write: "+storetest.FormatPosition(before),
		"%s", storetest.FormatPosition(at))
	waitUntilEqual(c, leader, away)
	c.Check(away.Get("late") == "1", "store 3 applies the entry after the snapshot: late=1",
		"late=%s", away.Get("late"))
	checkNothingLeft(c)
}

// Raft requests a snapshot in the middle of a turn, while the peer has a membership change in
// memory that isn't in the data engine yet.
func TestSnapshotMembersMatchItsData(t *testing.T) {
	c, leader, away := laggingCluster(t, headerMatchesData, storetest.Options{Extra: 1, Config: eagerAppend})
	sent := recordStreams(c, leader)
	holdResponses(c, leader, away)
	proposeDuringTurn(c, leader)
	r := leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 4))
	c.Run()
	c.MustSucceed(r)
	c.Check(len(sent.list) > 0 && sent.list[0].Header.To.StoreID == away.ID,
		"store 1 sends the first snapshot to store 3",
		"%d snapshots", len(sent.list))
	h := sent.list[0].Header
	c.Check(len(h.Region.Peers) == 3 && len(h.ConfState.Voters) == 3 && len(h.ConfState.Learners) == 0,
		"the header has three peers, three voters and no learner: the membership change comes after the snapshot",
		"%v, %v", h.Region, h.ConfState)
	waitUntilEqual(c, leader, away)
	waitUntilEqual(c, leader, c.Store(4))
	for _, s := range c.Stores {
		c.Check(len(s.View().Region.Peers) == 4, fmt.Sprintf("the region has four peers on store %d", s.ID),
			"%v", s.View().Region)
	}
	checkNothingLeft(c)
}

// A new leader sends a snapshot before it has applied an entry from its own term. Header.Term must
// be the leader's term. The applied position's term is older, so the receiver would ignore a
// snapshot with that term.
func TestSnapshotCarriesLeadersTerm(t *testing.T) {
	c, old, away := laggingCluster(t, headerMatchesData, storetest.Options{})
	next := c.Store(2)
	sent := recordStreams(c, next)
	c.CampaignBehind(old, next)
	waitUntil(c, "store 2 sends a snapshot", func() bool { return len(sent.list) > 0 })
	h := sent.list[0].Header
	c.Check(h.Position.Term < next.View().Term, "store 2 has not yet applied an entry from its own term",
		"the snapshot is at %s", storetest.FormatPosition(h.Position))
	c.Citing(explain.NoRule).Check(h.Term == next.View().Term,
		fmt.Sprintf("the header has the leader's term, %d", next.View().Term),
		"term %d", h.Term)
	c.Heal()
	waitUntilEqual(c, next, away)
	checkNothingLeft(c)
}

// laggingRegions starts a cluster in which store 3 needs a snapshot of every region. limit is the
// number of snapshots a store may send concurrently.
func laggingRegions(t *testing.T, regions, limit int) (c *storetest.Cluster, leader, away *storetest.Store) {
	t.Helper()
	c = newCluster(t, snapshotsAreClosed, storetest.Options{Regions: regions,
		Config: func(cfg *store.Config) { cfg.Limits.MaxSnapshots = limit }})
	leader, away = c.Elect(1), c.Store(3)
	c.Isolate(away)
	for i := range 20 {
		for offset := range regions {
			key := string(rune('a' + offset)) // "a" is in region 1, "b" in region 2, and so on
			leader.MustPut(fmt.Sprint(key, i), fmt.Sprint(key, i))
		}
		c.Tick(1)
	}
	waitUntil(c, "store 1 no longer has the next entry that store 3 needs in any region", func() bool {
		for id := uint64(1); id <= uint64(regions); id++ {
			if leader.LogState(id).Truncated.Index <= away.LogState(id).Last.Index {
				return false
			}
		}
		return true
	})
	c.Heal()
	return c, leader, away
}

// Each open engine snapshot prevents the engine from deleting old data, so their number is limited
// and the other regions wait.
func TestOutgoingSnapshotsAreBounded(t *testing.T) {
	const regions, limit = 5, 2
	c, leader, away := laggingRegions(t, regions, limit)
	leader.HoldJobs = isEffect[store.Stream]

	// Each iteration lets one stream finish. sent holds the ids of the regions whose streams have
	// finished.
	sent := map[uint64]bool{}
	for range 20 {
		c.Tick(4)
		checkRule(c, snapshotsAreClosed, leader.Data.OpenSnapshots <= limit,
			fmt.Sprintf("store 1 has at most %d engine snapshots open", limit),
			"%d", leader.Data.OpenSnapshots)
		held := jobs[store.Stream](leader)
		if len(sent) == 0 {
			c.Check(len(held) == limit, fmt.Sprintf("store 1 sends snapshots of %d regions first", limit),
				"%d streams", len(held))
		}
		if len(held) == 0 {
			break
		}
		sent[held[0].Effect.(store.Stream).Header.RegionID] = true
		held[0].Finish()
	}
	c.Check(len(sent) == regions, fmt.Sprintf("store 1 eventually sends a snapshot of each of the %d regions", regions),
		"of %d regions", len(sent))
	leader.HoldJobs = nil
	waitUntilEqual(c, leader, away)
	checkNothingLeft(c)
}

// The number of failed streams exceeds the limit on open engine snapshots, so a leader that leaked
// snapshots would stop sending. The peer reports each failure to raft. Raft sends another snapshot
// when the follower responds again, and doesn't send entries after a snapshot that never arrived.
func TestFailedStreamIsRepeated(t *testing.T) {
	const limit = 2
	c, leader, away := laggingCluster(t, streamIsReported,
		storetest.Options{Config: func(cfg *store.Config) { cfg.Limits.MaxSnapshots = limit }})
	sent := recordStreams(c, leader)

	// The hook checks that no append to store 3 starts beyond the end of that store's log.
	previousHook := c.Before
	c.Before = func(s *storetest.Store, e store.Effect) {
		if send, ok := e.(store.Send); ok && s == leader && len(sent.list) > 0 {
			for i := range send.Messages {
				m := &send.Messages[i]
				if m.To.StoreID == away.ID && m.Raft.Type == raft.MsgApp {
					c.Check(m.Raft.Index <= away.LogState().Last.Index,
						"store 1 doesn't send entries after a snapshot that did not arrive",
						"%s", storetest.FormatMessage(m))
				}
			}
		}
		previousHook(s, e)
	}

	// Every stream fails.
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.Raft.Type == raft.MsgSnap {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	waitUntil(c, fmt.Sprintf("store 1 sends %d snapshots, all of which fail", 3*limit), func() bool {
		c.Check(leader.Data.OpenSnapshots <= limit, fmt.Sprintf("store 1 has at most %d engine snapshots open", limit),
			"%d", leader.Data.OpenSnapshots)
		return len(sent.list) >= 3*limit
	})
	checkRule(c, snapshotsAreClosed, leader.Data.OpenSnapshots == len(jobs[store.Stream](leader)),
		"store 1 closes the engine snapshots of failed streams",
		"%d engine snapshots are open, %d streams are running",
		leader.Data.OpenSnapshots, len(jobs[store.Stream](leader)))

	// The network recovers.
	c.Before = previousHook
	c.Network = nil
	waitUntilEqual(c, leader, away)
	checkNothingLeft(c)
}

// The snapshot arrives, but the follower's acknowledgement is lost. The end of the stream tells the
// leader that it can resume sending entries.
func TestReceivedSnapshotIsNotSentAgain(t *testing.T) {
	c, leader, away := laggingCluster(t, streamIsReported, storetest.Options{})
	sent := recordStreams(c, leader)
	lost := 0
	c.Network = func(m *replica.Message) storetest.Delivery {
		isAck := m.Raft.Type == raft.MsgAppResp && !m.Raft.Reject && m.From.StoreID == away.ID
		coversSnapshot := len(sent.list) > 0 && m.Raft.Index >= sent.list[0].Header.Position.Index
		if isAck && coversSnapshot && lost == 0 {
			lost++
			return storetest.Drop
		}
		return storetest.Deliver
	}
	waitUntilEqual(c, leader, away)
	c.Check(lost == 1, "store 3 acknowledges the snapshot, and the network drops the message",
		"%d messages dropped", lost)
	leader.MustPut("new", "1")
	c.Tick(4)
	c.Check(len(sent.list) == 1, "store 1 doesn't resend a snapshot that has arrived",
		"%d snapshots", len(sent.list))
	waitUntilEqual(c, leader, away)
	checkNothingLeft(c)
}

// The leader doesn't send entries to a follower while sending it a snapshot. Afterwards, it sends
// all entries after the snapshot's index.
func TestEntriesFollowTheSnapshot(t *testing.T) {
	c, leader, away := laggingCluster(t, streamIsReported, storetest.Options{})
	leader.HoldJobs = isEffect[store.Stream]
	waitUntil(c, "store 1 starts a stream", func() bool { return len(jobs[store.Stream](leader)) > 0 })
	stream := jobs[store.Stream](leader)[0]
	at := stream.Effect.(store.Stream).Header.Position

	// The leader writes while the stream is held.
	c.Sent = nil
	for i := range 3 {
		leader.MustPut(fmt.Sprint("meanwhile", i), "1")
		c.Tick(1)
	}
	for _, m := range c.SentBy(leader, raft.MsgApp) {
		c.Check(m.To.StoreID != away.ID, "store 1 doesn't send entries to store 3 while sending a snapshot",
			"%s", storetest.FormatMessage(&m))
	}

	// The stream ends.
	c.Sent = nil
	stream.Finish()
	leader.HoldJobs = nil
	c.Tick(2)
	for _, m := range c.SentBy(leader, raft.MsgApp) {
		if m.To.StoreID == away.ID {
			c.Check(m.Raft.Index == at.Index && m.Raft.LogTerm == at.Term,
				"the first entries follow the snapshot at "+storetest.FormatPosition(at),
				"%s", storetest.FormatMessage(&m))
			break
		}
	}
	waitUntilEqual(c, leader, away)
	c.Check(away.Get("meanwhile2") == "1", "store 3 applies the entries written in the meantime: meanwhile2=1",
		"meanwhile2=%s", away.Get("meanwhile2"))
	checkNothingLeft(c)
}

// The data engine fails while the peer is creating a snapshot. The store stops with that error and
// closes the engine snapshot.
func TestUnreadableSnapshotIsClosed(t *testing.T) {
	diskErr := errors.New("disk failure")
	for name, inject := range explain.InOrder(map[string]func(e *simstore.Engine){
		"reads":            func(e *simstore.Engine) { e.FailRead = diskErr },
		"engine snapshots": func(e *simstore.Engine) { e.FailSnapshot = diskErr },
	}) {
		c, leader, _ := laggingCluster(t, snapshotsAreClosed, storetest.Options{})
		sent := recordStreams(c, leader)
		leader.MayFail = true
		c.Logf("from now on, %s fail in store 1's data engine", name)
		inject(leader.Data)
		waitUntil(c, "store 1 can't take a snapshot and stops", func() bool { return leader.Stopped })
		c.Check(errors.Is(leader.Err, diskErr), "store 1 stops with the error from its data engine",
			"%s", explain.Mismatch(leader.Err, diskErr))
		c.Check(len(sent.list) == 0, "store 1 doesn't start a stream", "%d streams", len(sent.list))
		c.Check(leader.Data.OpenSnapshots == 0, "store 1 closes the engine snapshot",
			"%d are open", leader.Data.OpenSnapshots)
	}
}

// A leader that is installing a snapshot has no consistent state to send.
func TestInstallingPeerSendsNoSnapshot(t *testing.T) {
	c := newCluster(t, installingServesNothing, storetest.Options{Stores: 5})
	leader := c.Elect(1)
	s := c.Store(3)
	lagging := c.Store(5)
	leader.MustPut("a", "before")
	c.Tick(2)

	// Stores 3 and 5 fall behind. Then only store 3 is reconnected, and it accepts a snapshot.
	c.Isolate(s, lagging)
	putMany(c, leader, 20)
	c.Isolate(lagging)
	install := awaitInstall(c, s)

	// Store 3 is elected during its installation. Then store 5 returns and needs a snapshot from
	// it.
	c.Isolate(lagging, leader)
	next := c.Campaign(s.ID)
	sent := recordStreams(c, next)
	c.Isolate() // ends the isolation
	c.Tick(20)
	c.Check(next.Leads() && next.View().Installing, "store 3 is the leader while installing a snapshot", "%s", next)
	c.Check(len(sent.list) == 0, "store 3 doesn't send a snapshot during its own installation",
		"%d streams", len(sent.list))

	install.Finish()
	waitUntilEqual(c, next, lagging)
	checkNothingLeft(c)
}

// The leader creates a snapshot that it can't send, and must close the engine snapshot. Raft has a
// learner that is not among the region's peers, so the leader knows the learner's store only from
// its peer cache. The cache holds up to eight non-members that have sent a message and evicts the
// oldest. The test forces the learner out of the cache before the leader can send the snapshot.
func TestSnapshotToUnknownPeerIsClosed(t *testing.T) {
	const limit = 2
	c := newCluster(t, snapshotsAreClosed,
		storetest.Options{Config: func(cfg *store.Config) { cfg.Limits.MaxSnapshots = limit }})
	s := c.Store(1)
	rec := replica.Record{Peer: storetest.Peer(1, 1), Region: c.Regions()[0],
		ConfState: raft.ConfState{Voters: []uint64{11, 12, 13}, Learners: []uint64{14}}}
	b := new(engine.Batch)
	replica.PutRecord(b, &rec)
	c.Must("writing a record", s.Data.Write(b, engine.Synced))
	c.Logf("the configuration on store 1 has learner 14, but the region has no such peer")
	s.Restart(storetest.KeepAll)
	leader := c.Elect(1)
	putMany(c, leader, 20)

	learner := region.Peer{ID: 14, StoreID: 2}
	// send delivers a message to the leader.
	send := func(from region.Peer, m raft.Message) {
		m.From = from.ID
		m.To = storetest.Peer(1, 1).ID
		m.Term = leader.View().Term
		c.Deliver(replica.Message{
			RegionID: 1,
			From:     from,
			To:       storetest.Peer(1, 1),
			Epoch:    region.Epoch{ConfVer: 1, Version: 1},
			Raft:     m,
		})
	}

	// The number of iterations exceeds the limit on open engine snapshots.
	for range 3 * limit {
		c.Logf("store 1 receives messages from learner 14, then from eight other peers, which evict 14 from the " +
			"peer cache")
		snapshotsBefore := leader.Data.Snapshots
		// The learner rejects the leader's log back to index 5, so it needs a snapshot.
		send(learner, raft.Message{Type: raft.MsgHeartbeatResp})
		send(learner, raft.Message{Type: raft.MsgAppResp, Index: leader.LogState().Last.Index, Reject: true, Hint: 5})
		for id := range uint64(8) {
			send(region.Peer{ID: 90 + id, StoreID: 2}, raft.Message{Type: raft.MsgAppResp, Index: 1})
		}
		c.Run()
		c.Tick(1)
		c.Citing(explain.NoRule).Check(leader.Data.Snapshots > snapshotsBefore,
			"store 1 takes a snapshot for learner 14",
			"no engine snapshot")
		c.Check(leader.Data.OpenSnapshots == 0, "store 1 closes the engine snapshot, because it can't send it",
			"%d are open", leader.Data.OpenSnapshots)
	}
	checkNothingLeft(c)
}

// Store 2 is elected while its removal is in the log, and remains leader for a while after applying
// the removal. It must not send a snapshot to store 5, which has fallen behind.
func TestRemovedPeerSendsNoSnapshot(t *testing.T) {
	c := newCluster(t, headerMatchesData, storetest.Options{Stores: 5})
	old, away := c.Elect(1), c.Store(5)
	fallBehind(c, old, away)
	c.Tick(3)

	// The removal reaches the followers, but store 1 can't commit it.
	c.Network = storetest.DropTypes(raft.MsgAppResp)
	old.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 2))
	c.Run()

	// Store 2 is elected and commits the removal. It can't transfer leadership because the network
	// drops MsgTimeoutNow.
	c.Isolate(old, away)
	s := c.Campaign(2)
	c.Network = storetest.DropTypes(raft.MsgTimeoutNow)
	c.Tick(2)

	sent := recordStreams(c, s)
	c.Isolate() // ends the isolation
	c.Tick(3)
	c.Check(s.View().Removed, "store 2 applies its own removal", "%s", s)
	c.Check(len(sent.list) == 0, "store 2 doesn't send a snapshot, because its peer was removed",
		"%d streams", len(sent.list))
}
