// Follower reads (Options.FollowerReads). An attempt tries one follower and falls back to the
// leader if the follower doesn't serve the read. A follower may lag, so its errors don't change the
// region cache.

package client

import (
	"context"
	"slices"
	"time"

	"tinykv/kv/region"
)

const (
	// followerTimeout bounds a read from a follower. The read is also limited to half of the call's
	// remaining time, which leaves the rest for the leader.
	followerTimeout = 2 * time.Second
	// followerBackoff is how long a store is skipped for follower reads after it fails to respond
	// to one.
	followerBackoff = 10 * time.Second
)

// followerCalls lists the calls that go to followers.
var followerCalls = []string{"RawGet", "RawBatchGet", "RawScan", "RawGetKeyTTL", "KvBatchGet", "KvScan"}

// readFromFollower sends a read to a follower and returns its response. It returns false if the
// request must go to the leader instead: the request is not a read, no follower is available, or
// the follower failed or refused.
func (c *Client) readFromFollower(ctx context.Context, at regionLocation, build builder) (Response, bool) {
	follower, found := c.chooseFollower(at)
	if !found {
		return nil, false
	}
	at.Peer = follower

	timeout := followerTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	rc := c.requestContext(at)
	rc.ReplicaRead = true
	rc.MaxExecutionDurationMs = uint64(max(1, timeout.Milliseconds()))
	req := build(at, rc)
	if !slices.Contains(followerCalls, req.name) {
		return nil, false
	}

	attempt, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var res Response
	addr, err := c.storeAddress(attempt, at.Peer.StoreID)
	if err == nil {
		res, err = c.stores.send(attempt, addr, req)
	}
	if err != nil && ctx.Err() == nil { // the follower failed, and the caller hasn't given up
		c.mu.Lock()
		defer c.mu.Unlock()
		c.failedAt[at.Peer.StoreID] = time.Now()
		c.moved[at.Peer.StoreID] = true
	}
	return res, err == nil && res.GetRegionError() == nil
}

// chooseFollower returns a random follower whose store hasn't failed within the last
// followerBackoff. It assumes that at.Peer is the leader.
func (c *Client) chooseFollower(at regionLocation) (region.Peer, bool) {
	c.mu.Lock()
	followers := slices.DeleteFunc(slices.Clone(at.Region.Peers), func(p region.Peer) bool {
		return p == at.Peer || time.Since(c.failedAt[p.StoreID]) < followerBackoff
	})
	c.mu.Unlock()
	if len(followers) == 0 {
		return region.Peer{}, false
	}
	c.seedMu.Lock()
	defer c.seedMu.Unlock()
	return followers[c.seeds.IntN(len(followers))], true
}
