// Reads, writes, crashes and snapshots on three stores with one region (harness_test.go), plus the
// queue's limits.

package raftstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

func isNotLeader(err error) bool    { return errors.As(err, new(*region.NotLeaderError)) }
func isUndetermined(err error) bool { return errors.As(err, new(*region.UndeterminedError)) }
func isStale(err error) bool        { return errors.As(err, new(*region.StaleCommandError)) }
func isBusy(err error) bool         { return errors.As(err, new(*region.BusyError)) }

func TestFollowersNameTheLeader(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		require.NoError(c, leader.write("k", "v"))
		leader.assertValue("k", "v")
		for _, id := range c.others(leader.id) {
			_, readErr := c.nodes[id].read("k")
			for _, err := range []error{readErr, c.nodes[id].write("k", "w")} {
				var notLeader *region.NotLeaderError
				if assert.ErrorAs(c, err, &notLeader) {
					assert.Equal(c, leader.id, notLeader.Leader.StoreID)
				}
			}
		}
		c.assertEqualReplicas()
	})
}

func TestAcknowledgedWritesSurviveTheLeader(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		old := c.leader(1, 2, 3)
		require.NoError(c, old.write("k", "v"))
		old.crash()
		next := c.leader(c.others(old.id)...)
		next.assertValue("k", "v")
		assert.NoError(c, next.write("k", "w"))
		old.start()
		c.assertEqualReplicas()
	})
}

func TestAcknowledgedWritesSurviveAPowerFailureOfAllStores(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		for round := range 5 {
			leader := c.leader(1, 2, 3)
			for i := range round {
				leader.assertValue(fmt.Sprint("k", i), "v")
			}
			require.NoError(c, leader.write(fmt.Sprint("k", round), "v"))
			for _, n := range c.nodes {
				n.crash()
			}
			for _, n := range c.nodes {
				n.start()
			}
		}
		c.assertEqualReplicas()
	})
}

// The old leader is cut off, and the others elect a new leader, which overwrites the key. The old
// leader must then refuse reads and writes. A write that it proposed while cut off must fail.
func TestIsolatedLeaderServesNothingStale(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		old := c.leader(1, 2, 3)
		require.NoError(c, old.write("k", "old"))
		c.cut(old.id)
		lost := make(chan error, 1)
		go func() { lost <- old.write("lost", "x") }()
		next := c.leader(c.others(old.id)...)
		require.NoError(c, next.write("k", "new"))
		_, err := old.read("k")
		assert.Error(c, err)
		assert.Error(c, old.write("k", "older"))
		c.heal(old.id)
		err = <-lost
		assert.True(c, isStale(err) || isUndetermined(err), "%v", err)
		c.assertEqualReplicas()
		c.leader(1, 2, 3).assertValue("k", "new")
	})
}

func TestLeaseEndsByTheClock(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		require.NoError(c, leader.write("k", "v"))
		time.Sleep(5 * tick)
		snap, ok := leader.store.byLease(leader.rc())
		require.True(c, ok)
		snap.Close()
		c.cut(leader.id)
		time.Sleep(9 * tick) // longer than a lease but shorter than an election timeout
		_, ok = leader.store.byLease(leader.rc())
		assert.False(c, ok)
	})
}

func TestWriteWithATermTakesEffectInThatTermOnly(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		snap, err := leader.store.Snapshot(c.Context(), leader.rc())
		require.NoError(c, err)
		term := snap.(*regionSnapshot).Term()
		snap.Close()
		assert.NoError(c, leader.writeInTerm(term, "k", "1"))
		for _, other := range []uint64{term - 1, term + 1} {
			err := leader.writeInTerm(other, "k", "2")
			assert.True(c, isStale(err), "%v", err)
		}
		leader.assertValue("k", "1")
	})
}

func TestRequestsWithAWrongContextAreRefused(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		require.NoError(c, leader.write("k", "v"))
		for _, x := range []struct {
			change func(*kvrpcpb.Context)
			want   error // an error of this type
		}{
			{func(rc *kvrpcpb.Context) { rc.ClusterId++ }, &store.ClusterError{}},
			{func(rc *kvrpcpb.Context) { rc.Peer.StoreId = 9 }, &region.StoreNotMatchError{}},
			{func(rc *kvrpcpb.Context) { rc.Peer.Id = 99 }, &region.PeerNotMatchError{}},
			{func(rc *kvrpcpb.Context) { rc.RegionEpoch.Version++ }, &region.EpochNotMatchError{}},
			{func(rc *kvrpcpb.Context) { rc.RegionEpoch = nil }, &region.MissingEpochError{}},
			// Epoch 0/0 must be refused because the loop treats it as matching every epoch. The
			// request would then miss a merge, so an async or one-phase commit could get a
			// timestamp below that of reads already served by the merged-away region.
			{func(rc *kvrpcpb.Context) { rc.RegionEpoch.ConfVer, rc.RegionEpoch.Version = 0, 0 },
				&region.MissingEpochError{}},
			{func(rc *kvrpcpb.Context) { rc.RegionEpoch.Version = 0 }, &region.EpochNotMatchError{}},
			{func(rc *kvrpcpb.Context) { rc.RegionId++ }, &region.NotFoundError{}},
			{func(rc *kvrpcpb.Context) { rc.ApiVersion = kvrpcpb.APIVersion_V2 }, &region.APIVersionError{}},
		} {
			rc := leader.rc()
			x.change(rc)
			_, err := leader.store.Snapshot(c.Context(), rc)
			assert.IsType(c, x.want, err)
			assert.IsType(c, x.want, leader.store.Write(c.Context(), rc, put("k", "w")))
		}
	})
}

func TestStoreWithAFailedDiskAcknowledgesNothing(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		old := c.leader(1, 2, 3)
		require.NoError(c, old.write("k", "v"))
		failure := errors.New("input/output error")
		old.log.FailSync(failure)
		require.Error(c, old.write("k", "lost"))
		assert.ErrorIs(c, <-old.failed, failure)
		<-old.store.stopped
		_, err := old.read("k")
		assert.True(c, isNotLeader(err), "%v", err)
		err = old.write("k", "x")
		assert.True(c, isNotLeader(err), "%v", err)
		value, err := c.leader(c.others(old.id)...).read("k")
		require.NoError(c, err)
		assert.Contains(c, []string{"v", "lost"}, value) // the other stores may have the entry
	})
}

func TestCloseAnswersAllRequestsAndTransfersLeadership(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		closing := *leader // a copy, because stop sets leader.store to nil
		var requests sync.WaitGroup
		for i := range 100 {
			write := func() error { return closing.write(fmt.Sprint("k", i), "v") }
			read := func() error {
				_, err := closing.read("k")
				return err
			}
			for _, request := range []func() error{write, read} {
				requests.Go(func() {
					err := request()
					documented := isNotLeader(err) || isBusy(err) || isStale(err)
					assert.True(c, err == nil || documented, "%v", err)
				})
			}
		}
		begun := time.Now()
		leader.stop()
		requests.Wait()
		c.leader(c.others(leader.id)...)
		assert.LessOrEqual(c, time.Since(begun), 9*tick, "the others waited for an election timeout")
	})
}

// writeWhileCutOff cuts off a leader and returns once it has proposed a write. The channel receives
// the outcome.
func (n *node) writeWhileCutOff() <-chan error {
	n.c.cut(n.id)
	writer := *n // a copy, because stop sets n.store to nil
	outcome := make(chan error, 1)
	go func() { outcome <- writer.write("k", "v") }()
	synctest.Wait()
	return outcome
}

// The followers are unreachable for so long that Close abandons the transfer. At that point the
// write is still uncommitted.
func TestCloseWaitsForTheOutcomeOfAProposal(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		outcome := leader.writeWhileCutOff()
		go leader.store.Close()
		time.Sleep(transferTimeout + tick)
		c.heal(leader.id)
		assert.NoError(c, <-outcome)
	})
}

func TestCloseWithoutAQuorumAnswersUndetermined(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		outcome := leader.writeWhileCutOff()
		begun := time.Now()
		leader.stop()
		assert.LessOrEqual(c, time.Since(begun), transferTimeout+outcomeTimeout, "the time of the stop")
		assert.ErrorAs(c, <-outcome, new(*region.UndeterminedError))
	})
}

func TestTransferLeader(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		old := c.leader(1, 2, 3)
		to := c.others(old.id)[0]
		require.NoError(c, old.store.TransferLeader(c.Context(), regionID, regionID+to))
		time.Sleep(3 * tick)
		assert.Equal(c, to, c.leader(1, 2, 3).id)
		err := old.store.TransferLeader(c.Context(), regionID, regionID+to)
		assert.True(c, isNotLeader(err), "%v", err)
	})
}

func TestFullQueueRefusesRequests(t *testing.T) {
	// Each event also counts for eventBytes, so two 500-byte requests exceed the limit.
	q := newQueue(1000, 1000)
	require.NoError(t, q.add(queued{kind: request, bytes: 500}))
	err := q.add(queued{kind: request, bytes: 500})
	assert.True(t, isBusy(err), "%v", err)
	assert.NoError(t, q.add(queued{kind: message, bytes: 500}), "messages have their own limit")
	assert.NoError(t, q.add(queued{})) // a result, which has no limit
	assert.Len(t, q.take(nil), 3)
	assert.NoError(t, q.add(queued{kind: request, bytes: 1 << 20}), "an empty queue accepts any request")
}

func TestMessagesWaitForSpaceInTheQueue(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		q := newQueue(0, 1000)
		large := queued{kind: message, bytes: 900}
		require.NoError(t, q.addWaiting(t.Context(), large))

		// A second message waits until take makes room.
		done := make(chan error, 1)
		go func() { done <- q.addWaiting(t.Context(), large) }()
		synctest.Wait()
		assert.Empty(t, done)
		q.take(nil)
		assert.NoError(t, <-done)

		// The wait ends when its context is done.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.ErrorIs(t, q.addWaiting(ctx, large), context.DeadlineExceeded)

		// A closed queue drops the message immediately.
		q.close()
		assert.NoError(t, q.addWaiting(t.Context(), large))
	})
}

func TestFollowerFarBehindGetsASnapshot(t *testing.T) {
	smallLog := func(o *Options) { o.Limits.CompactEntries, o.Limits.MaxLagEntries = 20, 40 }
	runCluster(t, smallLog, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		behind := c.nodes[c.others(leader.id)[0]]
		require.NoError(c, leader.write("early", strings.Repeat("e", 100)))
		behind.crash()
		for i := range 200 {
			require.NoError(c, leader.write(fmt.Sprint("k", i%50), fmt.Sprint(i)))
		}
		time.Sleep(stepTimeout) // compaction waits for a data sync
		require.GreaterOrEqual(c, leader.view().Truncated.Index, uint64(100))
		behind.start()
		c.assertEqualReplicas()
		assert.NotZero(c, behind.view().Installs)
		files, err := behind.snapshots.List()
		require.NoError(c, err)
		assert.Empty(c, files)
	})
}

// One follower receives the safe point through the log, the other through a snapshot. All stores
// must still have the safe point after a power failure.
func TestSafePointReachesAllReplicasByLogAndBySnapshot(t *testing.T) {
	smallLog := func(o *Options) { o.Limits.CompactEntries, o.Limits.MaxLagEntries = 20, 40 }
	runCluster(t, smallLog, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		behind := c.nodes[c.others(leader.id)[0]]
		behind.crash()
		for i := range uint64(100) { // the safe points decrease, so only the first write raises the stored one
			batch := put("k", "v")
			batch.RaiseSafePoint(1000 - i)
			require.NoError(c, leader.store.Write(c.Context(), leader.rc(), batch))
		}
		time.Sleep(stepTimeout) // compaction waits for a data sync
		behind.start()
		c.assertEqualReplicas()
		require.NotZero(c, behind.view().Installs)

		for _, n := range c.nodes {
			n.crash()
			n.start()
		}
		c.leader(1, 2, 3)
		c.assertEqualReplicas()
		for _, n := range c.nodes {
			rc := n.rc()
			rc.ReplicaRead = true
			snap, err := n.store.Snapshot(c.Context(), rc)
			require.NoError(c, err)
			safePoint, err := engine.SafePoint(snap)
			assert.NoError(c, errors.Join(err, snap.Close()))
			assert.Equal(c, uint64(1000), safePoint, "store %d", n.id)
		}
	})
}

func TestRegionSnapshotHidesOtherRegions(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		for _, key := range []string{"a", "m", "z"} {
			require.NoError(c, leader.write(key, key))
		}
		inner, err := leader.engines[dataEngine].Snapshot()
		require.NoError(c, err)
		defer inner.Close()
		snap := &regionSnapshot{
			Snapshot: inner,
			region:   region.Region{ID: 7, Range: region.Range{Start: []byte("b"), End: []byte("n")}},
		}
		var outside *region.KeyNotInRegionError
		_, err = snap.Get(engine.Default, []byte("z"))
		if assert.ErrorAs(c, err, &outside) {
			assert.Equal(c, uint64(7), outside.RegionID)
		}
		it, err := snap.Iterator(engine.Default, engine.IterOptions{})
		require.NoError(c, err)
		defer it.Close()
		require.True(c, it.First())
		assert.Equal(c, "m", string(it.Key()))
		assert.False(c, it.Next())
	})
}

func TestSplitRegionServesBothParts(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		n := c.leader(1, 2, 3)
		require.NoError(t, n.write("a", "1"))
		require.NoError(t, n.write("m", "2"))

		created := command.NewRegion{ID: 20, Start: []byte("g"), PeerIDs: []uint64{21, 22, 23}}
		old := n.rc()
		require.NoError(t, n.store.SplitRegion(c.Context(), old, []command.NewRegion{created}))
		require.Eventually(t, func() bool { return len(n.store.Contexts()) == 2 }, stepTimeout, tick) // it leads both

		// A request with the old epoch is refused, and the error lists both regions.
		var changed *region.EpochNotMatchError
		require.ErrorAs(t, n.store.Write(c.Context(), old, put("a", "3")), &changed)
		assert.Len(t, changed.Current, 2)

		// Each region serves only its own key.
		for i, rc := range n.store.Contexts() {
			snap, err := n.store.Snapshot(c.Context(), rc)
			require.NoError(t, err)
			for k, key := range []string{"a", "m"} {
				value, err := snap.Get(engine.Default, []byte(key))
				if k == i { // the first region has "a", and the second has "m"
					assert.Equal(t, fmt.Sprint(k+1), string(value))
				} else {
					var outside *region.KeyNotInRegionError
					assert.ErrorAs(t, err, &outside)
				}
			}
			require.NoError(t, snap.Close())
		}

		// The same split can't be repeated.
		assert.ErrorIs(t, n.store.SplitRegion(c.Context(), n.store.Contexts()[0], []command.NewRegion{created}),
			store.ErrBadSplit)
	})
}
