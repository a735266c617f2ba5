package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/scheduler/balance"
)

func TestUnknownOptimizationIsRefused(t *testing.T) {
	c := Config{DataDir: "data", Without: []string{"pipeline"}}
	assert.ErrorContains(t, c.check(), "--without pipeline: choose from batched-apply, ")
	c = Config{DataDir: "data", With: []string{"async"}}
	assert.ErrorContains(t, c.check(), "--with async: choose from async-apply, ")
}

func TestLimitsOfPipeliningAndBatchingReachTheOptions(t *testing.T) {
	o, err := (&Config{MaxInflightMessages: 4, MaxTurnEvents: 8}).tuning()
	require.NoError(t, err)
	assert.Equal(t, 4, o.Raft.MaxInflightMessages)
	assert.Equal(t, 8, o.MaxTurnEvents)
}

func TestWrongLimitsAreRefused(t *testing.T) {
	for want, c := range map[string]Config{
		"use a positive number":   {MaxTurnEvents: -1},
		"or --without batching":   {MaxTurnEvents: 8, Without: []string{"batching"}},
		"or --without pipelining": {MaxInflightMessages: 4, Without: []string{"pipelining"}},
	} {
		c.DataDir = "data"
		assert.ErrorContains(t, c.check(), want)
	}
}

func TestWrongDelaysAreRefused(t *testing.T) {
	for want, c := range map[string]Config{
		"set --faults too":        {SyncDelay: time.Millisecond},
		"elections finish before": {NetworkDelay: time.Second, Faults: true},
		"use 0 to 200ms":          {SyncDelay: -1, Faults: true},
	} {
		c.DataDir = "data"
		c = c.withDefaults()
		assert.ErrorContains(t, c.check(), want)
	}
}

// In virtual time, only the delays take any time.
func TestPutWaitsForTheInjectedDelays(t *testing.T) {
	const roundTrip, meanSync = 100 * time.Millisecond, 40 * time.Millisecond
	inVirtualTime(t, 1, func(c *virtualCluster) {
		c.network.maxDelay = time.Microsecond
		c.start(3, Config{NetworkDelay: roundTrip, SyncDelay: meanSync}, balance.Options{})
		kv, _ := c.connect("10.0.2.1", client.Options{})
		put := func() { require.NoError(c.t, kv.Raw().Put(c.ctx, []byte("a"), []byte("1"))) }
		put() // the client connects and finds the leader
		time.Sleep(time.Second)

		began := time.Now()
		put()
		assert.InDelta(c.t, 2*roundTrip+meanSync, time.Since(began), float64(meanSync/2+time.Millisecond))
	})
}
