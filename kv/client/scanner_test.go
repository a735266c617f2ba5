// A test of how the scanner chooses its page sizes.

package client

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
)

// endlessRegion is a pageReader whose only region never ends. It fills each page with copies of one
// pair.
type endlessRegion Pair

func (endlessRegion) firstRegion(context.Context, ScanOptions) (region.Range, bool) {
	return region.Range{}, true
}

func (r endlessRegion) page(_ context.Context, _ ScanOptions, limit int) ([]Pair, []byte, bool, error) {
	return slices.Repeat([]Pair{Pair(r)}, limit), nil, true, nil
}

func TestPagesOfAScanGrowWhileTheyAreSmall(t *testing.T) {
	c, _ := newScriptedClient(t)
	defer c.Close()
	// The map gives, for each value size, the number of pairs in each of the first pages. The
	// number grows until it reaches maxPagePairs or a page has pageBytes (2 MiB).
	for valueBytes, want := range map[int][]int{
		1:        {8, 32, 128, 512, 1024, 2048, 4096, 8192, 16384, 32768, 65536, 65536},
		2000:     {8, 32, 128, 512, 1024, 1049, 1049},
		30 << 10: {8, 32, 69, 69},
		4 << 20:  {8, 1, 1},
	} {
		s := newScanner(c, endlessRegion{Value: make([]byte, valueBytes)}, ScanOptions{}, 0)
		var got []int
		for range want {
			page, err := s.next(t.Context())
			require.NoError(t, err)
			got = append(got, len(page))
		}
		assert.Equal(t, want, got, "values of %d bytes", valueBytes)
	}
}
