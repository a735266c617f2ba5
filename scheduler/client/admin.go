// Calls for tools that operate on a whole cluster.

package client

import (
	"context"

	"tinykv/kv/region"
	"tinykv/proto/pdpb"
)

// regionsAtOnce is how many regions AllRegions requests per page.
const regionsAtOnce = 1024

// AllRegions returns the regions known to the scheduler, in key order. They are read in pages, so
// they may overlap if they change in the meantime.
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
		// The next page begins where this one ends. An empty End means the end of the key space.
		keys.Start = page[len(page)-1].Region.Range.End
		if len(keys.Start) == 0 {
			return all, nil
		}
	}
}

// ScatterRegions starts spreading regions evenly across the stores. It returns an error if none of
// them can currently be moved.
func (c *Client) ScatterRegions(ctx context.Context, ids []uint64) error {
	return c.call(ctx, "scatter regions", func(ctx context.Context, pd pdpb.PDClient, h *pdpb.RequestHeader) error {
		res, err := pd.ScatterRegion(ctx, &pdpb.ScatterRegionRequest{Header: h, RegionsId: ids})
		return callError(err, res.GetHeader())
	})
}
