// Cluster: startup, addresses and shutdown.

package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// ClusterConfig describes a cluster. Dir is required.
type ClusterConfig struct {
	Dir     string  // for data and logs; must not hold an earlier cluster
	LogDir  string  // an existing directory for the logs; "" means Dir
	Program Program // how to start the tinykv program

	Stores     int  // how many stores StartCluster starts; more can be added
	Schedulers int  // how many schedulers form a group; 0 means one
	Standalone bool // one store without replicas, whose process hosts the scheduler; Stores is 1

	StoreFlags     []string      // extra flags for "tinykv serve"
	SchedulerFlags []string      // extra flags for "tinykv scheduler"
	TLS            *Certificates // nil means plaintext connections

	PreferredAddr string // the first scheduler's address; if empty or in use, any free one is chosen
}

// Cluster is a set of schedulers and stores. It is safe for concurrent use.
type Cluster struct {
	cfg  ClusterConfig
	http *http.Client

	mu         sync.Mutex   // guards the fields below, which serializes changes
	schedulers []*scheduler // the list and the addresses are fixed; only the processes change
	stores     map[uint64]*store
	usesCuts   bool // Cut or Heal has been called
}

// StartCluster starts the schedulers and stores and returns once the first region has all its
// replicas. On error, nothing is left running.
func StartCluster(ctx context.Context, cfg ClusterConfig) (*Cluster, error) {
	c, err := NewCluster(cfg)
	if err != nil {
		return nil, err
	}
	if err := c.start(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context) error {
	if !c.cfg.Standalone {
		if err := c.StartSchedulers(ctx); err != nil {
			return err
		}
	}
	if err := c.AddStores(ctx, c.cfg.Stores); err != nil {
		return err
	}
	return c.AwaitReplicas(ctx)
}

// NewCluster returns a cluster with nothing running yet. Before adding stores, the caller must call
// StartSchedulers or run its own scheduler at SchedulerAddr.
func NewCluster(cfg ClusterConfig) (*Cluster, error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the cluster directory: %w", err)
	}
	// Keep-alives are off so that no request reuses a connection to a killed process.
	transport := &http.Transport{TLSClientConfig: cfg.TLS.Config(), DisableKeepAlives: true}
	c := &Cluster{cfg: cfg, http: &http.Client{Transport: transport}, stores: map[uint64]*store{}}
	if err := c.reserveSchedulers(); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// dataDir returns the named server's data directory.
func (c *Cluster) dataDir(name string) string { return filepath.Join(c.cfg.Dir, name) }

// LogFile returns the log path for the named server, such as "store1".
func (c *Cluster) LogFile(name string) string {
	return filepath.Join(cmp.Or(c.cfg.LogDir, c.cfg.Dir), name+".log")
}

// launch starts the named server and waits until it is serving. It returns the fields of the
// server's "ready" line. If the server starts but doesn't begin serving, launch kills it and
// returns the dead process along with the error.
func (c *Cluster) launch(
	ctx context.Context, name string, program Program, args []string,
) (*Process, map[string]string, error) {
	p, err := Start(program, c.LogFile(name), args...)
	if err != nil {
		return nil, nil, err
	}
	fields, err := p.AwaitReady(ctx)
	if err != nil {
		p.Kill()
		return p, nil, fmt.Errorf("%s did not start: %w", name, err)
	}
	return p, fields, nil
}

// inParallel calls f on all items concurrently and returns all the errors.
func inParallel[T any](items []T, f func(T) error) error {
	errs := make([]error, len(items))
	var running sync.WaitGroup
	for i, item := range items {
		running.Go(func() { errs[i] = f(item) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// sortedStores returns the stores sorted by id. The caller must hold c.mu.
func (c *Cluster) sortedStores() (stores []*store) {
	for _, id := range slices.Sorted(maps.Keys(c.stores)) {
		stores = append(stores, c.stores[id])
	}
	return stores
}

// Listeners returns all the addresses the servers listen on.
func (c *Cluster) Listeners() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	addrs := append(c.SchedulerAddrs(), c.peerAddrs()...)
	for _, s := range c.sortedStores() {
		addrs = append(addrs, s.addr.String(), s.status.String())
	}
	return addrs
}

// URL returns the URL for an address in this cluster.
func (c *Cluster) URL(addr string) string {
	if c.cfg.TLS != nil {
		return "https://" + addr
	}
	return "http://" + addr
}

// Shell runs a "tinykv shell" command, such as "merge 7 1". Any error includes the shell's output.
func (c *Cluster) Shell(ctx context.Context, command ...any) error {
	schedulers := strings.Join(c.SchedulerAddrs(), ",")
	args := []string{"shell", "--scheduler", schedulers, "--timeout", requestTimeout.String()}
	args = append(args, c.cfg.TLS.flags()...)
	for _, word := range command {
		args = append(args, fmt.Sprint(word))
	}
	if err := c.cfg.Program.run(ctx, args...); err != nil {
		return fmt.Errorf("%v: %w", command, err)
	}
	return nil
}

// processes returns the latest process of each server that has been started: first the stores, then
// the schedulers.
func (c *Cluster) processes() (all []*Process) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.sortedStores() {
		all = append(all, s.process)
	}
	for _, s := range c.schedulers {
		if s.process != nil {
			all = append(all, s.process)
		}
	}
	return all
}

// Log returns the tail of each server's log. Call it before Close.
func (c *Cluster) Log() string {
	const tailBytes = 8 << 10 // enough to explain a failure
	var tails []string
	for _, p := range c.processes() {
		log := p.Log()
		tail := log[max(0, len(log)-tailBytes):]
		tails = append(tails, filepath.Base(p.log)+":\n"+tail)
	}
	return strings.Join(tails, "\n")
}

// Shutdown stops the running stores and then the schedulers with SIGTERM, one at a time. It returns
// an error if any exit status is not 0. The caller must still call Close.
func (c *Cluster) Shutdown(ctx context.Context) error {
	var errs []error
	for _, p := range c.processes() {
		if !p.Running() {
			continue
		}
		if err := p.Stop(ctx); err != nil {
			errs = append(errs, fmt.Errorf("%w; see %s", err, p.log))
		}
	}
	return errors.Join(errs...)
}

// Close kills all servers and releases their addresses. Data and logs are kept.
func (c *Cluster) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.stores {
		s.release()
	}
	clear(c.stores)
	for _, s := range c.schedulers {
		s.release()
	}
}
