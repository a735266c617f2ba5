// Region splits: what all stores agree on, what a crash may interrupt, and what may happen between
// stores in the meantime.

package store_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// putAlphabet writes the keys a to z.
func putAlphabet(s *storetest.Store) {
	s.Cluster.T.Helper()
	for key := 'a'; key <= 'z'; key++ {
		s.MustPut(string(key), "1")
	}
}

// ranges returns the published range of each of the store's regions.
func ranges(s *storetest.Store) map[uint64]string {
	all := map[uint64]string{}
	for id, v := range s.Views {
		if !v.Removed {
			all[id] = v.Region.Range.String()
		}
	}
	return all
}

func TestSplitCreatesRegionsOnAllStores(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	putAlphabet(leader)
	c.MustSucceed(leader.Split(1, "g", "p"))
	for _, s := range c.Stores {
		assert.Equal(t, map[uint64]string{1: `["", "g")`, 2: `["g", "p")`, 3: `["p", end)`}, ranges(s))
		assert.Equal(t, leader.Pairs(), s.Pairs())
		for id := range uint64(3) {
			v := s.View(id + 1)
			assert.Equal(t, region.Epoch{ConfVer: 1, Version: 3}, v.Region.Epoch)
			assert.Equal(t, storetest.Peer(id+1, s.ID), v.Peer)
		}
	}
	for _, key := range []string{"a", "g", "p"} {
		leader.MustPut(key, "2")
	}
	c.Tick(2)
	assert.Equal(t, "2", c.Store(3).Get("p"))
}

func TestBadSplitsAreRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 3})
	leader := c.Elect(1)
	// The test splits region 2, which has range ["b", "c") and peers 21, 22 and 23. The helper
	// below describes a new region: its id, first key, and peer ids.
	one := func(id uint64, start string, peers ...uint64) command.NewRegion {
		return command.NewRegion{ID: id, Start: []byte(start), PeerIDs: peers}
	}
	last := leader.LogState(2).Last
	for name, regions := range map[string][]command.NewRegion{
		"no key":                        nil,
		"the start of the region":       {one(9, "b", 91, 92, 93)},
		"a key before the region":       {one(9, "a", 91, 92, 93)},
		"the end of the region":         {one(9, "c", 91, 92, 93)},
		"keys out of order":             {one(8, "bb", 81, 82, 83), one(9, "ba", 91, 92, 93)},
		"the same key twice":            {one(8, "bb", 81, 82, 83), one(9, "bb", 91, 92, 93)},
		"region 0":                      {one(0, "bb", 91, 92, 93)},
		"the id of the region":          {one(2, "bb", 91, 92, 93)},
		"the id of another region":      {one(3, "bb", 91, 92, 93)},
		"the same region twice":         {one(9, "bb", 81, 82, 83), one(9, "bc", 91, 92, 93)},
		"too few peers":                 {one(9, "bb", 91, 92)},
		"too many peers":                {one(9, "bb", 91, 92, 93, 94)},
		"peer 0":                        {one(9, "bb", 91, 0, 93)},
		"the same peer twice":           {one(9, "bb", 91, 92, 91)},
		"a peer of the region":          {one(9, "bb", 91, 22, 93)},
		"a peer of another new region":  {one(8, "bb", 81, 82, 83), one(9, "bc", 91, 82, 93)},
		"more regions than one can add": make([]command.NewRegion, 1000),
	} {
		r := leader.Request("a bad split", func(id uint64) store.Event {
			return store.SplitRegion{ID: id, RequestContext: leader.Context(2), Regions: regions}
		})
		c.Run()
		assert.ErrorIs(t, r.Err(), store.ErrBadSplit, name)
	}
	assert.Equal(t, last, leader.LogState(2).Last, "nothing was proposed")
}

func TestSplitNeedsLeader(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	c.Elect(1)
	c.Tick(1)
	r := c.Store(2).Split(1, "g")
	c.Run()
	notLeader, ok := storetest.ErrorAs[*region.NotLeaderError](r)
	require.True(t, ok, "%s", r)
	assert.Equal(t, storetest.Peer(1, 1), notLeader.Leader)
}

// When two splits race, one wins and the other fails the epoch check.
func TestSecondOfTwoSplitsFails(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	first := leader.Split(1, "g")
	second := leader.Split(1, "p")
	c.Run()
	assert.True(t, first.OK())
	assert.ErrorAs(t, second.Err(), new(*region.EpochNotMatchError))
	assert.Equal(t, map[uint64]string{1: `["", "g")`, 2: `["g", end)`}, ranges(c.Store(3)))
}

// A split carries one new peer id for each peer the region had when the split was proposed, so it
// must fail if a membership change is applied first.
func TestSplitAfterMembershipChangeFails(t *testing.T) {
	c := storetest.New(t, storetest.Options{Extra: 1})
	leader := c.Elect(1)
	added := leader.ChangePeer(addLearner, storetest.Peer(1, 4))
	split := leader.Split(1, "g")
	c.Run()
	assert.True(t, added.OK())
	assert.ErrorAs(t, split.Err(), new(*region.EpochNotMatchError))
}

func TestSplitCostsOneEntryAndCopiesNoData(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	putAlphabet(leader)
	c.Tick(1)
	last := leader.LogState().Last.Index
	c.Before = func(s *storetest.Store, e store.Effect) {
		if w, ok := e.(store.WriteData); ok {
			for op := range w.Batch.Ops() {
				assert.Equal(t, engine.Meta, op.CF, "store %d writes %q", s.ID, op.Key)
			}
		}
	}
	c.MustSucceed(leader.Split(1, "g", "p"))
	for _, s := range c.Stores {
		assert.Equal(t, last+1, s.LogState().Last.Index)
		assert.Zero(t, s.Core.Stats().SnapshotsTaken)
	}
}

// largestSplit returns the maximum number of split keys, with the maximum size in bytes.
func largestSplit() (keys []string) {
	for i := range 2048 {
		keys = append(keys, fmt.Sprintf("k%0511d", i))
	}
	return keys
}

// A split writes the records for all its regions in one batch. Here each region has up to five
// peers, and the writes in the same turn nearly fill a batch.
func TestLargestSplitFitsIntoOneBatch(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: prerequisite.Size(1, 5)})
	leader := c.Elect(1)
	c.Network = storetest.DropTypes(raft.MsgVote, raft.MsgPreVote) // the elections would only waste time
	large := strings.Repeat("v", 5<<20)
	c.MustSucceed(leader.Put("a", large), leader.Put("b", large), leader.Put("c", large),
		leader.Split(1, largestSplit()...))
	for _, s := range c.Stores {
		assert.Len(t, s.Views, 1+2048, "store %d", s.ID) // the old region and the new ones
	}
}

// A store that gets no new peers deletes each new region's range, which requires the largest batch.
// Here store 3 applies its own removal and then the split.
func TestLargestSplitFitsIntoOneBatchOfDeletions(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader, removed := c.Elect(1), c.Store(3)
	c.MustSucceed(leader.Put("l", "1"))
	last := removed.LogState().Last
	c.Isolate(removed)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3)))
	c.MustSucceed(leader.Split(1, largestSplit()...))

	missed := slices.DeleteFunc(leader.Entries(), func(e raft.Entry) bool { return e.Index <= last.Index })
	c.Deliver(storetest.Message(1, 3, raft.Message{
		Type: raft.MsgApp, Term: last.Term, Index: last.Index, LogTerm: last.Term,
		Commit: leader.LogState().Last.Index, Entries: missed,
	}))
	c.Run()
	assert.NotContains(t, removed.Pairs(), "l=1")
}

// No time passes after the split, so no election timeout can have started the elections.
func TestNewRegionsElectLeadersWithoutTimeout(t *testing.T) {
	for _, mode := range []raft.ReadMode{raft.ReadQuorum, raft.ReadLease} {
		c := storetest.New(t, storetest.Options{Config: func(cfg *store.Config) { cfg.Raft.ReadMode = mode }})
		leader := c.Elect(1)
		c.MustSucceed(leader.Split(1, "g", "p"))
		assert.True(t, leader.Leads(2))
		assert.True(t, leader.Leads(3))
	}
}

// The followers receive the new region's vote requests before they know that the split is
// committed. No time passes after that.
func TestEarlyVoteRequestsAreAnsweredAfterSplit(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader, follower := c.Elect(1), c.Store(2)
	split := leader.Split(1, "g")
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 1 && m.Raft.Type == raft.MsgApp && split.Answered() {
			return storetest.Hold
		}
		return storetest.Deliver
	}
	c.MustSucceed(split)
	require.False(t, leader.Leads(2))
	assert.NotZero(t, follower.Core.Stats().Refused[replica.SplitPending])
	assert.Equal(t, 1, follower.Core.Stats().Peers)
	c.Heal()
	c.DeliverHeld()
	c.Run()
	assert.True(t, leader.Leads(2))
}

// The data engine loses the split. The new region's log survives, with entries that others rely on.
func TestNewRegionKeepsItsLogWhenDataIsLost(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	putAlphabet(leader)
	c.MustSucceed(leader.Split(1, "g", "p"))
	leader.MustPut("h", "2")
	for _, s := range c.Stores {
		state := s.LogState(2)
		s.CrashDisks(storetest.KeepAll, storetest.LoseUnsynced)
		s.Start()
		assert.Equal(t, 1, s.Core.Stats().Peers, "region 2 waits for its split")
		c.Run()
		assert.Equal(t, state.Last, s.LogState(2).Last)
		assert.Equal(t, state.Hard.Vote, s.LogState(2).Hard.Vote)
	}
	c.Tick(60)
	requireWhole(t, c)
	assert.Equal(t, "2", leader.Get("h"))
}

// Store 3 has applied a split but hasn't synced its data, so a crash could still lose the new
// region's record. A snapshot of region 1 would replace the split's log entry, so the store must
// refuse the snapshot.
func TestSnapshotWaitsUntilSplitIsDurable(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: shortLogs})
	leader, late := c.Elect(1), c.Store(3)
	putAlphabet(leader)
	c.Tick(2)
	late.HoldJobs = simstore.Is[store.SyncData]
	c.MustSucceed(leader.Split(1, "g"))
	c.Tick(1)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 1 && m.To.StoreID == late.ID {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	for range 60 {
		leader.MustPut("a", "2")
	}
	c.Tick(3)
	c.Heal()
	c.Tick(10)
	assert.NotZero(t, late.Core.Stats().Refused[replica.SplitPending])
	assert.Zero(t, late.Core.Stats().SnapshotsTaken)
	late.HoldJobs = nil
	late.Restart(storetest.LoseUnsynced)
	c.Tick(60)
	assert.NotZero(t, late.Core.Stats().SnapshotsTaken)
	requireWhole(t, c)
}

// The split is not durable, so refusing the snapshot requests a data sync. But a store that is
// stopping doesn't start any new work.
func TestStoppingStoreStartsNoSync(t *testing.T) {
	startsSync := func(stop bool) bool {
		c := storetest.New(t, storetest.Options{})
		s := c.Elect(1)
		c.MustSucceed(s.Split(1, "g"))
		s.Core.Handle(s.Clock(), store.SnapshotReceived{
			Header: snapshot.Header{ClusterID: storetest.ClusterID, RegionID: 1, Region: s.View(1).Region},
		})
		if stop {
			s.Core.Handle(s.Clock(), store.Stop{})
		}
		return slices.ContainsFunc(s.Core.Turn(s.Clock()), simstore.Is[store.SyncData])
	}
	require.True(t, startsSync(false), "a store that runs starts the sync")
	assert.False(t, startsSync(true), "a store that stops starts no sync")
}

// Writes proposed before the split was applied fail on every replica, regardless of their key.
func TestWritesBehindSplitFail(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	split := leader.Split(1, "g")
	left := leader.Put("a", "1")
	right := leader.Put("h", "1")
	c.Run()
	assert.True(t, split.OK())
	for _, put := range []*storetest.Request{left, right} {
		mismatch, ok := storetest.ErrorAs[*region.EpochNotMatchError](put)
		require.True(t, ok, "%v", put)
		assert.Equal(t, c.Regions(), mismatch.Current)
	}
	c.Tick(2)
	for _, s := range c.Stores {
		assert.Empty(t, s.Pairs())
	}
}

// A client learns about all the regions from a single error, without a scheduler.
func TestStaleEpochIsAnsweredWithAllNewRegions(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 2})
	leader := c.Elect(1)
	stale := leader.View().Region.Epoch
	// Three splits divide region 1's old range, ["", "b"), into five regions.
	c.MustSucceed(leader.Split(1, "ag", "ap"))
	c.MustSucceed(leader.Split(1, "ac"))
	c.MustSucceed(leader.Split(3, "ah"))
	put := leader.Write(storetest.PutBatch("az", "1"), func(w *store.Write) { w.Epoch = stale })
	c.Run()
	mismatch, ok := storetest.ErrorAs[*region.EpochNotMatchError](put)
	require.True(t, ok, "%v", put)
	var starts []string
	for _, r := range mismatch.Current {
		starts = append(starts, string(r.Range.Start))
	}
	assert.Equal(t, []string{"", "ac", "ag", "ah", "ap"}, starts)
}

// By the time the read is answered, a new region may have a newer value, written through another
// leader.
func TestPendingReadsFailAtSplit(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	leader.MustPut("h", "1")
	c.Network = storetest.DropTypes(raft.MsgHeartbeatResp)
	read := leader.Read("h")
	c.Run()
	c.MustWait(read, "no follower confirms the leader")
	c.MustSucceed(leader.Split(1, "g"))
	assert.ErrorAs(t, read.Err(), new(*region.EpochNotMatchError))
}

// Other stores may apply the split as soon as they have it, and a new region may then have a
// different leader.
func TestLeaseEndsBeforeSplitIsSent(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: func(cfg *store.Config) { cfg.Raft.ReadMode = raft.ReadLease }})
	leader := c.Elect(1)
	c.Tick(2)
	require.NotZero(t, leader.View().LeaseUntil)
	sent := false
	c.Before = func(s *storetest.Store, e store.Effect) {
		if s == leader && simstore.Is[store.Send](e) && !sent {
			sent = true
			assert.Zero(t, leader.View().LeaseUntil)
		}
		if v := leader.View(); v.Region.Epoch.Version == 1 && sent { // the split has been sent but not applied
			assert.Zero(t, v.LeaseUntil)
		}
	}
	c.MustSucceed(leader.Split(1, "g"))
	c.Before = nil
	c.Tick(2)
	assert.True(t, sent)
	assert.NotZero(t, leader.View(1).LeaseUntil)
	assert.NotZero(t, leader.View(2).LeaseUntil)
}

// A crash between any two effects leaves all of the split or none of it, and the log restores it.
func TestCrashDuringSplit(t *testing.T) {
	for _, id := range []uint64{1, 2} { // the leader's store and a follower's store
		create := func() (*storetest.Cluster, *storetest.Store) {
			c := storetest.New(t, storetest.Options{})
			putAlphabet(c.Elect(1))
			return c, c.Store(id)
		}
		run := func(c *storetest.Cluster, s *storetest.Store) {
			c.Store(1).Split(1, "g", "p")
			c.Run()
		}
		afterCrash := func(c *storetest.Cluster, s *storetest.Store) {
			c.Tick(60)
			requireWhole(t, c)
		}
		storetest.EachCrash(create, run, afterCrash)
	}
}

// requireWhole requires that stores 1 to 3 have the same regions, that each region accepts a write,
// and that all stores then have the same pairs.
func requireWhole(t *testing.T, c *storetest.Cluster) {
	t.Helper()
	require.Equal(t, ranges(c.Store(1)), ranges(c.Store(2)))
	require.Equal(t, ranges(c.Store(1)), ranges(c.Store(3)))
	for _, r := range c.Regions() {
		for _, s := range c.Stores {
			if s.Leads(r.ID) {
				s.MustPut(string(r.Range.Start)+"!", "written last")
			}
		}
	}
	c.Tick(3)
	for _, s := range c.Stores {
		for _, r := range c.Regions() {
			require.Equal(t, "written last", s.Get(string(r.Range.Start)+"!"), "region %d on store %d", r.ID, s.ID)
		}
		require.Equal(t, c.Store(1).Pairs(), s.Pairs())
	}
}

// The log is due for compaction after the split, but a crash must never lose both the applied split
// and its log entry.
func TestLogKeepsSplitUntilItIsDurable(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: shortLogs})
	leader := c.Elect(1)
	for _, s := range c.Stores {
		s.HoldJobs = simstore.Is[store.SyncData]
	}
	c.MustSucceed(leader.Split(1, "g"))
	for range 40 {
		leader.MustPut("a", "1")
	}
	c.Tick(5)
	for _, s := range c.Stores {
		s.HoldJobs = nil
		s.Restart(storetest.LoseUnsynced)
	}
	c.Tick(60)
	requireWhole(t, c)
}

// Store 3 hasn't applied the split. The new region's leader must not send it a snapshot, because
// the split will create the peer.
func TestNewRegionWaitsForSplitOnLaggingStore(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: shortLogs})
	leader, late := c.Elect(1), c.Store(3)
	putAlphabet(leader)
	c.Tick(2)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 1 && m.To.StoreID == late.ID {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	c.MustSucceed(leader.Split(1, "g"))
	leader.MustPut("h", "2")
	c.Tick(5)
	assert.Equal(t, map[uint64]string{1: `["", end)`}, ranges(late))
	assert.NotZero(t, late.Core.Stats().Refused[replica.SplitPending])
	assert.Equal(t, 1, late.Core.Stats().Peers)
	c.Heal()
	c.Tick(5)
	assert.Equal(t, ranges(leader), ranges(late))
	assert.Equal(t, leader.Pairs(), late.Pairs())
	assert.Zero(t, leader.Core.Stats().SnapshotsSent)
}

// The leader reads a snapshot for store 3 and splits the region before the snapshot arrives. The
// snapshot's header has the old range, to match its data. Store 3 then applies the split.
func TestSnapshotFromBeforeSplitHasOldRange(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: shortLogs})
	leader := lagging(c)
	leader.HoldJobs = simstore.Is[store.Stream]
	c.Heal()
	c.Tick(3)
	require.Len(t, leader.Jobs, 1)
	c.MustSucceed(leader.Split(1, "g"))
	assert.Equal(t, uint64(1), leader.Jobs[0].Effect.(store.Stream).Header.Region.Epoch.Version)
	leader.Jobs[0].Finish()
	c.Tick(20)
	assert.Equal(t, uint64(1), leader.Core.Stats().SnapshotsSent)
	requireWhole(t, c)
}

// The split is compacted out of the log before store 3 receives it. Both regions arrive in
// snapshots.
func TestSnapshotReplacesSplit(t *testing.T) {
	for _, keep := range storetest.Keeps {
		c := storetest.New(t, storetest.Options{Config: shortLogs})
		leader, late := c.Elect(1), c.Store(3)
		putAlphabet(leader)
		c.Tick(2)
		c.Isolate(late)
		c.MustSucceed(leader.Split(1, "g"))
		for range 60 {
			leader.MustPut("a", "2")
			leader.MustPut("h", "2")
		}
		c.Tick(3)
		c.Heal()
		c.Tick(2)
		late.Restart(keep)
		c.Tick(20)
		assert.NotZero(t, leader.Core.Stats().SnapshotsSent)
		requireWhole(t, c)
	}
}

// The new regions remove their peers on store 3 before that store has applied the split. It must
// not keep any of their data.
func TestSnapshotAfterSplitDeletesKeysOutside(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: shortLogs})
	leader, late := c.Elect(1), c.Store(3)
	putAlphabet(leader)
	c.Tick(2)
	c.Isolate(late)
	c.MustSucceed(leader.Split(1, "g", "p"))
	c.MustSucceed(leader.ChangePeer(removeNode, storetest.Peer(2, 3), 2),
		leader.ChangePeer(removeNode, storetest.Peer(3, 3), 3))
	for range 60 {
		leader.MustPut("a", "2")
	}
	c.Tick(3)
	c.Heal()
	c.Before = func(s *storetest.Store, e store.Effect) {
		if w, ok := e.(store.WriteData); ok && s == late {
			for op := range w.Batch.Ops() {
				// View.Installs must increase before keys are deleted.
				assert.False(t, op.Kind == engine.OpDeleteRange && s.View().Installs == 0,
					"readers don't notice that keys are deleted")
			}
		}
	}
	c.Tick(10)
	assert.Equal(t, "default: a=2 b=1 c=1 d=1 e=1 f=1", late.Pairs())
}

// A message for region 2 creates a peer without data on store 4. Later, store 4 receives region 1
// and applies the split that creates region 2. The peer must keep its term and vote.
func TestSplitKeepsVoteOfUninitializedPeer(t *testing.T) {
	c := storetest.New(t, storetest.Options{Extra: 1})
	leader, s := c.Elect(1), c.Store(4)
	// vote returns a term 9 vote request for region 2. candidate is the sender's store id.
	vote := func(candidate uint64) replica.Message {
		m := storetest.Message(candidate, s.ID, raft.Message{Type: raft.MsgVote, Term: 9, Index: 9, LogTerm: 8})
		m.RegionID = 2
		m.From = storetest.Peer(2, candidate)
		m.To = storetest.Peer(2, s.ID)
		m.Raft.From, m.Raft.To = m.From.ID, m.To.ID
		m.Range = &region.Range{Start: []byte("g")}
		return m
	}
	c.Deliver(vote(1))
	c.Run()
	require.Equal(t, uint64(9), s.LogState(2).Hard.Term)
	change(leader, addNode, storetest.Peer(1, 4))
	c.Tick(5)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 2 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	c.Before = func(s *storetest.Store, e store.Effect) {
		if published, ok := e.(store.Publish); ok && s.ID == 4 {
			for _, v := range published.Views {
				assert.False(t, v.Region.ID == 2 && v.Term < 9, "the published term decreases to %d", v.Term)
			}
		}
	}
	regions := []command.NewRegion{{ID: 2, Start: []byte("g"), PeerIDs: []uint64{21, 22, 23, 24}}}
	c.MustSucceed(leader.Request("split region 1", func(id uint64) store.Event {
		return store.SplitRegion{ID: id, RequestContext: leader.Context(1), Regions: regions}
	}))
	assert.Equal(t, raft.HardState{Term: 9, Vote: 21, Commit: 5}, s.LogState(2).Hard)
	c.Deliver(vote(2))
	c.Run()
	answers := c.SentBy(s, raft.MsgVoteResp)
	require.NotEmpty(t, answers)
	assert.True(t, answers[len(answers)-1].Raft.Reject, "it has voted for peer 21")
}
