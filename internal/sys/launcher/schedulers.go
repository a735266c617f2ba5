// A cluster's schedulers.

package launcher

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// scheduler is one of the cluster's schedulers. It keeps its name and addresses while its process
// is dead.
type scheduler struct {
	name    string   // the name of its directory and log
	addr    *Address // for clients
	peer    *Address // for the other schedulers; nil if there are none
	process *Process // the latest process; nil until first started
}

func (s *scheduler) running() bool { return s.process != nil && s.process.Running() }

// release kills the scheduler and frees its addresses.
func (s *scheduler) release() {
	if s.running() {
		s.process.Kill()
	}
	s.addr.Release()
	s.peer.Release()
}

// reserveSchedulers creates the cluster's schedulers and reserves their addresses.
func (c *Cluster) reserveSchedulers() (err error) {
	count := max(1, c.cfg.Schedulers)
	for i := range count {
		s := &scheduler{name: fmt.Sprint("scheduler", i+1)}
		c.schedulers = append(c.schedulers, s)
		if i == 0 && c.cfg.PreferredAddr != "" {
			s.addr, _ = ReserveAt(c.cfg.PreferredAddr) // if it is in use, any other address will do
		}
		if s.addr == nil {
			if s.addr, err = Reserve(); err != nil {
				return err
			}
		}
		if count > 1 {
			if s.peer, err = Reserve(); err != nil {
				return err
			}
		}
	}
	return nil
}

// SchedulerAddr returns the first scheduler's address, which is the one given to clients.
func (c *Cluster) SchedulerAddr() string { return c.schedulers[0].addr.String() }

// SchedulerAddrs returns the addresses of all schedulers.
func (c *Cluster) SchedulerAddrs() (addrs []string) {
	for _, s := range c.schedulers {
		addrs = append(addrs, s.addr.String())
	}
	return addrs
}

// peerAddrs returns the addresses at which the schedulers reach each other. A single scheduler has
// none.
func (c *Cluster) peerAddrs() (addrs []string) {
	for _, s := range c.schedulers {
		if s.peer != nil {
			addrs = append(addrs, s.peer.String())
		}
	}
	return addrs
}

// StartSchedulers starts any schedulers that aren't running and waits until they are serving. It
// starts them in parallel because a scheduler serves only when a majority is running.
func (c *Cluster) StartSchedulers(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return inParallel(c.schedulers, func(s *scheduler) (err error) {
		if !s.running() {
			s.process, _, err = c.launch(ctx, s.name, c.cfg.Program, c.schedulerArgs(s))
		}
		return err
	})
}

func (c *Cluster) schedulerArgs(s *scheduler) []string {
	args := []string{"scheduler", "--data-dir", c.dataDir(s.name), "--addr", s.addr.String()}
	if s.peer != nil {
		args = append(args, "--peer-addr", s.peer.String(), "--peers", strings.Join(c.peerAddrs(), ","))
	}
	return slices.Concat(args, c.cfg.TLS.flags(), c.cfg.SchedulerFlags)
}

// KillScheduler kills the scheduler at addr, like "kill -9".
func (c *Cluster) KillScheduler(addr string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.schedulers {
		if s.addr.String() == addr && s.running() {
			s.process.Kill()
			return nil
		}
	}
	return fmt.Errorf("this cluster has no scheduler running at %s", addr)
}
