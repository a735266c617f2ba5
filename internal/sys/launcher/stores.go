// The stores of a cluster, and what can be done to their processes.

package launcher

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// store is one store of the cluster. It keeps its id and its addresses while its process is dead.
type store struct {
	id      uint64
	name    string   // the name of its directory and its log
	addr    *Address // for clients and other stores
	status  *Address // for HTTP
	program Program
	flags   []string // in addition to ClusterConfig.StoreFlags

	process *Process // the latest process, which may be dead
	stopped bool     // Kill or Stop has ended the process
	paused  bool
	cut     bool // it is cut off from all other stores
}

// reserve gives a new store its addresses.
func (s *store) reserve() (err error) {
	if s.addr, err = Reserve(); err != nil {
		return err
	}
	s.status, err = Reserve()
	return err
}

// release kills the store, and frees its addresses.
func (s *store) release() {
	if s.process != nil {
		s.process.Kill()
	}
	s.addr.Release()
	s.status.Release()
}

// AddStores starts n new stores, one after the other. So the first three stores of a cluster have
// the ids 1, 2 and 3. A fourth store need not get the id 4, because new replicas have taken ids
// from the same sequence by then.
func (c *Cluster) AddStores(ctx context.Context, n int) error {
	for range n {
		if _, err := c.AddStore(ctx); err != nil {
			return err
		}
	}
	return nil
}

// AddStore starts a new store and returns its id. flags are extra flags of "tinykv serve" for this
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

// startStore starts the process of a store, and waits until it serves. The caller holds c.mu.
func (c *Cluster) startStore(ctx context.Context, s *store) error {
	process, fields, err := c.launch(ctx, s.name, s.program, c.storeArgs(s))
	if process != nil { // keep even a process that has failed to start, because its log says why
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

// Stores returns the ids of the stores, ascending.
func (c *Cluster) Stores() []uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.stores))
}

// Crashes returns a line for each store whose last process has ended by itself, with the reason.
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

// Process returns the last process of a store. The store must exist.
func (c *Cluster) Process(id uint64) *Process { return c.existing(id).process }

// existing returns a copy of a store.
func (c *Cluster) existing(id uint64) store {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *c.stores[id]
}

// find returns the store with an id. An unknown id is an error and not a panic, because a user may
// have typed it. The caller holds c.mu.
func (c *Cluster) find(id uint64) (*store, error) {
	s, ok := c.stores[id]
	if !ok {
		return nil, fmt.Errorf("there is no store %d", id)
	}
	return s, nil
}

// withStore runs f while no other call changes a store.
func (c *Cluster) withStore(id uint64, f func(s *store) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, err := c.find(id)
	if err != nil {
		return err
	}
	return f(s)
}

// whileRunning is withStore for a store whose process runs.
func (c *Cluster) whileRunning(id uint64, f func(s *store) error) error {
	return c.withStore(id, func(s *store) error {
		if !s.process.Running() {
			return fmt.Errorf("store %d isn't running: use restart %d", id, id)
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

// Restart starts stores, all at once. It first kills each one that runs.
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

// RestartWith restarts a store with another program. Later restarts use that program, too.
func (c *Cluster) RestartWith(ctx context.Context, id uint64, p Program) error {
	return c.withStore(id, func(s *store) error {
		s.process.Kill()
		s.program = p
		return c.startStore(ctx, s)
	})
}

// Pause stops a store as SIGSTOP does: until Resume it does nothing and notices nothing.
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
