// Cluster: the scheduler, the stores, and what can be done to them.

package play

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"tinykv/kv/sys/launcher"
	"tinykv/scheduler/balance"
)

const (
	// defaultTick makes elections short: 0.5 to 1 s, half as long as with a server's default.
	defaultTick = 50 * time.Millisecond
	// replicas is the number of replicas of a region, if there are enough stores.
	replicas = 3
)

// Config says what Start starts.
type Config struct {
	Dir          string           // an empty directory for data and logs; needed
	Stores       int              // at the start; more can be added
	Standalone   bool             // one store without replicas, whose process has the scheduler; Stores is 1
	Program      launcher.Program // kv
	TickInterval time.Duration
	Balance      balance.Options // the options of the scheduler
	Flags        []string        // the flags of "kv serve", for all stores

	PreferredAddr string // the address of the scheduler; if it is empty or in use, any free one
}

// Cluster is a scheduler and stores. Its methods may be called from any goroutine. Errors are of
// one line.
type Cluster struct {
	cfg       Config
	scheduler *launcher.Address
	failed    chan error

	mu     sync.Mutex        // guards all below; one change of a store at a time
	server *runningScheduler // nil: the scheduler does not run
	stores map[uint64]*store
}

// store is a store, also while its process is dead.
type store struct {
	id           uint64
	name         string // the name of its directory and its log
	addr, status *launcher.Address
	program      launcher.Program
	flags        []string          // beside the flags of all stores
	process      *launcher.Process // the last one
	stopped      bool              // by Kill or Stop
	paused       bool
	cut          bool // from all other stores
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

// Launch starts a scheduler and stores, and returns when they serve. The first three stores have
// the ids 1, 2 and 3. Later ones have greater ids, because replicas take their ids from the same
// sequence. After an error nothing runs.
func Launch(ctx context.Context, cfg Config) (_ *Cluster, err error) {
	c, err := New(cfg)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.Close()
		}
	}()
	if !cfg.Standalone {
		if err := c.StartScheduler(); err != nil {
			return nil, err
		}
	}
	for range cfg.Stores {
		if _, err := c.AddStore(ctx); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// New returns a cluster in which nothing runs yet. Its caller starts the scheduler first, and then
// adds stores.
func New(cfg Config) (*Cluster, error) {
	if cfg.TickInterval == 0 {
		cfg.TickInterval = defaultTick
	}
	var addr *launcher.Address
	if cfg.PreferredAddr != "" {
		addr, _ = launcher.ReserveAt(cfg.PreferredAddr)
	}
	if addr == nil {
		var err error
		if addr, err = launcher.Reserve(); err != nil {
			return nil, err
		}
	}
	return &Cluster{cfg: cfg, scheduler: addr, failed: make(chan error, 1), stores: map[uint64]*store{}}, nil
}

// SchedulerAddr returns the address of the scheduler, which clients are given.
func (c *Cluster) SchedulerAddr() string { return c.scheduler.String() }

// Err returns a channel with the error of a scheduler that has ended by itself.
func (c *Cluster) Err() <-chan error { return c.failed }

// AddStore starts a new store and returns its id. flags are extra flags of "kv serve" for this
// store only.
func (c *Cluster) AddStore(ctx context.Context, flags ...string) (id uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &store{name: fmt.Sprint("store", len(c.stores)+1), program: c.cfg.Program, flags: flags}
	s.addr, err = launcher.Reserve()
	if err == nil {
		s.status, err = launcher.Reserve()
	}
	if err == nil {
		err = c.start(ctx, s)
	}
	if err != nil {
		s.release()
		return 0, err
	}
	c.stores[s.id] = s
	return s.id, nil
}

// start starts the process of a store and waits until it serves. The caller holds c.mu.
func (c *Cluster) start(ctx context.Context, s *store) (err error) {
	s.process, err = launcher.Start(s.program, filepath.Join(c.cfg.Dir, s.name+".log"), c.flags(s)...)
	if err != nil {
		return err
	}
	s.stopped, s.paused = false, false
	fields, err := s.process.AwaitReady(ctx)
	if err != nil {
		s.process.Kill()
		return fmt.Errorf("%s did not start: %w", s.name, err)
	}
	s.id, err = strconv.ParseUint(fields["id"], 10, 64)
	if err != nil {
		s.process.Kill()
		return fmt.Errorf("%s does not say its id: %w", s.name, err)
	}
	return c.applyCuts(ctx, s)
}

func (c *Cluster) flags(s *store) []string {
	flags := []string{
		"serve", "--data-dir", filepath.Join(c.cfg.Dir, s.name), "--addr", s.addr.String(), "--status-addr",
		s.status.String(),
	}
	if c.cfg.Standalone {
		flags = append(flags, "--scheduler-addr", c.SchedulerAddr())
	} else {
		flags = append(flags, "--scheduler", c.SchedulerAddr(), "--tick", c.cfg.TickInterval.String(), "--faults")
	}
	return slices.Concat(flags, c.cfg.Flags, s.flags)
}

func (s *store) release() {
	if s.process != nil {
		s.process.Kill()
	}
	s.addr.Release()
	s.status.Release()
}

// Close kills all stores and stops the scheduler. Data and logs stay.
func (c *Cluster) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.stores {
		s.release()
	}
	c.stores = map[uint64]*store{}
	c.stopScheduler()
	c.scheduler.Release()
}

// Stores returns the ids of the stores, ascending.
func (c *Cluster) Stores() []uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.stores))
}

// withStore runs f while no other call changes a store.
func (c *Cluster) withStore(id uint64, f func(s *store) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, ok := c.stores[id]
	if !ok {
		return fmt.Errorf("there is no store %d", id)
	}
	return f(s)
}

// whileRunning is withStore for a store whose process runs.
func (c *Cluster) whileRunning(id uint64, f func(s *store) error) error {
	return c.withStore(id, func(s *store) error {
		if !s.process.Running() {
			return fmt.Errorf("store %d does not run: restart %d starts it", id, id)
		}
		return f(s)
	})
}

// Kill ends a store as "kill -9" does.
func (c *Cluster) Kill(id uint64) error {
	return c.whileRunning(id, func(s *store) error {
		s.process.Kill()
		s.stopped, s.paused = true, false
		return nil
	})
}

// Stop ends a store with SIGTERM. It is an error if the exit status is not 0.
func (c *Cluster) Stop(ctx context.Context, id uint64) error {
	return c.whileRunning(id, func(s *store) error {
		s.stopped, s.paused = true, false
		if err := s.process.Stop(ctx); err != nil {
			return fmt.Errorf("store %d: %w", id, err)
		}
		return nil
	})
}

// Restart starts a store. It kills the store first if it runs.
func (c *Cluster) Restart(ctx context.Context, id uint64) error {
	return c.withStore(id, func(s *store) error {
		s.process.Kill()
		return c.start(ctx, s)
	})
}

// RestartWith is Restart with another program, which the store keeps.
func (c *Cluster) RestartWith(ctx context.Context, id uint64, p launcher.Program) error {
	return c.withStore(id, func(s *store) error {
		s.process.Kill()
		s.program = p
		return c.start(ctx, s)
	})
}

// Pause stops a store as SIGSTOP does: until Resume it does nothing and notices nothing.
func (c *Cluster) Pause(id uint64) error {
	return c.whileRunning(id, func(s *store) error {
		if s.paused {
			return fmt.Errorf("store %d is paused already: resume %d lets it continue", id, id)
		}
		err := s.process.Pause()
		s.paused = err == nil
		return err
	})
}

// Resume lets a paused store continue.
func (c *Cluster) Resume(id uint64) error {
	return c.whileRunning(id, func(s *store) error {
		if !s.paused {
			return fmt.Errorf("store %d is not paused", id)
		}
		if err := s.process.Resume(); err != nil {
			return err
		}
		s.paused = false
		return c.applyCuts(context.Background(), s)
	})
}

// Cut cuts the connections between a store and all others. Clients and the scheduler still reach
// it.
func (c *Cluster) Cut(ctx context.Context, id uint64) error { return c.setCut(ctx, id, true) }

// Heal restores the connections of a store.
func (c *Cluster) Heal(ctx context.Context, id uint64) error { return c.setCut(ctx, id, false) }

func (c *Cluster) setCut(ctx context.Context, id uint64, cut bool) error {
	return c.withStore(id, func(s *store) error {
		s.cut = cut
		var errs []error
		for _, other := range c.stores {
			errs = append(errs, c.applyCuts(ctx, other))
		}
		return errors.Join(errs...)
	})
}

// applyCuts tells a store which connections are cut. A store that is dead or paused learns it when
// it is back.
func (c *Cluster) applyCuts(ctx context.Context, s *store) error {
	if !s.process.Running() || s.paused {
		return nil
	}
	for id, other := range c.stores {
		if id == s.id {
			continue
		}
		command := "/faults/heal"
		if s.cut || other.cut {
			command = "/faults/cut"
		}
		if err := s.command(ctx, command, id); err != nil {
			return err
		}
	}
	return nil
}
