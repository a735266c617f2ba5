package cluster_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/scheduler/cluster"
)

// Each step is a call to Hold. The least and leastAt fields say what Least must return after the
// step: the service that holds the safe point back the furthest, and its timestamp.
func TestServicesHoldTheSafePointBack(t *testing.T) {
	const start = 1000 // the time of all steps, in seconds
	var p cluster.SafePoints
	least := func(now int64) (string, uint64) {
		service, s := p.Least(now)
		return service, s.At
	}
	for _, step := range []struct {
		service string
		at      uint64
		ttl     int64
		least   string
		leastAt uint64
	}{
		{service: "backup", at: 20, ttl: 100, least: cluster.GCWorker, leastAt: 0},
		{service: cluster.GCWorker, at: 30, ttl: math.MaxInt64, least: "backup", leastAt: 20},
		// Refused: the versions it needs may already have been deleted.
		{service: "late", at: 10, ttl: 100, least: "backup", leastAt: 20},
		{service: "feed", at: 25, ttl: 50, least: "backup", leastAt: 20},
		{service: "backup", ttl: 0, least: "feed", leastAt: 25},
		// The GC worker's safe point can't be removed.
		{service: cluster.GCWorker, ttl: 0, least: "feed", leastAt: 25},
	} {
		p = p.Hold(step.service, step.at, step.ttl, start)
		service, at := least(start)
		assert.Equal(t, step.least, service, "%v", step)
		assert.Equal(t, step.leastAt, at, "%v", step)
	}
	service, at := least(start + 50) // the ttl of "feed" has expired
	assert.Equal(t, cluster.GCWorker, service)
	assert.Equal(t, uint64(30), at)
}
