// Routing: a single attempt to send a request to a region, and the loop that retries until the
// region responds.

package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/kv/region/regionpb"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
	scheduler "tinykv/scheduler/client"
)

// effect describes what a request does to the data, and thus whether the client may send it twice.
type effect uint8

const (
	reads effect = iota // reads may be sent twice
	// writes must not be resent after a lost response: the first copy may still take effect, and
	// the second could overwrite what other clients wrote in between.
	writes
	// repeatable writes, such as transaction commands, may be sent twice. After an error, an
	// earlier copy may have taken effect or may still do so.
	repeatable
)

// builder builds the request for a region. It is called on each attempt, since the region may have
// changed. kv is the request header, which identifies the region and the peer.
type builder func(at regionLocation, kv *kvrpcpb.Context) request

// outcome is the result of one attempt: a response or an error.
type outcome struct {
	res          Response
	err          error
	retry        bool // err is transient
	undetermined bool // the request was sent and may take effect

	// How long to wait before the next attempt.
	reason      retryReason
	backoffHint time.Duration
	noBackoff   bool
	diskFull    bool // see errorAction
}

// sendOnce sends a request once to the cached leader and updates the cache from the response. begun
// is the time of the call's first attempt.
func (c *Client) sendOnce(ctx context.Context, begun time.Time, e effect, at regionLocation, build builder) outcome {
	if c.followerReads {
		if res, served := c.readFromFollower(ctx, at, build); served {
			return outcome{res: res}
		}
	}

	// Look up the address of the leader's store.
	addr, err := c.storeAddress(ctx, at.Peer.StoreID)
	if errors.Is(err, scheduler.ErrUnknownStore) {
		c.updateCache(at, errorAction{cause: errRegionMoved})
		return outcome{err: err, retry: true, reason: staleRegion}
	}
	if err != nil {
		c.markUnreachable(at) // the next peer's address may be known
		return outcome{err: err, retry: true, reason: unreachable}
	}
	if err := c.ended(ctx); err != nil {
		return outcome{err: err} // a lookup used up the time, which isn't the store's fault
	}

	// Build and send the request.
	rc := c.requestContext(at)
	req := build(at, rc)
	req.waited = time.Since(begun)
	if e == writes {
		req.slow = true // there can be no retry, so giving up early would only lose the outcome
	}
	// This limit stops the store from doing work for a client that has given up. The ctx deadline
	// can't do that if the request shares a gRPC stream with other requests.
	rc.MaxExecutionDurationMs = uint64(max(1, req.timeout(ctx).Milliseconds()))
	res, err := c.sendToLeader(ctx, at, addr, req)
	if err != nil {
		return c.sendFailed(ctx, at, addr, req, err)
	}

	// Interpret the response. Check for an undetermined response first: it also carries a region
	// error, but its command may have taken effect.
	if isUndetermined(res) {
		return outcome{
			err:          fmt.Errorf("store %d at %s lost the command", at.Peer.StoreID, addr),
			retry:        true,
			undetermined: true,
			reason:       noLeader,
		}
	}
	if regionErr := res.GetRegionError(); regionErr != nil {
		return c.regionFailed(at, addr, regionErr)
	}
	c.mu.Lock()
	c.cache.Correct(at, nil) // a nil error records that the peer is responding
	c.mu.Unlock()
	return outcome{res: res}
}

// regionFailed corrects the cache based on a region error and returns the attempt's outcome.
func (c *Client) regionFailed(at regionLocation, addr string, e *errorpb.Error) outcome {
	action := classify(e)
	c.updateCache(at, action)
	err := fmt.Errorf("store %d at %s: %s", at.Peer.StoreID, addr, errorText(e))
	if action.tooLarge {
		return outcome{err: fmt.Errorf("%w: %w", ErrTooLarge, err)}
	}
	if action.permanent {
		return outcome{err: fmt.Errorf("%w: %w", ErrRefused, err)}
	}
	return outcome{
		err:         err,
		retry:       true,
		diskFull:    action.diskFull,
		reason:      action.reason,
		backoffHint: action.backoffHint,
		noBackoff:   action.noBackoff,
	}
}

// requestContext returns the header for a request to at.Peer.
func (c *Client) requestContext(at regionLocation) *kvrpcpb.Context {
	return &kvrpcpb.Context{
		RegionId: at.Region.ID, RegionEpoch: regionpb.FromEpoch(at.Region.Epoch), Peer: regionpb.FromPeer(at.Peer),
		ClusterId: c.scheduler.ClusterID(),
	}
}

// sendFailed returns the outcome of an attempt that got no response.
func (c *Client) sendFailed(ctx context.Context, at regionLocation, addr string, req request, err error) outcome {
	var notSent unsent
	sent := !errors.As(err, &notSent)
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		// The store may cancel the call at the deadline, just before ctx's timer fires. Wait for
		// the timer so that c.ended reports the timeout.
		<-ctx.Done()
	}
	if err := c.ended(ctx); err != nil {
		// The store may be hung, so send the next call to another store. Otherwise a caller whose
		// deadline is shorter than one attempt would never try a different store. If this store is
		// merely slow, the other one will name it as the leader again.
		if errors.Is(err, context.DeadlineExceeded) {
			c.markUnreachable(at)
		}
		return outcome{err: err, undetermined: sent}
	}

	grpcStatus := status.Convert(err)
	failure := fmt.Errorf("%s to store %d at %s: %s", req.name, at.Peer.StoreID, addr, grpcStatus.Message())
	switch grpcStatus.Code() {
	case codes.Unimplemented, codes.InvalidArgument, codes.ResourceExhausted, codes.PermissionDenied,
		codes.Unauthenticated:
		return outcome{err: fmt.Errorf("%w: %w", ErrRefused, failure)}
	}
	c.markUnreachable(at) // the next attempt goes to another store, so the first retry needs no delay
	return outcome{err: failure, retry: true, undetermined: sent, reason: unreachable, noBackoff: true}
}

// wait sleeps before the next attempt. If noBackoff is set, the first retry for each reason is
// immediate.
func (c *Client) wait(ctx context.Context, b *backoff, o outcome) error {
	if o.noBackoff && b.attempts[o.reason] == 0 {
		b.attempts[o.reason]++
		return c.ended(ctx)
	}
	return c.sleep(ctx, b.next(o.reason, o.backoffHint))
}

// locateFunc finds the region for a request. It is called on each attempt. It returns false if the
// scheduler doesn't currently know of such a region.
type locateFunc func(ctx context.Context) (regionLocation, bool, error)

// call sends a request to one region and retries until the region responds or ctx is done. It also
// returns the location used by the last attempt. what names the call in error messages.
func (c *Client) call(
	ctx context.Context, what string, effect effect, find locateFunc, build builder,
) (Response, regionLocation, error) {
	b := c.newBackoff()
	begun := time.Now()
	var last error // the failure to report in a timeout error
	for {
		at, o := c.locateAndSend(ctx, begun, effect, find, build)
		if o.err == nil {
			return o.res, at, nil
		}
		// A timeout doesn't replace an earlier error, which is more informative.
		onlyTimeout := o.err == ctx.Err()
		hidesEarlier := last != nil && errors.Is(o.err, ctx.Err())
		if !onlyTimeout && !hidesEarlier {
			last = o.err
		}
		switch {
		case o.undetermined && effect == writes:
			return nil, at, fmt.Errorf("%s: %w: %w", what, ErrUndetermined, o.err)
		case c.ended(ctx) != nil:
			return nil, at, c.timeoutError(ctx, what, last)
		case !o.retry:
			return nil, at, fmt.Errorf("%s: %w", what, o.err)
		}
		if err := c.wait(ctx, b, o); err != nil {
			return nil, at, c.timeoutError(ctx, what, last)
		}
	}
}

var errNoRegion = errors.New("the scheduler has no region for the key right now (is a store running?)")

// locateAndSend makes a single attempt for call.
func (c *Client) locateAndSend(
	ctx context.Context, begun time.Time, e effect, find locateFunc, build builder,
) (regionLocation, outcome) {
	at, known, err := find(ctx)
	switch {
	case err != nil:
		return at, outcome{err: err}
	case !known:
		return at, outcome{err: errNoRegion, retry: true, reason: noLeader}
	}
	return at, c.sendOnce(ctx, begun, e, at, build)
}

// atKey locates the region that contains key.
func (c *Client) atKey(key []byte) locateFunc {
	return func(ctx context.Context) (regionLocation, bool, error) { return c.locate(ctx, key) }
}

// beforeKey locates the region that contains the keys just before end.
func (c *Client) beforeKey(end []byte) locateFunc {
	return func(ctx context.Context) (regionLocation, bool, error) { return c.locateBefore(ctx, end) }
}
