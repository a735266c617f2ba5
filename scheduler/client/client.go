// Client: connections, the leader, and retries.

package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"tinykv/kv/sys/dial"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/cluster"
)

const (
	// DefaultTimeout limits a call whose context has no deadline. For Timestamp it begins when the
	// first attempt has failed.
	DefaultTimeout = 10 * time.Second
	// attemptTimeout limits one attempt, so that a scheduler that hangs doesn't use up the
	// deadline.
	attemptTimeout = 3 * time.Second
	// hedgeDelay is how long the search for the leader waits for one address before it also asks
	// the next.
	hedgeDelay = 100 * time.Millisecond
	// The pause between attempts doubles from minBackoff to maxBackoff.
	minBackoff = 10 * time.Millisecond
	maxBackoff = time.Second
	// A scheduler that is silent for pingInterval gets a ping. The connection closes if it doesn't
	// respond within attemptTimeout.
	pingInterval = 10 * time.Second
)

var (
	// ErrClosed: the Client was closed.
	ErrClosed = errors.New("scheduler client is closed")
	// ErrOtherCluster: the scheduler doesn't belong to the Client's cluster. The address is wrong,
	// or the scheduler has lost its data and has begun a new cluster.
	ErrOtherCluster = errors.New("the scheduler belongs to another cluster")
)

// Options of a Client.
type Options struct {
	Addrs       []string          // required: addresses of schedulers, host:port or http://host:port
	ClusterID   uint64            // 0: use the id from the first scheduler that responds
	DialOptions []grpc.DialOption // additional ones, such as the TLS options from package security
}

// Client calls the schedulers of one cluster. All methods may be called from any goroutine.
type Client struct {
	opts       Options
	timestamps *batcher
	follower   sync.WaitGroup
	checks     singleflight.Group // by address: see watch
	ctx        context.Context    // ends with Close
	close      context.CancelFunc

	mu        sync.Mutex // guards the fields below
	conns     map[string]*grpc.ClientConn
	addrs     []string // from Options and from the members
	leader    string   // its address, or "" if it is unknown
	clusterID uint64   // 0: unknown yet
}

// New returns a Client. The first call connects it. It is an error to pass no address or an invalid
// one.
func New(opts Options) (*Client, error) {
	if len(opts.Addrs) == 0 {
		return nil, errors.New("no scheduler address: use one such as 127.0.0.1:2379")
	}
	// The Client reads these in the background, while the caller may change its own slices.
	opts.Addrs = slices.Clone(opts.Addrs)
	opts.DialOptions = slices.Clone(opts.DialOptions)
	c := &Client{opts: opts, conns: map[string]*grpc.ClientConn{}, clusterID: opts.ClusterID}
	for _, a := range opts.Addrs {
		addr := hostPort(a)
		if !strings.Contains(addr, ":") {
			return nil, fmt.Errorf("invalid scheduler address %q: use host:port, such as 127.0.0.1:2379", a)
		}
		c.addrs = append(c.addrs, addr)
	}
	c.ctx, c.close = context.WithCancel(context.Background())
	c.timestamps = newBatcher(c)
	c.follower.Go(c.followMembers)
	return c, nil
}

// Close ends all calls and connections. A second Close does nothing.
func (c *Client) Close() error {
	c.close()
	c.timestamps.wait()
	c.follower.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	var errs []error
	for addr, conn := range c.conns {
		errs = append(errs, conn.Close())
		delete(c.conns, addr)
	}
	return errors.Join(errs...)
}

// ClusterID returns the cluster id, or 0 if Options had none and no scheduler has responded yet.
func (c *Client) ClusterID() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clusterID
}

// attempt is one attempt of a call, at the leader.
type attempt func(ctx context.Context, pd pdpb.PDClient, h *pdpb.RequestHeader) error

// call repeats an attempt until it succeeds, returns a permanent error, or ctx ends.
func (c *Client) call(ctx context.Context, what string, try attempt) error {
	ctx, cancel := c.withDeadline(ctx)
	defer cancel()
	pause := minBackoff
	begun := time.Now()
	var last error
	for {
		err := c.tryOnce(ctx, try)
		if err == nil || !retryable(err) {
			return wrap(what, err)
		}
		c.forgetLeader()
		last = moreTelling(last, err)
		if !sleep(ctx, pause) {
			return c.timeoutError(what, ctx, begun, last)
		}
		pause = min(2*pause, maxBackoff)
	}
}

// withDeadline returns a context with a deadline, which also ends when the Client closes.
func (c *Client) withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	cancelTimeout := func() {}
	if _, ok := ctx.Deadline(); !ok {
		ctx, cancelTimeout = context.WithTimeout(ctx, DefaultTimeout)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(c.ctx, func() { cancel(ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
		cancelTimeout()
	}
}

func (c *Client) tryOnce(ctx context.Context, try attempt) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	pd, h, leader, err := c.leaderClient(ctx)
	if err != nil {
		return err
	}
	limited, giveUp := context.WithCancel(ctx)
	defer giveUp()
	stopWatching := c.watch(leader, giveUp)
	defer stopWatching()
	err = try(limited, pd, h)
	gaveUp := limited.Err() != nil && ctx.Err() == nil
	if err != nil && gaveUp {
		return status.Errorf(codes.Unavailable, "the scheduler at %s doesn't respond", leader)
	}
	return err
}

// leaderClient returns a client of the leader, and its address. It looks for the leader if it is
// unknown.
func (c *Client) leaderClient(ctx context.Context) (pdpb.PDClient, *pdpb.RequestHeader, string, error) {
	c.mu.Lock()
	leader, id := c.leader, c.clusterID
	c.mu.Unlock()
	if leader == "" {
		if _, err := c.discover(ctx); err != nil {
			return nil, nil, "", err
		}
		c.mu.Lock()
		leader, id = c.leader, c.clusterID
		c.mu.Unlock()
	}
	conn, err := c.connect(leader)
	if err != nil {
		return nil, nil, "", err
	}
	return pdpb.NewPDClient(conn), &pdpb.RequestHeader{ClusterId: id}, leader, nil
}

// discover asks the known addresses for the members and the leader, until one responds. It asks the
// next one when an address has failed or has been silent for hedgeDelay. The address that has
// responded is the first next time.
func (c *Client) discover(ctx context.Context) (*pdpb.GetMembersResponse, error) {
	c.mu.Lock()
	addrs := slices.Clone(c.addrs)
	c.mu.Unlock()
	type answer struct {
		addr string
		res  *pdpb.GetMembersResponse
		err  error
	}
	answers := make(chan answer, len(addrs))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var last error
	for asked, failed := 0, 0; failed < len(addrs); {
		var silent <-chan time.Time
		if asked < len(addrs) {
			addr := addrs[asked]
			go func() {
				res, err := c.membersAt(ctx, addr)
				answers <- answer{addr, res, err}
			}()
			asked++
			silent = time.After(hedgeDelay)
		}
		select {
		case <-silent:
		case a := <-answers:
			if a.err == nil {
				a.err = c.updateMembers(a.addr, a.res)
			}
			if a.err == nil {
				return a.res, nil
			}
			failed++
			// Another cluster may have taken the address of a former member. So the search goes on,
			// and returns ErrOtherCluster only if all other addresses fail, too.
			if !errors.Is(last, ErrOtherCluster) {
				last = moreTelling(last, a.err)
			}
		}
	}
	return nil, last
}

func (c *Client) membersAt(ctx context.Context, addr string) (*pdpb.GetMembersResponse, error) {
	conn, err := c.connect(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	res, err := pdpb.NewPDClient(conn).GetMembers(ctx, &pdpb.GetMembersRequest{
		Header: &pdpb.RequestHeader{ClusterId: c.ClusterID()}, // a scheduler of another cluster logs it
	})
	if err != nil {
		return nil, err
	}
	if len(res.GetLeader().GetClientUrls()) == 0 {
		return nil, status.Errorf(codes.Unavailable, "%v: the scheduler at %s knows no leader: try again",
			cluster.ErrNoScheduler, addr)
	}
	return res, nil
}

// updateMembers records the members in the response of the scheduler at addr.
func (c *Client) updateMembers(addr string, res *pdpb.GetMembersResponse) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := res.GetHeader().GetClusterId()
	if c.clusterID != 0 && c.clusterID != id {
		return fmt.Errorf("%w: %d at %s instead of %d", ErrOtherCluster, id, addr, c.clusterID)
	}
	c.clusterID = id
	others := slices.DeleteFunc(c.addrs, func(a string) bool { return a == addr })
	c.addrs = slices.Insert(others, 0, addr)
	c.setMembers(res.GetMembers())
	c.leader = ""
	for _, u := range res.GetLeader().GetClientUrls() {
		if a := hostPort(u); c.leader == "" || a == addr { // prefer the address that has just responded
			c.leader = a
		}
	}
	return nil
}

func (c *Client) forgetLeader() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = ""
}

func (c *Client) connect(addr string) (*grpc.ClientConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return nil, ErrClosed
	}
	if conn, ok := c.conns[addr]; ok {
		return conn, nil
	}
	opts := append([]grpc.DialOption{
		// Without fixed windows, gRPC answers each timestamp with a ping to measure the bandwidth.
		grpc.WithStaticStreamWindowSize(1 << 20), grpc.WithStaticConnWindowSize(1 << 20),
		// Only pings end a stream of heartbeats to a scheduler that hangs or is cut off, because
		// heartbeats need no response.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: attemptTimeout}),
		// By default gRPC waits up to two minutes between two attempts to connect. The pauses of
		// this package suffice.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay:  minBackoff,
				Multiplier: 1.6,
				Jitter:     0.2,
				MaxDelay:   maxBackoff,
			},
			MinConnectTimeout: attemptTimeout,
		}),
	}, c.opts.DialOptions...)
	conn, err := dial.GRPC(addr, opts...)
	if err != nil {
		return nil, err
	}
	c.conns[addr] = conn
	return conn, nil
}

// hostPort removes the scheme and the trailing slash of a URL.
func hostPort(addr string) string {
	addr = strings.TrimPrefix(strings.TrimPrefix(addr, "http://"), "https://")
	return strings.TrimSuffix(addr, "/")
}

// sleep pauses. It returns false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
