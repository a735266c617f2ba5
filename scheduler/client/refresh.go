// Lookups for callers that already have an earlier result and so must not depend on the scheduler.

package client

import (
	"context"
	"time"
)

// refreshTimeout is how long Refresh waits. A Raft election or a short request can tolerate this
// delay.
const refreshTimeout = 50 * time.Millisecond

// Refresh runs lookup in the background, once for all concurrent calls with the same name. lookup
// should query the scheduler using the context it is given and update the caller's cache. The
// caller then uses that cache, whether or not it has changed.
//
// Refresh waits up to 50 ms for lookup, or until ctx is done. Once a lookup has taken longer than
// that, Refresh doesn't wait at all until another lookup finishes in time.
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
