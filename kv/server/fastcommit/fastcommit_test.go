// Tests for which reads wait for a fast commit.

package fastcommit

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/region"
)

func TestReadWaitsFromAnnouncementToWithdrawal(t *testing.T) {
	table := NewTable()
	read := Span{Keys: [][]byte{[]byte("a")}}
	const regionID, otherRegionID = 1, 2
	withdraw := table.Announce(regionID, [][]byte{[]byte("z"), []byte("a")})
	assert.True(t, table.MustWait(regionID, read))
	assert.False(t, table.MustWait(otherRegionID, read), "a read in another region")
	assert.False(t, table.MustWait(regionID, Span{Keys: [][]byte{[]byte("m")}}), "a read of another key")
	withdraw()
	assert.False(t, table.MustWait(regionID, read))
}

func TestSpanOfRangesContainsThemAll(t *testing.T) {
	between := func(start, end string) region.Range { return region.Range{Start: []byte(start), End: []byte(end)} }
	assert.Equal(t, between("a", "g"),
		SpanOfRanges([]region.Range{between("c", "d"), between("f", "g"), between("a", "b")}).Bounds)
	assert.Equal(t, between("a", ""), SpanOfRanges([]region.Range{between("c", ""), between("a", "b")}).Bounds)
}
