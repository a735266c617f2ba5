// What stores do when their disks are full. The tests run in virtual time: see inScene.

package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/atomicfile"
	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// fill leaves the machines with less free space than their reserve and waits until heartbeats have
// informed all stores.
func (s *scene) fill(machines ...*machine) {
	for _, m := range machines {
		m.setFree(outOfSpaceMiB)
	}
	time.Sleep(heartbeatInterval + 5*time.Second)
}

func TestFullStoresRefusePutsAndServeReadsAndDeletes(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.commit("old")
		s.fill(s.machines...)
		ctx, cancel := context.WithTimeout(s.ctx, 10*time.Minute)
		defer cancel()

		// Every kind of put is refused.
		const full = "the disk is full"
		assert.ErrorContains(s.t, s.put("k"), full)
		assert.ErrorContains(s.t, s.kv.Raw().BatchPut(s.ctx, []client.Pair{{Key: []byte("k")}}), full)
		_, err := s.kv.Raw().CompareAndSwap(s.ctx, client.Swap{Key: []byte("new")})
		assert.ErrorContains(s.t, err, full)
		err = s.kv.Run(s.ctx, func(x *client.Txn) error { return x.Set([]byte("t"), []byte("new")) })
		assert.ErrorContains(s.t, err, full)

		// Reads and every kind of delete still work.
		assert.Equal(s.t, "old", s.committed())
		assert.NoError(s.t, s.kv.Run(ctx, func(x *client.Txn) error { return x.Delete([]byte("t")) }))
		assert.NoError(s.t, s.kv.Raw().Delete(ctx, []byte("k")))
		assert.NoError(s.t, s.kv.Raw().DeleteRange(ctx, region.Range{}))
	})
}

func TestPutsNeedAMajorityWithRoom(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.fill(s.leader)
		assert.NoError(s.t, s.put("k"), "another store leads")

		// Now only s.other has room, and one store out of three is not a majority.
		s.fill(s.follower)
		require.NoError(s.t, s.checkLeadsNothing(s.follower))
		assert.ErrorContains(s.t, s.put("k"), "the disk is full", "the only store with room leads")

		s.leader.setFree(enoughMiB)
		s.await(noticeTimeout, func() error { return s.put("k") })
	})
}

// putMiB writes a 1 MiB value to each key.
func (s *scene) putMiB(keys ...string) {
	for _, key := range keys {
		require.NoError(s.t, s.kv.Raw().Put(s.ctx, []byte(key), make([]byte, 1<<20)))
	}
}

// leaveFullFollowerBehind makes the follower, whose disk is full, miss more puts than the leader's
// log retains. It then needs a snapshot, which it refuses because of the large new key "x".
func (s *scene) leaveFullFollowerBehind() {
	s.awaitConvergence()
	s.follower.setFree(outOfSpaceMiB)
	s.follower.takeDown(10*time.Second, (*process).terminate)
	time.Sleep(time.Second)
	s.putMiB("x")
	for range 200 {
		require.NoError(s.t, s.put("k"))
	}
	time.Sleep(noticeTimeout)
	s.awaitProblem(cluster.PendingPeer, s.follower)
}

func TestFullStoreRefusesSnapshotsThatAddData(t *testing.T) {
	inScene(t, 3, Config{LogEntries: 16}, balance.Options{}, func(s *scene) {
		s.leaveFullFollowerBehind()
		s.follower.setFree(enoughMiB)
		s.awaitHealth()
	})
}

func TestFullFollowerLearnsOfDeletionsFromASnapshot(t *testing.T) {
	skipUnlessAsked(t)
	for name, deleted := range map[string]region.Range{"all": {}, "a part": {Start: []byte("b")}} {
		t.Run(name, func(t *testing.T) {
			inScene(t, 3, Config{LogEntries: 16}, balance.Options{}, func(s *scene) {
				s.putMiB("a", "b")
				s.leaveFullFollowerBehind()
				require.NoError(s.t, s.kv.Raw().DeleteRange(s.ctx, deleted))
				s.awaitConvergence()
			})
		})
	}
}

func TestSpaceForInstallingASnapshotIsNotAvailable(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.follower.setFree(enoughMiB)
		n := s.follower.node()
		before := n.measureSpace().Available
		require.NoError(s.t, atomicfile.Write(n.cfg.system.fs, n.dir.Snapshots()+"/received", make([]byte, 1000)))
		assert.Equal(s.t, before-1000, n.measureSpace().Available)
	})
}

// A store takes ten seconds to restart. Meanwhile, its eight regions receive 128 MiB of writes. The
// leaders keep these entries for it unless a disk needs the space.
func TestRestartNeedsSnapshotsOnlyIfADiskLacksRoom(t *testing.T) {
	skipUnlessAsked(t)
	const plentyMiB, nearlyFullMiB = 90 << 10, 1000
	for name, test := range map[string]struct {
		runningMiB, stoppedMiB uint64 // free space on the two running stores and on the third
		schedulerRestarts      bool   // and so forgets about the disks
		needsSnapshots         bool
	}{
		"large disks":             {plentyMiB, plentyMiB, false, false},
		"nearly full disks":       {nearlyFullMiB, plentyMiB, false, true},
		"a small disk returns":    {plentyMiB, nearlyFullMiB, false, true},
		"a small disk is unknown": {plentyMiB, nearlyFullMiB, true, true},
		"a large disk is unknown": {plentyMiB, plentyMiB, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
				s.splitAt("b", "c", "d", "e", "f", "g", "h")
				s.leader.setFree(test.runningMiB)
				s.other.setFree(test.runningMiB)
				s.follower.setFree(test.stoppedMiB)
				time.Sleep(heartbeatInterval + 5*time.Second)

				pause := time.Second
				if test.schedulerRestarts {
					pause += heartbeatInterval + 5*time.Second // the leaders hear from the new scheduler
				}
				s.follower.takeDown(pause+9*time.Second, (*process).terminate)
				time.Sleep(time.Second)
				s.follower.setFree(plentyMiB)
				if test.schedulerRestarts {
					s.restartScheduler(nil)
				}
				time.Sleep(pause - time.Second)
				value := make([]byte, 256<<10)
				for i := range 4 * 128 {
					require.NoError(s.t, s.kv.Raw().Put(s.ctx, []byte{byte('a' + i%8), 'x'}, value))
					time.Sleep(15 * time.Millisecond)
				}
				time.Sleep(5 * time.Second)
				s.awaitHealth()
				snapshots := s.follower.store().transport.Stats().SnapshotsReceived.Done
				assert.Equal(s.t, test.needsSnapshots, snapshots > 0, "%d snapshots", snapshots)
			})
		})
	}
}

// leaveBehind stops the follower in a cluster with large disks and writes to eight regions.
func (s *scene) leaveBehind(downtime time.Duration, missedMiB int) {
	s.splitAt("b", "c", "d", "e", "f", "g", "h")
	for _, m := range s.machines {
		m.setFree(90 << 10)
	}
	time.Sleep(heartbeatInterval + 5*time.Second)
	s.follower.takeDown(downtime, (*process).terminate)
	time.Sleep(time.Second)
	for i := range missedMiB {
		s.putMiB(string(rune('a'+i%8)) + "x")
	}
}

// While the returning store is catching up over a slow link, its region gets a new leader.
func TestStoreThatCatchesUpStaysPendingUnderANewLeader(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.follower.takeDown(10*time.Second, (*process).terminate)
		time.Sleep(time.Second)
		s.putMiB(slices.Repeat([]string{"x"}, 24)...)
		s.network.setDistant(s.follower.ip)
		defer s.network.setDistant("")
		for s.follower.node() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		before := s.regions()[0]
		require.Len(s.t, before.Pending, 1)

		next, _ := before.Region.PeerOn(s.other.id())
		require.NoError(s.t, s.leader.store().TransferLeader(s.ctx, before.Region.ID, next.ID))
		time.Sleep(500 * time.Millisecond)
		after := s.regions()[0]
		require.Equal(s.t, next, after.Leader)
		assert.Equal(s.t, before.Pending, after.Pending)
	})
}

// A full disk refuses writes, so the logs kept for a store must shrink without new writes.
func TestKeptLogsLeaveADiskThatHasFilled(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.leaveBehind(time.Hour, 224)
		logMiB := func() int64 {
			names, err := s.leader.disk.List("/data/raft")
			require.NoError(s.t, err)
			var size int64
			for _, name := range names {
				info, err := s.leader.disk.Stat("/data/raft/" + name)
				require.NoError(s.t, err)
				size += info.Size()
			}
			return size >> 20
		}
		require.Greater(s.t, logMiB(), int64(200), "MiB of log files that are kept for the follower")
		s.leader.setFree(outOfSpaceMiB)
		s.other.setFree(outOfSpaceMiB)
		time.Sleep(2 * time.Minute)
		assert.LessOrEqual(s.t, logMiB(), int64(130), "MiB of log files, two minutes after the disk has filled")
	})
}

func TestUnknownDiskChangesNoVerdict(t *testing.T) {
	const self, other = 1, 2
	respond := func(space *diskSpace, kinds ...cluster.Kind) otherDisks {
		var response cluster.Health
		for _, kind := range kinds {
			response = append(response, cluster.Problem{Kind: kind, Store: other})
		}
		assert.Empty(t, space.noteOtherDisks(self, response), "the store's own problems")
		return space.otherDisks()
	}
	for _, known := range [][]cluster.Kind{nil, {cluster.LowSpace}, {cluster.OutOfSpace}} {
		var space diskSpace
		verdict := respond(&space, known...)
		assert.Equal(t, verdict, respond(&space, cluster.UnknownSpace), "after %v", known)
	}
	assert.Equal(t, otherDisks{low: []uint64{other}}, respond(&diskSpace{}, cluster.UnknownSpace), "after a start")
}

func TestUnsupportedBallastIsReportedOnce(t *testing.T) {
	log := inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.leader.setOnDisk(func(_ *process, op errorfs.Op) error {
			if op.Kind == errorfs.OpFilePreallocate {
				return errors.ErrUnsupported
			}
			return nil
		})
		s.leader.setFree(90 << 10)
		time.Sleep(time.Minute)
		assert.NoError(s.t, s.put("k"))
	})
	assert.Equal(t, 1, strings.Count(log, "cannot allocate the ballast file"))
}
