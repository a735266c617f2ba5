// Tests of every remedy. For each kind of problem, the test injects a fault on the leader and on a
// follower, follows the printed remedy, and requires the cluster to become healthy. Then it goes
// further: commands run twice, lost machines boot, and all processes restart.

package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/backup"
	"tinykv/kv/tools/shell"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/httpapi"
	scheduler "tinykv/scheduler/server"
)

// fault is one way to cause a problem, paired with one of the remedies health prints for it.
type fault struct {
	name string
	kind cluster.Kind
	// cause triggers the problem and returns a function that follows the printed remedy.
	cause func(p *patient) (follow func())
	says  string // a substring of the printed remedy

	subject subject
	isBrief bool // the problem may clear before the scheduler logs it
}

// subject says whether a problem names a store and whether the test runs for both roles.
type subject int

const (
	faultyStore  subject = iota // names the faulty store; tested on a leader and on a follower
	itsRegions                  // names no store; tested on a leader and on a follower
	wholeCluster                // names no store; tested once, because roles don't matter
)

// patient is a scene in which one machine has a fault.
type patient struct {
	*scene
	faulty *machine
	others []*machine // the other two machines
	begun  time.Time  // when the fault began
	remedy string     // as printed by health
}

// endsInTime follows the remedy for a fault that lasts for faultTime. It just waits: the end of the
// fault simulates an administrator starting the store or repairing the disk or network.
func (p *patient) endsInTime() { time.Sleep(time.Until(p.begun.Add(faultTime))) }

// wait follows a remedy in which the cluster recovers on its own.
func (p *patient) wait() {}

// fromRemedy matches pattern against the printed remedy and returns the first capture group. For
// example, `tinykv shell (drain \d+)` returns "drain 2".
func (p *patient) fromRemedy(pattern string) string {
	found := regexp.MustCompile(pattern).FindStringSubmatch(p.remedy)
	require.NotNil(p.t, found, "the remedy %q doesn't match %s", p.remedy, pattern)
	return found[1]
}

// shell runs a command twice, like an administrator who missed the first response.
func (p *patient) shell(command string) error {
	sh := shell.New(shell.Options{Cluster: p.kv.Scheduler(), Out: io.Discard})
	if err := sh.RunLine(p.ctx, command); err != nil {
		return err
	}
	return sh.RunLine(p.ctx, command)
}

// discard shuts a machine down permanently.
func (s *scene) discard(m *machine) {
	m.takeDown(forGood, (*process).kill)
	s.machines = slices.DeleteFunc(s.machines, func(o *machine) bool { return o == m })
}

// replace follows ReplaceAdvice. The new store reuses the old one's address.
func (p *patient) replace() {
	require.NoError(p.t, p.shell(p.fromRemedy(`tinykv shell (drain \d+)`)))
	p.discard(p.faulty)
	var number int // the last octet of the machine's IP address
	_, err := fmt.Sscanf(p.faulty.ip, "10.0.1.%d", &number)
	require.NoError(p.t, err)
	p.addMachine(number, p.faulty.cfg)
}

// replaceAsItsStartSays follows the advice in the error the store returns when it refuses to start.
// The advice contains the placeholder ID, which an administrator fills in.
func (p *patient) replaceAsItsStartSays() {
	_, err := p.faulty.replicas()
	require.ErrorContains(p.t, err, ReplaceAdvice)
	p.remedy = strings.Replace(err.Error(), "drain ID", fmt.Sprint("drain ", p.faulty.id()), 1)
	p.replace()
}

// addExtra starts a fourth store.
func (p *patient) addExtra() *machine { return p.addMachine(4, p.faulty.cfg) }

// slowDown makes each disk probe sync and each raft log write take d. It returns a function that
// repairs the disk. It uses a fail point for the log, because the log holds a mutex while syncing,
// and sleeping under a contended mutex would stop virtual time.
func (m *machine) slowDown(d time.Duration) (repair func()) {
	m.setOnDisk(func(_ *process, op errorfs.Op) error {
		if filepath.Base(op.Path) == "PROBE" && op.Kind == errorfs.OpFileSyncData {
			time.Sleep(d)
		}
		return nil
	})
	require.NoError(m.c.t, m.store().failPoints.Enable("before-write-log", fmt.Sprintf("sleep(%d)", d.Milliseconds())))
	return func() {
		m.setOnDisk(nil)
		m.store().failPoints.Clear()
	}
}

// damage writes a value to key k and flips one of its bits in an engine file on the machine.
func (s *scene) damage(m *machine) (value []byte) {
	// The value is long enough to go in a blob file, and random so the engine can't compress it.
	// This lets flipBit find the marker at the end.
	const randomBytes, marker = 300, "Q7#x"
	value = append(make([]byte, randomBytes), marker...)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value[:randomBytes])
	require.NoError(s.t, s.kv.Raw().Put(s.ctx, []byte("k"), value))
	s.awaitConvergence()
	require.NoError(s.t, m.store().registration.data.Write(&engine.Batch{}, engine.Synced)) // forces a flush
	flipBit(s.t, m.disk, "/data/engine", marker)
	return value
}

func (p *patient) killAll() {
	for _, m := range p.machines {
		m.takeDown(faultTime, (*process).losePower)
	}
}

// setReplicas changes the scheduler's max-replicas and the number checkConverged expects.
func (p *patient) setReplicas(n int) {
	require.NoError(p.t, p.currentScheduler().Configure(scheduler.Settings{"max-replicas": fmt.Sprint(n)}))
	p.schedulerOptions.Balance.Replicas = n
}

// lowerReplicas sends the request given in the printed remedy.
func (p *patient) lowerReplicas(n int) {
	path := p.fromRemedy(`curl -L SCHEDULER(\S+)`)
	body := strings.Replace(p.fromRemedy(`-d '(.*)'`), "N", fmt.Sprint(n), 1)
	req := httptest.NewRequest(http.MethodPost, "http://"+schedulerAddr+path, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded") // as curl does
	answer := httptest.NewRecorder()
	httpapi.New(p.currentScheduler(), nil).ServeHTTP(answer, req)
	require.Equal(p.t, http.StatusOK, answer.Code, answer.Body)
	p.schedulerOptions.Balance.Replicas = n
}

var faults = slices.Concat(diskFaults, storeFaults, regionFaults, clusterFaults)

var diskFaults = []fault{
	{
		name: "the disk of an idle store hangs",
		kind: cluster.StuckDisk,
		says: "repair the disk",
		cause: func(p *patient) func() {
			p.faulty.freeze(faultTime)
			return p.endsInTime
		},
	},
	{
		name: "one write to the raft log hangs",
		kind: cluster.StuckDisk,
		says: "repair the disk",
		cause: func(p *patient) func() {
			p.faulty.pause("before-write-log", faultTime)
			p.running.Go(func() { _ = p.put("k") })
			return p.endsInTime
		},
	},
	{
		name: "the engine hangs on an idle disk",
		kind: cluster.StuckEngine,
		says: "more CPU or memory",
		cause: func(p *patient) func() {
			p.faulty.pause("before-write-data", faultTime)
			p.running.Go(func() { _ = p.put("k") })
			return p.endsInTime
		},
	},
	{
		name: "a disk is slow",
		kind: cluster.SlowDisk,
		says: "repair the disk",
		cause: func(p *patient) func() {
			return p.faulty.slowDown(400 * time.Millisecond)
		},
	},
	{
		name: "a disk is very slow",
		kind: cluster.SlowDisk,
		says: "repair the disk",
		cause: func(p *patient) func() {
			return p.faulty.slowDown(3 * time.Second)
		},
	},
	{
		name: "only the log is slow",
		kind: cluster.SlowDisk,
		says: "repair the disk",
		cause: func(p *patient) func() {
			repair := p.faulty.slowDown(400 * time.Millisecond)
			p.faulty.setOnDisk(nil) // the probe is fast again, so only writes can reveal the problem
			writing, stop := context.WithCancel(p.ctx)
			p.running.Go(func() {
				for every(writing, time.Second) {
					_ = p.put("k")
				}
			})
			return func() {
				stop()
				repair()
			}
		},
	},
	{
		name: "no file descriptors",
		kind: cluster.DiskError,
		says: "raise the open file limit",
		cause: func(p *patient) func() {
			p.faulty.failWrites("PROBE", syscall.EMFILE)
			return p.endsInTime
		},
	},
	{
		name: "a file of the engine is corrupt",
		kind: cluster.DamagedFile,
		says: "start a new store",
		cause: func(p *patient) func() {
			p.damage(p.faulty)
			_, err := p.faulty.replicas() // reads all data, since only a read detects the corruption
			require.ErrorIs(p.t, err, engine.ErrCorrupt)
			return p.replace
		},
	},
	{
		name: "a disk fills",
		kind: cluster.LowSpace,
		says: "free up space",
		cause: func(p *patient) func() {
			p.faulty.setFree(lowSpaceMiB)
			return func() { p.faulty.setFree(enoughMiB) }
		},
	},
	{
		name: "a disk is nearly full",
		kind: cluster.OutOfSpace,
		says: "free up space",
		cause: func(p *patient) func() {
			p.faulty.setFree(outOfSpaceMiB)
			return func() { p.faulty.setFree(enoughMiB) }
		},
	},
	{
		name:    "a disk forgets",
		kind:    cluster.RetiredPeer,
		says:    "the scheduler replaces",
		isBrief: true,
		cause: func(p *patient) func() {
			// The store misses a write, receives it later, and then restarts from a copy of its
			// disk that predates the write.
			p.faulty.cutOff(10*time.Second, p.others...)
			time.Sleep(5 * time.Second)
			require.NoError(p.t, p.put("acknowledged"))
			old := p.faulty.copyDisk()
			p.awaitConvergence()
			p.faulty.restartWith(func(*vfs.MemFS) { p.faulty.disk = old })
			return p.wait
		},
	},
}

var storeFaults = []fault{
	{
		name: "too many requests",
		kind: cluster.Overloaded,
		says: "clients will retry",
		cause: func(p *patient) func() {
			// Each read takes a second, and 12 * 850 concurrent reads exceed a store's limit.
			points := p.faulty.store().failPoints
			require.NoError(p.t, points.Enable(beforeRead, "sleep(1000)"))
			var calls sync.WaitGroup
			for range 12 {
				kv, _ := p.connect("10.0.2.2", client.Options{FollowerReads: p.faulty != p.leader})
				for range 850 {
					calls.Go(func() { _, _, _ = kv.Raw().Get(p.ctx, []byte("k")) })
				}
			}
			return func() {
				points.Clear()
				calls.Wait()
			}
		},
	},
	{
		name: "a store is killed",
		kind: cluster.Disconnected,
		says: "start it",
		cause: func(p *patient) func() {
			p.faulty.takeDown(faultTime, (*process).kill)
			return p.endsInTime
		},
	},
	{
		name: "a disk fails",
		kind: cluster.Disconnected,
		says: "start it",
		cause: func(p *patient) func() {
			p.faulty.failWrites("*.raftlog", errDisk)
			_ = p.put("k") // the outcome may be undetermined
			return p.endsInTime
		},
	},
	{
		name: "a store doesn't reach the scheduler",
		kind: cluster.Disconnected,
		says: "its log and network",
		cause: func(p *patient) func() {
			p.network.cut(p.faulty.ip, schedulerIP, faultTime)
			return p.endsInTime
		},
	},
	{
		name: "the log is corrupt",
		kind: cluster.Disconnected,
		says: "check its log",
		cause: func(p *patient) func() {
			require.NoError(p.t, p.put("last"))
			p.awaitConvergence()
			p.faulty.restartWith(func(disk *vfs.MemFS) { flipBit(p.t, disk, "/data/raft", "last") })
			return p.replaceAsItsStartSays
		},
	},
	{
		name: "a store has lost its data",
		kind: cluster.Disconnected,
		says: "check its log",
		cause: func(p *patient) func() {
			p.faulty.restartWith(func(disk *vfs.MemFS) {
				dir, err := disk.OpenDir("/data")
				require.NoError(p.t, err)
				require.NoError(p.t, errors.Join(disk.RemoveAll("/data/engine"), dir.Sync(), dir.Close()))
			})
			return p.replaceAsItsStartSays
		},
	},
	{
		name: "a machine is lost",
		kind: cluster.Disconnected,
		says: "if its data is lost",
		cause: func(p *patient) func() {
			p.faulty.takeDown(forGood, (*process).kill)
			return p.replace
		},
	},
	{
		name: "a machine is lost for long",
		kind: cluster.Down,
		says: "if its data is lost",
		cause: func(p *patient) func() {
			p.discard(p.faulty)
			time.Sleep(30 * time.Minute) // the default max-store-down-time
			return p.replace
		},
	},
	{
		name: "a lost store is not needed",
		kind: cluster.Down,
		says: "once its replicas have moved",
		cause: func(p *patient) func() {
			require.NoError(p.t, p.currentScheduler().Configure(scheduler.Settings{"max-store-down-time": "20s"}))
			p.discard(p.faulty)
			p.addExtra()
			return func() {
				p.await(noticeTimeout, func() error { return p.shell(p.fromRemedy(`(remove-store \d+)`)) })
			}
		},
	},
	{
		name:    "a clock jumps ahead",
		kind:    cluster.ClockOffset,
		says:    "set both clocks",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			return p.jump(5 * time.Minute)
		},
	},
	{
		name:    "a clock jumps back",
		kind:    cluster.ClockOffset,
		says:    "set both clocks",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			return p.jump(-time.Hour)
		},
	},
}

var regionFaults = []fault{
	{
		name:    "two stores are killed",
		kind:    cluster.NoMajority,
		says:    "start these stores",
		subject: itsRegions,
		cause: func(p *patient) func() {
			p.others[0].takeDown(faultTime, (*process).kill)
			p.others[1].takeDown(faultTime, (*process).kill)
			return p.endsInTime
		},
	},
	{
		name:    "two stores are lost",
		kind:    cluster.NoMajority,
		says:    "permanently lost",
		subject: itsRegions,
		cause: func(p *patient) func() {
			p.discard(p.others[0])
			p.discard(p.others[1])
			return func() {
				failed := make([]uint64, 2)
				_, err := fmt.Sscanf(p.fromRemedy(`tinykv remove-failed-stores (\S+)`), "%d,%d", &failed[0], &failed[1])
				require.NoError(p.t, err)
				kv, network := p.connectAdministrator()
				r := admin.Recovery{
					Scheduler: kv.Scheduler(),
					Transport: network,
					Out:       io.Discard,
					Confirm:   func() error { return nil },
				}
				require.NoError(p.t, r.RemoveFailedStores(p.ctx, failed))
				require.NoError(p.t, r.RemoveFailedStores(p.ctx, failed), "a second run")
				p.addMachine(4, p.faulty.cfg) // as the command's last output line says
				p.addMachine(5, p.faulty.cfg)
			}
		},
	},
	{
		name:    "all lose power",
		kind:    cluster.NoMajority,
		says:    "start these stores",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			p.killAll()
			return p.endsInTime
		},
	},
	{
		name:    "no store reaches another",
		kind:    cluster.NoLeader,
		says:    "check the network",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			p.faulty.cutOff(faultTime, p.others...)
			p.others[0].cutOff(faultTime, p.others[1])
			return p.endsInTime
		},
	},
	{
		name: "a store is cut off",
		kind: cluster.DownPeer,
		says: "its network",
		cause: func(p *patient) func() {
			p.faulty.cutOff(faultTime, p.others...)
			return p.endsInTime
		},
	},
	{
		name: "a store can't send",
		kind: cluster.DownPeer,
		says: "its network",
		cause: func(p *patient) func() {
			for _, other := range p.others {
				p.network.cut(p.faulty.ip, other.ip, faultTime)
			}
			return p.endsInTime
		},
	},
	{
		name: "a replica falls behind",
		kind: cluster.PendingPeer,
		says: "has sent it the missing data",
		cause: func(p *patient) func() {
			// The store misses more puts than the log retains, and its snapshot is delayed.
			p.faulty.takeDown(10*time.Second, (*process).terminate)
			time.Sleep(5 * time.Second)
			for range 200 {
				require.NoError(p.t, p.put("k"))
			}
			for _, other := range p.others {
				other.pause("before-stream", 15*time.Second)
			}
			return p.wait
		},
	},
	{
		name: "a store is drained",
		kind: cluster.OfflinePeer,
		says: "add a store",
		cause: func(p *patient) func() {
			require.NoError(p.t, p.currentScheduler().DrainStore(p.faulty.id()))
			return func() { p.addExtra() }
		},
	},
	{
		name:    "stores are missing",
		kind:    cluster.MissPeer,
		says:    "add stores",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			p.setReplicas(5)
			return func() {
				p.addStore()
				p.addStore()
			}
		},
	},
	{
		name:    "too many replicas are wanted",
		kind:    cluster.MissPeer,
		says:    "lower max-replicas",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			p.setReplicas(5)
			return func() { p.lowerReplicas(3) }
		},
	},
	{
		name:    "a replica is added by hand",
		kind:    cluster.ExtraPeer,
		says:    "will remove one",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			id := p.regions()[0].Region.ID
			extra := p.awaitStart(p.addExtra())
			_, err := p.currentScheduler().Schedule(func(state scheduler.State) ([]balance.Operator, error) {
				return state.Balancer.MoveReplica(state.Cluster, id, noStore, extra.id(), state.Now)
			})
			require.NoError(p.t, err)
			return p.wait
		},
	},
	{
		name:    "a snapshot is slow",
		kind:    cluster.SlowOperator,
		says:    "the scheduler is retrying it",
		subject: itsRegions,
		cause: func(p *patient) func() {
			p.leader.pause("before-stream", faultTime)
			p.moveTo(p.faulty, p.awaitStart(p.addExtra()))
			return p.wait
		},
	},
	{
		name:    "a new region is late",
		kind:    cluster.WaitingRegion,
		says:    "wait for its snapshot",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			// A follower learns of the split from the log but needs a snapshot of the new region,
			// which is delayed. That follower then leads the old region.
			const cutTime = 10 * time.Second
			old := p.regions()[0].Region.ID
			p.follower.cutOff(cutTime, p.leader, p.other)
			p.leader.pause("before-stream", faultTime)
			p.other.pause("before-stream", faultTime)
			_, _, err := p.kv.Scheduler().SplitRegions(p.ctx, [][]byte{[]byte("x")})
			require.NoError(p.t, err)
			for i := range 200 {
				require.NoError(p.t, p.put(fmt.Sprint("y", i)))
			}
			time.Sleep(2 * cutTime)

			// The scheduler may have already made the follower the leader. Ask only the leader: a
			// request would wake the other two peers without it, and they could elect one of
			// themselves.
			peer := p.follower.store().View(old).Peer
			for _, m := range []*machine{p.leader, p.other} {
				if m.store().View(old).Leads() {
					require.NoError(p.t, m.store().TransferLeader(p.ctx, old, peer.ID))
				}
			}
			return p.endsInTime
		},
	},
}

var clusterFaults = []fault{
	{
		name:    "the scheduler stops",
		kind:    cluster.NoScheduler,
		says:    "start the schedulers",
		isBrief: true,
		cause: func(p *patient) func() {
			p.stopScheduler()
			return p.startScheduler
		},
	},
	{
		name:    "the scheduler restarts",
		kind:    cluster.Unreported,
		says:    "wait",
		subject: wholeCluster,
		isBrief: true,
		cause: func(p *patient) func() {
			p.restartScheduler(nil)
			return p.wait
		},
	},
	{
		name:    "no store reports regions",
		kind:    cluster.NoRegion,
		says:    "start all stores",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			p.killAll()
			p.recoverScheduler()
			return p.endsInTime
		},
	},
	{
		name:    "the scheduler loses its data",
		kind:    cluster.Recovering,
		says:    "start a majority",
		subject: itsRegions,
		cause: func(p *patient) func() {
			p.others[0].takeDown(faultTime, (*process).kill)
			p.others[1].takeDown(faultTime, (*process).kill)
			p.recoverScheduler()
			return p.endsInTime
		},
	},
	{
		name:    "the scheduler's clock is behind",
		kind:    cluster.TimestampsAhead,
		says:    "set that clock",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			return p.jump(-time.Hour)
		},
	},
	{
		name:    "a restore is interrupted",
		kind:    cluster.UnfinishedRestore,
		says:    "run it again",
		subject: wholeCluster,
		cause: func(p *patient) func() {
			job := backup.Job{Client: p.kv, Dir: p.t.TempDir(), LockDir: p.t.TempDir(), Out: io.Discard}
			_, err := job.Backup(p.ctx)
			require.NoError(p.t, err)
			require.NoError(p.t, p.kv.Raw().DeleteRange(p.ctx, region.Range{}))

			// The first restore has its own client and is interrupted on its first write.
			ctx, interrupt := context.WithCancel(p.ctx)
			first := job
			first.Client, _ = p.connect("10.0.2.2", client.Options{Interceptor: interruptAt("RawBatchPut", interrupt)})
			_, err = first.Restore(ctx)
			require.ErrorContains(p.t, err, "run the command again")
			return func() {
				_, err := job.Restore(p.ctx)
				require.NoError(p.t, err)
			}
		},
	},
}

// interruptAt makes a client call interrupt before sending a request with the given name.
func interruptAt(name string, interrupt func()) client.Interceptor {
	return func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		if rpc.Method == name {
			interrupt()
		}
		return rpc.Send(ctx)
	}
}

func TestRemediesWork(t *testing.T) {
	for _, f := range faults {
		roles := []string{"leader", "follower"}
		if f.subject == wholeCluster {
			roles = roles[:1]
		}
		for _, role := range roles {
			t.Run(f.name+"/"+role, func(t *testing.T) {
				isSlow := f.kind == cluster.Overloaded || f.kind == cluster.Down
				if role == "follower" || isSlow {
					skipUnlessAsked(t)
				}
				log := inScene(t, 3, Config{LogEntries: 32}, balance.Options{}, func(s *scene) {
					p := &patient{
						scene:  s,
						faulty: s.leader,
						others: []*machine{s.follower, s.other},
						begun:  time.Now(),
					}
					if role == "follower" {
						p.faulty = s.follower
						p.others = []*machine{s.leader, s.other}
					}
					p.cure(f)
				})
				if !f.isBrief {
					assert.Contains(t, log, fmt.Sprint("msg=problem process=scheduler kind=", f.kind))
				}
			})
		}
	}
}

// cure injects a fault, follows its remedy, and requires a healthy cluster with its data intact.
func (p *patient) cure(f fault) {
	follow := f.cause(p)
	named := p.faulty // the store the problem must name; nil means any or none
	if f.subject != faultyStore {
		named = nil
	}
	p.remedy = p.awaitProblem(f.kind, named).Remedy
	require.Contains(p.t, p.remedy, f.says)
	time.Sleep(2 * time.Second) // the scheduler logs the problem and may move a leader

	// A store with a bad disk must not lead any regions.
	info, err := p.kv.Scheduler().Store(p.ctx, p.faulty.id())
	if err == nil && info.Stats.DiskTrouble() != cluster.DiskWorks {
		p.await(5*time.Second, func() error { return p.checkLeadsNothing(p.faulty) })
	}

	follow()
	p.requireCured()
	if testing.Short() {
		return
	}

	for _, m := range append(p.others, p.faulty) {
		if !slices.Contains(p.machines, m) {
			_, err := startOnce(m)
			require.Error(p.t, err, "the start of a store that was replaced")
			require.Regexp(p.t, "new store|--data-dir|--addr", err.Error(), "the remedy")
		}
	}
	for _, m := range p.machines {
		m.takeDown(time.Second, (*process).losePower)
	}
	p.restartScheduler(p.schedulerOptions.Now)
	p.requireCured()
}

// requireCured requires that the cluster has no problems, still has its data, and accepts writes.
func (p *patient) requireCured() {
	p.awaitHealth()
	p.await(noticeTimeout, func() error {
		if health := p.health(); len(health) > 0 { // including warnings that awaitHealth allows
			return errors.New(health.String())
		}
		return nil
	})

	_, found, err := p.kv.Raw().Get(p.ctx, []byte("k"))
	require.NoError(p.t, err)
	assert.True(p.t, found)
	assert.NoError(p.t, p.put("k"))
}

// checkLeadsNothing returns an error if the scheduler believes the machine leads a region.
func (s *scene) checkLeadsNothing(m *machine) error {
	for _, r := range s.regions() {
		if r.Leader.StoreID == m.id() {
			return fmt.Errorf("store %d leads region %d", m.id(), r.Region.ID)
		}
	}
	return nil
}

// Each kind of problem needs a test of its remedy, in this file or in kv/cmd/tinykv. Some problems
// need a real process with its limits, real files, or etcd. The command's tests cause those
// problems and call awaitRemedy with the kind as a string. This test searches their source for such
// calls.
func TestEachKindOfProblemHasATestOfItsRemedy(t *testing.T) {
	files, err := filepath.Glob("../cmd/tinykv/*_test.go")
	require.NoError(t, err)
	var processTests []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		processTests = append(processTests, text...)
	}
	for _, kind := range cluster.Kinds() {
		inVirtualTime := slices.ContainsFunc(faults, func(f fault) bool { return f.kind == kind })
		onProcesses := regexp.MustCompile(fmt.Sprintf(`awaitRemedy\(.*"%s"`, kind)).Match(processTests)
		assert.True(t, inVirtualTime || onProcesses, "no test causes %s and follows its remedy: add it to faults", kind)
	}
}

func TestEachKindOfProblemIsInTheGuide(t *testing.T) {
	page, err := os.ReadFile("../../doc/operations/troubleshooting.md")
	require.NoError(t, err)
	for _, kind := range cluster.Kinds() {
		inFirstCell := fmt.Sprintf("(?m)^\\|[^|]*`%s`", kind) // matches a Markdown table row
		assert.Regexp(t, inFirstCell, string(page), "the table of problems lacks a row")
	}
}
