// After a fault, a cluster of real processes must either recover on its own or report the problem
// and its remedy. kv/node/health_test.go covers many more faults, in virtual time.

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
	"tinykv/kv/node"
	"tinykv/kv/region"
	"tinykv/kv/security"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/play"
	scheduler "tinykv/scheduler/client"
)

// patient is the three-store cluster whose health a test examines, plus a client. The tests are
// slow because they wait for the scheduler's timeouts.
type patient struct {
	*play.Cluster
	t   *testing.T
	dir string
	kv  *client.Client
}

// newPatient starts the cluster, with store 1 as the leader. It marks the test as parallel.
func newPatient(t *testing.T, flags ...string) *patient {
	prerequisite.Long(t, "make stress NAME=health")
	t.Parallel()
	p := &patient{t: t, dir: t.TempDir()}
	p.Cluster = newClusterIn(t, p.dir, append(flags, slowTicks)...)
	var err error
	p.kv, err = client.New(client.Options{Scheduler: []string{p.SchedulerAddr()}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.kv.Close() })
	require.NoError(t, p.TransferLeader(step(t), 1))
	return p
}

func (p *patient) await(check func(c *assert.CollectT)) {
	p.t.Helper()
	require.EventuallyWithT(p.t, check, stepTimeout, 250*time.Millisecond)
}

// awaitPage waits until the response to a GET contains want. The response is formatted as the HTTP
// status, a newline, and the body. url has no scheme.
func (p *patient) awaitPage(url, want string) {
	p.t.Helper()
	p.await(func(c *assert.CollectT) {
		res, err := http.Get("http://" + url)
		require.NoError(c, err)
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		assert.Contains(c, res.Status+"\n"+string(text), want)
	})
}

// problemsAt returns the problems reported by the scheduler at addr. tls is nil for a cluster
// without TLS.
func problemsAt(t require.TestingT, tls *security.TLS, addr string) (health scheduler.Health) {
	res, err := (&http.Client{Transport: tls.Transport()}).Get(tls.Scheme() + "://" + addr + "/pd/api/v1/problems")
	require.NoError(t, err)
	defer res.Body.Close()
	require.NoError(t, json.NewDecoder(res.Body).Decode(&health))
	return health
}

// awaitRemedy waits until the scheduler at addr reports a problem of the given kind whose
// description contains the given text. If the test then applies the remedy, awaitHealthy confirms
// that it works.
func awaitRemedy(t *testing.T, tls *security.TLS, addr, kind, says string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		health := problemsAt(c, tls, addr)
		matches := func(p scheduler.Problem) bool {
			return p.Kind.String() == kind && strings.Contains(p.String(), says)
		}
		assert.True(c, slices.ContainsFunc(health, matches), health)
	}, stepTimeout, 250*time.Millisecond)
}

func awaitHealthy(t *testing.T, tls *security.TLS, addr string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.Empty(c, problemsAt(c, tls, addr))
	}, stepTimeout, 250*time.Millisecond)
}

func (p *patient) regions(c require.TestingT) []scheduler.RegionInfo {
	regions, err := p.kv.Scheduler().ScanRegions(p.t.Context(), region.Range{}, 0)
	require.NoError(c, err)
	return regions
}

// files returns the files in a subdirectory, such as "raft", across all stores, and their total
// size.
func (p *patient) files(dir string) (paths []string, size int64) {
	_ = filepath.WalkDir(p.dir, func(path string, d fs.DirEntry, _ error) error {
		if info, err := os.Stat(path); err == nil && filepath.Base(filepath.Dir(path)) == dir {
			paths = append(paths, path)
			size += info.Size()
		}
		return nil
	})
	return paths, size
}

// Only stores 1 and 2 have the last write. All stores are killed, and one bit of that write is
// flipped in their Raft logs. Store 2 must refuse to start and explain what to do. The scheduler
// must report that the region has lost its majority.
func TestStoreWithAFlippedBitInItsLastRecordStopsWithTheRemedy(t *testing.T) {
	p := newPatient(t)
	require.NoError(t, p.Kill(3)) // so the write needs store 2
	require.NoError(t, p.kv.Raw().Put(step(t), []byte("k"), []byte("the last record")))
	require.NoError(t, p.Kill(1))
	require.NoError(t, p.Kill(2))
	logs, _ := p.files("raft")
	for _, path := range logs {
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		if i := bytes.LastIndex(content, []byte("the last record")); i >= 0 {
			content[i] ^= 1
			require.NoError(t, os.WriteFile(path, content, 0o600))
		}
	}
	assert.ErrorContains(t, p.Restart(step(t), 2), node.ReplaceAdvice)
	awaitRemedy(t, nil, p.SchedulerAddr(), "no-majority", "without store 1, store 2, store 3")

	p.awaitPage(p.SchedulerAddr()+"/healthz", "200 OK\nok\n") // the scheduler itself is healthy
	status := newCommand(t, "shell", "--scheduler", p.SchedulerAddr(), "status")
	assert.Error(t, status.Run())
	assert.Regexp(t, `health +critical`, status.out.String())
}

// Store 1 starts draining just after the only store that could take its replica has died. The
// scheduler starts moving the replica there. When an extra store joins, the scheduler must abandon
// that move and use the extra store.
func TestDrainEndsAlthoughItsTargetIsDead(t *testing.T) {
	p := newPatient(t)
	dead, err := p.AddStore(step(t))
	require.NoError(t, err)
	p.await(func(c *assert.CollectT) {
		info, _ := p.kv.Scheduler().Store(t.Context(), dead)
		assert.NotZero(c, info.LastMillis) // the scheduler has received the store's first heartbeat
	})
	require.NoError(t, p.Kill(dead))
	require.NoError(t, p.kv.Scheduler().DrainStore(step(t), 1))
	hasReplica := func(c *assert.CollectT, store uint64) bool {
		_, has := p.regions(c)[0].Region.PeerOn(store)
		return has
	}
	p.await(func(c *assert.CollectT) { assert.True(c, hasReplica(c, dead)) })
	extra, err := p.AddStore(step(t))
	require.NoError(t, err)
	p.await(func(c *assert.CollectT) {
		assert.True(c, hasReplica(c, extra), p.regions(c))
		assert.False(c, hasReplica(c, 1), p.regions(c))
		assert.False(c, hasReplica(c, dead), p.regions(c))
	})

	// The dead store is reported as disconnected until it is removed.
	p.awaitPage(p.SchedulerAddr()+"/metrics", `tinykv_problems{kind="disconnected",severity="warning"} 1`)
	p.awaitPage(p.SchedulerAddr()+"/pd/api/v1/problems", `"kind": "disconnected"`)
	shell := newCommand(t, "shell", "--scheduler", p.SchedulerAddr(), "stores")
	require.NoError(t, shell.Run(), shell.err.String())
	assert.Regexp(t, fmt.Sprintf(`(?m)^%d +\S+ +disconnected `, dead), shell.out.String())
	require.NoError(t, p.kv.Scheduler().RemoveStore(step(t), dead))
	awaitHealthy(t, nil, p.SchedulerAddr())
}

// Three stores share a disk of only 300 MB. They must still replicate so that a write survives the
// loss of a store.
func TestClusterReplicatesOnASmallDisk(t *testing.T) {
	const mount = `mount -t tmpfs -o size=300m tmpfs "$TMPDIR"`
	// onSmallDisk runs a script in new user and mount namespaces, where it can mount without root.
	// In the script, $0 is this test binary.
	onSmallDisk := func(script string) *exec.Cmd {
		cmd := exec.CommandContext(step(t), "unshare", "-rm", "sh", "-c", script, os.Args[0])
		cmd.Env = append(os.Environ(), asProgram+"=1", "TMPDIR="+t.TempDir())
		return cmd
	}
	prerequisite.Long(t, "make stress NAME=health")
	if err := onSmallDisk(mount).Run(); err != nil {
		prerequisite.Missing(t, "needs Linux with user namespaces, to mount a small disk: %v", err)
	}
	t.Parallel()
	cmd := onSmallDisk(mount + ` && exec "$0" play`)
	cmd.Stdin = strings.NewReader("put a 1\nkill 1\nget a\n")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	assert.Equal(t, "OK\nOK\n1\n", string(out))
}

// The test writes about 31 MiB of random, incompressible values and deletes them with DeleteRange.
// The engines' files must shrink, and each region must report a size of 0.
func TestDeletedRangeFreesTheDisk(t *testing.T) {
	p := newPatient(t, "--region-max-size", "8MiB")
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 64<<10)
	for i := range 500 {
		_, _ = random.Read(value)
		require.NoError(t, p.kv.Raw().Put(step(t), fmt.Append(nil, "key", i), value))
	}
	p.await(func(c *assert.CollectT) {
		_, size := p.files("engine")
		assert.Greater(c, size, int64(16<<20))
	})
	require.NoError(t, p.kv.Raw().DeleteRange(step(t), region.Range{Start: []byte("key"), End: []byte("kez")}))
	start := time.Now()
	p.await(func(c *assert.CollectT) {
		_, size := p.files("engine")
		assert.Less(c, size, int64(4<<20))
		status, err := admin.Regions{Scheduler: p.kv.Scheduler()}.Status(t.Context())
		require.NoError(c, err)
		for _, r := range status {
			assert.Zero(c, r.Size, "region %d", r.ID)
		}
	})
	t.Log("the space has returned after", time.Since(start).Round(time.Second))
}

// Store 3 runs with only 128 file descriptors, once as the leader and once as a follower. The test
// opens 128 idle connections to it. The scheduler must report the problem until they are closed.
func TestStoreThatRefusesConnectionsSaysSo(t *testing.T) {
	for role, leader := range map[string]uint64{"leader": 3, "follower": 1} {
		t.Run(role, func(t *testing.T) {
			p := newPatient(t)
			require.NoError(t, p.RestartWith(step(t), 3, limited("-n 128")))
			require.NoError(t, p.TransferLeader(step(t), leader))
			status, err := p.Status(step(t), 3)
			require.NoError(t, err)
			var conns []net.Conn
			for range 128 {
				c, err := net.Dial("tcp", status.Store)
				require.NoError(t, err)
				conns = append(conns, c)
			}
			awaitRemedy(t, nil, p.SchedulerAddr(), "too-many-connections", "close connections")
			for _, c := range conns {
				c.Close()
			}
			awaitHealthy(t, nil, p.SchedulerAddr())
		})
	}
}

// The leader's store is paused. Shell commands that display the cluster must still finish within
// their time limit of 10 seconds, showing "?" for anything only that store knows. The final sleep
// is longer than the limit, to check that the "sleep" command is exempt from it.
func TestPausedStoreDelaysNoCommandOfTheShell(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=health")
	t.Parallel()
	c := newCommand(t, "play")
	c.Stdin = strings.NewReader("leader 3\npause 3\nregions\nregion a\nstores\nstatus\nmembers\nsleep 11s\n")
	require.NoError(t, c.Run(), c.err.String())
	assert.Regexp(t, `\(end\) +\? `, c.out.String(), "the size is unknown")
}

// A fail point blocks the sync of store 1's Raft log. The store and the scheduler must both report
// this, and another store must take over as leader. When the sync resumes, the cluster must become
// healthy again.
func TestStoreWhoseSyncHangsSaysSoAndLosesItsLeaders(t *testing.T) {
	p := newPatient(t, "--with", "async-log-writes")
	status, err := p.Status(step(t), 1)
	require.NoError(t, err)
	points := admin.FailPoints{Scheduler: p.kv.Scheduler()}
	require.NoError(t, points.Set(step(t), 1, "before-sync-log", "pause"))
	var writer sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	writer.Go(func() { _ = p.kv.Raw().Put(ctx, []byte("k"), []byte("v")) }) // triggers the sync
	defer writer.Wait()
	defer cancel()

	p.awaitPage(status.Status+"/healthz", "503 Service Unavailable\ncritical: store 1: it has been waiting")
	p.awaitPage(p.SchedulerAddr()+"/pd/api/v1/store/1", `"state_name": "Stuck"`)
	p.await(func(c *assert.CollectT) {
		for _, r := range p.regions(c) {
			assert.NotEqualValues(c, 1, r.Leader.StoreID)
		}
	})
	require.NoError(t, points.Set(step(t), 1, "before-sync-log", "off"))
	awaitHealthy(t, nil, p.SchedulerAddr())
	p.awaitPage(status.Status+"/healthz", "200 OK\nok\n")
}

// Store 1 leads a region that is idle for 4 seconds, so the region hibernates and stops sending
// heartbeats. Store 1 is then cut off from the other stores, but the client still thinks it is the
// leader. Store 1 must not accept the next put, because the outcome would then be unknown. The put
// must succeed on the new leader.
func TestHibernatingLeaderThatIsCutOffTakesNoWrite(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=health")
	t.Parallel()
	c := newCommand(t, "play")
	c.Stdin = strings.NewReader("put a 1\nleader 1\nput a 1\nsleep 4s\npartition 1\nsleep 10s\nput a 2\nget a\n")
	require.NoError(t, c.Run(), c.err.String())
	assert.Equal(t, strings.Repeat("OK\n", 7)+"2\n", c.out.String())
}
