// Tests of the scale-out study.

package study

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/study/request"
)

// gain returns the factor by which a curve grows from three stores to the given number.
func gain(t *testing.T, g growth, stores int) float64 {
	results, err := newLab(request.Request{Runs: 1}).grow(t.Context(), []growth{g}, []int{3, stores})
	require.NoError(t, err)
	return results[g].factors()[1]
}

func TestThroughputOfRandomKeysGrowsWithTheStores(t *testing.T) {
	stores := prerequisite.Size(12, 24)
	linear := float64(stores) / 3
	for _, g := range []growth{randomPuts, randomGets} {
		assert.GreaterOrEqual(t, gain(t, g, stores), 0.8*linear, g.name)
	}
}

func TestOneRaftGroupGainsLittleFromMoreStores(t *testing.T) {
	for _, g := range []growth{groupPuts, groupGets} {
		assert.Less(t, gain(t, g, maxReplicas), 1.2, g.name)
	}
}

func TestAscendingKeysGainLittleFromMoreStores(t *testing.T) {
	assert.Less(t, gain(t, ascendingPuts, prerequisite.Size(12, 24)), 1.2)
}

func TestLongestTableOfScaleOutFitsTheTerminal(t *testing.T) {
	sizes := sizesUpTo(256)
	results := map[growth]*grown{}
	for _, g := range growths {
		results[g] = &grown{busiest: 100}
		for _, stores := range sizes {
			results[g].throughput = append(results[g].throughput, 50_000*float64(stores))
		}
	}
	longest := growthTable(results, sizes)
	checkFitsTerminal(t, terminal{}.table(&longest))
}

func TestScaleOutEndsAtTheRequestedStores(t *testing.T) {
	assert.Equal(t, []int{3, 4}, sizesUpTo(4))
	assert.Equal(t, []int{3, 7, 16}, sizesUpTo(16))
	assert.Equal(t, []int{3, 7, 16, 20}, sizesUpTo(20))
}

func TestDefaultsOfScaleOutSaturateTheStores(t *testing.T) {
	skipUnlessAsked(t)
	assert.NoError(t, newLab(request.Request{Runs: 1}).checkSaturated(t.Context()))
}

func TestScaleOutRefusesToLeaveTheStoresIdle(t *testing.T) {
	skipUnlessAsked(t)
	for _, s := range []request.Setting{{Network: cities}, {Disk: time.Millisecond}} {
		_, err := newLab(request.Request{Setting: s}).scaleOut(t.Context())
		assert.ErrorContains(t, err, "don't saturate the stores")
	}
}

func TestManyRegionsSpeedUpPutsOnThreeStores(t *testing.T) {
	skipUnlessAsked(t)
	results, err := newLab(request.Request{Runs: 1}).grow(t.Context(), []growth{groupPuts, randomPuts}, []int{3})
	require.NoError(t, err)
	assert.Greater(t, results[randomPuts].throughput[0], 1.3*results[groupPuts].throughput[0])
}
