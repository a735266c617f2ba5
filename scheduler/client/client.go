// Client: connections, the leader, and retries.

package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"tinykv/internal/sys/dial"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/cluster"
)

const (
	// DefaultTimeout is the timeout for a call whose context has no deadline. For Timestamp, it
	// starts when the first attempt fails.
	DefaultTimeout = 10 * time.Second
	// attemptTimeout bounds a single attempt, so that a hung scheduler doesn't use up the call's
	// deadline.
	attemptTimeout = 3 * time.Second
	// hedgeDelay is how long leader discovery waits for one address before also trying the next.
	hedgeDelay = 100 * time.Millisecond
	// The delay between attempts doubles from minBackoff up to maxBackoff.
	minBackoff = 10 * time.Millisecond
	maxBackoff = time.Second
	// A scheduler that has been silent for pingInterval is pinged. If it doesn't respond within
	// attemptTimeout, the connection is closed.
	pingInterval = 10 * time.Second
)

var (
	// ErrClosed means that the Client has been closed.
	ErrClosed = errors.New("scheduler client is closed")
	// ErrOtherCluster means that the scheduler doesn't belong to the Client's cluster. Either the
	// address is wrong, or the scheduler has lost its data and started a new cluster.
	ErrOtherCluster = errors.New("the scheduler belongs to another cluster")
)

// Options configures a Client.
type Options struct {
	Addrs       []string          // required: scheduler addresses, as host:port or http://host:port
	ClusterID   uint64            // if 0, use the id from the first scheduler that responds
	DialOptions []grpc.DialOption // extra options, such as the TLS options from package security
}

// Client calls the schedulers of one cluster. All methods may be called from any goroutine.
type Client struct {
	opts       Options
	timestamps *batcher
	follower   sync.WaitGroup     // waits for the goroutine that runs followMembers
	checks     singleflight.Group // in-flight leader checks, by address (see sharedReplaced)
	ctx        context.Context    // cancelled by Close
	close      context.CancelFunc

	refreshes singleflight.Group // in-flight Refresh lookups, by name
	slow      atomic.Bool        // the last such lookup exceeded refreshTimeout

	mu        sync.Mutex                  // guards the fields below
	conns     map[string]*grpc.ClientConn // by address
	addrs     []string                    // known schedulers, from Options and the member list
	leader    string                      // the leader's address, or "" if unknown
	clusterID uint64                      // 0 if not yet known
}

// New returns a Client, which connects on its first call. It is an error to pass no address or an
// invalid one.
func New(opts Options) (*Client, error) {
	if len(opts.Addrs) == 0 {
		return nil, errors.New("no scheduler address: use one such as 127.0.0.1:2379")
	}
	// The Client reads these in the background, and the caller may modify its slices meanwhile.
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

// Close cancels all calls and closes all connections. Calling it again does nothing.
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

// ClusterID returns the cluster id, or 0 if Options didn't specify one and no scheduler has
// responded yet.
func (c *Client) ClusterID() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clusterID
}

// attempt is a single attempt at a call. pd is connected to the leader, and h is the request
// header.
type attempt func(ctx context.Context, pd pdpb.PDClient, h *pdpb.RequestHeader) error

// call retries an attempt until it succeeds, it returns a permanent error, or ctx is done. The what
// argument describes the call, such as "allocate an id", for error messages.
func (c *Client) call(ctx context.Context, what string, try attempt) error {
	ctx, cancel := c.withDeadline(ctx)
	defer cancel()
	pause := minBackoff
	begun := time.Now()
	var bestErr error // the error that best explains why the attempts so far have failed
	for {
		err := c.tryOnce(ctx, try)
		if err == nil || !retryable(err) {
			return wrap(what, err)
		}
		c.forgetLeader()
		bestErr = moreTelling(bestErr, err)
		if !sleep(ctx, pause) {
			return c.timeoutError(what, ctx, begun, bestErr)
		}
		pause = min(2*pause, maxBackoff)
	}
}

// withDeadline returns a context that is also cancelled when the Client is closed. If ctx has no
// deadline, the new context times out after DefaultTimeout.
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

// tryOnce makes one attempt against the leader, lasting at most attemptTimeout. It cancels the
// attempt early if another scheduler becomes the leader in the meantime.
func (c *Client) tryOnce(ctx context.Context, try attempt) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	pd, h, leader, err := c.leaderClient(ctx)
	if err != nil {
		return err
	}

	watchedCtx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	stopWatching := c.watch(leader, giveUp)
	defer stopWatching()
	err = try(watchedCtx, pd, h)

	// An attempt cancelled by watch must fail with a retryable error.
	gaveUp := watchedCtx.Err() != nil && ctx.Err() == nil
	if err != nil && gaveUp {
		return status.Errorf(codes.Unavailable, "the scheduler at %s isn't responding", leader)
	}
	return err
}

// leaderClient returns a gRPC client for the leader, the request header, and the leader's address.
// If the leader is unknown, leaderClient looks for it first.
func (c *Client) leaderClient(ctx context.Context) (pdpb.PDClient, *pdpb.RequestHeader, string, error) {
	c.mu.Lock()
	leader, id := c.leader, c.clusterID
	c.mu.Unlock()
	for leader == "" { // a concurrent call may forget the leader again right after discover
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

// discover asks the known addresses for the members and the leader until an address responds, and
// records the response in c. It tries the next address as soon as one fails or has been silent for
// hedgeDelay. The next call to discover starts with the address that responded.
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

	var bestErr error // the error that best explains the failures so far
	for asked, failed := 0, 0; failed < len(addrs); {
		var silent <-chan time.Time // stays nil (never fires) once all addresses have been tried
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
		case <-silent: // ask the next address, too
		case a := <-answers:
			if a.err == nil {
				a.err = c.updateMembers(a.addr, a.res)
			}
			if a.err == nil {
				return a.res, nil
			}
			failed++
			// Another cluster may have taken over a former member's address. Keep searching, and
			// return ErrOtherCluster only if all the other addresses fail too.
			if !errors.Is(bestErr, ErrOtherCluster) {
				bestErr = moreTelling(bestErr, a.err)
			}
		}
	}
	return nil, bestErr
}

// membersAt asks the scheduler at addr for the members. It returns an error if that scheduler
// doesn't know of a leader.
func (c *Client) membersAt(ctx context.Context, addr string) (*pdpb.GetMembersResponse, error) {
	conn, err := c.connect(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	res, err := pdpb.NewPDClient(conn).GetMembers(ctx, &pdpb.GetMembersRequest{
		// A scheduler in another cluster logs this id.
		Header: &pdpb.RequestHeader{ClusterId: c.ClusterID()},
	})
	if status.Code(err) == codes.Unimplemented {
		return nil, fmt.Errorf("the server at %s is not a scheduler (it may be a store or a plain etcd): "+
			"use a scheduler's address", addr)
	}
	if err != nil {
		return nil, err
	}
	if len(res.GetLeader().GetClientUrls()) == 0 {
		return nil, status.Errorf(codes.Unavailable, "%v: the scheduler at %s knows of no leader: try again",
			cluster.ErrNoScheduler, addr)
	}
	return res, nil
}

// updateMembers records the members listed in the response from the scheduler at addr.
func (c *Client) updateMembers(addr string, res *pdpb.GetMembersResponse) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := res.GetHeader().GetClusterId()
	if c.clusterID != 0 && c.clusterID != id {
		return fmt.Errorf("%w: %d at %s instead of %d", ErrOtherCluster, id, addr, c.clusterID)
	}
	c.clusterID = id

	// Move addr to the front, so that discover asks it first.
	others := slices.DeleteFunc(c.addrs, func(a string) bool { return a == addr })
	c.addrs = slices.Insert(others, 0, addr)
	c.setMembers(res.GetMembers())

	// Use the leader's first address, unless another of its addresses has just responded.
	c.leader = ""
	for _, url := range res.GetLeader().GetClientUrls() {
		leaderAddr := hostPort(url)
		if c.leader == "" || leaderAddr == addr {
			c.leader = leaderAddr
		}
	}
	return nil
}

func (c *Client) forgetLeader() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = ""
}

// connect returns the connection to addr, creating it on first use.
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
		// Use fixed flow-control window sizes. Otherwise gRPC answers each timestamp with a ping to
		// measure bandwidth.
		grpc.WithStaticStreamWindowSize(1 << 20), grpc.WithStaticConnWindowSize(1 << 20),
		// A list of regions with long keys exceeds gRPC's default limit of 4 MiB.
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		// Region heartbeats get no response, so the sender can't tell when the scheduler is hung or
		// unreachable. An unanswered keepalive ping ends the heartbeat stream.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: attemptTimeout}),
		// By default, gRPC waits up to two minutes between connection attempts. Use this package's
		// shorter backoff instead.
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

// hostPort strips the scheme and trailing slash from a URL.
func hostPort(addr string) string {
	addr = strings.TrimPrefix(strings.TrimPrefix(addr, "http://"), "https://")
	return strings.TrimSuffix(addr, "/")
}

// sleep pauses for d. It returns false if ctx is done first.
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
