// Tests of split notices. In most of them, only store 1 applies a split, and that store is then
// lost. Store 3 has received the new region in a snapshot and needs a snapshot of the old one.

package store_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// dropIf returns a network that drops some messages.
func dropIf(lost func(*replica.Message) bool) func(*replica.Message) storetest.Delivery {
	return func(m *replica.Message) storetest.Delivery {
		if lost(m) {
			return storetest.Drop
		}
		return storetest.Deliver
	}
}

// hideSplit returns a network in which the deaf stores hear nothing from a region, and no follower
// learns that the entry at index split is committed.
func hideSplit(regionID, split uint64, deaf ...uint64) func(*replica.Message) storetest.Delivery {
	return dropIf(func(m *replica.Message) bool {
		return m.RegionID == regionID && (slices.Contains(deaf, m.To.StoreID) || commitIn(m) >= split)
	})
}

// onlyTheNewRegion splits region 3, which holds "z", from region 2, which holds "h". The deaf
// stores receive region 3 but have no data for region 2. The other followers have the split in
// their logs.
func onlyTheNewRegion(t *testing.T, options storetest.Options, deaf ...uint64) (*storetest.Cluster, *storetest.Store) {
	options.Config = tinyLogs
	c := storetest.New(t, options)
	s1 := c.Elect(1)
	c.Network = dropIf(func(m *replica.Message) bool { return slices.Contains(deaf, m.To.StoreID) })
	c.MustSucceed(s1.Split(1, "g"))
	fill(c, s1, "a")
	s1.MustPut("h", "acknowledged")

	split := s1.Applied(2).Index + 1
	c.Network = hideSplit(2, split, deaf...)
	c.MustSucceed(s1.Split(2, "p"))
	c.Tick(60)
	s1.MustPut("z", "acknowledged")
	require.Less(t, c.Store(2).Applied(2).Index, split)
	require.Equal(t, storetest.NoValue, c.Store(3).Get("h"))
	return c, s1
}

// requireCaughtUp stops store 1 permanently. All regions must serve requests, and stores 2 and 3
// must have the keys.
func requireCaughtUp(t *testing.T, c *storetest.Cluster, keys ...string) {
	t.Helper()
	loseStore1(t, c, keys[0])
	for _, key := range keys {
		assert.Equal(t, "acknowledged", c.Store(2).Get(key), "key %q on store 2", key)
		assert.Equal(t, "acknowledged", c.Store(3).Get(key), "key %q on store 3", key)
	}
}

func TestVoterThatHasOnlyTheNewRegionCatchesUp(t *testing.T) {
	c, _ := onlyTheNewRegion(t, storetest.Options{}, 3)
	requireCaughtUp(t, c, "h", "z")
}

func TestOriginSurvivesARestart(t *testing.T) {
	c, _ := onlyTheNewRegion(t, storetest.Options{}, 3)
	c.Store(3).Restart(storetest.KeepAll)
	requireCaughtUp(t, c, "h", "z")
}

// moveRegion3 moves one of region 3's voters to store 4.
func moveRegion3(t *testing.T, c *storetest.Cluster, leader *storetest.Store, from uint64) {
	t.Helper()
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(3, 4), 3))
	c.Tick(3)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(3, 4), 3))
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(3, from), 3))
	c.Tick(3)
	tellStores(c)
}

// Region 3 splits and moves off store 3. After that, only region 4 blocks region 2.
func TestOriginOutlivesItsPeer(t *testing.T) {
	c, s1 := onlyTheNewRegion(t, storetest.Options{Extra: 1}, 3)
	c.MustSucceed(s1.Split(3, "t"))
	moveRegion3(t, c, s1, 3)
	require.True(t, c.Store(3).View(3).Removed)
	c.Store(3).Restart(storetest.KeepAll)
	requireCaughtUp(t, c, "h", "z")
}

func TestOriginIsPassedOnByAStoreThatMissedTheSplit(t *testing.T) {
	c, s1 := onlyTheNewRegion(t, storetest.Options{Extra: 1}, 3)
	require.True(t, try(c, s1.TransferLeader(c.Store(3), 3)))
	moveRegion3(t, c, c.Store(3), 2)
	assert.Contains(t, metaKeys(t, c.Store(4)), "o\x00\x00\x00\x00\x00\x00\x00\x03")
}

// Region 3 has moved from store 2 to store 4 and still has a leader. So store 3 doesn't create a
// peer for region 2, and store 2 never gets its vote.
func TestCandidateLearnsOfTheSplit(t *testing.T) {
	c, s1 := onlyTheNewRegion(t, storetest.Options{Extra: 1}, 3)
	moveRegion3(t, c, s1, 2)
	requireCaughtUp(t, c, "h")
}

func TestTwoOfFiveVotersHaveOnlyTheNewRegion(t *testing.T) {
	c, _ := onlyTheNewRegion(t, storetest.Options{Stores: 5}, 3, 4)
	c.Store(5).Crash(storetest.KeepAll)
	requireCaughtUp(t, c, "h", "z")
}

// Region 3 is split from region 2, and region 4 from region 3. Store 3 receives only region 4, so
// it knows nothing about the first split. Store 4 has applied that split, but store 2 is the next
// leader.
func TestFollowerTellsItsLeaderOfTheSplit(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: 5, Config: tinyLogs})
	s1, s2 := c.Elect(1), c.Store(2)
	c.Isolate(c.Store(3))
	c.MustSucceed(s1.Split(1, "g"))
	fill(c, s1, "c")
	s1.MustPut("h", "acknowledged")
	s1.MustPut("z", "acknowledged")

	// Heartbeats create a region 2 voter without data on store 3.
	c.Network = dropIf(func(m *replica.Message) bool {
		return m.RegionID == 2 && m.To.StoreID == 3 && m.Raft.Type != raft.MsgHeartbeat
	})
	c.Isolate()
	c.Tick(60)

	split := s1.Applied(2).Index + 1
	c.Network = dropIf(func(m *replica.Message) bool {
		tellsCommit := m.RegionID == 2 && m.To.StoreID == 2 && commitIn(m) >= split
		return tellsCommit || (m.To.StoreID == 3 && m.RegionID != 4)
	})
	c.MustSucceed(s1.Split(2, "p"))
	c.MustSucceed(s1.Split(3, "t"))
	c.Tick(8)
	require.Equal(t, "acknowledged", c.Store(3).Get("z"))

	s1.Crash(storetest.KeepAll)
	c.Store(5).Crash(storetest.KeepAll)
	c.Network = dropIf(func(m *replica.Message) bool {
		rival := m.From.StoreID == 4 && m.Raft.Type == raft.MsgPreVote
		return rival || m.RegionID == 3 || m.Kind == replica.KindSplitNotice
	})
	c.Tick(60)
	require.True(t, s2.Leads(2))
	require.Less(t, s2.Applied(2).Index, split)
	requireCaughtUp(t, c, "h", "z")
}

// Store 3 missed a merge and has destroyed the source to make room for region 3.
func TestVoterCatchesUpIfANewRegionHasReplacedTheSource(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 2})
	s1, s3 := c.Elect(1), c.Store(3)
	c.Isolate(s3)
	c.MustSucceed(s1.Merge(2, 1))
	s1.MustPut("a", "acknowledged")

	c.Isolate()
	c.Network = hideSplit(1, s1.Applied().Index+1, 3)
	c.MustSucceed(s1.Split(1, "b"))
	c.Tick(leaderlessTicks)
	s3.Deliver(store.UnknownRegion{RegionID: 2, Holders: []region.Region{c.Region(3)}})
	c.Tick(60)
	s1.MustPut("z", "acknowledged")
	require.True(t, s3.View(2).Removed)
	requireCaughtUp(t, c, "a", "z")
}

// Store 1 has a split that is never committed, at the same index as the next leader's split.
func TestNoticeCommitsNoEntryOfAnotherTerm(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	s1 := c.Elect(1)
	c.Isolate(s1)
	s1.Put("z", "never committed")
	s1.Split(1, "g")
	c.Run()
	s2 := c.Elect(2)
	c.MustSucceed(s2.Split(1, "g"))
	split := s2.Applied()
	require.Equal(t, split.Index, s1.LogState().Last.Index)

	notice := &replica.Message{
		RegionID: 1,
		From:     region.Peer{StoreID: 3},
		To:       storetest.Peer(1, 1),
		Kind:     replica.KindSplitNotice,
		Split:    split,
	}
	s1.Deliver(store.Receive{Message: notice})
	c.Run()
	assert.Equal(t, storetest.NoValue, s1.Get("z"))

	notice.Split.Term = s1.LogState().Last.Term
	s1.Deliver(store.Receive{Message: notice})
	c.Run()
	assert.Equal(t, split.Index, s1.Applied().Index, "only the term must have made the difference")
}

func TestLeaderThatHasAppliedTheSplitGetsNoNotice(t *testing.T) {
	c, _ := onlyTheNewRegion(t, storetest.Options{}, 3)
	// Store 3 receives no snapshot, so the leader's heartbeats to it don't reveal the commit.
	c.Network = storetest.DropTypes(raft.MsgSnap)
	c.Tick(60)

	notices := 0
	c.Network = dropIf(func(m *replica.Message) bool {
		if m.Kind == replica.KindSplitNotice {
			notices++
		}
		return m.Raft.Type == raft.MsgSnap
	})
	c.Tick(60)
	require.NotNil(t, leaderOfKey(c, "h"))
	assert.Zero(t, notices)
}
