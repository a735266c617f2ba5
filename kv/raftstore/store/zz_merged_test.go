package store_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
)

func TestSnapshotReplacesASourceAfterAnotherLargeMerge(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 66, Config: tinyLogs})
	s1, s3 := c.Elect(1), c.Store(3)
	for id := uint64(4); id <= 66; id++ {
		c.MustSucceed(s1.Merge(id, 3))
	}
	c.Tick(5)
	c.Network = func(m *replica.Message) storetest.Delivery { // only region 2 lags on store 3
		if m.To.StoreID == 3 && m.RegionID == 2 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	c.MustSucceed(s1.Merge(1, 2))
	c.MustSucceed(s1.Merge(3, 2))
	fill(c, s1, "b")
	c.Heal()
	c.Tick(150)
	for _, id := range []uint64{1, 3} { // the scheduler's answers
		s3.Deliver(store.UnknownRegion{RegionID: id, Holders: c.Regions()[len(c.Regions())-1:]})
	}
	c.Tick(50)
	assert.Equal(t, "39", s3.Get("b"), "%d snapshots were refused", s3.Core.Stats().Refused[replica.Overlap])
}
