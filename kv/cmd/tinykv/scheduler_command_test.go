// Tests of the scheduler as a process.

package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"tinykv/internal/prerequisite"
	"tinykv/internal/sys/launcher"
	"tinykv/internal/sys/listener"
	"tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

var leaderKills = flag.Int("leader-kills", 0,
	"kill the leader of the schedulers this many times, and check how soon the next one serves")

// launchScheduler starts a scheduler that is killed when the test ends. Its environment names a
// nonexistent proxy, so any connection that used it would fail.
func launchScheduler(t testing.TB, args ...string) *launcher.Process {
	t.Helper()
	env := []string{
		asProgram + "=1", "HTTP_PROXY=http://127.0.0.1:1", "HTTPS_PROXY=http://127.0.0.1:1", "NO_PROXY=", "no_proxy=",
	}
	p, err := launcher.Start(launcher.Program{Env: env}, filepath.Join(t.TempDir(), "log"),
		append([]string{"scheduler"}, args...)...)
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	return p
}

// awaitAddress waits until a scheduler is serving and returns its address.
func awaitAddress(t testing.TB, p *launcher.Process) string {
	t.Helper()
	fields, err := p.AwaitReady(t.Context())
	require.NoError(t, err, p.Log())
	return fields["scheduler"]
}

// gRPC waits two minutes for a client that connects but sends nothing. The scheduler must stop
// within one minute.
func TestSilentConnectionDoesNotDelaySIGTERM(t *testing.T) {
	p := launchScheduler(t, "--data-dir", t.TempDir(), "--addr", anyPort)
	silent, err := net.Dial("tcp", awaitAddress(t, p))
	require.NoError(t, err)
	defer silent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	assert.NoError(t, p.Stop(ctx), p.Log())
}

// A scheduler is started three times on the same directory and stopped with a different signal each
// time. Only SIGKILL may cause an exit status other than 0.
func TestTimestampsIncreaseAcrossRestarts(t *testing.T) {
	dir := t.TempDir()
	var last uint64
	for _, end := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, syscall.SIGINT} {
		p := launchScheduler(t, "--data-dir", dir, "--addr", anyPort)
		pd, err := client.New(client.Options{Addrs: []string{awaitAddress(t, p)}})
		require.NoError(t, err)
		for range 100 {
			ts, err := pd.Timestamp(t.Context())
			require.NoError(t, err)
			require.Greater(t, ts.Uint64(), last)
			last = ts.Uint64()
		}
		_ = pd.Close()
		p.Signal(end)
		status := awaitExit(t, p)
		if end == syscall.SIGKILL {
			assert.NotZero(t, status, "%v\n%s", end, p.Log())
		} else {
			assert.Zero(t, status, "%v\n%s", end, p.Log())
		}
	}
}

// freeAddr returns an address that no other test will use.
func freeAddr(t *testing.T) string {
	t.Helper()
	addr, err := launcher.Reserve()
	require.NoError(t, err)
	t.Cleanup(addr.Release)
	return addr.String()
}

// byName is a name for this machine that Go would use a proxy for. Go never uses one for 127.0.0.1
// or for the spelling "localhost".
const byName = "LocalHost"

// group is the set of schedulers in one cluster.
type group struct {
	addrs, peers []string // the addresses used by clients and by the other schedulers
	dirs         []string
	processes    []*launcher.Process
}

// launchGroup starts n schedulers and waits until they are all serving.
func launchGroup(t *testing.T, n int) *group {
	t.Helper()
	g := &group{
		addrs:     make([]string, n),
		peers:     make([]string, n),
		dirs:      make([]string, n),
		processes: make([]*launcher.Process, n),
	}
	for i := range g.peers {
		g.place(t, i)
	}
	for i := range g.peers {
		g.launch(t, i)
	}
	for _, p := range g.processes {
		awaitAddress(t, p)
	}
	return g
}

// place gives scheduler i new addresses and an empty directory for its next launch.
func (g *group) place(t *testing.T, i int) {
	named := func() string { return strings.Replace(freeAddr(t), "127.0.0.1", byName, 1) }
	g.addrs[i] = named()
	g.peers[i] = named()
	g.dirs[i] = t.TempDir()
}

func (g *group) launch(t *testing.T, i int, flags ...string) *launcher.Process {
	args := []string{
		"--data-dir", g.dirs[i], "--addr", g.addrs[i], "--peer-addr", g.peers[i], "--peers", strings.Join(g.peers, ","),
	}
	g.processes[i] = launchScheduler(t, append(args, flags...)...)
	return g.processes[i]
}

// killLeader stops the leader with kill -9 and returns its index in the group.
func (g *group) killLeader(t *testing.T, pd *client.Client) int {
	t.Helper()
	members, err := pd.Members(t.Context())
	require.NoError(t, err)
	leader := slices.Index(g.peers, members.Leader.Name)
	g.processes[leader].Kill()
	return leader
}

// Four callers allocate timestamps and ids while the leader of three schedulers is repeatedly
// killed and restarted. Timestamps must increase, and no id may be issued twice.
func TestNextLeaderContinuesWhenTheLeaderIsKilled(t *testing.T) {
	t.Parallel() // it mostly waits
	g := launchGroup(t, 3)
	pd, err := client.New(client.Options{Addrs: g.addrs})
	require.NoError(t, err)
	defer pd.Close()

	var mu sync.Mutex // guards last and ids
	var last uint64   // the highest timestamp so far
	ids := map[uint64]bool{}
	// allocate gets a timestamp and an id. The timestamp must be greater than every timestamp that
	// any caller received before this call.
	allocate := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		mu.Lock()
		before := last
		mu.Unlock()
		ts, err := pd.Timestamp(ctx)
		if err != nil {
			return err
		}
		id, err := pd.AllocID(ctx)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		if ts.Uint64() <= before || ids[id] {
			return fmt.Errorf("got timestamp %d after %d, and id %d; is the id a duplicate? %v",
				ts.Uint64(), before, id, ids[id])
		}
		last = max(last, ts.Uint64())
		ids[id] = true
		return nil
	}

	done := make(chan struct{})
	var callers errgroup.Group
	for range 4 {
		callers.Go(func() error {
			for {
				select {
				case <-done:
					return nil
				default:
				}
				if err := allocate(); err != nil {
					return err
				}
				time.Sleep(time.Millisecond) // leaves CPU time for the schedulers
			}
		})
	}

	// An outage lasts from the kill until the next leader responds.
	var outages []time.Duration
	for range max(2, *leaderKills) {
		killed := g.killLeader(t, pd)
		began := time.Now()
		require.NoError(t, allocate())
		outages = append(outages, time.Since(began).Round(time.Millisecond))
		awaitAddress(t, g.launch(t, killed))
	}
	close(done)
	require.NoError(t, callers.Wait())

	slices.Sort(outages)
	median, longest := outages[len(outages)/2], slices.Max(outages)
	t.Logf("%d kills, %d ids and timestamps: the next leader served after %v in the median, and %v at most",
		len(outages), len(ids), median, longest)
	if *leaderKills > 0 {
		assert.Less(t, median, 5*time.Second)
		assert.Less(t, longest, 10*time.Second)
	}
}

func connectToEtcd(t *testing.T, url string) *clientv3.Client {
	t.Helper()
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { _ = etcd.Close() })
	return etcd
}

// Both followers are replaced, one at a time, by schedulers at new addresses. Then the leader is
// killed, so none of the client's original addresses work any more. The client must have learned
// the new ones.
func TestClientFollowsSchedulersAtNewAddresses(t *testing.T) {
	prerequisite.Long(t, "make race PKG=./kv/cmd/tinykv")
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	g := launchGroup(t, 3)
	pd, err := client.New(client.Options{Addrs: g.addrs})
	require.NoError(t, err)
	defer pd.Close()
	members, err := pd.Members(ctx)
	require.NoError(t, err)

	first := slices.Index(g.peers, members.Leader.Name)
	for _, i := range []int{(first + 1) % 3, (first + 2) % 3} {
		g.processes[i].Kill()
		awaitRemedy(t, nil, g.addrs[first], "scheduler-down", "start it with an empty --data-dir")
		g.place(t, i)
		awaitAddress(t, g.launch(t, i))
		// awaitHealthy would never return, because a cluster without stores reports a different
		// problem.
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			assert.False(c, problemsAt(c, nil, g.addrs[first]).Has(cluster.SchedulerDown))
		}, stepTimeout, 250*time.Millisecond)
	}
	g.processes[first].Kill()
	_, err = pd.Timestamp(ctx)
	assert.NoError(t, err)
}

// The embedded etcd raises the NOSPACE alarm when its database is full and then refuses writes,
// even after a restart. The restarted scheduler must report the remedy in its log and in /healthz,
// and must serve requests once the alarm is cleared.
func TestAlarmOfEtcdCanBeClearedAfterARestart(t *testing.T) {
	t.Parallel() // it mostly waits
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	addr := freeAddr(t)
	args := []string{"--data-dir", t.TempDir(), "--addr", addr}
	p := launchScheduler(t, args...)
	awaitAddress(t, p)
	maintenance := etcdserverpb.NewMaintenanceClient(connectToEtcd(t, addr).ActiveConnection())
	_, err := maintenance.Alarm(ctx, &etcdserverpb.AlarmRequest{
		Action:   etcdserverpb.AlarmRequest_ACTIVATE,
		MemberID: 1,
		Alarm:    etcdserverpb.AlarmType_NOSPACE,
	})
	require.NoError(t, err)
	p.Kill()

	p = launchScheduler(t, args...)
	const remedy = "etcdctl alarm disarm"
	require.Eventually(t, func() bool { return strings.Contains(p.Log(), remedy) }, time.Minute, 10*time.Millisecond,
		"the log has no remedy")
	res, err := http.Get("http://" + addr + "/healthz")
	require.NoError(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	assert.Contains(t, string(body), remedy)

	_, err = connectToEtcd(t, addr).AlarmDisarm(ctx, &clientv3.AlarmMember{}) // an empty argument clears all alarms
	require.NoError(t, err)
	pd, err := client.New(client.Options{Addrs: []string{awaitAddress(t, p)}})
	require.NoError(t, err)
	defer pd.Close()
	_, err = pd.Timestamp(ctx)
	assert.NoError(t, err)
}

// BenchmarkTimestampsOfAProcess runs 256 callers per CPU, all sharing one client.
func BenchmarkTimestampsOfAProcess(b *testing.B) {
	p := launchScheduler(b, "--data-dir", b.TempDir(), "--addr", anyPort)
	pd, err := client.New(client.Options{Addrs: []string{awaitAddress(b, p)}})
	require.NoError(b, err)
	defer pd.Close()
	b.SetParallelism(256)
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := pd.Timestamp(context.Background()); err != nil {
				b.Error(err)
				return
			}
		}
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "timestamps/s")
}

// The only scheduler loses its directory. With an empty directory, it starts a new cluster and
// rejects the old cluster's clients. With --recover-cluster, it resumes the old cluster.
func TestLostDirectoryIsRecovered(t *testing.T) {
	start := func(args ...string) (*launcher.Process, string) {
		p := launchScheduler(t, append(args, "--addr", anyPort)...)
		return p, awaitAddress(t, p)
	}
	connect := func(addr string, cluster uint64) *client.Client {
		pd, err := client.New(client.Options{Addrs: []string{addr}, ClusterID: cluster})
		require.NoError(t, err)
		t.Cleanup(func() { _ = pd.Close() })
		return pd
	}
	p, addr := start("--data-dir", t.TempDir())
	pd := connect(addr, 0) // 0 accepts any cluster
	id, err := pd.AllocID(t.Context())
	require.NoError(t, err)
	p.Kill()

	// When the new scheduler rejects a client from the old cluster, it logs how to recover.
	advice := fmt.Sprint("--recover-cluster ", pd.ClusterID())
	dir := t.TempDir()
	p, addr = start("--data-dir", dir)
	_, err = connect(addr, pd.ClusterID()).AllocID(t.Context())
	require.ErrorIs(t, err, client.ErrOtherCluster)
	p.Kill()
	assert.Contains(t, p.Log(), advice)

	// Follow the advice and have a store with the old id report. The scheduler doesn't issue
	// timestamps until the regions have reported too. Its new ids must be greater than the store's
	// id.
	_, addr = start(append([]string{"--data-dir", dir}, strings.Fields(advice)...)...)
	pd = connect(addr, pd.ClusterID())
	require.NoError(t, pd.PutStore(t.Context(), client.Store{ID: id, Address: "kv:1"}))
	_, err = pd.StoreHeartbeat(t.Context(), client.StoreStats{StoreID: id})
	require.NoError(t, err)
	limited, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err = pd.Timestamp(limited)
	assert.Error(t, err, "no region has reported")
	next, err := pd.AllocID(t.Context())
	require.NoError(t, err)
	assert.Greater(t, next, id)
}

// The test overwrites the start of etcd's database or one byte of its write-ahead log. The
// scheduler must then exit with a single line that names its directory and the remedy.
func TestDamagedDataSayWhatToDo(t *testing.T) {
	for file, damage := range map[string]struct{ at, bytes int }{
		"member/snap/db":   {at: 0, bytes: 16 << 10},
		"member/wal/*.wal": {at: 40, bytes: 1},
	} {
		dir := t.TempDir()
		args := []string{"--data-dir", dir, "--addr", anyPort}
		p := launchScheduler(t, args...)
		awaitAddress(t, p)
		p.Kill()
		found, err := filepath.Glob(filepath.Join(dir, file))
		require.NoError(t, err)
		require.Len(t, found, 1)
		f, err := os.OpenFile(found[0], os.O_WRONLY, 0)
		require.NoError(t, err)
		_, err = f.WriteAt(bytes.Repeat([]byte("x"), damage.bytes), int64(damage.at))
		require.NoError(t, errors.Join(err, f.Close()))

		p = launchScheduler(t, args...)
		assert.Equal(t, 1, awaitExit(t, p), file)
		assert.Contains(t, p.Log(), "--recover-cluster", file)
		assert.Contains(t, p.Log(), dir, file)
		assert.Equal(t, 1, strings.Count(p.Log(), "\n"), p.Log())
	}
}

// For each set of invalid arguments, the scheduler must exit with a single line containing the
// expected text. It must not create its directory or write to a directory that contains other
// files.
func TestSchedulerRefusesWhatCannotWork(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer lis.Close()
	foreign := t.TempDir()
	untouched := filepath.Join(t.TempDir(), "new")
	require.NoError(t, os.WriteFile(filepath.Join(foreign, "thesis.tex"), nil, 0o644))
	peer := freeAddr(t)
	// A case that uses inGroup appends the value of --peers.
	inGroup := []string{"--data-dir", untouched, "--addr", anyPort, "--peer-addr", peer, "--peers"}
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"no directory": {nil, "--data-dir"},
		"port in use": {[]string{"--data-dir", untouched, "--addr", lis.Addr().String()},
			"address already in use"},
		"every interface": {[]string{"--data-dir", untouched, "--addr", "0.0.0.0:0"}, "--advertise-host"},
		"advertised loopback": {[]string{"--data-dir", untouched, "--addr", anyPort, "--advertise-host", "kv1"},
			"can't reach kv1"},
		"not a peer":    {append(inGroup, "127.0.0.1:1"), "--peers is missing this scheduler"},
		"remote peers":  {append(inGroup, peer+",10.0.0.2:2380"), "don't use loopback addresses"},
		"peer as a URL": {append(inGroup, "http://"+peer), "use HOST:PORT"},
		"no peers":      {[]string{"--data-dir", untouched, "--peer-addr", peer}, "set --peers"},
		"log format":    {[]string{"--data-dir", untouched, "--log-format", "xml"}, "use text or json"},
		"bucket": {[]string{"--data-dir", "s3://bucket/x", "--addr", anyPort},
			"not a directory on this machine"},
		"even number":  {[]string{"--data-dir", untouched, "--max-replicas", "4"}, "use an odd number"},
		"impatient":    {[]string{"--data-dir", untouched, "--max-store-down-time", "5s"}, "use at least 20s"},
		"foreign":      {[]string{"--data-dir", foreign, "--addr", anyPort}, "thesis.tex"},
		"unknown flag": {[]string{"--datadir", untouched}, "unknown flag"},
		"an argument":  {[]string{"serve"}, "serve"},
		"below a file": {[]string{"--data-dir", filepath.Join(foreign, "thesis.tex", "x"), "--addr", anyPort},
			"choose another"},
		"no such address":   {[]string{"--data-dir", untouched, "--addr", "nonsense"}, "--addr"},
		"port out of range": {[]string{"--data-dir", untouched, "--addr", "127.0.0.1:99999"}, "--addr"},
	} {
		p := launchScheduler(t, c.args...)
		assert.Equal(t, 1, awaitExit(t, p), "%s\n%s", name, p.Log())
		assert.Contains(t, p.Log(), c.want, name)
		assert.Equal(t, 1, strings.Count(p.Log(), "\n"), "%s: want one line\n%s", name, p.Log())
	}
	_, err = os.Stat(untouched)
	assert.True(t, os.IsNotExist(err), "%s was made", untouched)
	left, _ := os.ReadDir(foreign)
	assert.Len(t, left, 1)
}

func TestSchedulerHasTheFlagsOfAStore(t *testing.T) {
	config := filepath.Join(t.TempDir(), "scheduler.toml")
	text := fmt.Sprintf("data-dir = %q\naddr = \"0.0.0.0:0\"\nadvertise-host = \"kv1\"\nlog-format = \"json\"\n",
		t.TempDir())
	require.NoError(t, os.WriteFile(config, []byte(text), 0o600))
	p := launchScheduler(t, "--config", config)
	assert.Regexp(t, `^kv1:\d+$`, awaitAddress(t, p))
	assert.Contains(t, p.Log(), `"msg":"scheduler serves"`)

	c := newCommand(t, "scheduler", "--version")
	require.NoError(t, c.Run())
	assert.Contains(t, c.out.String(), version())
}

// A new file system has a lost+found directory. A scheduler, a store and a backup must all treat a
// data directory as empty if it contains only lost+found.
func TestNewVolumesAreEmpty(t *testing.T) {
	volume := func() string {
		dir := t.TempDir()
		require.NoError(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
		return dir
	}
	addr := awaitAddress(t, launchScheduler(t, "--data-dir", volume(), "--addr", anyPort))
	args := []string{"serve", "--data-dir", volume(), "--scheduler", addr, "--addr", anyPort, "--status-addr", anyPort}
	_, err := run(t, program, args...).AwaitReady(step(t))
	require.NoError(t, err)
	backup := run(t, program, "backup", volume(), "--scheduler", addr)
	assert.Zero(t, awaitExit(t, backup), backup.Log())
}

// The scheduler advertises a host name, so its cluster spans machines. Other machines couldn't
// reach a store that listens on 127.0.0.1, so that store must not start.
func TestStoreOnLoopbackIsRefusedByAClusterOfSeveralMachines(t *testing.T) {
	p := launchScheduler(t, "--data-dir", t.TempDir(), "--addr", "0.0.0.0:0", "--advertise-host", "kv1")
	port := strings.TrimPrefix(awaitAddress(t, p), "kv1:")
	assertRefused(t, "set --addr", "serve", "--data-dir", t.TempDir(), "--addr", anyPort, "--status-addr", anyPort,
		"--scheduler", listener.WithPort(anyPort, port))
}
