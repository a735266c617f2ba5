// Plans for hand-picked and random sets of surviving replicas.

package recovery_test

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/recovery"
	"tinykv/kv/region"
	"tinykv/raft"
)

// keys returns the range [start, end). An empty string means no bound and becomes nil.
func keys(start, end string) region.Range {
	bound := func(s string) []byte { return append([]byte(nil), s...) }
	return region.Range{Start: bound(start), End: bound(end)}
}

// on returns a store's replica of the region with the given id, version and range. For example,
// on(2, 7, 3, keys("", "")) is store 2's replica of region 7 at version 3, covering all keys. The
// region's voters are on stores 1, 2 and 3. Each peer has the same id as its store.
func on(store, id, version uint64, r region.Range) recovery.Replica {
	return recovery.Replica{
		Peer:   region.Peer{ID: store, StoreID: store},
		Conf:   raft.ConfState{Voters: []uint64{1, 2, 3}},
		Region: region.Region{ID: id, Range: r, Epoch: region.Epoch{ConfVer: 5, Version: version}},
		Last:   raftlog.Position{Index: 10, Term: 7},
	}
}

// Stores 1 and 2 survive and form a majority of region 7. Each case changes the replica on store 2.
// After any real change, the region must be rebuilt from store 1.
func TestRegionStaysOnlyIfItNeedsNothingFromTheFailedStores(t *testing.T) {
	for name, change := range map[string]func(r *recovery.Replica){
		"nothing is missing":         func(*recovery.Replica) {},
		"one has no vote":            func(r *recovery.Replica) { r.Peer.ID = 4 },
		"one has an unapplied split": func(r *recovery.Replica) { r.Changing = true },
		"one has missed a merge": func(r *recovery.Replica) {
			r.Region.Epoch.Version--
			r.Region.Range = keys("", "m")
		},
		"one has missed a new peer":  func(r *recovery.Replica) { r.Region.Epoch.ConfVer-- },
		"the configuration is joint": func(r *recovery.Replica) { r.Conf.VotersOutgoing = []uint64{2, 3, 4} },
	} {
		second := on(2, 7, 3, keys("", ""))
		change(&second)
		plan := recovery.NewPlan([]uint64{1, 2}, []recovery.Replica{on(1, 7, 3, keys("", "")), second}, nil)
		if name == "nothing is missing" {
			assert.Equal(t, []uint64{7}, plan.Keep)
			continue
		}
		assert.Equal(t, []recovery.NewRegion{{StoreID: 1, From: 7}}, plan.Rebuild, name)
	}
}

func TestLaterTermBeatsLongerLog(t *testing.T) {
	deposed := on(1, 7, 3, keys("", ""))
	learner := on(4, 7, 3, keys("", ""))
	deposed.Last = raftlog.Position{Index: 50, Term: 6}
	plan := recovery.NewPlan([]uint64{1, 4}, []recovery.Replica{deposed, learner}, nil)
	assert.Equal(t, []recovery.NewRegion{{StoreID: 4, From: 7}}, plan.Rebuild)
}

// Store 1 has region 7 from before a split, covering the keys up to t. Store 2 has the newer region
// 9, from g to m. The scheduler knows that region 7 now ends at g. No store has the keys from t
// onwards.
func TestReplicaThatMissedASplitKeepsTheKeysThatNoNewerOneHas(t *testing.T) {
	known := []region.Region{on(1, 7, 4, keys("", "g")).Region}
	plan := recovery.NewPlan([]uint64{1, 2},
		[]recovery.Replica{on(1, 7, 3, keys("", "t")), on(2, 9, 4, keys("g", "m"))}, known)
	assert.Equal(t, []recovery.NewRegion{
		{Range: keys("", "g"), StoreID: 1, From: 7, Behind: true},
		{Range: keys("g", "m"), StoreID: 2, From: 9},
		{Range: keys("m", "t"), StoreID: 1, From: 7},
		{Range: keys("t", ""), StoreID: 2},
	}, plan.Rebuild)
}

// generatedSurvivors randomly splits and merges regions at the one-byte keys 1 to 9. After each
// step, random stores receive replicas of the current regions, so the three stores end up with
// replicas from different points in time.
func generatedSurvivors(random *rand.Rand) (replicas []recovery.Replica) {
	regions := []region.Region{{ID: 1, Epoch: region.Epoch{Version: 1}}}
	for id := uint64(2); id < 20; id++ {
		at := random.IntN(len(regions))
		key := []byte{byte(1 + random.IntN(9))}
		r := &regions[at]
		switch {
		case r.Range.Contains(key) && !bytes.Equal(key, r.Range.Start): // split at key
			r.Epoch.Version++
			right := region.Region{ID: id, Range: region.Range{Start: key, End: r.Range.End}, Epoch: r.Epoch}
			r.Range.End = key
			regions = slices.Insert(regions, at+1, right)
		case at+1 < len(regions) && random.IntN(3) == 0: // merge with the right neighbour
			r.Range.End = regions[at+1].Range.End
			r.Epoch.Version = max(r.Epoch.Version, regions[at+1].Epoch.Version) + 1
			regions = slices.Delete(regions, at+1, at+2)
		}
		for range 3 {
			r := regions[random.IntN(len(regions))]
			next := on(1+random.Uint64N(3), r.ID, r.Epoch.Version, r.Range)
			next.Last = raftlog.Position{Index: random.Uint64N(3), Term: random.Uint64N(3)}
			// The new replica replaces any on its store that share its region or overlap its keys.
			replicas = slices.DeleteFunc(replicas, func(old recovery.Replica) bool {
				return old.Peer == next.Peer && (old.Region.ID == r.ID || old.Region.Range.Overlaps(r.Range))
			})
			replicas = append(replicas, next)
		}
	}
	return replicas
}

func TestEachKeyGetsOneRegionWithItsNewestCopy(t *testing.T) {
	stores := []uint64{1, 2, 3}
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		replicas := generatedSurvivors(random)
		plan := recovery.NewPlan(stores, replicas, nil)
		random.Shuffle(len(replicas), func(i, j int) { replicas[i], replicas[j] = replicas[j], replicas[i] })
		require.Equal(t, plan, recovery.NewPlan(stores, replicas, nil), "seed %d, in another order", seed)
		for k := range byte(10) {
			checkKey(t, plan, replicas, seed, k)
		}
	}
}

// checkKey checks that a plan assigns key k to exactly one region, with the key's newest copy.
func checkKey(t *testing.T, plan recovery.Plan, replicas []recovery.Replica, seed uint64, k byte) {
	key := []byte{k}
	copies := slices.DeleteFunc(slices.Clone(replicas), func(r recovery.Replica) bool {
		return !r.Region.Range.Contains(key)
	})
	rebuilt := slices.DeleteFunc(slices.Clone(plan.Rebuild), func(n recovery.NewRegion) bool {
		return !n.Range.Contains(key)
	})
	var kept []uint64
	for _, id := range plan.Keep {
		if slices.ContainsFunc(copies, func(r recovery.Replica) bool { return r.Region.ID == id }) {
			kept = append(kept, id)
		}
	}
	require.Equal(t, 1, len(rebuilt)+len(kept), "seed %d, key %d: %+v", seed, k, plan)

	isRebuilt := len(rebuilt) == 1
	chosen := slices.IndexFunc(copies, func(r recovery.Replica) bool {
		if isRebuilt {
			return r.Region.ID == rebuilt[0].From && r.Peer.StoreID == rebuilt[0].StoreID
		}
		return r.Region.ID == kept[0]
	})
	require.Equal(t, len(copies) > 0, chosen >= 0, "seed %d, key %d has a copy", seed, k)

	// Each copy either serves the key or becomes a spare.
	for _, r := range copies {
		serves := r.Peer == copies[chosen].Peer || slices.Contains(kept, r.Region.ID)
		isSpare := slices.ContainsFunc(plan.Spares, func(s recovery.Spare) bool {
			return s.StoreID == r.Peer.StoreID && s.Range.Contains(key)
		})
		require.NotEqual(t, serves, isSpare, "seed %d, key %d on store %d", seed, k, r.Peer.StoreID)
	}

	// No other copy is newer than the chosen one.
	for _, other := range copies {
		best := copies[chosen]
		version := other.Region.Epoch.Version
		require.Greater(t, plan.Version, version, "seed %d", seed)
		require.GreaterOrEqual(t, best.Region.Epoch.Version, version, "seed %d, key %d", seed, k)
		if isRebuilt && version == best.Region.Epoch.Version {
			laterTerm := other.Last.Term > best.Last.Term
			longerLog := other.Last.Term == best.Last.Term && other.Last.Index > best.Last.Index
			require.False(t, laterTerm || longerLog, "seed %d, key %d", seed, k)
		}
	}
}
