// Client: how a store reports its waiting requests to the active detector.

package deadlock

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"

	"tinykv/internal/sys/dial"
	"tinykv/kv/txn/lockwait"
	"tinykv/proto/storepb"
)

// The backoff between attempts to find the detector doubles from minBackoff to maxBackoff. It can
// start this low because the scheduler learns of a new leader within a few milliseconds.
const (
	minBackoff = 4 * time.Millisecond
	maxBackoff = 256 * time.Millisecond
)

// addressTTL is how long the client uses the detector's address before looking it up again. An
// error also triggers a lookup, but that alone isn't enough, because a hung store returns no error.
const addressTTL = time.Second

// Client reports waits to the detector. It is safe for concurrent use.
type Client struct {
	find func(context.Context) (addr string, err error)
	dial []grpc.DialOption

	mu    sync.Mutex // guards the fields below
	addr  string
	conn  *grpc.ClientConn // to addr
	found time.Time        // when find last returned addr; zero after an error
}

// NewClient returns a client. find returns the address of the store that leads the first region.
func NewClient(find func(context.Context) (addr string, err error), options ...grpc.DialOption) *Client {
	return &Client{find: find, dial: options}
}

// Detect reports a request as waiting for a lock until ctx is done. If the detector moves to
// another store, Detect reports the wait there. Errors: lockwait.DeadlockError if the detector
// rejects this wait to break a cycle. Any other error means that ctx is done or that no detector is
// currently reachable.
func (c *Client) Detect(ctx context.Context, w lockwait.Wait) error {
	for backoff := minBackoff; ; backoff *= 2 {
		begun := time.Now()
		err := c.report(ctx, w)
		if ctx.Err() != nil || errors.As(err, new(*lockwait.DeadlockError)) {
			return err
		}
		c.mu.Lock()
		c.found = time.Time{} // the next attempt looks up the address again
		c.mu.Unlock()
		if time.Since(begun) > maxBackoff { // the detector worked for a while, so this is a new failure
			backoff = minBackoff
		}
		if backoff > maxBackoff { // retries are exhausted
			return err
		}
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// report sends the wait to the current detector and blocks. The detector responds only if it
// refuses the wait, and the response contains the cycle, so report never returns nil.
func (c *Client) report(ctx context.Context, w lockwait.Wait) error {
	conn, err := c.connect(ctx)
	if err != nil {
		return err
	}
	stream, err := storepb.NewDeadlockClient(conn).Detect(ctx, fromWait(w))
	if err != nil {
		return err
	}
	resp, err := stream.Recv()
	if err != nil {
		return err
	}
	deadlock := &lockwait.DeadlockError{}
	for _, w := range resp.GetCycle() {
		deadlock.Cycle = append(deadlock.Cycle, toWait(w))
	}
	return deadlock
}

func fromWait(w lockwait.Wait) *storepb.LockWait {
	return &storepb.LockWait{StartTs: w.StartTS, Key: w.Key, LockedBy: w.LockedBy, Tag: w.Tag}
}

func toWait(w *storepb.LockWait) lockwait.Wait {
	return lockwait.Wait{StartTS: w.GetStartTs(), Key: w.GetKey(), LockedBy: w.GetLockedBy(), Tag: w.GetTag()}
}

// connect returns a connection to the detector. It looks up the address again after addressTTL and
// replaces the connection if the address has changed.
func (c *Client) connect(ctx context.Context) (*grpc.ClientConn, error) {
	c.mu.Lock()
	conn, foundAt := c.conn, c.found
	c.mu.Unlock()
	if time.Since(foundAt) < addressTTL {
		return conn, nil
	}
	addr, err := c.find(ctx)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if addr == c.addr {
		c.found = time.Now()
		return c.conn, nil
	}
	conn, err = dial.GRPC(addr, c.dial...)
	if err != nil {
		return nil, err
	}
	if c.conn != nil {
		c.conn.Close() // the old detector no longer needs the waits this store reported
	}
	c.addr, c.conn = addr, conn
	c.found = time.Now()
	return conn, nil
}

// Close closes the connection, ending any calls in progress.
func (c *Client) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == nil {
		return nil
	}
	return c.conn.Close()
}
