package deadlock

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"tinykv/kv/sys/dial"
	"tinykv/kv/txn/lockwait"
	"tinykv/proto/storepb"
)

// Client reports waits to the detector. Its methods may be called from any goroutine.
type Client struct {
	find func(context.Context) (addr string, err error)
	dial []grpc.DialOption

	mu   sync.Mutex // guards all below
	addr string
	conn *grpc.ClientConn // to addr
}

// NewClient returns a client. find returns the address of the store that leads the first region.
func NewClient(find func(context.Context) (addr string, err error), options ...grpc.DialOption) *Client {
	return &Client{find: find, dial: options}
}

// Detect reports that a request waits for a lock of the transaction lockedBy, until ctx ends. Errors: lockwait.DeadlockError, if the
// transaction waits for itself; that of ctx; any other error means that no detector is reachable at present.
func (c *Client) Detect(ctx context.Context, w lockwait.Wait, lockedBy uint64) error {
	conn, err := c.connect(ctx)
	if err != nil {
		return err
	}
	stream, err := storepb.NewDeadlockClient(conn).Detect(ctx, &storepb.DetectRequest{StartTs: w.StartTS, Key: w.Key, LockedBy: lockedBy})
	if err != nil {
		return err
	}
	resp, err := stream.Recv()
	if err != nil {
		return err
	}
	return &lockwait.DeadlockError{StartTS: w.StartTS, Key: w.Key, LockedBy: lockedBy,
		Waiting: lockwait.Wait{StartTS: resp.GetStartTs(), Key: resp.GetKey()}}
}

// connect returns a connection to the detector.
func (c *Client) connect(ctx context.Context) (*grpc.ClientConn, error) {
	addr, err := c.find(ctx)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if addr == c.addr {
		return c.conn, nil
	}
	conn, err := dial.GRPC(addr, c.dial...)
	if err != nil {
		return nil, err
	}
	if c.conn != nil {
		c.conn.Close() // the old detector no longer needs the waits that this store has reported
	}
	c.addr, c.conn = addr, conn
	return conn, nil
}

// Close closes the connection. Calls in progress end.
func (c *Client) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == nil {
		return nil
	}
	return c.conn.Close()
}
