// Clusters of whole nodes in virtual time (testing/synctest). Each node runs on a simulated system
// with in-memory sockets and a file system that tracks what was synced. Simulating a minute takes a
// fraction of a second.
//
//	inVirtualTime(t, 1, func(c *virtualCluster) {
//		c.start(3, Config{}, balance.Options{})
//		kv, _ := c.connect("10.0.2.1", client.Options{})
//		c.network.isolate(c.machines[0].ip, time.Minute)
//		...
//	})
//
// Go can't kill goroutines, so a crash closes the process's sockets and gives the next process a
// copy of the disk. The old node is then closed. Nothing it does after the crash is observable.
//
// Virtual time advances only while all goroutines are blocked, and blocking on a mutex doesn't
// count. A run therefore hangs if a goroutine sleeps or waits for the network while holding a mutex
// that another goroutine needs.
//
// The "health report" is the scheduler's list of problems in the cluster.

package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/failpoint"
	"tinykv/internal/sys/virtualtime"
	"tinykv/internal/tracedir"
	"tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	scheduler "tinykv/scheduler/server"
)

const (
	schedulerIP   = "10.0.0.1"
	schedulerAddr = schedulerIP + ":2379"
	// settleTimeout bounds how long a fault-free cluster may take to repair itself, in virtual
	// time.
	settleTimeout = 3 * time.Minute
	// noticeTimeout bounds how long the health report may be wrong.
	noticeTimeout = 30 * time.Second
)

// virtualCluster consists of a scheduler with in-memory records, plus machines that run stores.
type virtualCluster struct {
	t        *testing.T
	ctx      context.Context // cancelled when the test ends
	seed     uint64
	streams  atomic.Uint64 // counts calls to newRandom
	network  *network
	machines []*machine
	running  sync.WaitGroup // all test goroutines; they exit when ctx is done

	watcher    storageWatcher // watches all stores; may be nil
	clockError atomic.Int64   // how far ahead the scheduler's clock is, as a time.Duration

	log     *slog.Logger
	logText sharedText // the combined log of all processes

	mu               sync.Mutex // guards the fields below
	schedulerOptions scheduler.Options
	scheduler        *scheduler.Server
	schedulerSockets *sockets
}

// sharedText is text that may be read while other goroutines append to it.
type sharedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *sharedText) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *sharedText) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// inVirtualTime runs a test on an empty cluster and returns the log. If the test fails, the log is
// also saved.
func inVirtualTime(t *testing.T, seed uint64, test func(c *virtualCluster)) (log string) {
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		file := filepath.Join(traceDir(t), "log")
		require.NoError(t, os.MkdirAll(traceDir(t), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(log), 0o644))
		t.Log("the log of all processes and faults:", file)
	})
	virtualtime.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(context.Background())
		c := &virtualCluster{t: t, ctx: ctx, seed: seed}
		c.log = slog.New(slog.NewTextHandler(&c.logText, nil))
		c.network = newNetwork(c.newRandom())
		defer func() {
			cancel()
			c.running.Wait()
			c.stopScheduler()
			time.Sleep(time.Minute) // some gRPC goroutines exit on a timer
			synctest.Wait()
			log = c.logText.String()
		}()
		test(c)
	})
	return log
}

// traceDir returns the directory for a failed test's files.
func traceDir(t *testing.T) string {
	return tracedir.Path(strings.ReplaceAll(t.Name(), "/", "-"))
}

// newRandom returns a new random source derived from the seed. Each goroutine needs its own.
func (c *virtualCluster) newRandom() *rand.Rand {
	return rand.New(rand.NewPCG(c.seed, c.streams.Add(1)))
}

// start starts the scheduler and the stores and waits until the first region has its replicas. It
// sets the directory and addresses in cfg.
func (c *virtualCluster) start(stores int, cfg Config, balancing balance.Options) {
	c.schedulerOptions = scheduler.Options{Member: scheduler.NewMemory("http://" + schedulerAddr), Balance: balancing}
	c.startScheduler()
	for i := range stores {
		c.addMachine(i+1, cfg)
	}
	c.awaitConvergence()
}

// addMachine starts a store on a new machine with the address 10.0.1.NUMBER. It doesn't wait for
// the store to start.
func (c *virtualCluster) addMachine(number int, cfg Config) *machine {
	m := &machine{c: c, ip: fmt.Sprint("10.0.1.", number), random: c.newRandom(), disk: vfs.NewCrashableMem()}
	cfg.DataDir = "/data"
	cfg.Addr = m.ip + ":20160"
	cfg.StatusAddr = m.ip + ":20180"
	cfg.Schedulers = []string{schedulerAddr}
	cfg.Faults = true
	m.cfg = cfg
	c.machines = append(c.machines, m)
	c.running.Go(m.supervise)
	return m
}

func (c *virtualCluster) startScheduler() {
	sockets := c.network.newSockets(schedulerIP)
	opts := c.schedulerOptions
	opts.Logger = c.log.With("process", "scheduler")
	opts.DialOptions = sockets.dialOptions()
	if opts.Now == nil {
		opts.Now = func() time.Time { return time.Now().Add(time.Duration(c.clockError.Load())) }
	}
	lis, err := sockets.listen("tcp", schedulerAddr)
	require.NoError(c.t, err)
	s, err := scheduler.New(context.Background(), opts)
	require.NoError(c.t, err)
	go func() { _ = s.Serve(lis) }()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scheduler = s
	c.schedulerSockets = sockets
	c.schedulerOptions.Recover = nil // only the first start after loseSchedulerRecords is a recovery
}

func (c *virtualCluster) stopScheduler() {
	if c.scheduler != nil {
		c.schedulerSockets.closeAll()
		c.scheduler.Close(context.Background())
	}
}

// loseSchedulerRecords stops the scheduler. The next one starts without records, as with
// --recover-cluster.
func (c *virtualCluster) loseSchedulerRecords() {
	c.stopScheduler()
	c.schedulerOptions.Member = scheduler.NewMemory("http://" + schedulerAddr)
	c.schedulerOptions.Recover = &scheduler.Recovery{ClusterID: c.scheduler.ClusterID()}
}

func (c *virtualCluster) currentScheduler() *scheduler.Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.scheduler
}

// connect returns a client on a machine, along with its sockets. The client is closed when the test
// ends.
func (c *virtualCluster) connect(ip string, opts client.Options) (*client.Client, *sockets) {
	sockets := c.network.newSockets(ip)
	opts.Scheduler = []string{schedulerAddr}
	opts.Connections = 1
	opts.DialOptions = append(sockets.dialOptions(), opts.DialOptions...)
	kv, err := client.New(opts)
	require.NoError(c.t, err)
	c.running.Go(func() {
		<-c.ctx.Done()
		_ = kv.Close()
	})
	return kv, sockets
}

// machine has a disk and runs one store process after another.
type machine struct {
	c     *virtualCluster
	ip    string
	cfg   Config
	space atomic.Pointer[vfs.DiskUsage] // the space its disk reports; nil if unknown

	mu       sync.Mutex // guards the fields below
	random   *rand.Rand
	disk     *vfs.MemFS
	process  *process      // nil while the machine is down
	downtime time.Duration // the delay between one process exiting and the next starting
	storeID  uint64        // 0 if it has never started
	lastErr  error         // the error from the last Start
	// onDisk, if not nil, is called before each disk operation. It may block, crash the process, or
	// return an error.
	onDisk func(p *process, op errorfs.Op) error
}

// process is one run of a store, from startup until it crashes or stops.
type process struct {
	*machine
	sockets *sockets
	alive   context.Context      // cancelled when the process exits
	end     context.CancelFunc   // cancels alive
	node    atomic.Pointer[Node] // nil during startup
	stop    chan struct{}        // requests a clean stop
}

// errDisk is the disk error that tests inject.
var errDisk = errors.New("injected error of the disk")

// supervise restarts the store whenever it exits.
func (m *machine) supervise() {
	for m.c.ctx.Err() == nil {
		p := &process{machine: m, sockets: m.c.network.newSockets(m.ip), stop: make(chan struct{}, 1)}
		p.alive, p.end = context.WithCancel(context.Background())
		m.mu.Lock()
		m.process = p
		m.downtime = time.Second // unless takeDown overrides it
		disk := m.disk
		m.mu.Unlock()

		m.c.running.Go(func() { p.run(disk) })
		select {
		case <-p.alive.Done():
		case <-m.c.ctx.Done():
			p.kill()
		}

		m.mu.Lock()
		downtime := m.downtime
		m.mu.Unlock()
		every(m.c.ctx, downtime)
	}
}

// run does what "tinykv serve" does.
func (p *process) run(disk *vfs.MemFS) {
	defer p.kill()
	cfg := p.cfg
	started := time.Now()
	handler := p.c.log.With("process", p.ip).Handler()
	cfg.Logger = slog.New(whileAlive{Handler: handler, alive: p.alive})
	hookedDisk := errorfs.Wrap(disk, errorfs.InjectorFunc(p.beforeDiskOperation))
	cfg.system = system{
		fs:      sizedDisk{FS: hookedDisk, machine: p.machine},
		listen:  p.sockets.listen,
		dial:    p.sockets.dialOptions(),
		http:    p.sockets.httpTransport(),
		clock:   func() time.Duration { return time.Since(started) },
		crash:   p.losePower,
		watcher: p.c.watcher,
		fatal: func(err error) {
			p.exit(err)
			p.losePower()
		},
	}

	n, err := Start(p.alive, cfg)
	if p.alive.Err() == nil {
		p.recordStart(n, err)
	}
	if err != nil {
		return
	}
	p.node.Store(n)

	select {
	case <-p.alive.Done():
	case <-p.stop:
	case err := <-n.Err():
		if !errors.Is(err, ErrRestart) {
			p.exit(err)
			p.kill()
		}
	}
	limit, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := n.Close(limit); err != nil {
		p.exit(err)
	}
}

// sizedDisk is a file system that reports machine.space as its disk usage.
type sizedDisk struct {
	vfs.FS
	machine *machine
}

func (d sizedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if space := d.machine.space.Load(); space != nil {
		return *space, nil
	}
	return vfs.DiskUsage{}, nil
}

// recordStart records the result of Start and checks that a machine keeps its store id. Start is
// allowed to fail here, for example if there is no scheduler. checkConverged detects a store that
// never starts.
func (p *process) recordStart(n *Node, err error) {
	p.c.log.Info("store started", "process", p.ip, "err", err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastErr = err
	if err == nil {
		p.storeID = cmp.Or(p.storeID, n.StoreID())
		assert.Equal(p.c.t, p.storeID, n.StoreID(), "machine %s has lost its data directory", p.ip)
	}
}

// exit fails the test if a store exits with an error that the test didn't inject. It ignores errors
// after a crash.
func (p *process) exit(err error) {
	if p.alive.Err() != nil {
		return
	}
	p.c.log.Info("store failed", "process", p.ip, "err", err)
	if !errors.Is(err, errDisk) && !errors.Is(err, failpoint.ErrInjected) {
		p.c.t.Errorf("the store on %s has failed although its disk works: %v", p.ip, err)
	}
}

// kill ends the process. Everything it has written reaches the disk.
func (p *process) kill() { p.crash(100) }

// losePower ends the process. A random part of its unsynced data reaches the disk.
func (p *process) losePower() {
	p.mu.Lock()
	percent := oneOf(p.random, 0, 0, 50, 90)
	p.mu.Unlock()
	p.crash(percent)
}

// crash ends the process and replaces the machine's disk with a copy that retains keptPercent of
// the unsynced data. It does nothing if the process has already exited.
func (p *process) crash(keptPercent int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.process != p {
		return
	}
	p.c.log.Info("store ended", "process", p.ip, "percent_of_unsynced_kept", keptPercent)
	p.process = nil
	p.end()
	// Close the sockets first, so the process can't acknowledge a write that is missing from the
	// copy.
	p.sockets.closeAll()
	p.disk = p.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keptPercent, RNG: p.random})
}

func (p *process) beforeDiskOperation(op errorfs.Op) error {
	p.mu.Lock()
	hook := p.onDisk
	alive := p.process == p
	p.mu.Unlock()
	if hook == nil || !alive {
		return nil
	}
	return hook(p, op)
}

func (m *machine) setOnDisk(hook func(p *process, op errorfs.Op) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onDisk = hook
}

// takeDown ends the machine's process, if any, and keeps the machine down for d. The last argument
// determines how the process ends, for example (*process).kill.
func (m *machine) takeDown(d time.Duration, end func(*process)) {
	m.mu.Lock()
	p := m.process
	m.downtime = d
	m.mu.Unlock()
	if p != nil {
		end(p)
	}
}

// terminate asks the process to stop, as SIGTERM does.
func (p *process) terminate() {
	select {
	case p.stop <- struct{}{}:
	default:
	}
}

// node returns the node running on the machine, or nil.
func (m *machine) node() *Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process == nil {
		return nil
	}
	return m.process.node.Load()
}

// store returns the store running on the machine, or nil.
func (m *machine) store() *replicatedStore {
	if n := m.node(); n != nil {
		return n.storage.(*replicatedStore)
	}
	return nil
}

// whileAlive drops anything a process logs after it exits.
type whileAlive struct {
	slog.Handler
	alive context.Context
}

func (h whileAlive) Enabled(ctx context.Context, level slog.Level) bool {
	return h.alive.Err() == nil && h.Handler.Enabled(ctx, level)
}

func (h whileAlive) WithAttrs(attrs []slog.Attr) slog.Handler {
	return whileAlive{h.Handler.WithAttrs(attrs), h.alive}
}

// health returns the health report.
func (c *virtualCluster) health() cluster.Health {
	health, err := c.currentScheduler().Health()
	if err != nil { // with no scheduler, only the stores know about problems
		for _, m := range c.machines {
			if n := m.node(); n != nil {
				health = append(health, n.self.problems()...)
			}
		}
	}
	return health
}

// await fails the test unless check succeeds within timeout.
func (c *virtualCluster) await(timeout time.Duration, check func() error) {
	c.t.Helper()
	err := check()
	end := time.Now().Add(timeout)
	for err != nil && time.Now().Before(end) {
		c.log.Info("waiting", "err", err)
		time.Sleep(500 * time.Millisecond) // the polling interval, in virtual time
		err = check()
	}
	require.NoError(c.t, err, "after %v; the health report is:\n%v", timeout, c.health())
}

// awaitHealth fails the test unless the cluster converges and the health report is clean soon
// after.
func (c *virtualCluster) awaitHealth() {
	c.t.Helper()
	c.awaitConvergence()
	c.await(noticeTimeout, func() error {
		if health := c.curable(); len(health) > 0 {
			return errors.New(health.String())
		}
		return nil
	})
}

// curable returns the health report without the warning that timestamps are ahead of the clock.
// Timestamps never go backwards, so that warning can outlast a test.
func (c *virtualCluster) curable() cluster.Health {
	return slices.DeleteFunc(c.health(), func(p cluster.Problem) bool { return p.Kind == cluster.TimestampsAhead })
}

// regions returns the regions known to the scheduler, in key order.
func (c *virtualCluster) regions() (regions []cluster.RegionInfo) {
	_ = c.currentScheduler().Inspect(func(s scheduler.State) error { // a stopped scheduler has no regions
		regions = s.Cluster.ScanRegions(region.Range{}, math.MaxInt)
		return nil
	})
	return regions
}

// awaitConvergence fails the test unless the cluster soon passes checkConverged.
func (c *virtualCluster) awaitConvergence() {
	c.t.Helper()
	c.await(settleTimeout, c.checkConverged)
}

// checkConverged returns an error unless all of the following hold. All stores are running. The
// scheduler's regions cover all keys, and each region has a leader and the right number of voters.
// A region's replicas are identical. No store has a replica unknown to the scheduler, or data
// outside its replicas.
func (c *virtualCluster) checkConverged() error {
	synctest.Wait()
	regions := c.regions()
	replicas := map[uint64][]replicaState{}
	for _, m := range c.machines {
		states, err := m.replicas()
		if err != nil {
			return fmt.Errorf("machine %s: %w", m.ip, err)
		}
		for _, s := range states {
			hasPeer := func(r cluster.RegionInfo) bool { return slices.Contains(r.Region.Peers, s.Peer) }
			if !slices.ContainsFunc(regions, hasPeer) {
				return fmt.Errorf("machine %s has a peer that the scheduler doesn't know: %+v", m.ip, s.View)
			}
			replicas[s.Region.ID] = append(replicas[s.Region.ID], s)
		}
	}

	wantReplicas := cmp.Or(c.schedulerOptions.Balance.Replicas, 3)
	var next []byte // the key where the next region must begin
	for _, r := range regions {
		if !bytes.Equal(r.Region.Range.Start, next) {
			return fmt.Errorf("the scheduler has no region at %q", next)
		}
		next = r.Region.Range.End
		if err := checkReplicas(&r, replicas[r.Region.ID], wantReplicas); err != nil {
			return fmt.Errorf("%w: the scheduler has %+v, and the stores have %+v", err, r, replicas[r.Region.ID])
		}
	}
	if len(regions) == 0 || len(next) > 0 {
		return fmt.Errorf("the scheduler has no region at %q", next)
	}
	return nil
}

// checkReplicas returns an error unless the region has the expected number of replicas, and they
// are identical and match the scheduler's record r.
func checkReplicas(r *cluster.RegionInfo, replicas []replicaState, want int) error {
	if len(r.Region.Peers) != want || len(replicas) != want {
		return fmt.Errorf("region %d should have %d replicas", r.Region.ID, want)
	}
	for _, s := range replicas {
		changesMembers := len(s.Learners) > 0 || s.Joint != nil
		switch {
		case s.Region.Epoch != r.Region.Epoch || changesMembers || s.Installing:
			return fmt.Errorf("region %d is still changing", r.Region.ID)
		case r.Leader == region.Peer{}, s.Peer == r.Leader && !s.Leads():
			return fmt.Errorf("the scheduler doesn't know the leader of region %d", r.Region.ID)
		case s.Applied != replicas[0].Applied || s.checksum != replicas[0].checksum:
			return fmt.Errorf("the replicas of region %d differ", r.Region.ID)
		}
	}
	return nil
}

type replicaState struct {
	replica.View
	checksum uint64
}

// replicas returns the replicas on the machine's store. It returns an error if the store isn't
// running or has data outside them.
func (m *machine) replicas() (states []replicaState, err error) {
	s := m.store()
	if s == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		return nil, fmt.Errorf("the store doesn't run; its last start returned %v", m.lastErr)
	}
	data, err := s.registration.data.Snapshot()
	if err != nil {
		return nil, err
	}
	defer data.Close()
	for _, v := range s.Views() {
		sum, err := replica.ChecksumOf(context.Background(), data, v.Region.Range)
		if err != nil {
			return nil, err
		}
		states = append(states, replicaState{v, sum})
	}

	// Each key must belong to a replica.
	for _, cf := range engine.ClientCFs {
		it, err := data.Iterator(cf, engine.IterOptions{})
		if err != nil {
			return nil, err
		}
		var strayKey error
		for ok := it.First(); ok; ok = it.Next() {
			if !slices.ContainsFunc(states, func(s replicaState) bool { return s.Region.Range.Contains(it.Key()) }) {
				strayKey = fmt.Errorf("none of its replicas has its key %q in %v", it.Key(), cf)
				break
			}
		}
		if err := errors.Join(strayKey, it.Close()); err != nil {
			return nil, err
		}
	}
	return states, nil
}
