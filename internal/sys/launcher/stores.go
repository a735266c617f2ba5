// A cluster's stores and the operations on their processes.

package launcher

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// store is one of the cluster's stores. It keeps its id and addresses while its process is dead.
type store struct {
	id      uint64
	name    string   // the name of its directory and log
	addr    *Address // for clients and other stores
	status  *Address // for HTTP
	program Program
	flags   []string // in addition to ClusterConfig.StoreFlags

	process *Process // the latest process, which may be dead
	stopped bool     // the process was terminated by Kill or Stop
	paused  bool
	cut     bool // it is cut off from all other stores
}

// reserve reserves addresses for a new store.
func (s *store) reserve() (err error) {
	if s.addr, err = Reserve(); err != nil {
		return err
	}
	s.status, err = Reserve()
	return err
}

// release kills the store and frees its addresses.
func (s *store) release() {
	if s.process != nil {
		s.process.Kill()
	}
	s.addr.Release()
	s.status.Release()
}

// AddStores starts n new stores one at a time, so a cluster's first three stores get ids 1, 2
// and 3. A fourth store won't necessarily get id 4, because by then new replicas have taken ids
// from the same sequence.
func (c *Cluster) AddStores(ctx context.Context, n int) error {
	for range n {
		if _, err := c.AddStore(ctx); err != nil {
			return err
		}
	}
	return nil
}

// AddStore starts a new store and returns its id. flags are extra "tinykv serve" flags for this
// store only.
func (c *Cluster) AddStore(ctx context.Context, flags ...string) (id uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &store{name: fmt.Sprint("store", len(c.stores)+1), program: c.cfg.Program, flags: flags}
	err = s.reserve()
	if err == nil {
		err = c.startStore(ctx, s)
	}
	if err != nil {
		s.release()
		return 0, err
	}
	c.stores[s.id] = s
	return s.id, nil
}

// startStore starts a store's process and waits until it is serving. The caller must hold c.mu.
func (c *Cluster) startStore(ctx context.Context, s *store) error {
	process, fields, err := c.launch(ctx, s.name, s.program, c.storeArgs(s))
	if process != nil { // keep the process even if it failed to start, because its log says why
		s.process = process
		s.stopped, s.paused = false, false
	}
	if err != nil {
		return err
	}
	s.id, err = strconv.ParseUint(fields["id"], 10, 64)
	if err != nil {
		s.process.Kill()
		return fmt.Errorf("%s did not report its id: %w", s.name, err)
	}
	return c.applyCuts(ctx, s)
}

func (c *Cluster) storeArgs(s *store) []string {
	args := []string{
		"serve", "--data-dir", c.dataDir(s.name), "--addr", s.addr.String(), "--status-addr", s.status.String(),
	}
	if c.cfg.Standalone {
		args = append(args, "--scheduler-addr", c.SchedulerAddr())
	} else {
		args = append(args, "--scheduler", strings.Join(c.SchedulerAddrs(), ","))
	}
	return slices.Concat(args, c.cfg.TLS.flags(), c.cfg.StoreFlags, s.flags)
}

// Stores returns the store ids in ascending order.
func (c *Cluster) Stores() []uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.stores))
}

// Crashes returns one line, with the reason, for each store whose latest process exited on its own.
func (c *Cluster) Crashes() (lines []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.sortedStores() {
		if !s.stopped && !s.process.Running() {
			lines = append(lines, fmt.Sprintf("store %d exited: %s", s.id, s.process.LastLine()))
		}
	}
	return lines
}

// Addr returns the address at which a store serves clients. The store must exist.
func (c *Cluster) Addr(id uint64) string { return c.existing(id).addr.String() }

// StatusAddr returns the address of a store's status page and metrics. The store must exist.
func (c *Cluster) StatusAddr(id uint64) string { return c.existing(id).status.String() }

// Process returns a store's latest process. The store must exist.
func (c *Cluster) Process(id uint64) *Process { return c.existing(id).process }

// existing returns a copy of a store.
func (c *Cluster) existing(id uint64) store {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *c.stores[id]
}

// find returns the store with the given id. An unknown id is an error rather than a panic, because
// a user may have typed it. The caller must hold c.mu.
func (c *Cluster) find(id uint64) (*store, error) {
	s, ok := c.stores[id]
	if !ok {
		return nil, fmt.Errorf("there is no store %d", id)
	}
	return s, nil
}

// withStore runs f while no other call can change a store.
func (c *Cluster) withStore(id uint64, f func(s *store) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, err := c.find(id)
	if err != nil {
		return err
	}
	return f(s)
}

// whileRunning is like withStore, but the store's process must be running.
func (c *Cluster) whileRunning(id uint64, f func(s *store) error) error {
	return c.withStore(id, func(s *store) error {
		if !s.process.Running() {
			return fmt.Errorf("store %d isn't running: use restart %d", id, id)
		}
		return f(s)
	})
}

// Kill kills a store, like "kill -9".
func (c *Cluster) Kill(id uint64) error {
	return c.whileRunning(id, func(s *store) error {
		s.process.Kill()
		s.stopped, s.paused = true, false
		return nil
	})
}

// Stop stops a store with SIGTERM. It returns an error if the exit status is not 0.
func (c *Cluster) Stop(ctx context.Context, id uint64) error {
	return c.whileRunning(id, func(s *store) error {
		s.stopped, s.paused = true, false
		if err := s.process.Stop(ctx); err != nil {
			return fmt.Errorf("store %d: %w", id, err)
		}
		return nil
	})
}

// Restart starts the given stores concurrently, first killing any that are running.
func (c *Cluster) Restart(ctx context.Context, ids ...uint64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return inParallel(ids, func(id uint64) error {
		s, err := c.find(id)
		if err != nil {
			return err
		}
		s.process.Kill()
		return c.startStore(ctx, s)
	})
}

// RestartWith restarts a store with a different program, which later restarts also use.
func (c *Cluster) RestartWith(ctx context.Context, id uint64, p Program) error {
	return c.withStore(id, func(s *store) error {
		s.process.Kill()
		s.program = p
		return c.startStore(ctx, s)
	})
}

// Pause suspends a store, like SIGSTOP: it does nothing and notices nothing until Resume.
func (c *Cluster) Pause(id uint64) error {
	return c.whileRunning(id, func(s *store) error {
		if s.paused {
			return fmt.Errorf("store %d is already paused: use resume %d to continue", id, id)
		}
		err := s.process.Pause()
		s.paused = err == nil
		return err
	})
}

// Resume resumes a paused store.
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
