// Node: how its parts are started, and then stopped in reverse order.

package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"

	"tinykv/internal/sys/atomicfile"
	"tinykv/internal/sys/delay"
	"tinykv/internal/sys/listener"
	"tinykv/kv/engine"
	"tinykv/kv/engine/open"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/node/datadir"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/server"
	"tinykv/kv/txn/deadlock"
	"tinykv/kv/txn/lockwait"
	"tinykv/proto/kvrpcpb"
	"tinykv/scheduler/client"
)

const (
	// abortTimeout limits how long a failed Start spends stopping what it has started.
	abortTimeout = 5 * time.Second
	// hangTimeout is how long Close waits for the disk after its context is done.
	hangTimeout = 10 * time.Second
)

// Node is a running store. Create one with Start. It is safe for concurrent use.
type Node struct {
	cfg        Config
	addr       string
	schedulers []string // addresses that clients dial
	statusAddr string

	limit        *listener.Limit
	registry     *prometheus.Registry
	health       *health.Server
	dir          *datadir.Dir
	registration *registration
	storage      storage
	self         selfHealth
	space        diskSpace
	err          chan error // see Err
	startErr     error      // why Start failed; nil if it didn't

	closing sync.Once
	closed  error                             // the result of Close
	stops   []func(ctx context.Context) error // see onClose
}

// Start starts a node and returns once it is serving. A store in a cluster waits for the scheduler
// until ctx is done; ctx has no effect after Start returns. Any error is either a single line
// saying what to do, or ErrRestart.
func Start(ctx context.Context, cfg Config) (_ *Node, err error) {
	cfg = cfg.withDefaults()
	if err := cfg.check(); err != nil {
		return nil, err
	}
	limit := listener.NewLimit(listener.MaxConnections(), cfg.Logger)
	n := &Node{
		cfg:      cfg,
		limit:    limit,
		registry: newRegistry(limit),
		health:   health.NewServer(),
		err:      make(chan error, 1),
	}
	defer func() {
		if err != nil {
			n.startErr = err
			abort, cancel := context.WithTimeout(context.Background(), abortTimeout)
			defer cancel()
			_ = n.Close(abort) // the caller needs err, not the shutdown errors
			err = adviseFullDisk(err)
		}
	}()
	return n, n.start(ctx)
}

// start starts all parts of the node. It opens the ports first, because a node that can't listen
// must not touch the disk.
func (n *Node) start(ctx context.Context) error {
	ports, err := n.listen()
	if err != nil {
		return err
	}
	if err := n.openDirectory(); err != nil {
		return err
	}
	n.releaseBallast()

	var s storage
	if n.cfg.standalone() {
		s, err = n.openStandalone(ctx, ports.scheduler)
	} else {
		s, err = n.openReplicated(ctx, ports)
	}
	if err != nil {
		return err
	}
	n.storage = s

	n.serve(s, ports)
	n.goUntilClosed(func(ctx context.Context) {
		if err := n.sendStoreHeartbeats(ctx, s); err != nil {
			n.fail(err)
		}
	})
	n.goUntilClosed(func(ctx context.Context) { n.registration.sendRegionHeartbeats(ctx, s, n.cfg.TickInterval) })
	n.health.SetServingStatus("", grpc_health_v1.HealthCheckResponse_SERVING)
	return nil
}

// storage is what a node needs from its store, replicated or not.
type storage interface {
	server.Storage
	// Contexts returns a request context for each region that the store leads.
	Contexts() []*kvrpcpb.Context
	// Views returns what the store knows about its peers.
	Views() []replica.View
	// EachView yields the same views without copying them.
	EachView(yield func(*replica.View) bool)
	// View returns what the store knows about its peer in one region, or nil.
	View(regionID uint64) *replica.View
	// Changed returns a channel that is closed when a region is added or removed, or when its
	// leader, its epoch, or its number of learners, pending peers or down peers changes.
	Changed() <-chan struct{}
	// TakeChanges returns the ids of the regions with such changes since the last call.
	TakeChanges() []uint64
	// LeadsFirstRegion reports whether the store leads the region that begins at the empty key.
	LeadsFirstRegion() bool
	// DiskWait returns how long the store's oldest write or sync has been running.
	DiskWait() time.Duration
	// TakeSyncTime returns how long the last log sync took, or 0 if none has completed since the
	// last call.
	TakeSyncTime() time.Duration
	// regionSize returns the approximate size of a region that the store leads.
	regionSize(r region.Region) (regionSize, error)
	// regionFlow returns how much clients read and write in a region that the store leads.
	regionFlow(v *replica.View) client.Flow
	// execute executes an order from the scheduler if it is still valid.
	execute(ctx context.Context, o client.Order) error
	// register adds the gRPC services and status pages specific to this kind of store.
	register(g *grpc.Server, page *http.ServeMux)
	// stop hands over leadership, responds to all waiting requests and closes streams from other
	// stores.
	stop() error
}

// Addr returns the address that clients and other stores dial.
func (n *Node) Addr() string { return n.addr }

// SchedulerAddr returns an address of the cluster's scheduler to give to clients.
func (n *Node) SchedulerAddr() string { return n.schedulers[0] }

// StatusAddr returns the address of the status page.
func (n *Node) StatusAddr() string { return n.statusAddr }

// ClusterID returns the cluster's id.
func (n *Node) ClusterID() uint64 { return n.dir.Identity().ClusterID }

// StoreID returns this store's id within the cluster.
func (n *Node) StoreID() uint64 { return n.dir.Identity().StoreID }

// Err returns a channel that receives the first error that stops the node from serving: a disk or
// listener failure, or the store's removal from the cluster. All acknowledged writes are durable,
// and the program should exit. If the error is ErrRestart, the program should instead close the
// node and start it again.
func (n *Node) Err() <-chan error { return n.err }

// fail sends err on the Err channel, unless an error is already waiting there.
func (n *Node) fail(err error) {
	select {
	case n.err <- err:
	default: // the first error is the cause
	}
}

// Close stops the node. In-flight requests may run until ctx is done. Close returns any shutdown
// errors. If the disk hangs, it returns an error saying so, and the program should exit.
func (n *Node) Close(ctx context.Context) error {
	n.closing.Do(func() {
		done := make(chan error, 1)
		go func() {
			var errs []error
			for _, stop := range slices.Backward(n.stops) {
				errs = append(errs, stop(ctx))
			}
			done <- errors.Join(errs...)
		}()
		select {
		case n.closed = <-done:
			return
		case <-ctx.Done():
		}
		// Once ctx is done, in-flight requests are cut off. Only a hung disk can delay the rest.
		select {
		case n.closed = <-done:
		case <-time.After(hangTimeout):
			n.closed = fmt.Errorf("the store did not stop within %v: its disk is probably hung", hangTimeout)
		}
	})
	return n.closed
}

// onClose registers a function for Close to call. Close calls these functions in reverse order.
func (n *Node) onClose(stop func(ctx context.Context) error) { n.stops = append(n.stops, stop) }

// goUntilClosed runs f in a goroutine. Close cancels f's context and waits for it to return.
func (n *Node) goUntilClosed(f func(ctx context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f(ctx)
	}()
	n.onClose(func(context.Context) error {
		cancel()
		<-done
		return nil
	})
}

// ports holds a node's listeners. Only a standalone store has a scheduler listener.
type ports struct{ store, scheduler, status net.Listener }

// listen opens all ports.
func (n *Node) listen() (p ports, err error) {
	if p.store, n.addr, err = n.listenOn("addr", n.cfg.Addr, n.cfg.NetworkDelay); err != nil {
		return p, err
	}
	if p.status, n.statusAddr, err = n.listenOn("status-addr", n.cfg.StatusAddr, 0); err != nil {
		return p, err
	}
	n.schedulers = n.cfg.Schedulers
	if err := checkReachable(n.addr, n.schedulers); err != nil {
		return p, err
	}
	if n.cfg.standalone() {
		n.schedulers = make([]string, 1)
		p.scheduler, n.schedulers[0], err = n.listenOn("scheduler-addr", n.cfg.SchedulerAddr, 0)
	}
	return p, err
}

// ErrListen means that the node can't listen on a port.
var ErrListen = errors.New("cannot listen")

// listenOn listens on addr and returns the listener and the address that clients dial. flag names
// the command-line flag that sets addr, for use in error messages. roundTrip is an injected delay.
func (n *Node) listenOn(flag, addr string, roundTrip time.Duration) (net.Listener, string, error) {
	lis, err := n.cfg.system.listen("tcp", addr)
	if err != nil {
		return nil, "", fmt.Errorf("%w (%w): set --%s to a free port, or to port 0 to pick one", ErrListen, err, flag)
	}
	lis = n.limit.Wrap(delay.Listener(lis, roundTrip))
	n.onClose(func(context.Context) error {
		lis.Close()
		return nil
	})
	advertised, err := listener.Advertised(flag, addr, n.cfg.AdvertiseHost, lis.Addr())
	if err != nil {
		return nil, "", err
	}
	// The store's own port is opened first and sets n.addr. Each later port must be reachable from
	// the same machines.
	if n.addr != "" && listener.IsLoopback(advertised) != listener.IsLoopback(n.addr) {
		return nil, "", fmt.Errorf("other machines can reach only one of --addr %s and --%s %s: use the same host",
			n.cfg.Addr, flag, addr)
	}
	host, _, _ := net.SplitHostPort(advertised)
	return lis, advertised, n.cfg.TLS.CheckHost(host)
}

// checkReachable returns an error if the store has a loopback address and a scheduler does not. In
// that case the cluster includes other machines, which would reach themselves when dialing the
// store.
func checkReachable(store string, schedulers []string) error {
	remote := slices.IndexFunc(schedulers, func(addr string) bool { return !listener.IsLoopback(addr) })
	if remote >= 0 && listener.IsLoopback(store) {
		return fmt.Errorf("the scheduler is at %s, but other machines can't reach this store at %s: set --addr to "+
			"one of this machine's addresses",
			schedulers[remote], store)
	}
	return nil
}

// openDirectory locks and opens the data directory. If the directory is new and Start fails before
// the scheduler knows about the store, the store's files are removed.
func (n *Node) openDirectory() error {
	files := n.cfg.system.fs
	path := n.cfg.DataDir
	_, err := files.Stat(path)
	wasMissing := errors.Is(err, fs.ErrNotExist)
	if wasMissing {
		if err := atomicfile.MakeDir(files, path, 0o700); err != nil {
			return fmt.Errorf("cannot create the data directory: %w; choose another one", err)
		}
	}

	if n.cfg.system.lock != nil {
		unlock, err := n.cfg.system.lock(path)
		if err != nil {
			return err
		}
		n.onClose(func(context.Context) error { return unlock() })
	}

	tuning, _ := n.cfg.tuning() // Start has called Config.check, which returns this error
	n.dir, err = datadir.Open(files, path, datadir.Wanted{
		Replicated:  !n.cfg.standalone(),
		Engine:      n.cfg.Engine,
		LogInEngine: tuning.LogInEngine,
	})
	if err != nil {
		return err
	}
	if n.dir.IsNew() {
		n.onClose(func(context.Context) error { return n.undoFirstStart(wasMissing) })
	}
	return nil
}

// undoFirstStart removes the files that a failed Start wrote to a new data directory. If wasMissing
// is set, it also removes the directory, provided that nothing else is in it.
func (n *Node) undoFirstStart(wasMissing bool) error {
	switch {
	case n.startErr == nil:
		return nil // the node has run, so the directory may hold data
	case errors.Is(n.startErr, engine.ErrInUse):
		return nil // the directory lock doesn't exclude a store on another NFS client
	case n.registration != nil && n.registration.registered:
		return nil // the scheduler may know the store's id
	}
	if err := n.dir.Discard(); err != nil || !wasMissing {
		return err
	}
	return n.cfg.system.fs.Remove(n.cfg.DataDir)
}

func (n *Node) openEngine(path string, options open.Options) (engine.Engine, error) {
	db, err := open.Open(n.cfg.Engine, path, n.cfg.engineOptions(options))
	if err != nil {
		return nil, err
	}
	n.onClose(func(context.Context) error { return db.Close() })
	if e, ok := db.(*pebble.Engine); ok {
		n.space.engines = append(n.space.engines, e)
	}
	return db, nil
}

// warnWithoutDetector wraps detect and logs a warning when it fails. Until it works again,
// deadlocks across stores are broken by timeouts.
func (n *Node) warnWithoutDetector(
	detect func(context.Context, lockwait.Wait) error,
) func(context.Context, lockwait.Wait) error {
	var mu sync.Mutex // guards warnings
	warnings := &repeatedWarning{log: n.cfg.Logger}
	return func(ctx context.Context, w lockwait.Wait) error {
		err := detect(ctx, w)
		// A DeadlockError is a normal response from the detector. warn ignores a nil error.
		if !errors.As(err, new(*lockwait.DeadlockError)) {
			mu.Lock()
			defer mu.Unlock()
			warnings.warn(ctx, "cannot reach the deadlock detector", err)
		}
		return err
	}
}

// followFirstRegion keeps the detector active while the store leads the first region, until ctx is
// done. All stores send their lock waits to that one store.
func followFirstRegion(ctx context.Context, s storage, detector *deadlock.Detector) {
	for ctx.Err() == nil {
		changed := s.Changed()
		detector.SetActive(s.LeadsFirstRegion())
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// serve starts the servers for clients, other stores and the status page, and the background work:
// health checks, garbage collection, and the sweep that removes expired raw pairs.
func (n *Node) serve(s storage, p ports) {
	metrics := server.NewMetrics()
	n.registry.MustRegister(metrics)
	n.watchHealth(s, metrics)

	service := server.New(s, n.serverOptions(metrics))
	g := n.newGRPCServer(s, service)
	page := n.statusPage(s)
	s.register(g, page)
	if !n.cfg.standalone() {
		n.registerRecovery(page, s)
	}

	n.serveGRPC(p.store, g, s, service)
	n.serveStatus(p.status, page)
	n.registry.MustRegister(n.cfg.TLS.Metrics()...)

	if n.registration.api == client.TxnAPI {
		n.goUntilClosed(func(ctx context.Context) { n.advanceSafePoint(ctx, s) })
	}
	n.goUntilClosed(func(ctx context.Context) { n.collectGarbage(ctx, service, s.Contexts) })
	if n.cfg.SweepInterval > 0 {
		n.goUntilClosed(func(ctx context.Context) { service.SweepEvery(ctx, n.cfg.SweepInterval, s.Contexts) })
	}
}

// serverOptions connects the client-facing service to the node and the other stores.
func (n *Node) serverOptions(metrics *server.Metrics) server.Options {
	tuning, _ := n.cfg.tuning() // Start has called Config.check, which returns this error
	options := server.Options{
		Logger:            n.cfg.Logger,
		Metrics:           metrics,
		Timestamp:         n.registration.timestamp,
		ExpectedTimestamp: n.registration.expectedTimestamp,
		RawOnly:           n.registration.api == client.RawAPI,
		ImportDir:         n.cfg.DataDir,
		CheckSpace:        func() error { return n.checkSpace(measureBytes) },
		CheckPut:          n.checkPut,
		HasOtherReplicas:  n.hasOtherReplicas,
		StoreID:           n.registration.dir.Identity().StoreID,
		NoBriefWaits:      tuning.NoBriefLockWaits,
	}
	if !n.cfg.standalone() {
		deadlocks := deadlock.NewClient(n.registration.deadlockDetector, n.cfg.dialOptions()...)
		n.onClose(func(context.Context) error { return deadlocks.Close() })
		options.Deadlock = n.warnWithoutDetector(deadlocks.Detect)
		others := &otherStores{scheduler: n.registration.scheduler, dial: n.cfg.dialOptions()}
		n.onClose(others.close)
		options.Connect = others.connect
	}
	return options
}

// newGRPCServer returns a server with the services common to all stores.
func (n *Node) newGRPCServer(s storage, service *server.Server) *grpc.Server {
	options := []grpc.ServerOption{grpc.WaitForHandlers(true), grpc.ConnectionTimeout(listener.HandshakeTimeout)}
	g := grpc.NewServer(slices.Concat(service.GRPCOptions(), options)...)
	service.Register(g)
	detector := deadlock.NewDetector()
	detector.Register(g)
	n.goUntilClosed(func(ctx context.Context) { followFirstRegion(ctx, s, detector) })
	n.health.SetServingStatus("", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	grpc_health_v1.RegisterHealthServer(g, n.health)
	reflection.Register(g)
	return g
}

// serveGRPC runs g until Close, which also stops the service and the storage.
func (n *Node) serveGRPC(lis net.Listener, g *grpc.Server, s storage, service *server.Server) {
	go func() {
		err := g.Serve(n.cfg.TLS.Listener(lis))
		if err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			n.fail(fmt.Errorf("serve the store on %s: %w", lis.Addr(), err))
		}
	}()

	// GracefulStop waits for all calls, including streams from other stores. Those streams end only
	// when s.stop closes the transport, so GracefulStop runs concurrently with s.stop. The
	// transport must not close any earlier, because in-flight requests need the other stores.
	n.onClose(func(ctx context.Context) error {
		n.health.Shutdown()
		service.Stop()
		stopped := make(chan struct{})
		go func() {
			g.GracefulStop()
			close(stopped)
		}()
		err := s.stop()
		select {
		case <-stopped:
		case <-ctx.Done():
			n.cfg.Logger.Warn("in-flight requests took too long and were aborted")
			g.Stop()
			<-stopped
		}
		return err
	})
}

func (n *Node) serveStatus(lis net.Listener, handler http.Handler) {
	page := listener.NewHTTPServer(handler, n.cfg.Logger, n.cfg.hosts(n.cfg.StatusAddr)...)
	go func() {
		err := page.Serve(n.cfg.TLS.Listener(lis))
		if err != nil && !errors.Is(err, http.ErrServerClosed) {
			n.fail(fmt.Errorf("serve the status page on %s: %w", lis.Addr(), err))
		}
	}()
	n.onClose(func(context.Context) error { return page.Close() })
}

// adviseFullDisk says what to do about a full disk, if that is why the node failed to start.
func adviseFullDisk(err error) error {
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return fmt.Errorf("%w: free up disk space and restart", err)
}
