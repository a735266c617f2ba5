// Tests of the consistency check, in which all replicas of a region compute a checksum of its data.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
)

// checkConsistency requests a check of region 1.
func checkConsistency(leader *storetest.Store) {
	leader.Request("check", func(id uint64) store.Event {
		return store.CheckConsistency{ID: id, RequestContext: leader.Context()}
	})
}

// checksums returns region 1's checksum from each store that has computed one, keyed by store id.
func checksums(c *storetest.Cluster) map[uint64]uint64 {
	sums := map[uint64]uint64{}
	for _, s := range c.Stores {
		if sum, computed := s.Checksums[1]; computed {
			sums[s.ID] = sum
		}
	}
	return sums
}

// Store 3 applies the check in the same turn as the writes before and after it.
func TestChecksumsAreComputedAtOneIndex(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	c.Isolate(c.Store(3))
	leader.MustPut("k", "before")
	checkConsistency(leader)
	c.Run()
	leader.MustPut("k", "after")
	c.Heal()
	c.Tick(3)
	sums := checksums(c)
	assert.Equal(t, map[uint64]uint64{1: sums[1], 2: sums[1], 3: sums[1]}, sums)
}

// The test changes the data on store 3 directly, bypassing raft. It replaces the pair aa=v in
// region 1 with the test case's pair and always adds a pair to region 2. Only a change in region 1
// may affect the checksum.
func TestChecksumCoversExactlyTheRegion(t *testing.T) {
	for name, tt := range map[string]struct {
		cf         engine.CF
		key, value string
		equal      bool // store 3 still has the same checksum as store 1
	}{
		"another value":           {engine.Default, "aa", "w", false},
		"another column family":   {engine.Raw, "aa", "v", false},
		"a shorter key":           {engine.Default, "a", "av", false},
		"only a neighbour's pair": {engine.Default, "aa", "v", true},
	} {
		c := storetest.New(t, storetest.Options{Regions: 2})
		leader := c.Elect(1)
		leader.MustPut("aa", "v")
		c.Tick(1)
		damage := storetest.PutBatch("b", "of region 2")
		damage.Delete(engine.Default, []byte("aa"))
		damage.Put(tt.cf, []byte(tt.key), []byte(tt.value))
		require.NoError(t, c.Store(3).Data.Write(damage, engine.Buffered))
		checkConsistency(leader)
		c.Tick(2)
		sums := checksums(c)
		require.Len(t, sums, 3)
		assert.Equal(t, tt.equal, sums[1] == sums[3], name)
	}
}
