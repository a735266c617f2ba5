// Following the members of the scheduler group, which may all be replaced while a client runs.

package client

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"tinykv/proto/pdpb"
)

// membersInterval is shorter than the five seconds that etcd demands between the start of a member
// and the next change. So a client knows each new member before the next old one is removed.
const membersInterval = 3 * time.Second

// followMembers asks the leader for the members until the Client closes. Without it, a client would
// ask only after its leader has failed, when no address that it knows may be left.
func (c *Client) followMembers() {
	for sleep(c.ctx, membersInterval) {
		if c.ClusterID() == 0 {
			continue // no call has connected the Client yet
		}
		ctx, cancel := context.WithTimeout(c.ctx, attemptTimeout)
		_, _ = c.discover(ctx) // calls report a failure
		cancel()
	}
}

// checkInterval is how long an attempt takes before the client checks which member leads, and the
// time between two checks.
const checkInterval = 500 * time.Millisecond

// watch calls giveUp when the members name another leader, or after attemptTimeout, unless stop is
// called first. So an attempt at a scheduler that hangs ends soon after the election, and an
// attempt at a slow one has its full time.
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
			replaced = c.sharedReplaced(leader)
		}
	})
	return func() {
		timer.Stop()
		stopped.Store(true)
	}
}

// sharedReplaced calls replaced once for all attempts that wait for the same leader.
func (c *Client) sharedReplaced(leader string) bool {
	replaced, _, _ := c.checks.Do(leader, func() (any, error) { return c.replaced(leader), nil })
	return replaced.(bool)
}

// replaced reports whether the members name another leader. If not, it returns after checkInterval.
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

// setMembers replaces the addresses of former members. The addresses from Options stay: they may be
// other names of members. The addresses that remain keep their order. The caller holds mu.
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
