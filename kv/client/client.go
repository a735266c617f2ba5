// Client: its options, its errors, and its region and address caches.

package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"

	"tinykv/kv/client/percolator"
	"tinykv/kv/client/routing"
	"tinykv/kv/region"
	scheduler "tinykv/scheduler/client"
)

const (
	// DefaultTimeout bounds a call whose context has no deadline.
	DefaultTimeout = 20 * time.Second
	// DefaultConnections is the number of connections per store, as in TiKV's client: gRPC handles
	// each connection on a single CPU.
	DefaultConnections = 4
	// attemptTimeout bounds the first attempts of a short request that is safe to send twice, so
	// that a hung store doesn't use up the whole deadline.
	attemptTimeout = 5 * time.Second
	// addressTimeout bounds the lookup of an unknown store. The client can then try another peer.
	addressTimeout = 500 * time.Millisecond
	// closeTimeout is how long Close waits for ended transactions to release their next locks.
	closeTimeout = 2 * time.Second
	// maxUnfinished is how many transactions may be releasing their locks in the background. Beyond
	// that, Commit waits for its own locks to be released, until its context is done.
	maxUnfinished = 64
)

// Options configures a Client.
type Options struct {
	Scheduler []string // required: scheduler addresses, as host:port

	// Unary sends each request as a separate gRPC call. By default the client uses batched RPCs:
	// concurrent requests share one message (a frame) on a BatchCommands stream, which costs less
	// CPU time. The client doesn't delay a request to fill a frame, but a small request or response
	// may have to wait behind a large one on the same stream.
	Unary       bool
	Connections int // per store; 0 means DefaultConnections

	// FollowerReads sends gets and scans to followers, which return the same data as the leader
	// would. This takes the read load off the leader, at the cost of a round trip between stores,
	// or two in a transaction.
	FollowerReads bool

	// Interceptor, if not nil, wraps each request to a store. Unlike gRPC's unary interceptors, it
	// also sees batched requests.
	Interceptor Interceptor

	Seed        uint64            // seeds the backoff; 0 means random
	DialOptions []grpc.DialOption // additional options, such as TLS options from package security
}

// Errors other than context errors. Test for them with errors.Is.
var (
	// ErrClosed means that the Client was closed.
	ErrClosed = errors.New("client is closed")
	// ErrUndetermined means that a write may or may not have happened, and may still happen: there
	// was no response, or the leader lost the write. Read the key before deciding what to do.
	ErrUndetermined = percolator.ErrUndetermined
	// ErrRefused means that the request is invalid or the store has failed. A retry won't help.
	ErrRefused = errors.New("the store refused the request")
	// ErrTooLarge is an ErrRefused: the request or its response would exceed a store's limit. Send
	// or request less data. Scans, batch gets and LockKeys automatically retry with fewer pairs, so
	// they return this error only if a single pair is too large.
	ErrTooLarge = fmt.Errorf("%w: the response would be too large", ErrRefused)
	// ErrTxnEnded means that the transaction has already been committed or rolled back.
	ErrTxnEnded = percolator.ErrEnded
	// ErrTxnTooLarge means that a transaction writes or locks more than 100 MiB or 2,000,000 keys.
	// Split it up.
	ErrTxnTooLarge = percolator.ErrTooLarge
	// ErrDeadlock means that transactions are waiting for each other's locks. Roll this one back
	// and restart it.
	ErrDeadlock = errors.New("deadlock")
)

// Client talks to one cluster. It is safe for concurrent use.
type Client struct {
	scheduler *scheduler.Client
	stores    transport
	ctx       context.Context // cancelled by Close
	close     context.CancelFunc

	followerReads bool // see Options

	closing atomic.Pointer[time.Timer] // Close's timeout; nil until Close is called

	unfinished background         // transactions that are releasing their locks in the background
	probes     singleflight.Group // lets all attempts on one peer share a probe; see hanging_leader.go

	seedMu sync.Mutex // guards seeds
	seeds  *rand.Rand

	mu        sync.Mutex // guards the fields below
	cache     routing.Cache
	addresses map[uint64]string    // by store; the first lookup fetches all addresses
	moved     map[uint64]bool      // stores whose address may have changed
	failedAt  map[uint64]time.Time // by store: when a follower read last got no response
}

// transport sends one request to the store at an address, giving up when ctx ends. Network errors
// are gRPC statuses. An error that is or wraps a value of type unsent means that the request has no
// effect.
type transport interface {
	send(ctx context.Context, addr string, req request) (Response, error)
	close() error
}

// New returns a Client, which connects on the first call. New fails if there is no valid scheduler
// address.
func New(opts Options) (*Client, error) {
	pd, err := scheduler.New(scheduler.Options{Addrs: opts.Scheduler, DialOptions: opts.DialOptions})
	if err != nil {
		return nil, err
	}
	if opts.Connections <= 0 {
		opts.Connections = DefaultConnections
	}
	if opts.Seed == 0 {
		opts.Seed = rand.Uint64()
	}
	c := &Client{
		scheduler:     pd,
		stores:        newConnections(opts),
		followerReads: opts.FollowerReads,
		seeds:         rand.New(rand.NewPCG(opts.Seed, 1)),
		addresses:     map[uint64]string{},
		moved:         map[uint64]bool{},
		failedAt:      map[uint64]time.Time{},
	}
	if opts.Interceptor != nil {
		c.stores = intercepted{c.stores, opts.Interceptor}
	}
	c.ctx, c.close = context.WithCancel(context.Background())
	return c, nil
}

// Scheduler returns the scheduler client, which provides timestamps and cluster state. Close closes
// it.
func (c *Client) Scheduler() *scheduler.Client { return c.scheduler }

// Close cancels all calls and closes all connections. It first waits for transactions that have
// ended to release their locks, because leftover locks would delay other clients. It gives up if
// they release none for two seconds. Calling Close again has no effect.
func (c *Client) Close() error {
	timeout := time.AfterFunc(closeTimeout, c.close)
	defer timeout.Stop()
	if !c.closing.CompareAndSwap(nil, timeout) {
		timeout.Stop() // the first call's timeout applies
	}

	c.unfinished.wait() // the timeout cancels these transactions
	c.close()
	return errors.Join(c.stores.close(), c.scheduler.Close())
}

// withDeadline gives ctx a deadline if it has none.
func withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, DefaultTimeout)
}

// ended returns ErrClosed if the client is closed, and ctx.Err() otherwise. If the result is not
// nil, the call must end. Close interrupts every wait, whether for a store, for the scheduler or in
// sleep.
func (c *Client) ended(ctx context.Context) error {
	if c.ctx.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

func (c *Client) newBackoff() *backoff {
	c.seedMu.Lock()
	defer c.seedMu.Unlock()
	return newBackoff(c.seeds.Uint64())
}

// regionLocation is a region and the peer that its requests are sent to.
type regionLocation = routing.Location

// locate returns a key's region, from the cache or the scheduler. It returns false if the scheduler
// currently has none.
func (c *Client) locate(ctx context.Context, key []byte) (regionLocation, bool, error) {
	return c.locateWith(ctx, key, c.cache.Find, c.scheduler.Region)
}

// locateWith returns the cached region that find selects for key. If the region is missing or
// outdated, it calls ask. It needs the result only if the region is missing.
func (c *Client) locateWith(
	ctx context.Context, key []byte, find func(key []byte) (regionLocation, bool), ask regionLookup,
) (regionLocation, bool, error) {
	cached := func() (regionLocation, bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		return find(key)
	}
	at, ok := cached()
	if ok && at.Outdated {
		c.refreshRegion(ctx, at.Region, key, ask)
		at, ok = cached() // after a split, another caller's lookup may have left a gap at key
	}
	if ok {
		return at, true, nil
	}

	info, known, err := ask(ctx, key)
	if err != nil || !known {
		return regionLocation{}, false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cache.Insert(info.Region, info.Leader)
	at, ok = find(key)
	return at, ok, nil
}

// regionLookup asks the scheduler for the region at or before a key.
type regionLookup func(ctx context.Context, key []byte) (info scheduler.RegionInfo, known bool, err error)

// refreshRegion replaces an outdated region in the cache. If the scheduler is slow, this happens
// after the call returns.
func (c *Client) refreshRegion(ctx context.Context, outdated region.Region, key []byte, ask regionLookup) {
	key = bytes.Clone(key)
	c.scheduler.Refresh(ctx, fmt.Sprint("region ", outdated.ID), func(ctx context.Context) {
		info, known, err := ask(ctx, key)
		c.mu.Lock()
		defer c.mu.Unlock()
		if err == nil && known {
			c.cache.Insert(info.Region, info.Leader)
			return
		}
		// The scheduler has nothing better. Keep using the cached region without asking, until a
		// store reports it as outdated again.
		c.cache.SetOutdated(outdated, false)
	})
}

// maxKey is greater than any region boundary. Keys are at most 8 KiB, and encoding adds an eighth.
var maxKey = bytes.Repeat([]byte{0xff}, 10<<10)

// locateBefore returns the region that holds the keys just below end. An empty end means past the
// last key.
func (c *Client) locateBefore(ctx context.Context, end []byte) (regionLocation, bool, error) {
	ask := func(ctx context.Context, end []byte) (scheduler.RegionInfo, bool, error) {
		key := end
		if len(key) == 0 {
			key = maxKey
		}
		info, known, err := c.scheduler.Region(ctx, key)
		if err != nil || !known {
			return info, known, err
		}
		if !routing.HoldsBefore(info.Region.Range, end) {
			// That region starts at end, so the keys before end are in the previous region.
			return c.scheduler.PrevRegion(ctx, key)
		}
		return info, true, nil
	}
	return c.locateWith(ctx, end, c.cache.FindBefore, ask)
}

// storeAddress returns a store's address. It asks the scheduler if the address is unknown, or if
// the store didn't respond there and so may have moved. While the scheduler isn't responding, the
// last known address is used.
func (c *Client) storeAddress(ctx context.Context, storeID uint64) (string, error) {
	c.mu.Lock()
	addr, known := c.addresses[storeID]
	moved := c.moved[storeID]
	c.mu.Unlock()
	if known && !moved {
		return addr, nil
	}
	var err error
	if known {
		c.scheduler.Refresh(ctx, "stores", func(ctx context.Context) {
			_ = c.loadAddresses(ctx) // on error, keep the known address
		})
	} else {
		limited, cancel := context.WithTimeout(ctx, addressTimeout)
		defer cancel()
		err = c.loadAddresses(limited)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	addr, known = c.addresses[storeID]
	switch {
	case known:
		return addr, nil
	case err != nil:
		return "", err
	}
	return "", fmt.Errorf("store %d: %w", storeID, scheduler.ErrUnknownStore)
}

// loadAddresses asks the scheduler for all store addresses. Even after an error, the client doesn't
// ask about a known store again until that store fails again.
func (c *Client) loadAddresses(ctx context.Context) error {
	stores, err := c.scheduler.Stores(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.moved)
	for _, s := range stores {
		c.addresses[s.Store.ID] = s.Store.Address
	}
	return err
}

// updateCache corrects the cached region based on a region error.
func (c *Client) updateCache(at regionLocation, action errorAction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cache.Correct(at, action.cause)
	if action.invalidateStore {
		c.moved[at.Peer.StoreID] = true
	}
}

// markUnreachable records in the region cache that at.Peer's store didn't respond. It also makes
// the next request to that store ask the scheduler for its address.
func (c *Client) markUnreachable(at regionLocation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cache.MarkUnreachable(at)
	c.moved[at.Peer.StoreID] = true
}

// sleep waits for d, unless the call must end first. It returns the result of c.ended.
func (c *Client) sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
	return c.ended(ctx)
}

// timeoutError returns the error for a call that must end. what names the call, and last is the
// error from its last attempt, or nil.
func (c *Client) timeoutError(ctx context.Context, what string, last error) error {
	if c.ctx.Err() != nil {
		return fmt.Errorf("%s: %w", what, ErrClosed)
	}
	switch {
	case last == nil:
		return fmt.Errorf("%s: %w", what, ctx.Err())
	case errors.Is(last, ctx.Err()):
		return fmt.Errorf("%s: %w", what, last)
	}
	return fmt.Errorf("%s: %w, last error: %w", what, ctx.Err(), last)
}
