// Client: connections, the leader, and retries.

package client

import (
	"context"
	"errors"
	"fmt"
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
	DialOptions []grpc.DialOption // additional options, such as the TLS options from package security
}

// Client calls the schedulers of one cluster. All methods may be called from any goroutine.
type Client struct {
	opts       Options
	timestamps *batcher
	follower   sync.WaitGroup     // waits for the goroutine that runs followMembers
	checks     singleflight.Group // the running checks of who leads, by address (see sharedReplaced)
	ctx        context.Context    // ends with Close
	close      context.CancelFunc

	refreshes singleflight.Group // the running lookups of Refresh, by name
	slow      atomic.Bool        // the last of these lookups has exceeded refreshPatience

	mu        sync.Mutex                  // guards the fields below
	conns     map[string]*grpc.ClientConn // by address
	addrs     []string                    // the known schedulers, from Options and from the list of members
	leader    string                      // the leader's address, or "" if it is unknown
	clusterID uint64                      // 0: unknown yet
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

// attempt is one attempt of a call. pd is connected to the leader, and h is the header for the
// request.
type attempt func(ctx context.Context, pd pdpb.PDClient, h *pdpb.RequestHeader) error

// call repeats an attempt until it succeeds, until it returns a permanent error, or until ctx ends.
// The argument what is the purpose of the call, such as "allocate an id", for error messages.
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

// withDeadline returns a context that also ends when the Client closes. If ctx has no deadline, the
// new context ends after DefaultTimeout.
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

// tryOnce makes one attempt at the leader, for at most attemptTimeout. It ends the attempt early if
// another scheduler becomes the leader meanwhile.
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

	// An attempt that watch has cancelled must fail with an error that call retries.
	gaveUp := watchedCtx.Err() != nil && ctx.Err() == nil
	if err != nil && gaveUp {
		return status.Errorf(codes.Unavailable, "the scheduler at %s doesn't respond", leader)
	}
	return err
}

// leaderClient returns a gRPC client of the leader, the header for requests, and the leader's
// address. It looks for the leader if the leader is unknown.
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

// discover asks the known addresses for the members and the leader, until one address responds, and
// records the response in c. It asks the next address as soon as an address has failed, or has been
// silent for hedgeDelay. The next call of discover begins with the address that has responded.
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
		var silent <-chan time.Time // stays nil, and so never fires, once all addresses are asked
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
			// Another cluster may have taken the address of a former member. So the search goes on,
			// and returns ErrOtherCluster only if all other addresses fail, too.
			if !errors.Is(bestErr, ErrOtherCluster) {
				bestErr = moreTelling(bestErr, a.err)
			}
		}
	}
	return nil, bestErr
}

// membersAt asks the scheduler at addr for the members. It is an error if that scheduler knows no
// leader.
func (c *Client) membersAt(ctx context.Context, addr string) (*pdpb.GetMembersResponse, error) {
	conn, err := c.connect(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	res, err := pdpb.NewPDClient(conn).GetMembers(ctx, &pdpb.GetMembersRequest{
		Header: &pdpb.RequestHeader{ClusterId: c.ClusterID()}, // a scheduler of another cluster logs this id
	})
	if status.Code(err) == codes.Unimplemented {
		return nil, fmt.Errorf("the server at %s is not a scheduler (it may be a store or a plain etcd): "+
			"use a scheduler's address", addr)
	}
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

// connect returns the connection to addr, and creates it at the first call.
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
		// Fix the sizes of the flow-control windows. Otherwise gRPC answers each timestamp with a
		// ping, to measure the bandwidth.
		grpc.WithStaticStreamWindowSize(1 << 20), grpc.WithStaticConnWindowSize(1 << 20),
		// Region heartbeats get no response, so their sender can't notice that the scheduler hangs
		// or is cut off. An unanswered keepalive ping ends their stream.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: attemptTimeout}),
		// By default gRPC waits up to two minutes between two attempts to connect. Use the shorter
		// pauses of this package instead.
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
