// Starting and stopping a Cluster.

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

// defaultTick keeps elections short: 0.5 to 1 s, half as long as with a server's default.
const defaultTick = 50 * time.Millisecond

// Config describes the cluster that Start starts.
type Config struct {
	Dir          string           // an empty directory for data and logs; required
	LogDir       string           // an existing directory for logs; "" means Dir
	Stores       int              // how many stores to start; more can be added later
	Standalone   bool             // one store without replicas, whose process hosts the scheduler; Stores is 1
	Program      launcher.Program // the tinykv program, which each store runs
	TickInterval time.Duration    // the stores' Raft tick; 0 means defaultTick
	Balance      balance.Options  // the scheduler's options
	Flags        []string         // flags for "tinykv serve", passed to all stores

	// NetworkDelay is added to each round trip to the scheduler or to a store with replicas.
	NetworkDelay time.Duration

	PreferredAddr string // the scheduler's address; if empty or in use, any free address is used
}

// Cluster consists of a scheduler and stores. It is safe for concurrent use. Its errors are one
// line long.
type Cluster struct {
	*launcher.Cluster
	cfg    Config
	failed chan error // see Err

	mu     sync.Mutex        // guards server
	server *runningScheduler // nil if the scheduler isn't running
}

// Start calls Launch and returns once the first region has all its replicas.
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

// Launch starts a scheduler and stores and returns once they are serving. If it fails, nothing is
// left running.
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

// New returns a cluster in which nothing is running yet. The caller starts the scheduler first and
// then adds stores.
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

// Err returns a channel that receives the error if a scheduler exits on its own.
func (c *Cluster) Err() <-chan error { return c.failed }

// Close kills all stores and stops the scheduler. Data and logs are kept.
func (c *Cluster) Close() {
	c.Cluster.Close()
	_ = c.StopScheduler() // the caller is done with the cluster
}
