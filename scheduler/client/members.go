// Tracking the members of the scheduler group, which may all be replaced while a client is running.

package client

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"tinykv/proto/pdpb"
)

// membersInterval is how often a Client fetches the member list. It is shorter than the five
// seconds that etcd requires between a member starting and the next membership change, so a client
// learns of each new member before the next old one is removed.
const membersInterval = 3 * time.Second

// followMembers fetches the member list periodically until the Client is closed. Without it, a
// client would fetch the list only after its leader had failed. By then, all the schedulers it
// knows about may have been replaced.
func (c *Client) followMembers() {
	for sleep(c.ctx, membersInterval) {
		if c.ClusterID() == 0 {
			continue // no call has connected the Client yet
		}
		ctx, cancel := context.WithTimeout(c.ctx, attemptTimeout)
		_, _ = c.discover(ctx) // if no scheduler responds, the next call will report it
		cancel()
	}
}

// checkInterval is how long an attempt runs before the client checks which member is the leader. It
// is also the time between checks.
const checkInterval = 500 * time.Millisecond

// watch supervises an attempt against the leader at the given address. It calls giveUp when the
// members report a different leader, or after attemptTimeout. The caller must call the returned
// function when the attempt is done.
//
// As a result, an attempt against a hung scheduler ends soon after a new leader is elected, while
// an attempt against one that is merely slow gets the full timeout.
func (c *Client) watch(leader string, giveUp func()) (stop func()) {
	var stopped atomic.Bool
	deadline := time.Now().Add(attemptTimeout)
	timer := time.AfterFunc(checkInterval, func() {
		replaced := false
		for !stopped.Load() && c.ctx.Err() == nil {
			if replaced || !time.Now().Before(deadline) {
				giveUp()
				return
			}
			replaced = c.sharedReplaced(leader) // takes checkInterval unless the result is true
		}
	})
	return func() {
		timer.Stop()
		stopped.Store(true)
	}
}

// sharedReplaced returns the result of c.replaced. Concurrent attempts waiting for the same leader
// share a single call to c.replaced.
func (c *Client) sharedReplaced(leader string) bool {
	replaced, _, _ := c.checks.Do(leader, func() (any, error) { return c.replaced(leader), nil })
	return replaced.(bool)
}

// replaced reports whether the members name a leader other than the scheduler at the given address.
// If they don't, it returns only after checkInterval, so that watch can call it in a loop.
func (c *Client) replaced(leader string) bool {
	ctx, cancel := context.WithTimeout(c.ctx, checkInterval)
	defer cancel()
	res, err := c.discover(ctx)
	isOldLeader := func(url string) bool { return hostPort(url) == leader }
	if err == nil && !slices.ContainsFunc(res.GetLeader().GetClientUrls(), isOldLeader) {
		return true
	}
	<-ctx.Done()
	return false
}

// setMembers updates c.addrs, removing the addresses of former members and appending those of new
// ones. Addresses from Options are always kept, because they may be aliases for members. The
// remaining addresses keep their order. The caller must hold mu.
func (c *Client) setMembers(members []*pdpb.Member) {
	var current []string
	for _, a := range c.opts.Addrs {
		current = append(current, hostPort(a))
	}
	for _, m := range members {
		for _, u := range m.GetClientUrls() {
			current = append(current, hostPort(u))
		}
	}
	c.addrs = slices.DeleteFunc(c.addrs, func(a string) bool { return !slices.Contains(current, a) })
	for _, a := range current {
		if !slices.Contains(c.addrs, a) {
			c.addrs = append(c.addrs, a)
		}
	}
}
