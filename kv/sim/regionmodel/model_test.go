// The simulator's injected bugs show that buggy stores break the invariants. These tests feed the
// model entries that no injected bug can make a store commit.

package regionmodel

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

var firstEpoch = region.Epoch{ConfVer: 1, Version: 1}

// twoRegions returns a model in which region 1 has the keys before "m" and region 2 has the rest.
func twoRegions() *Model {
	return New([]region.Region{
		{ID: 1, Epoch: firstEpoch, Range: region.Range{End: []byte("m")}, Peers: []region.Peer{{ID: 11, StoreID: 1}}},
		{ID: 2, Epoch: firstEpoch, Range: region.Range{Start: []byte("m")}, Peers: []region.Peer{{ID: 21, StoreID: 1}}},
	})
}

// apply applies a command as a region's next entry, in term 6. A region's log starts at
// replica.InitialPosition, which is index 5, so the first such entry has index 6.
func apply(t *testing.T, m *Model, regionID uint64, c command.Command) *Violation {
	t.Helper()
	data, err := command.Encode(c)
	require.NoError(t, err)
	h := m.Region(regionID)
	return m.Apply(h, &raft.Entry{Index: h.Last().Entry.Index + 1, Term: 6, Data: data})
}

func put(key string) command.Write {
	b := new(engine.Batch)
	b.Put(engine.Default, []byte(key), []byte("value"))
	return command.Write{Epoch: firstEpoch, Batch: b}
}

// splitAt returns a split that creates one region at key, with one peer.
func splitAt(key string, regionID, peerID uint64) command.Split {
	created := command.NewRegion{ID: regionID, Start: []byte(key), PeerIDs: []uint64{peerID}}
	return command.Split{Epoch: firstEpoch, Regions: []command.NewRegion{created}}
}

// The commands for merging region 2 into region 1. commit and rollback refer to prepare by its
// index and term, so prepare must be region 2's first entry.
var (
	prepare  = command.PrepareMerge{Epoch: firstEpoch, Target: 1, TargetEpoch: firstEpoch}
	commit   = command.CommitMerge{Epoch: firstEpoch, Source: 2, Index: 6, Term: 6}
	rollback = command.RollbackMerge{Index: 6, Term: 6}
)

// Each case is a list of commands, each with the id of the region that applies it. Only the last
// command is impossible. Region 1 has peer 11 and region 2 has peer 21. The ids 3 and 31 are
// unused.
func TestImpossibleEntriesAreViolations(t *testing.T) {
	type step struct {
		regionID uint64
		command  command.Command
	}
	commitAgain := commit
	commitAgain.Epoch.Version = 3 // region 1's version after the first commit
	for name, steps := range map[string][]step{
		"a write outside the region":      {{1, put("x")}},
		"a split outside the region":      {{1, splitAt("x", 3, 31)}},
		"a split at the region's start":   {{2, splitAt("m", 3, 31)}},
		"a split with a used region id":   {{1, splitAt("c", 2, 31)}},
		"a split with a used peer id":     {{1, splitAt("c", 3, 21)}},
		"a merge of a region that serves": {{1, commit}},
		"a merge after its rollback":      {{2, prepare}, {2, rollback}, {1, commit}},
		"a rollback after the merge":      {{2, prepare}, {1, commit}, {2, rollback}},
		"a merge that is committed twice": {{2, prepare}, {1, commit}, {1, commitAgain}},
	} {
		t.Run(name, func(t *testing.T) {
			m := twoRegions()
			last := steps[len(steps)-1]
			for _, s := range steps[:len(steps)-1] {
				require.Nil(t, apply(t, m, s.regionID, s.command))
			}
			v := apply(t, m, last.regionID, last.command)
			require.NotNil(t, v)
			assert.Equal(t, "valid-entry", v.Invariant)
		})
	}
}

func TestEarlierStatesKeepTheirPairs(t *testing.T) {
	m := twoRegions()
	require.Nil(t, apply(t, m, 1, put("d")))
	require.Nil(t, apply(t, m, 1, put("a")))
	require.Nil(t, apply(t, m, 1, splitAt("c", 3, 31)))
	var counts []int
	for _, s := range m.Region(1).States {
		counts = append(counts, len(s.Pairs))
	}
	// Region 1 starts empty, gains "d", gains "a", and loses "d" to the new region.
	assert.Equal(t, []int{0, 1, 2, 1}, counts)
	// The new region has the pairs that region 1 had after entry 6, which wrote "d".
	assert.Equal(t, m.Region(1).At(6).Pairs, m.Owner([]byte("d")).Last().Pairs)
}

func TestCheckPairsNamesTheKeyThatDiffers(t *testing.T) {
	m := twoRegions()
	require.Nil(t, apply(t, m, 1, put("a")))
	require.Nil(t, apply(t, m, 1, put("b")))
	s := m.Region(1).Last()
	pair := func(key, value string) *Pair { return newPair(engine.Default, []byte(key), []byte(value)) }
	// The model has "a" and "b". Each case is named after the key at which the store differs from
	// the model.
	for key, store := range map[string]Pairs{
		`"a"`:  {pair("b", "value")},
		`"aa"`: {pair("a", "value"), pair("aa", "value"), pair("b", "value")},
		`"b"`:  {pair("a", "value"), pair("b", "other")},
		`"c"`:  {pair("a", "value"), pair("b", "value"), pair("c", "value")},
	} {
		v := s.CheckPairs(store)
		require.NotNil(t, v, key)
		assert.Contains(t, v.Want, key)
	}
}

func TestReplicasMustAgreeOnTheOrderOfPeers(t *testing.T) {
	first := region.Peer{ID: 11, StoreID: 1}
	second := region.Peer{ID: 12, StoreID: 2}
	m := New([]region.Region{{ID: 1, Epoch: firstEpoch, Peers: []region.Peer{first, second}}})
	h := m.Region(1)
	check := func(peers ...region.Peer) *Violation {
		record := &replica.Record{Region: h.Last().Region, ConfState: h.Last().Conf}
		record.Region.Peers = peers
		return h.CheckRecord(replica.InitialPosition.Index, record)
	}

	require.Nil(t, check(second, first), "the first replica may have any order")
	assert.Nil(t, check(second, first), "a replica with the same order")
	v := check(first, second)
	require.NotNil(t, v, "a replica with another order")
	assert.Equal(t, "replicas-equal", v.Invariant)
}
