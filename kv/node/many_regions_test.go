// A node with many regions: what a change to one region costs outside the store's loop.

package node

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/txn/mvcc/memcomparable"
	"tinykv/scheduler/balance"
	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

// splitInto splits the only region and waits for the leaders to spread out and hibernate.
func (s *scene) splitInto(regions int) {
	var keys [][]byte
	for i := range regions - 1 {
		keys = append(keys, memcomparable.Encode(fmt.Appendf(nil, "k%05d", i)))
	}
	for some := range slices.Chunk(keys, 250) {
		_, percent, err := s.kv.Scheduler().SplitRegions(s.ctx, some)
		require.NoError(s.t, err)
		require.Equal(s.t, 100, percent)
		time.Sleep(200 * time.Millisecond)
	}
	time.Sleep(30 * time.Second)
}

// bytesOfTransfer returns the number of bytes the whole cluster allocates for an order and the
// resulting leader change. It takes the minimum of several transfers because timers also cause
// work.
func bytesOfTransfer(t *testing.T, regions int) uint64 {
	var costs []uint64
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.splitInto(regions)
		from, to := s.leader.store(), s.follower.store()
		for v := range from.EachView {
			if !v.Leads() || len(costs) == 10 {
				continue
			}
			r := v.Region
			peer, _ := r.PeerOn(s.follower.id())
			order := scheduler.Order{Kind: scheduler.TransferLeader, RegionID: r.ID, Epoch: r.Epoch, Peer: peer}

			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			require.NoError(s.t, from.execute(s.ctx, order))
			time.Sleep(40 * time.Millisecond)
			runtime.ReadMemStats(&after)
			if to.View(r.ID).Leads() {
				costs = append(costs, after.TotalAlloc-before.TotalAlloc)
			}
		}
	})
	require.NotEmpty(t, costs)
	return slices.Min(costs)
}

func TestOrderCostsTheSameAmongManyRegions(t *testing.T) {
	regions := 10_000
	if !prerequisite.HasTime() {
		regions = 500
	}
	assert.LessOrEqual(t, bytesOfTransfer(t, regions), 2*bytesOfTransfer(t, 100))
}

func TestStoreWithABacklogReportsAnOverloadUntilItIsDone(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=large")
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.splitInto(3000)
		s.follower.takeDown(time.Hour, (*process).kill)
		time.Sleep(4 * time.Second)
		assert.True(s.t, s.health().Has(cluster.Overloaded), s.health())
		time.Sleep(30 * time.Second)
		assert.False(s.t, s.health().Has(cluster.Overloaded), s.health())
	})
}

// The last region's election is at the end of the backlog, and the scheduler knows only the old
// leader.
func TestSplitSucceedsOnStoresWithABacklog(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=large")
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.splitInto(5000)
		key := memcomparable.Encode([]byte("z"))
		last, _, err := s.kv.Scheduler().Region(s.ctx, key)
		require.NoError(s.t, err)
		for _, m := range []*machine{s.leader, s.follower, s.other} {
			if m.id() == last.Leader.StoreID {
				m.takeDown(time.Hour, (*process).kill)
			}
		}
		time.Sleep(2 * time.Second)
		_, _, err = s.kv.Scheduler().SplitRegions(s.ctx, [][]byte{key})
		assert.NoError(s.t, err)
	})
}
