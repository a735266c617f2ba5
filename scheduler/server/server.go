// Starting, running and closing a Server.

package server

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"tinykv/proto/pdpb"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

const (
	// campaignInterval is the delay before retrying a failed campaign, and the interval between
	// checks for another leader at startup.
	campaignInterval = 50 * time.Millisecond
	// warningInterval is the interval between log lines about failed campaigns.
	warningInterval = 10 * time.Second
	// drainTimeout bounds how long Close waits for in-flight calls. Some, such as etcd's watches,
	// never finish on their own.
	drainTimeout = time.Second
)

// GRPCOptions returns the options that a scheduler's gRPC server needs.
func GRPCOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		// TiKV's clients ping an idle connection every 10 seconds. By default gRPC closes such
		// connections.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime:             5 * time.Second,
			PermitWithoutStream: true,
		}),
		// Use fixed-size flow-control windows. Otherwise gRPC responds to each timestamp request
		// with a ping to measure the bandwidth.
		grpc.StaticStreamWindowSize(1 << 20), grpc.StaticConnWindowSize(2 << 20),
	}
}

// Options configures a Server.
type Options struct {
	Member      Member            // required; the caller closes it after the server
	GRPC        *grpc.Server      // where the PD service is registered; nil means a new server with a health service
	DialOptions []grpc.DialOption // additional options for calls to stores
	Logger      *slog.Logger      // nil disables logging
	Now         func() time.Time  // nil means time.Now
	ClusterID   uint64            // the id for a new cluster; 0 means random
	Recover     *Recovery         // set after losing the records; nil means a normal start
	Balance     balance.Options
	// API is the API for a new cluster; "" means cluster.TxnAPI. If API is set and the cluster
	// already exists, the cluster's API must match.
	API    cluster.API
	Checks []Check // run every two seconds, even when there is no leader

	// Name identifies this scheduler in the health report.
	Name string

	// HasTiDB reports whether TiDB has ever started on the cluster. nil means it has not.
	HasTiDB func(context.Context) (bool, error)
}

// Server is a scheduler. It answers queries about the cluster while it is the leader, and otherwise
// reports which scheduler is.
type Server struct {
	pdpb.UnimplementedPDServer

	opts    Options
	log     *slog.Logger
	grpc    *grpc.Server
	metrics *metrics

	clusterID    atomic.Uint64          // 0 if there has been no leader since startup
	leader       atomic.Pointer[leader] // nil if this server is not the leader
	noElection   atomic.Pointer[error]  // why the last campaign failed; nil if it didn't
	otherCluster atomic.Uint64          // the cluster id in the last misdirected request

	checked, health atomic.Pointer[cluster.Health] // the latest results of Options.Checks and Health

	ctx        context.Context // cancelled by Close
	cancel     context.CancelFunc
	closeOnce  sync.Once
	campaigner sync.WaitGroup // the campaign and watchHealth goroutines
	led        chan struct{}  // closed when this server first becomes the leader
	failed     chan struct{}  // closed if this server can never lead
	failure    error          // why it can never lead; valid once failed is closed
}

// New returns a server as soon as it is the leader or knows the leader. The server isn't listening
// yet. Errors come from AwaitLeader.
func New(ctx context.Context, opts Options) (*Server, error) {
	s := Start(opts)
	if err := s.AwaitLeader(ctx); err != nil {
		s.Close(context.WithoutCancel(ctx))
		return nil, err
	}
	return s, nil
}

// Start returns a server that is campaigning but not yet listening. The server rejects calls to the
// PD service until it becomes the leader or AwaitLeader returns. The other services on Options.GRPC
// don't need a leader.
func Start(opts Options) *Server {
	s := &Server{
		opts:    opts.withDefaults(),
		metrics: newMetrics(),
		led:     make(chan struct{}),
		failed:  make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.log = s.opts.Logger
	s.grpc = s.opts.GRPC
	if s.grpc == nil {
		s.grpc = grpc.NewServer(GRPCOptions()...)
		grpc_health_v1.RegisterHealthServer(s.grpc, health.NewServer())
	}
	pdpb.RegisterPDServer(s.grpc, s)
	s.registerResourceGroups()
	s.checked.Store(&cluster.Health{})
	s.health.Store(&cluster.Health{})
	s.campaigner.Go(s.watchHealth)
	s.campaigner.Go(s.campaign)
	return s
}

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.HasTiDB == nil {
		o.HasTiDB = func(context.Context) (bool, error) { return false, nil }
	}
	for o.ClusterID == 0 {
		var random [8]byte
		_, _ = cryptorand.Read(random[:]) // never fails
		o.ClusterID = binary.BigEndian.Uint64(random[:])
	}
	return o
}

// AwaitLeader waits until there is a leader and reads the cluster id from the records. If
// Options.Recover is set, it waits until this server is the leader. It fails if a record is corrupt
// or conflicts with Options.API or Options.Recover, or if ctx is done. The error is a single line
// that includes the remedy.
func (s *Server) AwaitLeader(ctx context.Context) error {
	for {
		select {
		case <-s.led:
			return nil
		case <-s.failed:
			return s.failure
		case <-ctx.Done():
			return s.noLeader(context.Cause(ctx))
		case <-time.After(campaignInterval):
		}

		// This server isn't the leader. Unless it has to recover the cluster, any other leader will
		// do.
		if s.opts.Recover != nil {
			continue
		}
		if _, leader, err := s.opts.Member.Members(ctx); err != nil || leader == nil {
			continue
		}
		if found, err := loadRecords(ctx, s.opts.Member); err == nil && found.meta.ClusterID != 0 {
			s.clusterID.Store(found.meta.ClusterID)
			return checkAPI(found.meta, s.opts.API)
		}
	}
}

// noLeader returns an error explaining why there is no leader. The reason is the error from the
// last failed campaign or, if there is none, cause.
func (s *Server) noLeader(cause error) error {
	if last := s.noElection.Load(); last != nil {
		cause = *last
	}
	return fmt.Errorf("%w: %w", cluster.ErrNoScheduler, cause)
}

// campaign acts as the leader whenever this member is elected, until the server closes.
func (s *Server) campaign() {
	var lastWarning time.Time
	markLed := sync.OnceFunc(func() { close(s.led) })
	pauseAfter := func(err error) {
		s.noElection.Store(&err)
		if s.ctx.Err() == nil && time.Since(lastWarning) >= warningInterval {
			lastWarning = time.Now()
			s.log.Warn("scheduler cannot lead", "err", err)
		}
		sleep(s.ctx, campaignInterval)
	}
	opts := s.opts
	for s.ctx.Err() == nil {
		leadership, err := s.opts.Member.Campaign(s.ctx)
		if err != nil {
			pauseAfter(err)
			continue
		}
		l, err := newLeader(s.ctx, leadership, &opts, s.metrics)
		if err != nil {
			leadership.Resign(context.WithoutCancel(s.ctx))
			if errors.As(err, &invalidRecords{}) {
				s.failure = err
				close(s.failed)
				return
			}
			pauseAfter(err)
			continue
		}
		opts.Recover = nil // the records now determine whether a later leader must continue the recovery

		// Lead until the leadership ends or the server closes.
		s.clusterID.Store(l.clusterID)
		s.noElection.Store(nil)
		s.leader.Store(l)
		markLed()
		select {
		case <-l.Done():
			s.log.Warn("scheduler is no longer the leader")
		case <-s.ctx.Done():
		}
		s.leader.Store(nil)
		l.stop()
		leadership.Resign(context.WithoutCancel(s.ctx))
	}
}

// sleep pauses for d. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// CheckURL returns an error if clients can't use the URL. The error is a single line that includes
// the remedy.
func CheckURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || !isHTTPWithPort(u) {
		return fmt.Errorf("%q cannot be advertised to clients: use http://host:port", text)
	}
	if ip := net.ParseIP(u.Hostname()); ip != nil && ip.IsUnspecified() {
		return fmt.Errorf(
			"%q cannot be advertised because clients can't connect to %s: use one of this machine's addresses",
			text, ip)
	}
	return nil
}

// isHTTPWithPort reports whether u has an http or https scheme, a host and a nonzero port.
func isHTTPWithPort(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	hasPort := u.Port() != "" && u.Port() != "0"
	return isHTTP && u.Hostname() != "" && hasPort
}

// Serve takes ownership of lis and serves on it until Close, then returns nil. It also returns if
// this server is elected but can't lead.
func (s *Server) Serve(lis net.Listener) error {
	served := make(chan error, 1)
	go func() { served <- s.grpc.Serve(lis) }()
	select {
	case err := <-served:
		if err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			return fmt.Errorf("serve the scheduler on %s: %w", lis.Addr(), err)
		}
		return nil
	case <-s.failed:
		s.grpc.Stop()
		<-served
		return s.failure
	}
}

// Close ends all streams. If the server is the leader, Close saves the regions and resigns. It then
// waits up to a second for in-flight calls, or less if ctx is done. Calling Close again has no
// effect.
func (s *Server) Close(ctx context.Context) {
	s.closeOnce.Do(func() {
		s.cancel()
		s.campaigner.Wait()
		ctx, cancel := context.WithTimeout(ctx, drainTimeout)
		defer cancel()
		stopped := make(chan struct{})
		go func() {
			s.grpc.GracefulStop()
			close(stopped)
		}()
		select {
		case <-stopped:
		case <-ctx.Done():
			s.grpc.Stop()
			<-stopped
		}
		s.log.Info("scheduler closed")
	})
}

// ClusterID returns the cluster id, which is never 0 after AwaitLeader.
func (s *Server) ClusterID() uint64 { return s.clusterID.Load() }
