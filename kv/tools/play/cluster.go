// Cluster: its start and its end.

package play

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"tinykv/internal/sys/launcher"
	"tinykv/scheduler/balance"
)

// defaultTick makes elections short: 0.5 to 1 s, half as long as with a server's default.
const defaultTick = 50 * time.Millisecond

// Config says what Start starts.
type Config struct {
	Dir          string           // an empty directory for data and logs; required
	LogDir       string           // an existing directory for the logs; "": Dir
	Stores       int              // how many stores to start; more can be added later
	Standalone   bool             // one store without replicas, whose process has the scheduler; Stores is 1
	Program      launcher.Program // the program tinykv, which each store runs
	TickInterval time.Duration    // the stores' Raft tick; 0: defaultTick
	Balance      balance.Options  // the options of the scheduler
	Flags        []string         // the flags of "tinykv serve", for all stores

	// NetworkDelay is added to each round trip to the scheduler or to a store with replicas.
	NetworkDelay time.Duration

	PreferredAddr string // the address of the scheduler; if it is empty or in use, any free one
}

// Cluster is a scheduler and stores. It is safe for concurrent use. Each error has one line.
type Cluster struct {
	*launcher.Cluster
	cfg    Config
	failed chan error // see Err

	mu     sync.Mutex        // guards server
	server *runningScheduler // nil: the scheduler does not run
}

// Start calls Launch, and returns when the first region has all its replicas.
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	c, err := Launch(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if err := c.AwaitReplicas(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Launch starts a scheduler and stores, and returns when they serve. After an error nothing runs.
func Launch(ctx context.Context, cfg Config) (*Cluster, error) {
	c, err := New(cfg)
	if err != nil {
		return nil, err
	}
	if !cfg.Standalone {
		err = c.StartScheduler()
	}
	if err == nil {
		err = c.AddStores(ctx, cfg.Stores)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// New returns a cluster in which nothing runs yet. Its caller starts the scheduler first, and then
// adds stores.
func New(cfg Config) (*Cluster, error) {
	var flags []string
	if !cfg.Standalone {
		flags = []string{"--tick", cmp.Or(cfg.TickInterval, defaultTick).String(), "--faults"}
	}
	if cfg.NetworkDelay != 0 {
		flags = append(flags, "--network-delay", cfg.NetworkDelay.String())
	}
	processes, err := launcher.NewCluster(launcher.ClusterConfig{
		Dir:           cfg.Dir,
		LogDir:        cfg.LogDir,
		Program:       cfg.Program,
		Standalone:    cfg.Standalone,
		StoreFlags:    slices.Concat(flags, cfg.Flags),
		PreferredAddr: cfg.PreferredAddr,
	})
	if err != nil {
		return nil, err
	}
	return &Cluster{Cluster: processes, cfg: cfg, failed: make(chan error, 1)}, nil
}

// Err returns a channel with the error of a scheduler that has ended by itself.
func (c *Cluster) Err() <-chan error { return c.failed }

// Close kills all stores and stops the scheduler. Data and logs stay.
func (c *Cluster) Close() {
	c.Cluster.Close()
	_ = c.StopScheduler() // the caller is done with the cluster
}
