// Region scans.

package server_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
)

func TestBatchScanWithALimitSkipsNoRegion(t *testing.T) {
	r := run(t, newMember())
	bootstrap(t, r)

	// Split the key space at c, e and g into regions 10, 11, 12 and 13.
	split := &pdpb.ReportBatchSplitRequest{Header: header()}
	bounds := []string{"", "c", "e", "g", ""}
	for i := range uint64(4) {
		split.Regions = append(split.Regions, &metapb.Region{
			Id: 10 + i, StartKey: []byte(bounds[i]), EndKey: []byte(bounds[i+1]),
			RegionEpoch: &metapb.RegionEpoch{ConfVer: 1, Version: 4}, Peers: []*metapb.Peer{{Id: 20 + i, StoreId: 1}},
		})
	}
	_, err := r.ReportBatchSplit(t.Context(), split)
	require.NoError(t, err)

	// The first two ranges both start in region 10, which must count only once against the limit
	// of 3. Otherwise the scan would skip region 12 and continue with region 13.
	ranges := []*pdpb.KeyRange{
		{EndKey: []byte("a")},
		{StartKey: []byte("b"), EndKey: []byte("f")},
		{StartKey: []byte("h")},
	}
	req := &pdpb.BatchScanRegionsRequest{Header: header(), Limit: 3, Ranges: ranges}
	res, err := r.BatchScanRegions(t.Context(), req)
	require.NoError(t, err)
	var ids []uint64
	for _, found := range res.GetRegions() {
		ids = append(ids, found.GetRegion().GetId())
	}
	assert.Equal(t, []uint64{10, 11, 12}, ids)
}
