// Turns on whole stores: syncs, the order of effects, and the next turn.
//
// A turn is one iteration of a store's loop: the store handles its inbox and then carries out the
// effects for all its regions, such as WriteLog, Send, WriteData, Answer and Publish. The c.Before
// and c.After hooks see each effect. Every log starts after index 5, so the first leader's empty
// entry is 6 and the first put is 7.

package stage2ba_test

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// costs counts each store's log writes and syncs since measure was called.
type costs struct {
	c         *storetest.Cluster
	logWrites map[uint64]int // by store id, like the two maps below
	logSyncs  map[uint64]int // the totals when measure was called
	dataSyncs map[uint64]int // the totals when measure was called
}

// measure starts counting. It replaces the c.After hook.
func measure(c *storetest.Cluster) *costs {
	m := &costs{c: c, logWrites: map[uint64]int{}, logSyncs: map[uint64]int{}, dataSyncs: map[uint64]int{}}
	for _, s := range c.Stores {
		m.logSyncs[s.ID] = s.LogSyncs()
		m.dataSyncs[s.ID] = s.DataSyncs()
	}
	c.After = func(s *storetest.Store, e store.Effect) {
		if _, ok := e.(store.WriteLog); ok {
			m.logWrites[s.ID]++
		}
	}
	return m
}

// checkSyncs ends the test unless each store has synced its log want times and has not synced its
// data.
func (m *costs) checkSyncs(want int, why string) {
	m.c.T.Helper()
	for _, s := range m.c.Stores {
		got := s.LogSyncs() - m.logSyncs[s.ID]
		m.c.Check(got == want, fmt.Sprintf("log syncs on store %d: %d. %s", s.ID, want, why), "%d", got)
		got = s.DataSyncs() - m.dataSyncs[s.ID]
		m.c.Check(got == 0, fmt.Sprintf("data syncs on store %d: 0. The log is the redo log for the data", s.ID),
			"%d", got)
	}
}

func TestPutCostsOneSync(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: counted})
	leader := c.Elect(1)
	c.Tick(2)
	m := measure(c)
	leader.MustPut("a", "1")
	m.checkSyncs(1, "The entry needs one")
	c.Tick(2)
	m.checkSyncs(1, "The entry needs one, and the new commit index needs none")

	m = measure(c)
	for i := range 10 {
		leader.Put("a", fmt.Sprint(i))
	}
	c.Run()
	c.Tick(2)
	m.checkSyncs(1, "Ten writes that arrive together share one")

	m = measure(c)
	c.Tick(30)
	m.checkSyncs(0, "Heartbeats need none")
	c.Citing(explain.NoRule).Check(len(m.logWrites) == 0, "heartbeats cause no log writes", "log writes by store: %v",
		m.logWrites)
}

func TestOneSyncForAllRegions(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: counted, Regions: 5})
	leader := c.Elect(1)
	c.Tick(2)
	m := measure(c)
	var all []*storetest.Request
	for _, key := range []string{"a", "b", "c", "d", "e"} {
		all = append(all, leader.Put(key, "1"))
	}
	c.MustSucceed(all...)
	m.checkSyncs(1, "The entries from all five regions share one")
	c.Tick(2)
	m.checkSyncs(1, "The entries from all five regions share one")
}

// In a single turn on store 2, region 1 has an entry to acknowledge, which is a promise and needs a
// sync. Region 2 has only a new commit index, which doesn't need one. Whatever order the messages
// arrive in, the turn's one log write is synced.
func TestOnePromiseSyncsTheWholeTurn(t *testing.T) {
	for _, promiseFirst := range []bool{true, false} {
		c := storetest.New(t, storetest.Options{Rule: counted, Regions: 2})
		leader := c.Elect(1)
		c.Tick(2)
		leader.MustPut("b", "1") // the followers don't yet know that it is committed
		c.Network = func(*replica.Message) storetest.Delivery { return storetest.Hold }
		leader.Put("a", "1") // region 1 sends an append
		c.Tick(1)            // the heartbeat for region 2, which holds "b", carries the commit index
		needsPromise := func(m *replica.Message) bool { return m.RegionID == 1 && m.Raft.Type == raft.MsgApp }

		// Store 2 receives the messages that need a promise either before or after the others.
		var first, second []replica.Message
		for _, m := range c.Held {
			switch {
			case m.To.StoreID != 2:
				// The message is lost.
			case needsPromise(&m) == promiseFirst:
				first = append(first, m)
			default:
				second = append(second, m)
			}
		}
		c.Held = append(first, second...)
		c.Heal()
		c.DeliverHeld()

		s := c.Store(2)
		s.Turn()
		var writes []engine.Durability
		for _, e := range s.Effects {
			if w, ok := e.(store.WriteLog); ok {
				writes = append(writes, w.Durability)
			}
		}
		c.Check(len(writes) == 1, "store 2 writes the log once in its next turn", "%d writes", len(writes))
		c.Check(writes[0] == engine.Synced, "store 2's next write is Synced, because one of its regions needs a sync",
			"the write is Buffered")
		s.FinishTurn()
		c.Run()
	}
}

// If only the commit index has changed, it is written without a sync.
func TestCommitIndexAloneIsNotSynced(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: counted})
	leader := c.Elect(1)
	c.Tick(2)
	before := map[*storetest.Store]raftlog.State{} // the state of each log before the current effect
	commits := map[*storetest.Store]int{}          // the number of writes that changed only the commit index
	c.Before = func(s *storetest.Store, _ store.Effect) { before[s] = s.LogState() }
	c.After = func(s *storetest.Store, e store.Effect) {
		w, ok := e.(store.WriteLog)
		if !ok {
			return
		}
		was, is := before[s], s.LogState()
		withNewCommit := was
		withNewCommit.Hard.Commit = is.Hard.Commit
		onlyCommitChanged := is != was && is == withNewCommit
		if !onlyCommitChanged {
			return
		}
		commits[s]++
		c.Check(w.Durability == engine.Buffered, "a new commit index alone is written Buffered",
			"store %d writes it Synced", s.ID)
	}
	leader.MustPut("a", "1")
	c.Tick(2)
	for _, s := range c.Stores {
		c.Check(s.LogState().Hard.Commit == 7 && commits[s] > 0,
			fmt.Sprintf("store %d writes commit index 7 in a separate write", s.ID),
			"%d such writes; the log has %s", commits[s], storetest.FormatHard(s.LogState().Hard))
	}
}

// A store must write a put's data before it answers the client. It must also write the data before
// it publishes the new applied index in a view, which is a copy of a peer's state for readers
// outside the loop.
func TestAnswersAndViewsFollowDataWrites(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: ordered, Regions: 2})
	leader := c.Elect(1)
	values := map[uint64]string{} // by request id: the value that the request writes to "a"
	c.Before = func(s *storetest.Store, e store.Effect) {
		switch e := e.(type) {
		case store.Answer:
			for _, a := range e.Answers {
				// The values are increasing single digits, so a lower value is older.
				if a.Err == nil && s.Get("a") < values[a.ID] {
					c.Fail("the data engine has a="+values[a.ID]+" before that write is acknowledged",
						"a=%s", s.Get("a"))
				}
			}
		case store.Publish:
			for _, v := range e.Views {
				applied := s.Applied(v.Region.ID)
				c.Check(applied.Index >= v.Applied.Index,
					fmt.Sprintf("the data engine has applied entry %d before a view says so", v.Applied.Index),
					"it has applied up to %d", applied.Index)
			}
		}
	}
	for i := range 5 {
		value := fmt.Sprint(i)
		r := leader.Put("a", value)
		values[r.ID] = value
		c.MustSucceed(r, leader.Put("b", value))
	}
	c.Tick(2)
}

// A turn may apply more data than fits in one engine batch.
func TestAllDataOfATurnIsWritten(t *testing.T) {
	c := storetest.New(t, storetest.Options{
		Rule:   explain.NoRule,
		Config: func(cfg *store.Config) { cfg.Raft.MaxApplyBytes = 64 << 20 },
	})
	c.Network = storetest.DropAll
	s := c.Store(2)
	list := []raft.Entry{{Index: 6, Term: 6}}
	value := string(make([]byte, 6<<20))
	for i, key := range []string{"a", "b", "c", "d"} {
		list = append(list, storetest.PutEntry(7+uint64(i), 6, key, value))
	}
	c.Deliver(storetest.Message(1, 2, appendOf(6, 5, 5, 10, list...))) // appends and commits 6 to 10
	c.Run()
	for _, key := range []string{"a", "b", "c", "d"} {
		c.Check(len(s.Get(key)) == 6<<20, "store 2 has a 6 MiB value for each of the keys a, b, c and d",
			"%s has %d bytes", key, len(s.Get(key)))
	}
}

// After TimeoutNow, another peer can become leader immediately, so before the old leader sends it,
// the readers on its store must learn that its lease has ended.
func TestLeaseIsRevokedBeforeMessagesAreSent(t *testing.T) {
	c := storetest.New(t, storetest.Options{
		Rule:   ordered,
		Config: func(cfg *store.Config) { cfg.Raft.ReadMode = raft.ReadLease },
	})
	leader := c.Elect(1)
	c.Tick(2)
	c.Check(leader.View().LeaseUntil > 0, "the leader has a lease when its followers respond", "%s", leader)
	sent := false
	c.Before = func(s *storetest.Store, e store.Effect) {
		send, ok := e.(store.Send)
		if !ok || s != leader {
			return
		}
		for i := range send.Messages {
			if m := &send.Messages[i]; m.Raft.Type == raft.MsgTimeoutNow {
				sent = true
				c.Check(s.View().LeaseUntil == 0,
					"store 1 publishes the end of its lease before it sends TimeoutNow",
					"its view has a lease until %v", s.View().LeaseUntil)
			}
		}
	}
	c.MustSucceed(leader.TransferLeader(c.Store(2)))
	c.Tick(1)
	c.Check(sent, "store 1 sends TimeoutNow to store 2", "it does not")
}

// The next turn continues the work without a tick. For example, a single store writes an entry in
// one turn and applies it in the next.
func TestNextTurnContinuesWithoutTick(t *testing.T) {
	for _, stores := range []int{1, 3} {
		for _, regions := range []int{1, 4} {
			c := storetest.New(t, storetest.Options{Rule: concluded, Stores: stores, Regions: regions})
			leader := c.Elect(1)
			for i := range 8 {
				key := string(rune('a' + i%regions)) // "a" is in region 1, "b" in region 2, and so on
				leader.MustPut(key, fmt.Sprint(i))   // doesn't advance time
			}
		}
	}
}

// Raft accepts a membership change only when it knows that the previous one has been applied.
func TestMembershipChangesFollowEachOther(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: concluded, Extra: 2})
	leader := c.Elect(1)
	for _, id := range []uint64{4, 5} {
		r := leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, id))
		c.Tick(3)
		c.MustSucceed(r)
	}
}

// None of a turn's effects are repeated in the next turn.
func TestEffectsAreCarriedOutOnce(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: concluded})
	leader := c.Elect(1)
	c.Tick(2)
	c.Sent = nil
	m := measure(c)
	written := map[string]bool{}
	c.Before = func(s *storetest.Store, e store.Effect) {
		if w, ok := e.(store.WriteData); ok {
			batch := fmt.Sprintf("store %d writes %s", s.ID, storetest.FormatBatch(w.Batch))
			c.Check(!written[batch], "each batch is written once", "%s again", batch)
			written[batch] = true
		}
	}
	for _, key := range []string{"a", "b", "c"} {
		leader.MustPut(key, "1")
	}
	for id, n := range explain.InOrder(m.logWrites) {
		c.Check(n <= 6, "at most two log writes per put: one for its entry and one for the commit index",
			"store %d writes its log %d times for 3 puts", id, n)
	}

	seen := map[string]bool{}
	for i := range c.Sent {
		if m := &c.Sent[i]; len(m.Raft.Entries) > 0 {
			text := storetest.FormatMessage(m)
			c.Citing(explain.NoRule).Check(!seen[text],
				"each append is sent once, because the network doesn't lose any",
				"sent again: %s", text)
			seen[text] = true
		}
	}

	steps := c.Steps()
	c.Run()
	c.Check(c.Steps() == steps, "idle stores do nothing", "%d steps", c.Steps()-steps)
}

func TestMessagesNamePeersAndEpoch(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: addressed, Regions: 2, Extra: 1})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	leader.MustPut("b", "1")
	c.Tick(2)

	// check verifies the peers and epoch of every message in c.Sent. confVer is the expected
	// ConfVer of region 1.
	check := func(confVer uint64) {
		t.Helper()
		for i := range c.Sent {
			m := &c.Sent[i]
			epoch := c.Regions()[m.RegionID-1].Epoch
			if m.RegionID == 1 {
				epoch.ConfVer = confVer
			}
			from := storetest.Peer(m.RegionID, m.From.StoreID)
			to := storetest.Peer(m.RegionID, m.To.StoreID)
			rightPeers := m.From == from && m.To == to && m.Raft.From == from.ID && m.Raft.To == to.ID
			if !rightPeers || m.Epoch != epoch {
				c.Fail(fmt.Sprintf("a message from peer %v to peer %v with epoch %v", from, to, epoch),
					"from peer %v to peer %v with epoch %v: %s", m.From, m.To, m.Epoch, storetest.FormatMessage(m))
			}
		}
		c.Check(len(c.SentBy(leader)) > 0, "store 1 sends messages", "it sends none")
	}
	check(1)

	// Adding a peer increases region 1's ConfVer, and later messages must carry the new epoch.
	r := leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, 4))
	c.Tick(5)
	c.MustSucceed(r)
	c.Citing(explain.NoRule).Check(len(c.SentBy(leader, raft.MsgSnap)) == 0, "the snapshot is streamed",
		"it is sent as a message")
	c.Check(c.Store(4).Get("a") == "1", "the new peer on store 4 receives a snapshot with a=1",
		"a=%s", c.Store(4).Get("a"))
	c.Sent = nil
	leader.MustPut("a", "2")
	c.Tick(1)
	check(2)
	c.Check(len(c.SentBy(leader, raft.MsgHeartbeat, raft.MsgApp)) > 0, "store 1 sends appends or heartbeats",
		"it sends none")
}

// A peer looks up the recipient's store in its peer cache, which holds only a few non-members. Here
// twelve non-members send requests in one turn. By the time the turn builds the responses, the
// cache has already evicted the first senders.
func TestMessageToUnknownPeerIsDropped(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: addressed})
	c.Network = storetest.DropAll
	c.Logf("in one turn, store 2 receives pre-vote requests from peers 90 to 101, more than its peer cache holds")
	for id := range uint64(12) {
		m := storetest.Message(3, 2, raft.Message{Type: raft.MsgPreVote, Term: 6, Index: 5, LogTerm: 5})
		m.From.ID, m.Raft.From = 90+id, 90+id
		c.Deliver(m)
	}
	c.Run()
	c.Check(len(c.Sent) > 0, "store 2 responds to the peers in its cache", "it sends nothing")
	for _, m := range c.Sent {
		c.Check(m.To.StoreID == 3, "a message is dropped if its recipient isn't in the peer cache",
			"the message for peer %d is sent to store %d", m.Raft.To, m.To.StoreID)
	}
}

func TestWritesAreCounted(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: counted, Stores: 1})
	effects := map[string]uint64{}
	c.After = func(_ *storetest.Store, e store.Effect) { effects[simstore.Name(e)]++ }
	s := c.Elect(1)
	s.MustPut("a", "1")
	stats := s.Core.Stats()
	c.Check(stats.LogWrites == effects["WriteLog"],
		fmt.Sprintf("stats.LogWrites is %d, one for each WriteLog", effects["WriteLog"]),
		"%d", stats.LogWrites)
	c.Check(stats.DataWrites == effects["WriteData"],
		fmt.Sprintf("stats.DataWrites is %d, one for each WriteData", effects["WriteData"]),
		"%d", stats.DataWrites)
}

func TestDestroyedPeerIsForgotten(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: concluded})
	leader := c.Elect(1)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3)))
	removals := 0 // the number of log writes that leave the store with no regions
	c.After = func(s *storetest.Store, e store.Effect) {
		if ids, _ := s.Log.Regions(); len(ids) == 0 && simstore.Is[store.WriteLog](e) {
			removals++
			c.Check(removals == 1, "store 3 forgets its destroyed peer after the turn that removes the log",
				"it removes the log again")
		}
	}
	c.Tick(60)
	c.Check(removals == 1, "store 3 destroys its peer and removes the log", "%s", c.Store(3))
}
