// How a cluster handles faults on its own. Full nodes run in virtual time
// (virtual_cluster_test.go). remedies_test.go tests how an administrator handles faults.
//
// The first half of this file defines the scene and the faults, which other test files also use.

package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/region"
	"tinykv/kv/tools/backup"
	"tinykv/kv/txn/mvcc/memcomparable"
	"tinykv/scheduler/balance"
	pd "tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
	scheduler "tinykv/scheduler/server"
)

// faultTime is the duration of a temporary fault. It is long enough for the cluster to notice.
const faultTime = noticeTimeout + 5*time.Second

// Amounts of free space for setFree. A store with little data has a reserve of 64 MiB.
const (
	outOfSpaceMiB = 25  // less than the reserve: the store refuses puts
	lowSpaceMiB   = 100 // less than twice the reserve: the store gets no more replicas
	enoughMiB     = 500
)

// noStore makes Balancer.MoveReplica do half a move. With noStore as the source, it only adds a
// replica; with noStore as the target, it only removes one.
const noStore = 0

func skipUnlessAsked(t *testing.T) {
	prerequisite.Long(t, "make race PKG=./kv/node")
}

// scene is an idle cluster with one region and the key "k". The leader, follower and other fields
// reflect the machines' roles at the start of the test. They don't change after an election.
type scene struct {
	*virtualCluster
	kv               *client.Client
	leader, follower *machine
	other            *machine // the second follower
}

// inScene runs a test on a new scene with the given number of stores, in virtual time. It returns
// the log of all processes.
func inScene(t *testing.T, stores int, cfg Config, balancing balance.Options, test func(s *scene)) (log string) {
	return inVirtualTime(t, 1, func(c *virtualCluster) {
		c.start(stores, cfg, balancing)
		s := &scene{virtualCluster: c}
		s.kv, _ = c.connect("10.0.2.1", client.Options{})
		require.NoError(c.t, s.put("k"))
		time.Sleep(5 * time.Second) // the region hibernates
		c.awaitHealth()
		leader, others := c.roles()
		hasNoReplica := func(m *machine) bool { return len(m.store().Views()) == 0 }
		others = slices.DeleteFunc(others, hasNoReplica)
		s.leader = leader
		s.follower = others[0]
		s.other = others[1]
		test(s)
	})
}

func (s *scene) put(key string) error {
	ctx, cancel := context.WithTimeout(s.ctx, 10*time.Second)
	defer cancel()
	return s.kv.Raw().Put(ctx, []byte(key), []byte("v"))
}

// awaitProblem waits for the health report to list a problem of the given kind and returns that
// problem. If m is not nil, the problem must be on m's store.
func (c *virtualCluster) awaitProblem(kind cluster.Kind, m *machine) (found cluster.Problem) {
	c.t.Helper()
	c.await(noticeTimeout, func() error {
		for _, p := range c.health() {
			if p.Kind == kind && (m == nil || p.Store == m.id()) {
				found = p
				return nil
			}
		}
		return fmt.Errorf("no problem %q", kind)
	})
	return found
}

// setFree makes the machine report a 100 GiB disk with the given free space.
func (m *machine) setFree(mib uint64) {
	m.space.Store(&vfs.DiskUsage{TotalBytes: 100 << 30, AvailBytes: mib << 20})
}

// freeze makes the disk hang for d, as fsfreeze does. It blocks the disk probe's file and the raft
// log. It uses a fail point for the log because the log holds a mutex during a sync, and sleeping
// while holding a contended mutex would stop virtual time.
func (m *machine) freeze(d time.Duration) {
	end := time.Now().Add(d)
	m.setOnDisk(func(_ *process, op errorfs.Op) error {
		if filepath.Base(op.Path) == "PROBE" {
			time.Sleep(time.Until(end))
		}
		return nil
	})
	point := "before-write-log"
	if slices.Contains(m.cfg.With, "async-log-writes") {
		point = "before-sync-log"
	}
	m.pause(point, d)
}

// pause blocks the store at a fail point for d, then clears all of the store's fail points.
func (m *machine) pause(point string, d time.Duration) {
	points := m.store().failPoints
	require.NoError(m.c.t, points.Enable(point, "pause"))
	time.AfterFunc(d, points.Clear)
}

// failWrites makes writes to files whose names match pattern fail with err for faultTime.
func (m *machine) failWrites(pattern string, err error) {
	end := time.Now().Add(faultTime)
	m.setOnDisk(func(_ *process, op errorfs.Op) error {
		matches, _ := filepath.Match(pattern, filepath.Base(op.Path))
		if matches && op.Kind.ReadOrWrite() == errorfs.OpIsWrite && time.Now().Before(end) {
			return err
		}
		return nil
	})
}

// cutOff cuts the links between a machine and some others.
func (m *machine) cutOff(d time.Duration, others ...*machine) {
	for _, other := range others {
		m.c.network.cut(m.ip, other.ip, d)
		m.c.network.cut(other.ip, m.ip, d)
	}
}

// restartWith kills the store and modifies its disk before it restarts.
func (m *machine) restartWith(change func(disk *vfs.MemFS)) {
	m.takeDown(time.Second, (*process).kill)
	m.mu.Lock()
	defer m.mu.Unlock()
	change(m.disk)
}

// copyDisk returns a copy of the machine's disk, including unsynced data.
func (m *machine) copyDisk() *vfs.MemFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: m.random})
}

// flipBit corrupts a file: it searches the engine's blob files and the raft log segments in dir for
// text and flips one bit in the first occurrence.
func flipBit(t *testing.T, disk vfs.FS, dir, text string) {
	names, err := disk.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		if ext := filepath.Ext(name); ext != ".blob" && ext != ".raftlog" {
			continue
		}
		f, err := disk.OpenReadWrite(disk.PathJoin(dir, name), vfs.WriteCategoryUnspecified)
		require.NoError(t, err)
		content, err := io.ReadAll(f)
		require.NoError(t, err)
		if i := bytes.Index(content, []byte(text)); i >= 0 {
			_, err = f.WriteAt([]byte{content[i] ^ 1}, int64(i))
			require.NoError(t, errors.Join(err, f.Sync(), f.Close()))
			return
		}
		require.NoError(t, f.Close())
	}
	t.Fatalf("no file in %s has %q", dir, text)
}

func (s *scene) addStore() *machine { return s.addMachine(len(s.machines)+1, s.leader.cfg) }

// restartScheduler restarts the scheduler with now as its clock. If now is nil, it uses the
// cluster's usual clock.
func (s *scene) restartScheduler(now func() time.Time) {
	s.stopScheduler()
	s.schedulerOptions.Now = now
	s.startScheduler()
}

// jump moves the scheduler's clock and returns a function that moves it back.
func (s *scene) jump(by time.Duration) func() {
	var offset atomic.Int64
	s.restartScheduler(func() time.Time { return time.Now().Add(time.Duration(offset.Load())) })
	s.awaitHealth()
	offset.Store(int64(by))
	return func() { offset.Store(0) }
}

// awaitStart gives a new store time to start and send its first heartbeat. It returns m.
func (s *scene) awaitStart(m *machine) *machine {
	time.Sleep(2 * time.Second)
	require.NotNil(s.t, m.store())
	return m
}

// moveTo tells the scheduler to move the first region's replica from one machine to another. It
// doesn't wait for the move.
func (s *scene) moveTo(from, to *machine) {
	id := s.regions()[0].Region.ID
	_, err := s.currentScheduler().Schedule(func(state scheduler.State) ([]balance.Operator, error) {
		return state.Balancer.MoveReplica(state.Cluster, id, from.id(), to.id(), state.Now)
	})
	require.NoError(s.t, err)
}

// awaitStores waits until the first region has voters on exactly these machines and no learners.
// With a timeout of 0, it checks only once.
func (s *scene) awaitStores(timeout time.Duration, machines ...*machine) {
	s.t.Helper()
	s.await(timeout, func() error {
		r := s.regions()[0]
		lacks := func(m *machine) bool {
			_, has := r.Region.PeerOn(m.id())
			return !has
		}
		onTheseMachines := len(r.Region.Peers) == len(machines) && !slices.ContainsFunc(machines, lacks)
		if len(r.Learners) > 0 || !onTheseMachines {
			return fmt.Errorf("the region is %+v", r)
		}
		return nil
	})
}

func TestHealthzOfAStoreHasWhatTheSchedulerSees(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.follower.cutOff(time.Hour, s.leader, s.other)
		time.Sleep(noticeTimeout)
		for m, want := range map[*machine]int{s.follower: http.StatusServiceUnavailable, s.leader: http.StatusOK} {
			w := httptest.NewRecorder()
			m.node().healthz(w, nil)
			assert.Equal(s.t, want, w.Code, w.Body)
		}
	})
}

// A follower acknowledges a write, and then the last record in its raft log is corrupted. The
// follower must refuse to start. If it dropped the record as a torn write, it would forget a
// committed entry.
func TestStoreWithDamageInItsLastRecordDoesNotStart(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.other.cutOff(time.Hour, s.leader) // so the follower's vote decides whether the write survives
		s.leader.pause("before-write-data", time.Minute)
		s.running.Go(func() { _ = s.put("last") })
		time.Sleep(100 * time.Millisecond)
		s.follower.restartWith(func(disk *vfs.MemFS) { flipBit(s.t, disk, "/data/raft", "last") })
		time.Sleep(5 * time.Second)
		_, err := s.follower.replicas()
		assert.ErrorContains(s.t, err, ReplaceAdvice)
	})
}

// A follower restarts from an old copy of its disk. The cluster must repair the region so that the
// region then survives the failure of the other follower.
func TestFollowerThatHasLostAcknowledgedEntriesIsReplaced(t *testing.T) {
	for _, writes := range []int{1, 100} { // 100 writes exceed LogEntries, so the follower needs a snapshot
		inScene(t, 3, Config{LogEntries: 16}, balance.Options{}, func(s *scene) {
			old := s.follower.copyDisk()
			for i := range writes {
				require.NoError(s.t, s.put(fmt.Sprint(i)))
			}
			s.awaitConvergence()
			s.follower.restartWith(func(*vfs.MemFS) { s.follower.disk = old })
			s.awaitHealth()
			s.other.takeDown(time.Hour, (*process).kill)
			assert.NoError(s.t, s.put("k"))
		})
	}
}

// The store comes back without the replica, so there is no follower to wake the leader.
func TestHibernatingLeaderReportsAReplicaThatADiskHasForgotten(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		added := s.awaitStart(s.addStore())
		old := added.copyDisk()
		s.moveTo(s.follower, added)
		s.awaitStores(noticeTimeout, s.leader, s.other, added)
		time.Sleep(10 * time.Second) // the region hibernates

		added.takeDown(time.Millisecond, (*process).kill) // too brief for the leader to notice
		added.mu.Lock()
		added.disk = old
		added.mu.Unlock()
		s.awaitProblem(cluster.DownPeer, added)
	})
}

func TestInstallationOfASnapshotWaitsForAFileDescriptor(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		target := s.awaitStart(s.addStore())
		var opens atomic.Int64
		target.setOnDisk(func(_ *process, op errorfs.Op) error {
			isSnapshot := filepath.Base(filepath.Dir(op.Path)) == "snapshots"
			if isSnapshot && op.Kind == errorfs.OpOpen && opens.Add(1) <= 3 {
				return syscall.EMFILE
			}
			return nil
		})
		s.moveTo(s.other, target)
		s.awaitStores(time.Minute, s.leader, s.follower, target)
		assert.Greater(s.t, opens.Load(), int64(3))
	})
}

// A follower's store is drained, and the only store that can take its replica fails. When a fifth
// store joins, the scheduler must abandon the first move and choose the new store.
func TestMoveToAFailedStoreEndsAndAnotherIsChosen(t *testing.T) {
	skipUnlessAsked(t)
	for name, fail := range map[string]func(s *scene, m *machine){
		"killed":  func(_ *scene, m *machine) { m.takeDown(time.Hour, (*process).kill) },
		"cut off": func(s *scene, m *machine) { m.cutOff(time.Hour, s.leader, s.follower, s.other) },
		"stuck":   func(_ *scene, m *machine) { m.freeze(2 * time.Minute) },
		"full": func(s *scene, m *machine) { // during the move, because the scheduler doesn't choose a full store
			s.leader.pause("before-stream", 5*time.Second)
			time.AfterFunc(time.Second, func() { m.setFree(outOfSpaceMiB) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
				target := s.awaitStart(s.addStore())
				fail(s, target)
				require.NoError(s.t, s.currentScheduler().DrainStore(s.follower.id()))
				time.Sleep(time.Second)
				require.Len(s.t, s.regions()[0].Learners, 1)
				extra := s.awaitStart(s.addStore())
				s.awaitStores(45*time.Second, s.leader, s.other, extra)
				time.Sleep(80 * time.Second) // the two-minute freeze must end before the test does
			})
		})
	}
}

// A store receives a replica and then restarts from a disk copy that predates the replica. As a
// result, it has no peer for the region, and the leader's messages can't create one. The store is
// alive, but the scheduler must still replace the replica.
func TestReplicaThatStaysDownOnALiveStoreIsReplaced(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{DownAfter: time.Minute}, func(s *scene) {
		m := s.awaitStart(s.addStore())
		empty := m.copyDisk()
		s.moveTo(s.follower, m)
		s.awaitStores(noticeTimeout, s.leader, s.other, m)
		require.NoError(s.t, s.currentScheduler().DrainStore(s.follower.id()))
		m.restartWith(func(*vfs.MemFS) { m.disk = empty })
		s.awaitProblem(cluster.DownPeer, m)
		s.awaitHealth()
	})
}

// The leader can't reach one follower for longer than DownAfter. The scheduler must keep that
// follower's replica: with only two replicas, the region would not survive a leader failure.
func TestReplicaThatOnlyItsLeaderCannotReachStays(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{DownAfter: time.Minute}, func(s *scene) {
		s.leader.cutOff(time.Hour, s.follower)
		time.Sleep(2 * time.Minute)
		s.leader.takeDown(time.Hour, (*process).kill)
		time.Sleep(time.Second) // the client notices that its connection is closed
		assert.NoError(s.t, s.put("k"))
	})
}

func TestReplicasLeaveAStoreThatIsOutOfSpace(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		extra := s.addStore()
		extra.setFree(200) // a tiny share of its disk, but more than twice the reserve

		// A store that is only low on space keeps its replica.
		s.leader.setFree(lowSpaceMiB)
		s.awaitProblem(cluster.LowSpace, s.leader)
		s.awaitStores(0, s.leader, s.follower, s.other)

		s.leader.setFree(outOfSpaceMiB)
		s.awaitStores(noticeTimeout, extra, s.follower, s.other)
	})
}

func TestStoreWithAStuckDiskLeadsNoRegionUntilItRecovers(t *testing.T) {
	skipUnlessAsked(t)
	for _, with := range [][]string{nil, {"async-log-writes"}} {
		for _, idle := range []bool{false, true} {
			t.Run(fmt.Sprint(with, " idle ", idle), func(t *testing.T) {
				inScene(t, 3, Config{With: with}, balance.Options{}, func(s *scene) {
					s.splitAt("a", "b", "c", "d", "e")
					// leaders counts the regions led by the store with the stuck disk.
					leaders := func() (n int) {
						for _, r := range s.regions() {
							if r.Leader.StoreID == s.leader.id() {
								n++
							}
						}
						return n
					}

					// The balancer doesn't move a new leader for a while. The freeze lasts longer,
					// so the balancer has a chance to move leaders back to the stuck store.
					s.leader.freeze(2 * time.Minute)
					if !idle {
						_ = s.put("k") // the outcome may be undetermined
						require.NoError(s.t, s.put("k"), "the others elect a leader before the scheduler knows")
					}
					s.awaitProblem(cluster.StuckDisk, s.leader)
					for range 80 {
						time.Sleep(time.Second)
						require.Zero(s.t, leaders())
					}
					time.Sleep(time.Minute)
					assert.NotZero(s.t, leaders(), "after the disk has recovered")
				})
			})
		}
	}
}

func TestSlowDiskGetsNoLeadersBack(t *testing.T) {
	skipUnlessAsked(t)
	for _, sync := range []time.Duration{400 * time.Millisecond, 3 * time.Second} {
		inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
			s.splitAt("a", "b", "c", "d", "e")
			repair := s.leader.slowDown(sync)
			s.awaitProblem(cluster.SlowDisk, s.leader)
			s.await(noticeTimeout, func() error { return s.checkLeadsNothing(s.leader) })
			for range 150 {
				time.Sleep(time.Second)
				require.NoError(s.t, s.checkLeadsNothing(s.leader))
			}
			repair()
			time.Sleep(2 * time.Minute)
			assert.Error(s.t, s.checkLeadsNothing(s.leader), "after the disk has recovered")
		})
	}
}

// The probes never see slowProbes consecutive slow syncs, so the disk never counts as slow.
func TestOneSlowSyncIsNoProblem(t *testing.T) {
	var p diskProbe
	for range 10 {
		for _, took := range []time.Duration{time.Second, time.Second, time.Millisecond} {
			p.noteSync(took)
			require.Zero(t, p.slowSync)
		}
	}
}

func TestClientsDoNotNoticeADamagedFileOfTheLeader(t *testing.T) {
	for name, read := range map[string]func(s *scene) error{
		"get": func(s *scene) error {
			_, _, err := s.kv.Raw().Get(s.ctx, []byte("k"))
			return err
		},
		"backup": func(s *scene) error {
			_, err := backup.Job{Client: s.kv, Dir: s.t.TempDir(), Out: io.Discard}.Backup(s.ctx)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
				s.damage(s.leader)
				assert.NoError(s.t, read(s))
				assert.True(s.t, s.health().Has(cluster.DamagedFile))
			})
		})
	}
}

func TestDrainEndsAlthoughItsSnapshotMeetsADamagedFile(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.damage(s.leader) // no read has detected it yet
		extra := s.awaitStart(s.addStore())
		require.NoError(s.t, s.currentScheduler().DrainStore(s.follower.id()))
		s.awaitStores(noticeTimeout, s.leader, s.other, extra)
	})
}

// The leader has a corrupt file, and all disks are full. A full disk is the less serious problem,
// so a store without corruption must take over and serve the read.
func TestBadDiskRanksBelowAllOtherStores(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.damage(s.leader)
		for _, m := range s.machines {
			m.setFree(outOfSpaceMiB)
		}
		_, _, err := s.kv.Raw().Get(s.ctx, []byte("k"))
		assert.NoError(s.t, err, "a full disk can still be read")
	})
}

// splitAt splits the regions at the encoded keys and waits for the cluster to converge.
func (s *scene) splitAt(keys ...string) {
	var encoded [][]byte
	for _, key := range keys {
		encoded = append(encoded, memcomparable.Encode([]byte(key)))
	}
	_, _, err := s.kv.Scheduler().SplitRegions(s.ctx, encoded)
	require.NoError(s.t, err)
	s.awaitConvergence()
}

func TestHibernatingLeaderThatIsCutOffStepsDown(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.leader.cutOff(time.Hour, s.follower, s.other)
		time.Sleep(3 * time.Second)
		assert.False(s.t, s.leader.store().Views()[0].Leads())
		assert.NoError(s.t, s.put("k"))
	})
}

// A single order must both wake the leader and change the voters. The scheduler resends an order at
// increasing intervals. If an order only woke the leader, the leader would hibernate again before
// the next one, and the change would never happen.
func TestOneOrderChangesTheVotersOfAHibernatingRegion(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		r := s.regions()[0].Region
		peer, _ := r.PeerOn(s.follower.id())
		order := pd.Order{RegionID: r.ID, Epoch: r.Epoch, Kind: pd.Remove, Peer: peer}
		assert.NoError(s.t, s.leader.store().execute(s.ctx, order))
	})
}

// The scheduler takes seconds to notice that a store has stopped and may order a transfer to it in
// the meantime. A leader doesn't accept writes during a transfer.
func TestLeaderRefusesATransferToAStoppedStore(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		r := s.regions()[0].Region
		peer, _ := r.PeerOn(s.follower.id())
		s.follower.takeDown(time.Hour, (*process).kill)
		time.Sleep(time.Second)
		order := pd.Order{RegionID: r.ID, Epoch: r.Epoch, Kind: pd.TransferLeader, Peer: peer}
		assert.ErrorIs(s.t, s.leader.store().execute(s.ctx, order), errSilentTarget)
	})
}

// The regions are small enough in bytes to merge, but a merged region would exceed RegionMaxKeys.
// Every split or merge increments a version, so unchanged versions show that neither happened.
func TestRegionsDoNotMergeIfTheyWouldSplitAgain(t *testing.T) {
	skipUnlessAsked(t)
	merging := balance.Options{MaxMergeMiB: 20, SplitMergeInterval: 5 * time.Second}
	inScene(t, 3, Config{RegionMaxKeys: 30}, merging, func(s *scene) {
		for i := range 100 {
			require.NoError(s.t, s.kv.Run(s.ctx, func(x *client.Txn) error {
				return x.Set(fmt.Append(nil, i), []byte("v"))
			}))
		}
		versions := func() (all []uint64) {
			for _, r := range s.regions() {
				all = append(all, r.Region.Epoch.Version)
			}
			return all
		}
		time.Sleep(90 * time.Second)
		settled := versions()
		time.Sleep(90 * time.Second)
		assert.Equal(s.t, settled, versions())
	})
}

// The test writes pairs to two regions and deletes all or half of them, either with DeleteRange or
// with transactions and garbage collection. Within a minute, the reported region sizes and the
// engines' files must shrink to match the remaining data.
func TestSpaceAndSizesFollowDeletions(t *testing.T) {
	skipUnlessAsked(t)
	const pairs, valueBytes = 800, 16 << 10
	key := func(i int) []byte { return fmt.Appendf(nil, "key%04d", i) }
	// inTxn calls change for key(from) through key(to-1) in one transaction.
	inTxn := func(s *scene, from, to int, change func(x *client.Txn, key []byte) error) {
		require.NoError(s.t, s.kv.Run(s.ctx, func(x *client.Txn) (err error) {
			for i := from; i < to; i++ {
				err = errors.Join(err, change(x, key(i)))
			}
			return err
		}))
	}
	for _, c := range []struct {
		name string
		txn  bool
		left int // the number of pairs not deleted
	}{
		{name: "a range"},
		{name: "half of a range", left: pairs / 2},
		{name: "transactions", txn: true},
		{name: "half by transactions", txn: true, left: pairs / 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			merging := balance.Options{MaxMergeMiB: 1, SplitMergeInterval: 20 * time.Second}
			inScene(t, 3, Config{}, merging, func(s *scene) {
				// Write the pairs. The values are random, so the engine can't compress them.
				random := rand.NewChaCha8([32]byte{})
				value := func() []byte {
					v := make([]byte, valueBytes)
					_, _ = random.Read(v)
					return v
				}
				if c.txn {
					set := func(x *client.Txn, key []byte) error { return x.Set(key, value()) }
					for i := 0; i < pairs; i += 100 {
						inTxn(s, i, i+100, set)
					}
				} else {
					for i := range pairs {
						require.NoError(s.t, s.kv.Raw().Put(s.ctx, key(i), value()))
					}
				}
				s.splitAt(string(key(pairs * 3 / 4)))
				time.Sleep(noticeTimeout)
				require.Len(s.t, s.regions(), 2)

				// Delete all but the first c.left pairs.
				if c.txn {
					inTxn(s, c.left, pairs, (*client.Txn).Delete)
					time.Sleep(time.Second)
					now, err := s.kv.Begin(s.ctx)
					require.NoError(s.t, err)
					_, err = s.kv.CollectGarbage(s.ctx, now.StartTS())
					require.NoError(s.t, err)
				} else {
					require.NoError(s.t, s.kv.Raw().DeleteRange(s.ctx, region.Range{Start: key(c.left)}))
				}

				const overheadBytes = 1 << 20
				sizeLimit := uint64(c.left*valueBytes) + overheadBytes
				s.await(time.Minute, func() error { return s.checkSizes(sizeLimit) })
				if c.left == 0 {
					time.Sleep(time.Minute)
					assert.Len(s.t, s.regions(), 1, "empty regions merge")
				}
			})
		})
	}
}

// checkSizes returns an error if the total size of the regions, or of any engine's files, exceeds
// limit.
func (s *scene) checkSizes(limit uint64) error {
	var allRegions uint64
	for _, r := range s.regions() {
		allRegions += r.ApproximateSize
	}
	sizes := []uint64{allRegions}
	for _, m := range s.machines {
		stats, err := m.store().registration.data.(*pebble.Engine).Stats()
		if err != nil {
			return err
		}
		sizes = append(sizes, stats.DiskBytes)
	}
	if slices.Max(sizes) > limit {
		return fmt.Errorf("the regions and the engines have %v bytes, want at most %d", sizes, limit)
	}
	return nil
}

// reelectedMember is a member whose leadership the test can end. It is immediately re-elected.
type reelectedMember struct {
	*scheduler.Memory
	lost chan struct{}
}

func (m reelectedMember) Campaign(ctx context.Context) (scheduler.Leadership, error) {
	return m, ctx.Err()
}

func (m reelectedMember) Done() <-chan struct{} { return m.lost }

// The process with --recover-cluster is re-elected during its recovery and again long afterwards.
func TestRecoveryOfTheSchedulerHappensOnce(t *testing.T) {
	log := inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.loseSchedulerRecords()
		member := reelectedMember{s.schedulerOptions.Member.(*scheduler.Memory), make(chan struct{})}
		s.schedulerOptions.Member = member
		s.startScheduler()
		for range 2 {
			member.lost <- struct{}{}
			time.Sleep(noticeTimeout)
			s.awaitHealth()
		}
	})
	assert.Equal(t, 1, strings.Count(log, "recovery is complete"))
}

// The scheduler starts from an old copy of its records, without --recover-cluster.
func TestSchedulerFromAnOldCopySkipsTheIDsInUse(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		records, err := s.schedulerOptions.Member.Load(s.ctx, "")
		require.NoError(s.t, err)
		old := scheduler.NewMemory("http://" + schedulerAddr)
		require.NoError(s.t, old.Save(records))
		s.restartScheduler(nil)
		s.awaitHealth()
		s.splitAt("m")

		s.schedulerOptions.Member = old
		s.restartScheduler(nil)
		time.Sleep(noticeTimeout)
		id, err := s.kv.Scheduler().AllocID(s.ctx)
		require.NoError(s.t, err)
		assert.Greater(s.t, id, highestID(s.leader.store().EachView))
	})
}
