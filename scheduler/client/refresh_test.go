// Tests of how long Refresh makes its callers wait and how many lookups they cause.

package client_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/scheduler/client"
)

func TestRefreshWaitsOnlyForAFastScheduler(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		c, err := client.New(client.Options{Addrs: []string{"unused:1"}})
		require.NoError(t, err)
		defer c.Close()
		for i, step := range []struct{ lookup, wait time.Duration }{
			{lookup: time.Millisecond, wait: time.Millisecond},
			{lookup: 300 * time.Millisecond, wait: 50 * time.Millisecond},
			{lookup: 300 * time.Millisecond, wait: 0},
			{lookup: time.Millisecond, wait: 0},
			{lookup: time.Millisecond, wait: time.Millisecond},
		} {
			var lookups atomic.Int64
			lookup := func(context.Context) {
				time.Sleep(step.lookup)
				lookups.Add(1)
			}
			begun := time.Now()
			var callers sync.WaitGroup
			for range 10 {
				callers.Go(func() { c.Refresh(t.Context(), "region 1", lookup) })
			}
			callers.Wait()
			assert.Equal(t, step.wait, time.Since(begun), "the wait in step %d", i)
			time.Sleep(time.Second)
			assert.EqualValues(t, 1, lookups.Load(), "the lookups in step %d", i)
		}
	})
}
