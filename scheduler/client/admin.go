// Calls for tools that work on a whole cluster.

package client

import (
	"context"

	"tinykv/kv/region"
	"tinykv/proto/pdpb"
)

// regionsAtOnce is how many regions one call of AllRegions asks for.
const regionsAtOnce = 1024

// AllRegions returns the regions that the scheduler knows, in key order. They are read in pages, so
// they may overlap if they change meanwhile.
func (c *Client) AllRegions(ctx context.Context) (all []RegionInfo, err error) {
	var keys region.Range
	for {
		page, err := c.ScanRegions(ctx, keys, regionsAtOnce)
		all = append(all, page...)
		if err != nil {
			return all, err
		}
		if len(page) == 0 {
			return all, nil
		}
		// The next page begins where this page ends. An empty End is the end of the key space.
		keys.Start = page[len(page)-1].Region.Range.End
		if len(keys.Start) == 0 {
			return all, nil
		}
	}
}

// ScatterRegions starts to spread regions evenly over the stores. It returns an error if it can't
// move any of them at present.
func (c *Client) ScatterRegions(ctx context.Context, ids []uint64) error {
	return c.call(ctx, "scatter regions", func(ctx context.Context, pd pdpb.PDClient, h *pdpb.RequestHeader) error {
		res, err := pd.ScatterRegion(ctx, &pdpb.ScatterRegionRequest{Header: h, RegionsId: ids})
		return callError(err, res.GetHeader())
	})
}
