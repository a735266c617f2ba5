// Tests for splits: which ones are refused, what a split report changes, and which regions must
// split at a given set of keys.
//
// A string such as "2 g-p 1/3 21 21 5" describes a region: its id, range, epoch, peers, leader and
// term. The report function in region_test.go parses it.

package cluster_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

func TestSplitOfAnOutdatedRegionIsRefused(t *testing.T) {
	c := threeRegions(t) // region 2 has range g-p and epoch 1/3
	for _, test := range []struct {
		text  string
		count int
		want  string
	}{
		{"2 g-p 1/3 21 21 5", 1, "ok"},
		{"2 g-p 1/3 21 21 5", cluster.MaxNewRegions, "ok"},
		{"2 g-k 1/4 21 21 5", 1, "ok"}, // the view is behind
		{"9 p-t 1/3 91 91 5", 1, "ok"}, // the region isn't in the view yet
		{"2 g-. 1/2 21 21 5", 1, "stale"},
		{"2 g-p 1/3 21 21 5", 0, "invalid"},
		{"2 g-p 1/3 21 21 5", cluster.MaxNewRegions + 1, "invalid"},
		{"2 g-p 1/0 21 21 5", 1, "invalid"}, // versions start at 1
	} {
		err := c.CheckSplit(report(t, test.text).Region, test.count)
		assert.Equal(t, test.want, errorKind(err), "%s into %d", test.text, test.count)
	}
}

// A region with its leader on store 2 and a learner on store 1 splits into three parts. Each part
// must have its leader and its learner on the same stores.
func TestReportedSplitReplacesTheRegion(t *testing.T) {
	c := bootstrapped(t)
	before := report(t, "1 .-. 2/1 11,12 12 5")
	before.Learners = []uint64{11}
	_, err := c.RegionHeartbeat(before)
	require.NoError(t, err)
	parts := []region.Region{
		report(t, "1 .-g 2/3 11,12 0 0").Region,
		report(t, "2 g-p 2/3 21,22 0 0").Region,
		report(t, "3 p-. 2/3 31,32 0 0").Region,
	}
	changed, err := c.ReportSplit(parts)
	require.NoError(t, err)
	assert.True(t, changed)
	assert.Equal(t, "1:.-g 2:g-p 3:p-.", layout(c))
	for _, id := range []uint64{1, 2, 3} {
		info, _ := c.RegionByID(id)
		assert.Equal(t, uint64(2), info.Leader.StoreID, "the leader of region %d", id)
		peerOnStore1 := 10*id + 1
		assert.Equal(t, []uint64{peerOnStore1}, info.Learners, "region %d", id)
	}

	// Region 2 reports a leader on store 1. A late duplicate of the split report must not undo
	// that.
	_, err = c.RegionHeartbeat(report(t, "2 g-p 2/3 21,22 21 6"))
	require.NoError(t, err)
	changed, err = c.ReportSplit(parts)
	require.NoError(t, err)
	assert.False(t, changed)
	info, _ := c.RegionByID(2)
	assert.Equal(t, uint64(1), info.Leader.StoreID)
}

// The view has region 1 up to "g", region 2 from "g" to "p", a gap, and region 4 starting at "t".
// The keys are unsorted, and "a" appears twice. The empty key and "g" are already start keys.
func TestSplitsAtGroupsKeysByRegion(t *testing.T) {
	splits, left := threeRegions(t).SplitsAt([][]byte{
		[]byte("h"), []byte("a"), []byte("g"), []byte("z"), nil, []byte("q"), []byte("b"), []byte("a"),
	})
	var got []string
	for _, s := range splits {
		got = append(got, fmt.Sprintf("%d%s", s.Region.ID, s.Keys))
	}
	assert.Equal(t, []string{"1[a b]", "2[h]", "4[z]"}, got)
	assert.Equal(t, [][]byte{[]byte("q")}, left, "its region is unknown")
}

func TestSplitsAtLeavesKeysForTheNextSplit(t *testing.T) {
	var keys [][]byte
	for i := range cluster.MaxNewRegions + 3 {
		keys = append(keys, fmt.Appendf(nil, "%04d", i))
	}
	splits, left := bootstrapped(t).SplitsAt(keys)
	require.Len(t, splits, 1)
	assert.Equal(t, keys[:cluster.MaxNewRegions], splits[0].Keys)
	assert.Equal(t, keys[cluster.MaxNewRegions:], left)
}

func TestSplitsAtLeavesLongKeysForTheNextSplit(t *testing.T) {
	var keys [][]byte
	for i := range 1030 {
		keys = append(keys, fmt.Appendf(nil, "%01024d", i))
	}
	splits, left := bootstrapped(t).SplitsAt(keys)
	require.Len(t, splits, 1)
	assert.Len(t, splits[0].Keys, 1024, "1 MiB of keys")
	assert.Len(t, left, 6)
}
