// The scheduler as a process: this test binary runs main if an environment variable is set.

package main

import (
	"bytes"
	"cmp"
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

	"tinykv/kv/sys/launcher"
	"tinykv/scheduler/client"
)

const (
	asProgram = "SCHEDULER_TEST_AS_PROGRAM"
	anyPort   = "http://127.0.0.1:0"
)

var kills = flag.Int("kills", 0, "kill the leader this many times, and check how soon the next one serves")

func init() {
	if os.Getenv(asProgram) != "" {
		main()
		os.Exit(0)
	}
}

// launch starts a scheduler, with a proxy that doesn't exist. The end of the test kills it.
func launch(t testing.TB, args ...string) *launcher.Process {
	t.Helper()
	env := []string{asProgram + "=1", "HTTP_PROXY=http://127.0.0.1:1", "HTTPS_PROXY=http://127.0.0.1:1", "NO_PROXY=", "no_proxy="}
	p, err := launcher.Start(launcher.Program{Env: env}, filepath.Join(t.TempDir(), "log"), args...)
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	return p
}

// awaitAddress waits until a scheduler serves, and returns its address.
func awaitAddress(t testing.TB, p *launcher.Process) string {
	t.Helper()
	fields, err := p.AwaitReady(t.Context())
	require.NoError(t, err, p.Log())
	return fields["scheduler"]
}

// awaitExit returns the exit status of a scheduler, or -1 if a signal has killed it.
func awaitExit(t *testing.T, p *launcher.Process) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	status, err := p.Wait(ctx)
	require.NoError(t, err, p.Log())
	return status
}

// gRPC waits two minutes for a client that has connected and sends nothing. The process of this test has one minute.
func TestSilentConnectionDoesNotDelaySIGTERM(t *testing.T) {
	p := launch(t, "--data-dir", t.TempDir(), "--listen-client-urls", anyPort)
	silent, err := net.Dial("tcp", awaitAddress(t, p))
	require.NoError(t, err)
	defer silent.Close()
	p.Signal(syscall.SIGTERM)
	assert.Zero(t, awaitExit(t, p), p.Log())
}

func TestTimestampsIncreaseAcrossRestarts(t *testing.T) {
	dir, last := t.TempDir(), uint64(0)
	for _, end := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, syscall.SIGINT} {
		p := launch(t, "--data-dir", dir, "--listen-client-urls", anyPort)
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
		assert.Equal(t, end == syscall.SIGKILL, awaitExit(t, p) != 0, "%v\n%s", end, p.Log())
	}
}

// freeURL returns a URL that no other test takes.
func freeURL(t *testing.T) string {
	t.Helper()
	addr, err := launcher.Reserve()
	require.NoError(t, err)
	t.Cleanup(addr.Release)
	return "http://" + addr.String()
}

// byName replaces the address in URLs by a name. Go would use a proxy for it: only the spelling "localhost" is exempt.
func byName(urls string) string { return strings.ReplaceAll(urls, "127.0.0.1", "LocalHost") }

// group is three schedulers of one cluster.
type group struct {
	args      [3][]string
	urls      [3]string // for clients
	processes [3]*launcher.Process
}

func launchGroup(t *testing.T) *group {
	t.Helper()
	g := &group{}
	var peers [3]string
	for i := range peers {
		g.urls[i], peers[i] = freeURL(t), freeURL(t)
	}
	all := byName(fmt.Sprintf("0=%s,1=%s,2=%s", peers[0], peers[1], peers[2]))
	for i := range peers {
		g.args[i] = []string{"--name", fmt.Sprint(i), "--data-dir", t.TempDir(), "--listen-client-urls", g.urls[i],
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", byName(peers[i]), "--initial-cluster", all}
		g.processes[i] = launch(t, g.args[i]...)
	}
	for _, p := range g.processes {
		awaitAddress(t, p)
	}
	return g
}

// killLeader ends the leader with kill -9, and returns its number.
func (g *group) killLeader(t *testing.T, pd *client.Client) int {
	t.Helper()
	members, err := pd.Members(t.Context())
	require.NoError(t, err)
	leader := slices.Index(g.urls[:], members.Leader.URLs[0])
	g.processes[leader].Kill()
	return leader
}

func TestNextLeaderContinuesWhenTheLeaderIsKilled(t *testing.T) {
	t.Parallel() // it mostly waits
	g := launchGroup(t)
	pd, err := client.New(client.Options{Addrs: g.urls[:]})
	require.NoError(t, err)
	defer pd.Close()

	var mu sync.Mutex // guards all below
	var last uint64   // the greatest timestamp
	ids := map[uint64]bool{}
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
			return fmt.Errorf("got timestamp %d after %d, and id %d; is the id a duplicate? %v", ts.Uint64(), before, id, ids[id])
		}
		last, ids[id] = max(last, ts.Uint64()), true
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
				time.Sleep(time.Millisecond) // leaves processor time to the schedulers
			}
		})
	}
	var outages []time.Duration
	for range max(2, *kills) {
		killed := g.killLeader(t, pd)
		began := time.Now()
		require.NoError(t, allocate())
		outages = append(outages, time.Since(began).Round(time.Millisecond))
		g.processes[killed] = launch(t, g.args[killed]...)
		awaitAddress(t, g.processes[killed])
	}
	close(done)
	require.NoError(t, callers.Wait())
	slices.Sort(outages)
	median, longest := outages[len(outages)/2], slices.Max(outages)
	t.Logf("%d kills, %d ids and timestamps: the next leader served after %v in the median, and %v at most", len(outages), len(ids), median, longest)
	if *kills > 0 {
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

func TestClientFollowsSchedulersAtNewAddresses(t *testing.T) {
	if testing.Short() {
		t.Skip("etcd waits five seconds between two changes of its members")
	}
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	g := launchGroup(t)
	pd, err := client.New(client.Options{Addrs: g.urls[:]})
	require.NoError(t, err)
	defer pd.Close()
	members, err := pd.Members(ctx)
	require.NoError(t, err)

	etcd := connectToEtcd(t, members.Leader.URLs[0])
	// change repeats a request until etcd has that many members. A request that fails may have taken effect.
	change := func(want int, request func() error) (all []*etcdserverpb.Member) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			refusal := request()
			list, err := etcd.MemberList(ctx)
			require.NoError(c, err)
			require.Len(c, list.Members, want, "etcd has answered: %v", refusal)
			all = list.Members
		}, time.Minute, 100*time.Millisecond)
		return all
	}
	for _, old := range members.Members {
		if old.ID == members.Leader.ID {
			continue
		}
		change(2, func() error { _, err := etcd.MemberRemove(ctx, old.ID); return err })
		peer, name := freeURL(t), "new"+old.Name
		var all []string
		for _, m := range change(3, func() error { _, err := etcd.MemberAdd(ctx, []string{peer}); return err }) {
			all = append(all, cmp.Or(m.Name, name)+"="+m.PeerURLs[0])
		}
		awaitAddress(t, launch(t, "--name", name, "--data-dir", t.TempDir(), "--listen-client-urls", anyPort, "--listen-peer-urls", peer,
			"--initial-cluster", strings.Join(all, ","), "--initial-cluster-state", "existing"))
	}
	g.processes[slices.Index(g.urls[:], members.Leader.URLs[0])].Kill()
	_, err = pd.Timestamp(ctx)
	assert.NoError(t, err)
}

func TestAlarmOfEtcdCanBeClearedAfterARestart(t *testing.T) {
	t.Parallel() // it mostly waits
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	url := freeURL(t)
	args := []string{"--data-dir", t.TempDir(), "--listen-client-urls", url}
	p := launch(t, args...)
	awaitAddress(t, p)
	_, err := etcdserverpb.NewMaintenanceClient(connectToEtcd(t, url).ActiveConnection()).Alarm(ctx, &etcdserverpb.AlarmRequest{
		Action: etcdserverpb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: etcdserverpb.AlarmType_NOSPACE,
	})
	require.NoError(t, err)
	p.Kill()

	p = launch(t, args...)
	const remedy = "etcdctl alarm disarm"
	require.Eventually(t, func() bool { return strings.Contains(p.Log(), remedy) }, time.Minute, 10*time.Millisecond, "the log has no remedy")
	res, err := http.Get(url + "/healthz")
	require.NoError(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	assert.Contains(t, string(body), remedy)

	_, err = connectToEtcd(t, url).AlarmDisarm(ctx, &clientv3.AlarmMember{})
	require.NoError(t, err)
	pd, err := client.New(client.Options{Addrs: []string{awaitAddress(t, p)}})
	require.NoError(t, err)
	defer pd.Close()
	_, err = pd.Timestamp(ctx)
	assert.NoError(t, err)
}

// BenchmarkTimestampsOfAProcess has 256 callers for each processor, which share one client.
func BenchmarkTimestampsOfAProcess(b *testing.B) {
	p := launch(b, "--data-dir", b.TempDir(), "--listen-client-urls", anyPort)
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

func TestLostDirectoryIsRecovered(t *testing.T) {
	start := func(args ...string) (*launcher.Process, string) {
		p := launch(t, append(args, "--listen-client-urls", anyPort)...)
		return p, awaitAddress(t, p)
	}
	connect := func(addr string, cluster uint64) *client.Client {
		pd, err := client.New(client.Options{Addrs: []string{addr}, ClusterID: cluster})
		require.NoError(t, err)
		t.Cleanup(func() { _ = pd.Close() })
		return pd
	}
	p, addr := start("--data-dir", t.TempDir())
	pd := connect(addr, 0)
	id, err := pd.AllocID(t.Context())
	require.NoError(t, err)
	p.Kill()

	advice, dir := fmt.Sprint("--recover-cluster ", pd.ClusterID()), t.TempDir()
	p, addr = start("--data-dir", dir)
	_, err = connect(addr, pd.ClusterID()).AllocID(t.Context())
	require.ErrorIs(t, err, client.ErrOtherCluster)
	p.Kill()
	assert.Contains(t, p.Log(), advice)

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

func TestDamagedDataSayWhatToDo(t *testing.T) {
	for file, damage := range map[string]struct{ at, bytes int }{
		"member/snap/db": {0, 16 << 10}, "member/wal/*.wal": {40, 1},
	} {
		args := []string{"--data-dir", t.TempDir(), "--listen-client-urls", anyPort}
		p := launch(t, args...)
		awaitAddress(t, p)
		p.Kill()
		found, err := filepath.Glob(filepath.Join(args[1], file))
		require.NoError(t, err)
		require.Len(t, found, 1)
		f, err := os.OpenFile(found[0], os.O_WRONLY, 0)
		require.NoError(t, err)
		_, err = f.WriteAt(bytes.Repeat([]byte("x"), damage.bytes), int64(damage.at))
		require.NoError(t, errors.Join(err, f.Close()))

		p = launch(t, args...)
		assert.Equal(t, 1, awaitExit(t, p), file)
		assert.Contains(t, p.Log(), "--recover-cluster", file)
		assert.Contains(t, p.Log(), args[1], file)
		assert.Equal(t, 1, strings.Count(p.Log(), "\n"), p.Log())
	}
}

func TestStartErrors(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer lis.Close()
	foreign, untouched := t.TempDir(), filepath.Join(t.TempDir(), "new")
	require.NoError(t, os.WriteFile(filepath.Join(foreign, "thesis.tex"), nil, 0o644))
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"no directory":    {nil, "--data-dir"},
		"port in use":     {[]string{"--data-dir", untouched, "--listen-client-urls", "http://" + lis.Addr().String()}, "address already in use"},
		"every interface": {[]string{"--data-dir", untouched, "--listen-client-urls", "http://0.0.0.0:0"}, "--advertise-client-urls"},
		"https alone":     {[]string{"--data-dir", untouched, "--listen-client-urls", "https://127.0.0.1:0"}, "--ca-path"},
		"even number":     {[]string{"--data-dir", untouched, "--max-replicas", "4"}, "use an odd number"},
		"impatient":       {[]string{"--data-dir", untouched, "--max-store-down-time", "5s"}, "use at least 20s"},
		"foreign":         {[]string{"--data-dir", foreign, "--listen-client-urls", anyPort}, "thesis.tex"},
		"recover several": {[]string{"--data-dir", untouched, "--recover-cluster", "1", "--listen-peer-urls", anyPort,
			"--initial-cluster", "a=http://127.0.0.1:1,b=http://127.0.0.1:2"}, "with one scheduler"},
		"unknown flag":      {[]string{"--datadir", untouched}, "unknown flag"},
		"an argument":       {[]string{"serve"}, "serve"},
		"below a file":      {[]string{"--data-dir", filepath.Join(foreign, "thesis.tex", "x"), "--listen-client-urls", anyPort}, "choose another"},
		"no such address":   {[]string{"--data-dir", untouched, "--listen-client-urls", "nonsense"}, "--listen-client-urls"},
		"port out of range": {[]string{"--data-dir", untouched, "--listen-client-urls", "http://127.0.0.1:99999"}, "--listen-client-urls"},
	} {
		p := launch(t, c.args...)
		assert.Equal(t, 1, awaitExit(t, p), "%s\n%s", name, p.Log())
		assert.Contains(t, p.Log(), c.want, name)
		assert.Equal(t, 1, strings.Count(p.Log(), "\n"), "%s: want one line\n%s", name, p.Log())
	}
	_, err = os.Stat(untouched)
	assert.True(t, os.IsNotExist(err), "%s was made", untouched)
	left, _ := os.ReadDir(foreign)
	assert.Len(t, left, 1)
}
