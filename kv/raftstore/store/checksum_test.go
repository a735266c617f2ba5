// The consistency check.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
)

// checkConsistency requests a check of region 1. The result gets the checksum of each store.
func checkConsistency(leader *storetest.Store) map[uint64]uint64 {
	t, sums := leader.Cluster.T, map[uint64]uint64{}
	leader.Cluster.After = func(s *storetest.Store, e store.Effect) {
		if e, ok := e.(store.Checksum); ok {
			data, err := s.Data.Snapshot()
			require.NoError(t, err)
			defer data.Close()
			sums[s.ID], err = replica.ChecksumOf(t.Context(), data, e.Range)
			require.NoError(t, err)
		}
	}
	leader.Request("check", func(id uint64) store.Event {
		return store.CheckConsistency{ID: id, RequestContext: leader.Context()}
	})
	return sums
}

// Store 3 applies the check in one turn with the writes before and after it.
func TestChecksumsAreComputedAtOneIndex(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	c.Isolate(c.Store(3))
	leader.MustPut("k", "before")
	sums := checkConsistency(leader)
	c.Run()
	leader.MustPut("k", "after")
	c.Heal()
	c.Tick(3)
	assert.Equal(t, map[uint64]uint64{1: sums[1], 2: sums[1], 3: sums[1]}, sums)
}

func TestChecksumCoversExactlyTheRegion(t *testing.T) {
	for name, tt := range map[string]struct {
		cf         engine.CF
		key, value string
		equal      bool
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
		sums := checkConsistency(leader)
		c.Tick(2)
		require.Len(t, sums, 3)
		assert.Equal(t, tt.equal, sums[1] == sums[3], name)
	}
}
