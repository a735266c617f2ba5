// A hung leader: it neither responds nor closes its connections, and another peer is elected.
//
// A short per-attempt timeout would mistake a slow store for a hung one. So when an attempt is
// taking a long time, the client sends probes (empty scans) to the region's peers. It abandons the
// attempt if the attempt's peer doesn't respond to its probe and another peer responds as the
// leader.
//
// A peer with a hung disk may still respond to probes, with "not leader" or "busy". A healthy peer
// gives the same responses just before it finishes its requests, so they count as silence only if
// the attempt is overdue, that is, older than attemptTimeout. For such an attempt the client also
// asks the scheduler, because the new leader may not be among the peers the client knows.

package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"tinykv/kv/region"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
)

// probeInterval is the time from the start of an attempt to the first probe, and between probes. It
// is also the probe timeout.
const probeInterval = 500 * time.Millisecond

var errReplaced = errors.New("the store has not responded, and the region now has a different leader or epoch")

// sendToLeader sends a request with transport.send. It gives up after the request's timeout, or
// when another peer has replaced at.Peer as the leader.
func (c *Client) sendToLeader(ctx context.Context, at regionLocation, addr string, req request) (Response, error) {
	attempt, cancel := context.WithTimeout(ctx, req.timeout(ctx))
	defer cancel()
	sent := new(atomic.Bool)
	req.sent = sent
	watcher := time.AfterFunc(probeInterval, func() { c.cancelIfReplaced(attempt, cancel, at, sent) })
	defer watcher.Stop()
	res, err := c.stores.send(attempt, addr, req)

	// The caller didn't cancel anything, so "context canceled" would be misleading.
	gaveUp := err != nil && attempt.Err() == context.Canceled && ctx.Err() == nil
	switch {
	case !gaveUp:
		return res, err
	case errors.As(err, new(unsent)):
		return nil, unsent{errReplaced}
	default:
		return nil, errReplaced
	}
}

// cancelIfReplaced probes the region until ctx ends. It calls cancel if at.Peer has been replaced.
func (c *Client) cancelIfReplaced(
	ctx context.Context, cancel context.CancelFunc, at regionLocation, sent *atomic.Bool,
) {
	begun := time.Now().Add(-probeInterval) // the attempt began one interval before this call
	// The loop doesn't need its own delay: c.replaced takes probeInterval if it returns false.
	for c.ended(ctx) == nil {
		overdue := time.Since(begun) >= attemptTimeout
		check := func() (any, error) { return c.replaced(at, overdue), nil }
		wasSent := sent.Load()
		// Attempts on the same peer share their probes.
		replaced, _, _ := c.probes.Do(fmt.Sprint(at.Peer, overdue), check)
		// A store that is starting up looks silent. If the request was sent during the probes, the
		// store has since come up, and giving up now would leave a write undetermined. A unary call
		// doesn't report when it is sent.
		if replaced.(bool) && sent.Load() == wasSent {
			cancel()
		}
	}
}

// replaced reports whether a peer appears hung and another peer is the leader. If so, it caches the
// new leader. If not, it takes at least probeInterval, which paces the caller's loop.
func (c *Client) replaced(at regionLocation, overdue bool) bool {
	next := time.Now().Add(probeInterval)
	regionErr, err := c.probe(at)
	silent := err != nil
	refuses := regionErr.GetNotLeader() != nil || regionErr.GetServerIsBusy() != nil
	if silent || (overdue && refuses) {
		if peer, found := c.findSuccessor(at); found {
			c.updateCache(at, errorAction{cause: &region.NotLeaderError{RegionID: at.Region.ID, Leader: peer}})
			return true
		}
		if overdue && c.schedulerKnowsSuccessor(at) {
			return true
		}
	}
	_ = c.sleep(c.ctx, time.Until(next))
	return false
}

// schedulerKnowsSuccessor reports whether the scheduler knows of a leader that joined the region
// after the client cached it. If so, it caches that leader.
func (c *Client) schedulerKnowsSuccessor(at regionLocation) bool {
	ctx, cancel := context.WithTimeout(c.ctx, probeInterval)
	defer cancel()
	info, known, err := c.scheduler.Region(ctx, at.Region.Range.Start)
	if err != nil || !known {
		return false // the next round of probes asks again
	}
	if info.Leader == (region.Peer{}) || slices.Contains(at.Region.Peers, info.Leader) {
		return false // the probes know more about the cached peers than the scheduler does
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cache.Insert(info.Region, info.Leader)
}

// findSuccessor probes the peers other than at.Peer and returns the first one that is the leader or
// has a different epoch. A changed epoch is also a reason to give up on at.Peer, because the
// attempt carries the old epoch and would fail anyway.
func (c *Client) findSuccessor(at regionLocation) (successor region.Peer, found bool) {
	for _, peer := range at.Region.Peers {
		if peer == at.Peer {
			continue
		}
		regionErr, err := c.probe(regionLocation{Region: at.Region, Peer: peer})
		if err != nil {
			continue
		}
		leads := regionErr == nil // only a leader responds without a region error
		epochChanged := regionErr.GetEpochNotMatch() != nil
		if leads || epochChanged {
			return peer, true
		}
	}
	return region.Peer{}, false
}

// probe sends a peer a scan with a limit of 0, which costs almost nothing. It returns the
// response's region error, or nil. Errors come from the transport.
func (c *Client) probe(at regionLocation) (*errorpb.Error, error) {
	ctx, cancel := context.WithTimeout(c.ctx, probeInterval)
	defer cancel()
	addr, err := c.storeAddress(ctx, at.Peer.StoreID)
	if err != nil {
		return nil, err
	}
	emptyScan := &kvrpcpb.RawScanRequest{Context: c.requestContext(at), StartKey: at.Region.Range.Start}
	res, err := c.stores.send(ctx, addr, rawScan(emptyScan))
	if err != nil {
		return nil, err
	}
	return res.GetRegionError(), nil
}
