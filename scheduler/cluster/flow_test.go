package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// Each case gives a series of heartbeats from one region and the number of hot regions afterwards.
// Each letter is a heartbeat: "h" is hot, "c" is cold, and "u" has no measured flow. "s" is the
// first heartbeat after a split. "m" comes from another region, which has taken over all keys
// through merges.
func TestRegionIsHotInTwoOfThreeHeartbeats(t *testing.T) {
	for heartbeats, want := range map[string]int{
		"h":     0,
		"hh":    1,
		"hhc":   1,
		"hhcc":  0,
		"huu":   0,
		"hhuuu": 1,
		"hhs":   0,
		"hhm":   0,
	} {
		c := threeRegions(t)
		r, _ := c.RegionByKey(nil)
		for _, letter := range heartbeats {
			r.Flow = cluster.Flow{Measured: letter == 'h' || letter == 'c'}
			switch letter {
			case 'h':
				r.Flow.Read.Keys = 1000 // a region is hot at 256 keys per second or more
			case 's':
				r.Region.Epoch.Version++
			case 'm':
				r.Region.ID = 99
				r.Region.Epoch.Version = 99
				r.Region.Range = region.Range{}
			}
			_, err := c.RegionHeartbeat(r)
			require.NoError(t, err)
		}
		assert.Len(t, c.HotRegions(), want, heartbeats)
	}
}
