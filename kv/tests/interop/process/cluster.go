// A cluster: a scheduler and several stores with replicas of the same data, each in its own
// process.

package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"tinykv/kv/tests/interop/_launcher"
)

// ClusterOptions say how to start a cluster. Only Dir must be set.
type ClusterOptions struct {
	Dir        string // directory of the data directories; made if it is missing
	Stores     int    // how many; 0: three
	Schedulers int    // how many; 0: one
	API        string // which clients the cluster is for, "raw" or "txn"; empty: the scheduler's default

	TLS        *Certificates // nil: plain connections
	StoreFlags []string      // more flags of "kv serve"
}

// A Cluster is schedulers, and stores. The first three stores have the ids 1, 2 and 3. It isn't
// safe for concurrent use.
type Cluster struct {
	Scheduler string // address of the first scheduler, host:port; clients connect to it

	ctx        context.Context // its end kills the processes
	programs   Programs
	http       *http.Client
	options    ClusterOptions
	schedulers []*scheduler
	stores     []*store // in the order of their registration
}

// scheduler is a scheduler, which may be started several times.
type scheduler struct {
	name       string
	addr, peer *launcher.Address // for clients, and for the other schedulers
	process    *child            // the last one
}

// store is a store, which may be started several times.
type store struct {
	id            uint64
	name          string // the name of its data directory
	addr, status  *launcher.Address
	running, last *child        // running is nil while the store is down
	cpu           time.Duration // the processor time of its ended processes
	memory        int64         // in KiB, the maximum over its processes
}

// StartCluster runs a cluster and waits until all its stores serve.
func StartCluster(ctx context.Context, p Programs, o ClusterOptions) (*Cluster, error) {
	if o.Stores == 0 {
		o.Stores = 3
	}
	c := &Cluster{
		ctx:      ctx,
		programs: p,
		options:  o,
		http:     &http.Client{Transport: &http.Transport{TLSClientConfig: o.TLS.Config()}},
	}
	if err := c.start(); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// start starts the stores one by one, because the scheduler assigns ids in the order of their
// registration.
func (c *Cluster) start() error {
	var err error
	for i := range max(1, c.options.Schedulers) {
		s := &scheduler{name: fmt.Sprint("scheduler", i+1)}
		c.schedulers = append(c.schedulers, s)
		for _, a := range []**launcher.Address{&s.addr, &s.peer} {
			if *a, err = launcher.Reserve(); err != nil {
				return err
			}
		}
	}
	c.Scheduler = c.schedulers[0].addr.String()
	if err := c.StartSchedulers(); err != nil {
		return err
	}
	for range c.options.Stores {
		if _, err := c.AddStore(); err != nil {
			return err
		}
	}
	return c.awaitReplicas()
}

// AddStore starts a new store and returns its id.
func (c *Cluster) AddStore() (id uint64, err error) {
	s := &store{name: fmt.Sprint("store", len(c.stores)+1)}
	c.stores = append(c.stores, s)
	for _, a := range []**launcher.Address{&s.addr, &s.status} {
		if *a, err = launcher.Reserve(); err != nil {
			return 0, err
		}
	}
	err = c.startStore(s)
	return s.id, err
}

// awaitReplicas waits until each store has a replica of the first region.
func (c *Cluster) awaitReplicas() error {
	ctx, cancel := context.WithTimeout(c.ctx, startLimit)
	defer cancel()
	for _, s := range c.stores {
		for len(c.regions(ctx, s)) == 0 || len(c.regions(ctx, s)[0].Stores) < len(c.stores) {
			select {
			case <-ctx.Done():
				return fmt.Errorf("store %d has no replica after %v", s.id, startLimit)
			case <-time.After(10 * time.Millisecond):
			}
		}
	}
	return nil
}

// StartSchedulers starts the schedulers that are down, all at once, and waits until they serve.
func (c *Cluster) StartSchedulers() error {
	var peers []string
	for _, s := range c.schedulers {
		peers = append(peers, s.peer.String())
	}
	failures := make([]error, len(c.schedulers))
	var wait sync.WaitGroup
	for i, s := range c.schedulers {
		if s.process != nil && s.process.Running() {
			continue
		}
		arguments := []string{"scheduler", "--addr", s.addr.String()}
		arguments = append(arguments, "--data-dir", c.dir(s.name))
		arguments = append(arguments, c.options.TLS.Flags()...)
		if c.options.API != "" {
			arguments = append(arguments, "--api", c.options.API)
		}
		if len(peers) > 1 {
			arguments = append(arguments, "--peer-addr", s.peer.String(), "--peers", strings.Join(peers, ","))
		}
		wait.Go(func() {
			s.process, _, failures[i] = launch(c.ctx, s.name, c.dir(s.name), c.programs.Server, arguments...)
		})
	}
	wait.Wait()
	return errors.Join(failures...)
}

// dir returns the data directory of a process.
func (c *Cluster) dir(name string) string { return filepath.Join(c.options.Dir, name) }

// Schedulers returns the addresses of all schedulers.
func (c *Cluster) Schedulers() (addresses []string) {
	for _, s := range c.schedulers {
		addresses = append(addresses, s.addr.String())
	}
	return addresses
}

// Listeners returns all addresses on which the processes listen.
func (c *Cluster) Listeners() []string {
	addresses := c.Schedulers()
	for _, s := range c.schedulers {
		if len(c.schedulers) > 1 {
			addresses = append(addresses, s.peer.String())
		}
	}
	for _, s := range c.stores {
		addresses = append(addresses, s.addr.String(), s.status.String())
	}
	return addresses
}

// URL returns the URL of an address of this cluster.
func (c *Cluster) URL(address string) string {
	if c.options.TLS != nil {
		return "https://" + address
	}
	return "http://" + address
}

// KillScheduler kills the scheduler with an address (kill -9).
func (c *Cluster) KillScheduler(address string) {
	for _, s := range c.schedulers {
		if s.addr.String() == address {
			s.process.Kill()
		}
	}
}

// IDs are the ids of all stores.
func (c *Cluster) IDs() (ids []uint64) {
	for _, s := range c.stores {
		ids = append(ids, s.id)
	}
	return ids
}

// Address is where a store listens, host:port.
func (c *Cluster) Address(id uint64) string { return c.store(id).addr.String() }

func (c *Cluster) store(id uint64) *store {
	return c.stores[slices.IndexFunc(c.stores, func(s *store) bool { return s.id == id })]
}

// StartStores starts stores that are down, all at once, and waits until they serve.
func (c *Cluster) StartStores(ids ...uint64) error {
	failures := make([]error, len(ids))
	var wait sync.WaitGroup
	for i, id := range ids {
		wait.Go(func() { failures[i] = c.startStore(c.store(id)) })
	}
	wait.Wait()
	return errors.Join(failures...)
}

func (c *Cluster) startStore(s *store) error {
	arguments := []string{
		"serve",
		"--scheduler",
		strings.Join(c.Schedulers(), ","),
		"--addr",
		s.addr.String(),
		"--status-addr",
		s.status.String(),
		"--data-dir",
		c.dir(s.name),
	}
	arguments = slices.Concat(arguments, c.options.TLS.Flags(), c.options.StoreFlags)
	running, says, err := launch(c.ctx, s.name, c.dir(s.name), c.programs.Server, arguments...)
	if err != nil {
		return err
	}
	s.running, s.last = running, running
	s.id, err = strconv.ParseUint(says["id"], 10, 64)
	return err
}

// Kill kills a store (kill -9).
func (c *Cluster) Kill(id uint64) {
	c.store(id).running.Kill()
	c.store(id).ended()
}

// StopStore stops a store (SIGTERM) and waits until its process has ended.
func (c *Cluster) StopStore(id uint64) error {
	err := c.store(id).running.Stop()
	c.store(id).ended()
	return err
}

func (s *store) ended() {
	cpu, memory := s.running.Usage()
	s.cpu += cpu
	s.memory = max(s.memory, memory)
	s.running = nil
}

// Pause suspends a store's process (SIGSTOP) until Resume.
func (c *Cluster) Pause(id uint64) error { return c.store(id).running.Pause() }

// Resume continues a paused store.
func (c *Cluster) Resume(id uint64) error { return c.store(id).running.Resume() }

// Leader waits until a store reports that it is the leader, and returns its id.
func (c *Cluster) Leader(ctx context.Context) (uint64, error) {
	for {
		for _, s := range c.stores {
			if s.running != nil && c.leads(ctx, s) {
				return s.id, nil
			}
		}
		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("no store leads: %w", ctx.Err())
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// answerLimit bounds a request to a store, which may be paused.
const answerLimit = time.Second

// region is a region as a store's status page describes it.
type region struct {
	ID     uint64   `json:"id"`
	Leader uint64   `json:"leader_store"`
	Stores []uint64 `json:"stores"` // with a replica
}

func (c *Cluster) leads(ctx context.Context, s *store) bool {
	regions := c.regions(ctx, s)
	return len(regions) > 0 && regions[0].Leader == s.id
}

// regions returns the regions on a store, or nil if the store doesn't respond.
func (c *Cluster) regions(ctx context.Context, s *store) []region {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.URL(s.status.String())+"/status", nil)
	if err != nil {
		return nil
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	var status struct{ Regions []region }
	_ = json.NewDecoder(response.Body).Decode(&status)
	return status.Regions
}

// Transfer makes a store the leader of all regions that another store leads.
func (c *Cluster) Transfer(ctx context.Context, from, to uint64) error {
	for _, r := range c.regions(ctx, c.store(from)) {
		if r.Leader != from {
			continue
		}
		if err := c.Shell(ctx, "transfer", r.ID, to); err != nil {
			return err
		}
	}
	return nil
}

// Shell runs a command of our shell, such as "merge 7 1".
func (c *Cluster) Shell(ctx context.Context, command ...any) error {
	arguments := []string{"shell", "--scheduler", strings.Join(c.Schedulers(), ","), "--timeout", startLimit.String()}
	arguments = append(arguments, c.options.TLS.Flags()...)
	for _, word := range command {
		arguments = append(arguments, fmt.Sprint(word))
	}
	if output, err := exec.CommandContext(ctx, c.programs.Server, arguments...).CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", command, err, output)
	}
	return nil
}

// Stop stops the stores and then the schedulers, one by one.
func (c *Cluster) Stop() error {
	var failures []error
	for _, s := range c.stores {
		if s.running != nil {
			failures = append(failures, c.StopStore(s.id))
		}
	}
	for _, s := range c.schedulers {
		if s.process.Running() {
			failures = append(failures, s.process.Stop())
		}
	}
	return errors.Join(failures...)
}

// Close kills the processes that still run, and releases their ports.
func (c *Cluster) Close() {
	for _, s := range c.stores {
		if s.running != nil {
			c.Kill(s.id)
		}
		s.addr.Release()
		s.status.Release()
	}
	for _, s := range c.schedulers {
		if s.process != nil {
			s.process.Kill()
		}
		s.addr.Release()
		s.peer.Release()
	}
}

// Usage returns the stores' total processor time, and the peak memory of the largest. All stores
// must have been stopped.
func (c *Cluster) Usage() (cpu time.Duration, maxMemoryKiB int64) {
	for _, s := range c.stores {
		cpu += s.cpu
		maxMemoryKiB = max(maxMemoryKiB, s.memory)
	}
	return cpu, maxMemoryKiB
}

// Log returns the end of each process's output.
func (c *Cluster) Log() string {
	var logs []string
	for _, s := range c.schedulers {
		if s.process != nil {
			logs = append(logs, s.process.what+":\n"+s.process.Log())
		}
	}
	for _, s := range c.stores {
		if s.last != nil {
			logs = append(logs, s.last.what+":\n"+s.last.Log())
		}
	}
	return strings.Join(logs, "\n")
}
