// Tests of the Range, Epoch and Region methods.

package region_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
)

func span(start, end string) region.Range {
	return region.Range{Start: []byte(start), End: []byte(end)}
}

func TestRangeContainsItsStartAndNotItsEnd(t *testing.T) {
	for _, c := range []struct {
		r    region.Range
		key  string
		want bool
	}{
		{span("b", "d"), "a", false},
		{span("b", "d"), "b", true},
		{span("b", "d"), "c\xff", true},
		{span("b", "d"), "d", false},
		{span("", ""), "", true},
		{span("", ""), "\xff\xff", true},
		{span("b", ""), "\xff", true},
		{span("d", "b"), "c", false},
	} {
		assert.Equal(t, c.want, c.r.Contains([]byte(c.key)), "%v contains %q", c.r, c.key)
	}
}

// For every pair of ranges built from a few bounds, Overlaps and Intersect agree with Contains on
// each key.
func TestOverlapAndIntersectionAgreeWithContains(t *testing.T) {
	bounds := []string{"", "a", "b", "c"}
	keys := []string{"", "0", "a", "aa", "b", "bb", "c", "cc"}
	var ranges []region.Range
	for _, start := range bounds {
		for _, end := range bounds {
			ranges = append(ranges, span(start, end))
		}
	}
	for _, a := range ranges {
		for _, b := range ranges {
			overlap := false
			for _, k := range keys {
				both := a.Contains([]byte(k)) && b.Contains([]byte(k))
				overlap = overlap || both
				assert.Equal(t, both, a.Intersect(b).Contains([]byte(k)), "%v intersect %v contains %q", a, b, k)
			}
			assert.Equal(t, overlap, a.Overlaps(b), "%v overlaps %v", a, b)
		}
	}
}

func TestEpochIsOlderIfOneNumberIsSmaller(t *testing.T) {
	for _, c := range []struct {
		a, b region.Epoch
		want bool
	}{
		{region.Epoch{ConfVer: 1, Version: 1}, region.Epoch{ConfVer: 1, Version: 1}, false},
		{region.Epoch{ConfVer: 1, Version: 1}, region.Epoch{ConfVer: 2, Version: 1}, true},
		{region.Epoch{ConfVer: 1, Version: 1}, region.Epoch{ConfVer: 1, Version: 2}, true},
		{region.Epoch{ConfVer: 2, Version: 2}, region.Epoch{ConfVer: 1, Version: 2}, false},
	} {
		assert.Equal(t, c.want, c.a.OlderThan(c.b), "%v older than %v", c.a, c.b)
	}
}

func TestPeerOnFindsTheOneOfTheStore(t *testing.T) {
	r := region.Region{Peers: []region.Peer{{ID: 11, StoreID: 1}, {ID: 12, StoreID: 2}}}
	p, ok := r.PeerOn(2)
	require.True(t, ok)
	assert.Equal(t, uint64(12), p.ID)
	_, ok = r.PeerOn(3)
	assert.False(t, ok)
}

func Example() {
	left := region.Region{ID: 1, Range: region.Range{End: []byte("m")}, Epoch: region.Epoch{ConfVer: 1, Version: 2}}
	fmt.Println(left.Range, left.Epoch, left.Range.Contains([]byte("m")))
	// Output: ["", "m") 1/2 false
}
