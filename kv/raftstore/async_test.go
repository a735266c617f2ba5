// Asynchronous apply and log writes, with real goroutines.

package raftstore

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

// runAsyncCluster runs a test on three stores that apply entries and sync their logs in the
// background.
func runAsyncCluster(t *testing.T, test func(c *cluster)) {
	runCluster(t, nil, func(c *cluster) {
		c.options = func(o *Options) {
			log := c.nodes[o.StoreID].engines[logEngine]
			o.AsyncApply = true
			o.SyncLog = func() error {
				time.Sleep(time.Millisecond)
				return log.Write(new(engine.Batch), engine.Synced)
			}
		}
		// The options depend on c, so they can't be set earlier. Restart the stores to apply them.
		for _, n := range c.nodes {
			n.stop()
			n.start()
		}
		test(c)
	})
}

func TestAsyncWritesSurvivePowerFailure(t *testing.T) {
	runAsyncCluster(t, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		const clients, puts = 8, 20
		putAll(leader, clients, puts)
		acknowledged := leader.dump()

		var crashes sync.WaitGroup
		for _, n := range c.nodes {
			crashes.Go(n.crash)
		}
		crashes.Wait()
		for _, n := range c.nodes {
			n.start()
		}
		c.leader(1, 2, 3).assertValue("k7/9", "19") // the last client's last put
		c.assertEqualReplicas()
		assert.Equal(c, acknowledged, leader.dump())
	})
}

func TestFailedLogSyncInBackgroundStopsStore(t *testing.T) {
	runAsyncCluster(t, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		require.NoError(c, leader.write("k", "1"))
		leader.log.FailSync(errors.New("no disk"))
		require.Error(c, leader.write("k", "2"))
		assert.ErrorContains(c, <-leader.failed, "no disk")
	})
}
