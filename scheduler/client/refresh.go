// Lookups for callers that have an earlier answer, and so must not depend on the scheduler.

package client

import (
	"context"
	"time"
)

// refreshTimeout is how long Refresh waits. A Raft election or a short request can afford it.
const refreshTimeout = 50 * time.Millisecond

// Refresh runs lookup in the background, once for all concurrent calls with the same name. lookup
// should ask the scheduler within its context, and update the caller's cache. Afterwards the caller
// uses that cache, whether it has changed or not.
//
// Refresh waits for lookup for at most 50 ms, or until ctx ends. Once a lookup has taken longer,
// Refresh doesn't wait at all, until another lookup is in time.
func (c *Client) Refresh(ctx context.Context, name string, lookup func(context.Context)) {
	done := c.refreshes.DoChan(name, func() (any, error) {
		ctx, cancel := context.WithTimeout(c.ctx, attemptTimeout)
		defer cancel()
		late := time.AfterFunc(refreshTimeout, func() { c.slow.Store(true) })
		lookup(ctx)
		if inTime := late.Stop(); inTime {
			c.slow.Store(false)
		}
		return nil, nil
	})
	if c.slow.Load() {
		return
	}
	select {
	case <-done:
	case <-time.After(refreshTimeout):
	case <-ctx.Done():
	}
}
