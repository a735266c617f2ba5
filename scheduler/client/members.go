// Following the members of the scheduler group, which may all be replaced while a client runs.

package client

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"tinykv/proto/pdpb"
)

// membersInterval is how often a Client asks for the members. It is shorter than the five seconds
// that etcd demands between the start of a member and the next membership change. So a client
// learns of each new member before the next old member is removed.
const membersInterval = 3 * time.Second

// followMembers asks for the members regularly, until the Client closes. Without followMembers, a
// client would ask only after its leader has failed. By then, all schedulers that it knows may have
// been replaced.
func (c *Client) followMembers() {
	for sleep(c.ctx, membersInterval) {
		if c.ClusterID() == 0 {
			continue // no call has connected the Client yet
		}
		ctx, cancel := context.WithTimeout(c.ctx, attemptTimeout)
		_, _ = c.discover(ctx) // if no scheduler responds, the next call reports that
		cancel()
	}
}

// checkInterval is how long an attempt takes before the client checks which member leads, and the
// time between two checks.
const checkInterval = 500 * time.Millisecond

// watch supervises an attempt at the leader with the given address. It calls giveUp when the
// members name another leader, or after attemptTimeout. The caller calls the returned function when
// the attempt has ended.
//
// So an attempt at a scheduler that hangs ends soon after a new leader is elected. An attempt at a
// scheduler that is only slow gets its full time.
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

// sharedReplaced returns the result of c.replaced. Attempts that wait for the same leader at the
// same time share one call of c.replaced.
func (c *Client) sharedReplaced(leader string) bool {
	replaced, _, _ := c.checks.Do(leader, func() (any, error) { return c.replaced(leader), nil })
	return replaced.(bool)
}

// replaced reports whether the members name another leader than the scheduler at the given address.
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

// setMembers updates c.addrs. It removes the addresses of former members, and appends the new
// members' addresses. The addresses from Options always stay, because they may be other names of
// members. The addresses that remain keep their order. The caller must hold mu.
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
