// The leader type: the state that a server has only while it is the leader.

package server

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"tinykv/kv/region"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// leader holds the cluster state from one election to the next.
type leader struct {
	Leadership
	clusterID uint64
	api       cluster.API
	log       *slog.Logger
	metrics   *metrics
	dial      []grpc.DialOption // for calls to stores
	flags     balance.Options   // Options.Balance, with the saved placement

	// clock gives the balancer a time that never goes backwards. If the balancer used the wall
	// clock and that clock jumped back, its timeouts would fire late.
	clock *steadyClock

	timestamps *timestamps
	safePoints *safePoints

	// metaMu serializes changes to the stores and the settings. It is held from deciding on a
	// change until the change is committed. Acquire it before mu.
	metaMu   sync.Mutex
	settings Settings // guarded by metaMu

	settingsExpiry *time.Timer // expires the settings from ConfigureFor; guarded by metaMu

	mu       sync.RWMutex // guards cluster, balancer, history, reported and stores
	cluster  *cluster.Cluster
	balancer *balance.Balancer
	history  []StartedOperator
	reported map[uint64]bool      // during a recovery, the stores whose highest timestamp is known
	stores   map[uint64]responses // by store id: the queue of region heartbeat responses

	idsMu sync.Mutex // guards ids
	ids   *cluster.IDs

	recovering atomic.Bool // timestamps are waiting for store reports: see lost_records.go
	idsKnown   atomic.Bool // false during a recovery until a store reports

	regionsChanged chan struct{}           // has capacity 1; tells flushRegions to save the regions
	savedRegions   map[uint64]region.Epoch // by region id: the epoch in the region's record
	stopping       chan struct{}           // closed by stop
	background     sync.WaitGroup          // the flushRegions and patrol goroutines
}

// newLeader builds the leader's state after an election and starts its goroutines. It loads the
// records, or creates them for a new cluster. It returns invalidRecords if a retry would fail in
// the same way.
func newLeader(ctx context.Context, leadership Leadership, opts *Options, m *metrics) (*leader, error) {
	found, err := loadRecords(ctx, opts.Member)
	if err != nil {
		return nil, err
	}

	// Fill in the records for a recovery or a new cluster, and check them.
	switch {
	case opts.Recover != nil:
		if err := opts.Recover.apply(found, opts.Now()); err != nil {
			return nil, err
		}
	case found.meta.ClusterID == 0:
		found.meta.ClusterID = opts.ClusterID
	}
	found.meta.API = cmp.Or(found.meta.API, opts.API, cluster.TxnAPI)
	if err := checkAPI(found.meta, opts.API); err != nil {
		return nil, err
	}
	c, err := cluster.New(found.meta, found.regions)
	if err != nil {
		return nil, invalidRecords{fmt.Errorf("the scheduler's records contradict each other: %w", err)}
	}
	flags := found.placement.apply(opts.Balance)
	balancing, err := found.settings.apply(flags)
	if err != nil {
		return nil, invalidRecords{
			fmt.Errorf("a different version wrote the scheduler's record %q: %w", recordSettings, err),
		}
	}
	if len(found.settings) > 0 {
		opts.Logger.Info("saved settings take precedence over flags", "settings", found.settings)
	}
	found.placement.warnOfSurprises(opts.Logger, opts.Balance, balancing)

	// Save the records that were changed for a recovery or a new cluster.
	err = save(leadership, map[string]any{
		RecordCluster:    found.meta,
		recordTimestamp:  found.timestamp,
		recordIDs:        found.ids,
		recordPlacement:  placement{flags.Replicas, flags.LocationLabels},
		recordRecovering: found.recovering,
	})
	if err != nil {
		return nil, err
	}

	l := &leader{
		Leadership:     leadership,
		clusterID:      c.ID(),
		api:            found.meta.API,
		log:            opts.Logger,
		clock:          newSteadyClock(opts.Now),
		metrics:        m,
		flags:          flags,
		settings:       found.settings,
		dial:           opts.DialOptions,
		timestamps:     newTimestamps(leadership, opts, int64(found.timestamp.Bound)),
		safePoints:     &safePoints{records: leadership, SafePoints: found.safePoints},
		cluster:        c,
		balancer:       balance.New(balancing, opts.Now().UnixMilli()),
		stores:         map[uint64]responses{},
		ids:            cluster.NewIDs(found.ids.Bound, cluster.DefaultIDStep),
		regionsChanged: make(chan struct{}, 1),
		savedRegions:   map[uint64]region.Epoch{},
		stopping:       make(chan struct{}),
		reported:       map[uint64]bool{},
	}
	l.recovering.Store(found.recovering)
	l.idsKnown.Store(!found.recovering)
	for _, r := range found.regions {
		l.savedRegions[r.ID] = r.Epoch
	}
	l.background.Go(l.flushRegions)
	l.background.Go(l.patrol)
	l.log.Info("scheduler leads", "cluster_id", c.ID(), "api", l.api, "bootstrapped", c.Bootstrapped(),
		"stores", len(c.Stores()), "regions", len(found.regions))
	return l, nil
}

func (l *leader) now() time.Time { return l.clock.now() }

// stop rejects calls waiting for timestamps and stops the leader's goroutines. It then saves the
// regions if the leadership is still valid.
func (l *leader) stop() {
	l.timestamps.stop()
	close(l.stopping)
	l.background.Wait()
	l.timestamps.wait()
	if l.Valid() {
		l.trySaveRegions()
	}
}

// leaderOf returns the leader's state if this server is the leader and the request is for its
// cluster. Otherwise it returns a gRPC status.
func (s *Server) leaderOf(h *pdpb.RequestHeader) (*leader, error) {
	if err := s.checkCluster(h); err != nil {
		return nil, err
	}
	l, err := s.leading()
	if err != nil {
		return nil, toStatus(err)
	}
	return l, nil
}

// leading returns the leader's state, or ErrNotLeader.
func (s *Server) leading() (*leader, error) {
	l := s.leader.Load()
	if l == nil || !l.Valid() {
		return nil, ErrNotLeader
	}
	return l, nil
}
