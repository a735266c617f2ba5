// Timestamps and ids after the scheduler's clock jumps and after it loses its records.

package node

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// commit sets the key "t" in a transaction.
func (s *scene) commit(value string) {
	require.NoError(s.t, s.kv.Run(s.ctx, func(x *client.Txn) error { return x.Set([]byte("t"), []byte(value)) }))
}

// committed reads the key "t" in a new transaction.
func (s *scene) committed() string {
	x, err := s.kv.Begin(s.ctx)
	require.NoError(s.t, err)
	value, _, err := x.Get(s.ctx, []byte("t"))
	require.NoError(s.t, err)
	return string(value)
}

// recoverScheduler replaces the scheduler with one that has no records, as --recover-cluster does.
func (s *scene) recoverScheduler() {
	s.loseSchedulerRecords()
	s.startScheduler()
}

// The scheduler loses its records twice. If its timestamps then started below the last commit, a
// new transaction would read "old".
func TestSecondRecoveryOfTheSchedulerHidesNoCommit(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.recoverScheduler()
		s.commit("old")
		s.restartScheduler(nil)
		s.commit("new")
		s.recoverScheduler()
		assert.Equal(s.t, "new", s.committed())
	})
}

// A scheduler whose clock is 48 hours ahead issues timestamps and ids. Then the clock is corrected,
// the scheduler loses its records, and all stores lose power. Only two stores come back. Their
// disks alone must tell the new scheduler where to resume.
func TestRecoveredSchedulerContinuesAboveTheDisksOfAMajority(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.clockError.Store(int64(48 * time.Hour))
		s.recoverScheduler()
		s.commit("new")
		created, _, err := s.kv.Scheduler().SplitRegions(s.ctx, [][]byte{[]byte("m")})
		require.NoError(s.t, err)
		s.awaitConvergence()

		s.leader.takeDown(forGood, (*process).losePower)
		s.follower.takeDown(time.Second, (*process).losePower)
		s.other.takeDown(time.Second, (*process).losePower)
		s.clockError.Store(0)
		s.recoverScheduler()
		id, err := s.kv.Scheduler().AllocID(s.ctx)
		require.NoError(s.t, err)
		assert.Greater(s.t, id, created[0])
		assert.Equal(s.t, "new", s.committed())
	})
}

// Only one of three stores is running when the scheduler loses its records, so the scheduler can't
// know the highest timestamp. It must wait, even across a restart, until a second store comes back
// a minute later.
func TestRecoveredSchedulerGrantsNoTimestampWithoutAMajority(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.follower.takeDown(forGood, (*process).kill)
		s.other.takeDown(time.Minute, (*process).kill)
		s.recoverScheduler()
		s.restartScheduler(nil)
		ctx, cancel := context.WithTimeout(s.ctx, 30*time.Second)
		defer cancel()
		_, err := s.kv.Scheduler().Timestamp(ctx)
		assert.Error(s.t, err)
		s.awaitProblem(cluster.Recovering, nil)
		time.Sleep(30 * time.Second)
		s.commit("new")
	})
}

// The scheduler's clock is 48 hours ahead for a while and is then corrected. Timestamps can't go
// backwards. They must still advance at nearly the rate of real time, or locks would never expire.
func TestTimePassesAfterTheClockOfTheSchedulerHasJumpedAheadAndBack(t *testing.T) {
	skipUnlessAsked(t)
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.clockError.Store(int64(48 * time.Hour))
		s.commit("new")
		time.Sleep(15 * time.Second)
		s.clockError.Store(0)
		before, err := s.kv.Scheduler().Timestamp(s.ctx)
		require.NoError(s.t, err)
		s.other.takeDown(forGood, (*process).kill)
		time.Sleep(100 * time.Second)
		after, err := s.kv.Scheduler().Timestamp(s.ctx)
		require.NoError(s.t, err)
		// Timestamps that are ahead advance 1% slower than the clock: 99,000 ms in 100 seconds.
		assert.InDelta(s.t, 99_000, after.Physical-before.Physical, 100)
		assert.Contains(s.t, s.health().String(), "timestamps are 48 hours ahead")
		assert.True(s.t, s.health().Has(cluster.Disconnected), "the scheduler still notices a dead store")
		assert.False(s.t, s.health().Has(cluster.ClockOffset))
	})
}
