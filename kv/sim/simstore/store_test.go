// These tests pass effects directly to a store with no regions and check how it carries them out.

package simstore

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
)

// recorder is an Environment that records jobs and disk failures. It implements only the methods
// these tests use; any other method panics.
type recorder struct {
	Environment
	jobs    []*Job
	failure error
}

func (r *recorder) Now() time.Duration            { return 0 }
func (r *recorder) StartJob(j *Job)               { r.jobs = append(r.jobs, j) }
func (r *recorder) WroteData(*engine.Batch, *Job) {}
func (r *recorder) DiskFailed(err error)          { r.failure = err }

// loseAll is a random source that makes rand.IntN return 0 for small arguments. mem.Disk.Crash
// randomly picks how many unsynced writes to keep, so with this source a crash loses them all.
type loseAll struct{}

func (loseAll) Uint64() uint64 { return 1 << 32 }

// startEmpty starts a store with no regions.
func startEmpty(t *testing.T) (*Store, *recorder) {
	t.Helper()
	random := rand.New(loseAll{})
	machine := Machine{
		ClusterID: 7,
		ID:        1,
		LogDisk:   mem.NewDisk(random, mem.Options{}),
		DataDisk:  mem.NewDisk(random, mem.Options{}),
		Snapshots: snapshot.NewMemory(random),
		Configure: func(cfg *store.Config) { cfg.Rand = random },
	}
	env := &recorder{}
	s := New(machine, env)
	require.NoError(t, s.Start())
	return s, env
}

func carryOutAll(s *Store, effects ...store.Effect) {
	s.Effects = effects
	for len(s.Effects) > 0 {
		s.Step()
	}
}

func put(key string) store.WriteData {
	b := new(engine.Batch)
	b.Put(engine.Default, []byte(key), []byte("value"))
	return store.WriteData{Batch: b}
}

func TestUnknownEffectPanics(t *testing.T) {
	type newEffect struct{ store.Effect }
	s, _ := startEmpty(t)
	assert.PanicsWithValue(t, "simstore: unknown effect simstore.newEffect", func() { carryOutAll(s, newEffect{}) })
}

// The sync starts between two writes and completes after both. Only the first write survives a
// crash.
func TestSyncCoversOnlyTheWritesBeforeItsStart(t *testing.T) {
	s, env := startEmpty(t)
	carryOutAll(s, put("before"), store.SyncData{}, put("after"))
	require.True(t, env.jobs[0].Step())
	s.Crash()
	require.NoError(t, s.Start())

	data, err := s.Data.Uncounted()
	require.NoError(t, err)
	defer data.Close()
	_, err = data.Get(engine.Default, []byte("before"))
	assert.NoError(t, err)
	_, err = data.Get(engine.Default, []byte("after"))
	assert.ErrorIs(t, err, engine.ErrNotFound)
}

func TestFailedWriteSkipsTheRestOfTheTurn(t *testing.T) {
	s, env := startEmpty(t)
	s.DataDisk.SetOptions(mem.Options{Capacity: 1})
	carryOutAll(s, put("k"), store.SyncData{})
	assert.ErrorIs(t, env.failure, mem.ErrDiskFull)
	assert.Empty(t, env.jobs)
}

func TestCoreLearnsOfAFailedJobBeforeItsNextTurn(t *testing.T) {
	s, env := startEmpty(t)
	broken := errors.New("the sync fails")
	carryOutAll(s, put("k"), store.SyncData{})
	s.DataDisk.FailSync(broken)
	require.True(t, env.jobs[0].Step())
	env.jobs[0].Report()
	assert.False(t, s.Failed())

	require.True(t, s.Turn(0 /* maxEvents */))
	stopped := s.Effects[len(s.Effects)-1].(store.Stopped)
	assert.ErrorIs(t, stopped.Err, broken)
}
