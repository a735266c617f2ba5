// Tests of how a failed test displays a batch and a store.

package storetest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// The keys for the last split and the safe point both begin with 's'.
func TestStepsTellTheLastSplitFromTheSafePoint(t *testing.T) {
	c := New(t, Options{})
	leader := c.Elect(1)
	c.MustSucceed(leader.Split(1, "g"))
	steps := strings.Join(c.Recorded(), "\n")
	assert.Contains(t, steps, "last split")
	assert.NotContains(t, steps, "safe point")

	batch := PutBatch("a", "1")
	batch.RaiseSafePoint(7)
	assert.Equal(t, "{a=1 safe point}", FormatBatch(batch))
}

func TestStepsLeaveOutTheViewsOfStartUp(t *testing.T) {
	c := New(t, Options{Regions: 3})
	c.Run()
	c.Store(1).Restart(KeepAll)
	c.Run()
	assert.Len(t, c.Store(1).Views, 3)
	assert.NotContains(t, strings.Join(c.Recorded(), "\n"), "publishes")
}

func TestStepsShowTheViewsThatFollowStartUp(t *testing.T) {
	c := New(t, Options{})
	c.MustSucceed(c.Elect(1).Split(1, "g"))
	assert.Contains(t, strings.Join(c.Recorded(), "\n"), "store 1 publishes region 1")
}

func TestBatchNamesTheRegionOfEachRecord(t *testing.T) {
	var batch engine.Batch
	replica.PutRecord(&batch, &replica.Record{Region: region.Region{ID: 9}})
	replica.PutRecord(&batch, &replica.Record{Region: region.Region{ID: 1}})
	assert.Equal(t, "{record of region 9 record of region 1}", FormatBatch(&batch))
}

func TestStoreIsDescribedOnlyByTheRegionAtFault(t *testing.T) {
	c := New(t, Options{})
	leader := c.Elect(1)
	c.MustSucceed(leader.Split(1, "g"))
	regions := func(check string) []string { return regionName.FindAllString(leader.Describe(check), -1) }
	assert.Len(t, regions("an answer to request 1"), 4, "two regions, each with its view and its disk")
	assert.Equal(t, []string{"region 1", "region 1"}, regions("the log of region 1 is compacted"))
}
