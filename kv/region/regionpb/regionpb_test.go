// Tests of the conversions between values and messages, and of CheckContext.

package regionpb_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/metapb"
)

func TestARegionSurvivesTheWire(t *testing.T) {
	for _, r := range []region.Region{
		{},
		{
			ID:    7,
			Range: region.Range{Start: []byte("a"), End: []byte("b\x00")},
			Epoch: region.Epoch{ConfVer: 3, Version: 9},
			Peers: []region.Peer{{ID: 11, StoreID: 1}, {ID: 12, StoreID: 2}},
		},
	} {
		bytes, err := proto.Marshal(regionpb.FromRegion(r))
		require.NoError(t, err)
		var m metapb.Region
		require.NoError(t, proto.Unmarshal(bytes, &m))
		assert.Equal(t, r, regionpb.ToRegion(&m))
	}
}

func TestNoLeaderIsNil(t *testing.T) {
	assert.Nil(t, regionpb.FromPeer(region.Peer{}))
	assert.Equal(t, region.Peer{}, regionpb.ToPeer(nil))
}

func TestCheckContext(t *testing.T) {
	epoch := &metapb.RegionEpoch{ConfVer: 1, Version: 1}
	for _, c := range []struct {
		context *kvrpcpb.Context
		want    error
	}{
		{&kvrpcpb.Context{RegionId: 2, RegionEpoch: epoch}, nil},
		{&kvrpcpb.Context{RegionId: 2, RegionEpoch: epoch, ApiVersion: kvrpcpb.APIVersion_V1TTL}, nil},
		{&kvrpcpb.Context{RegionId: 2, RegionEpoch: epoch, ApiVersion: kvrpcpb.APIVersion_V2},
			&region.APIVersionError{Requested: "V2"}},
		{nil, &region.NotFoundError{}},
		{&kvrpcpb.Context{RegionId: 2}, &region.MissingEpochError{RegionID: 2}},
		{&kvrpcpb.Context{RegionId: 2, RegionEpoch: &metapb.RegionEpoch{}}, &region.MissingEpochError{RegionID: 2}},
	} {
		assert.Equal(t, c.want, regionpb.CheckContext(c.context), "%v", c.context)
	}
}
