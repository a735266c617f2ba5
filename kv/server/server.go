// Server, its options, and the state its handlers share.

package server

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"

	"tinykv/kv/server/fastcommit"
	"tinykv/kv/server/latch"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
	"tinykv/proto/tikvpb"
)

// Options configures a Server. The zero value is enough for raw calls.
type Options struct {
	Now         func() time.Time // the clock used to expire pairs; nil means time.Now
	Logger      *slog.Logger     // nil disables logging
	Metrics     *Metrics         // nil disables metrics
	MaxRequests int              // limit on requests in progress; the rest get server_is_busy; 0 means 4096
	RawOnly     bool             // the cluster doesn't support transactions, so they are rejected
	ImportDir   string           // for temporary import files; "" means the system default
	StoreID     uint64           // for health feedback

	// AllFastCommits allows async and one-phase commit for every client. Otherwise only TinyKV's
	// own client gets them: see Server.allowsFastCommit.
	AllFastCommits bool

	// NoBriefWaits makes a read or a prewrite return immediately when it encounters a lock: see
	// doc/optimizations/brief-lock-waits.md.
	NoBriefWaits bool

	// NoRequestBatching gives each get its own snapshot, and each put its own write: see
	// batch_job.go.
	NoRequestBatching bool

	// CheckSpace returns an error if ImportDir's disk has no room for more temporary files. If it
	// is nil, there is always room.
	CheckSpace func() error

	// CheckPut returns a region.DiskFullError if a region has no room for new values. bytes is the
	// request size. If CheckPut is nil, there is always room.
	CheckPut func(regionID uint64, bytes int) error

	// HasOtherReplicas reports whether another store could serve a region. If so, a request that
	// encounters a corrupt file gets server_is_busy, because leadership is about to move. It may be
	// nil.
	HasOtherReplicas func(regionID uint64) bool

	// Timestamp gets a new timestamp from the scheduler. Only transactions need it.
	Timestamp func(context.Context) (uint64, error)
	// ExpectedTimestamp estimates the scheduler's next timestamp without contacting the scheduler.
	// It may be nil. If a request's timestamp is far above the estimate, the server calls Timestamp
	// to check whether the request's timestamp is in the future. The estimate also determines which
	// locks have expired.
	ExpectedTimestamp func() uint64

	// Deadlock returns a lockwait.DeadlockError if the request's lock wait closes a cycle with
	// requests on other stores. Otherwise it returns when ctx ends. If Deadlock is nil, only
	// deadlocks within this store are detected.
	Deadlock func(ctx context.Context, w lockwait.Wait) error

	// Connect returns a client for another store. If it is nil, only leaders serve transactional
	// reads.
	Connect func(ctx context.Context, storeID uint64) (tikvpb.TikvClient, error)
}

const defaultMaxRequests = 4096

// Server serves tikvpb.Tikv on top of a Storage. Create one with New. It is safe for concurrent
// use. Its fields never change, so a copy shares all its state.
type Server struct {
	tikvpb.UnimplementedTikvServer // for calls without a handler

	storage     Storage         // for snapshots and writes: store, or a job's wrapper of it
	store       Storage         // may implement the optional interfaces in storage.go
	batching    batchingStorage // store, or nil if requests are not batched
	latches     *latch.Table
	lockWaits   *lockWaits
	fastCommits *fastcommit.Table
	timestamps  *txn.Timestamps
	scheduler   *schedulerLink
	clock       func() time.Time
	log         *slog.Logger
	metrics     *Metrics
	inFlight    chan struct{} // one element per in-flight request
	memory      *responseMemory
	rawOnly     bool                                       // see Options
	deadlock    func(context.Context, lockwait.Wait) error // see Options
	storeID     uint64                                     // see Options

	connect func(context.Context, uint64) (tikvpb.TikvClient, error) // see Options

	allFastCommits bool // see Options

	importDir  string       // see Options
	checkSpace func() error // see Options

	checkPut         func(uint64, int) error // see Options
	hasOtherReplicas func(uint64) bool       // see Options

	stop     func()        // closes stopping, once
	stopping chan struct{} // closed by Stop
}

// New returns a server backed by storage. The caller must still close the storage.
func New(storage Storage, options Options) *Server {
	s := &Server{
		storage:     storage,
		store:       storage,
		latches:     latch.New(),
		lockWaits:   &lockWaits{brief: briefWait, holder: holderWait, table: lockwait.NewTable()},
		fastCommits: fastcommit.NewTable(),
		timestamps:  &txn.Timestamps{},
		scheduler:   &schedulerLink{timestamp: options.Timestamp, expected: options.ExpectedTimestamp},
		clock:       options.Now,
		log:         options.Logger,
		metrics:     options.Metrics,
		memory:      newResponseMemory(),
		rawOnly:     options.RawOnly,
		deadlock:    options.Deadlock,
		connect:     options.Connect,
		importDir:   options.ImportDir,
		checkSpace:  options.CheckSpace,
		storeID:     options.StoreID,
		stopping:    make(chan struct{}),

		allFastCommits:   options.AllFastCommits,
		checkPut:         options.CheckPut,
		hasOtherReplicas: options.HasOtherReplicas,
	}
	s.stop = sync.OnceFunc(func() { close(s.stopping) })
	if !options.NoRequestBatching {
		s.batching, _ = storage.(batchingStorage)
	}
	if options.NoBriefWaits {
		s.lockWaits.brief = 0
	}
	if s.clock == nil {
		s.clock = time.Now
	}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	if s.metrics == nil {
		s.metrics = NewMetrics()
	}
	if options.MaxRequests == 0 {
		options.MaxRequests = defaultMaxRequests
	}
	s.inFlight = make(chan struct{}, options.MaxRequests)
	return s
}

// Register adds the server's calls to g, which must have been created with GRPCOptions.
func (s *Server) Register(g grpc.ServiceRegistrar) {
	tikvpb.RegisterTikvServer(g, s)
	s.registerBulk(g)
}

// Stop ends the BatchCommands streams once they have responded to the requests already started.
// Clients never close these streams, so grpc.Server.GracefulStop would wait for them forever.
func (s *Server) Stop() { s.stop() }
