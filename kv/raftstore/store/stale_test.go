// Tests of the check for stale peers.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
)

// forgetfulScheduler finds no region by its id, and lists its regions one at a time.
type forgetfulScheduler []region.Region

func (forgetfulScheduler) Region(uint64) (region.Region, bool, error) {
	return region.Region{}, false, nil
}

func (s forgetfulScheduler) Regions(keys region.Range) ([]region.Region, error) {
	for _, r := range s {
		if r.Range.Overlaps(keys) {
			return []region.Region{r}, nil
		}
	}
	return nil, nil
}

// reportedHolders is a Reporter that keeps the holders of each unknown region.
type reportedHolders map[uint64][]region.Region

func (reportedHolders) ReportRegion(region.Region) {}

func (r reportedHolders) ReportUnknownRegion(id uint64, holders []region.Region) { r[id] = holders }

func TestRegionThatMayHaveMovedLeftHasNoHolders(t *testing.T) {
	at := func(id uint64, start, end string, version uint64) region.Region {
		keys := region.Range{Start: []byte(start), End: []byte(end)}
		return region.Region{ID: id, Range: keys, Epoch: region.Epoch{Version: version}}
	}
	ours := at(2, "m", "t", 3)
	holders := []region.Region{at(3, "k", "p", 5), at(5, "p", "t", 5)} // the gap on their right never matters
	for _, tt := range []struct {
		name string
		left forgetfulScheduler
		gone bool
	}{
		{name: "no gap", left: forgetfulScheduler{at(1, "", "g", 6), at(4, "g", "k", 6)}, gone: true},
		{name: "a gap beyond an older region", left: forgetfulScheduler{at(4, "g", "k", 3)}, gone: true},
		{name: "a gap beside the holders", left: forgetfulScheduler{at(1, "", "g", 1)}},
		{name: "a gap beyond a newer region", left: forgetfulScheduler{at(1, "", "c", 1), at(4, "g", "k", 6)}},
		{name: "a gap at the first key", left: forgetfulScheduler{at(4, "g", "k", 6)}},
		{name: "the region reports during the round", left: forgetfulScheduler{at(2, "", "k", 5)}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var check store.StaleCheck
			got := reportedHolders{}
			require.NoError(t, check.Round([]replica.View{{Region: ours}}, append(tt.left, holders...), got))
			want := reportedHolders{ours.ID: nil}
			if tt.gone {
				want[ours.ID] = holders
			}
			assert.Equal(t, want, got)
		})
	}
}
