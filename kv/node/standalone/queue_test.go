package standalone

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/region"
)

// slowEngine takes a millisecond for each write, as a disk does for a sync, and counts the syncs.
type slowEngine struct {
	engine.Engine
	syncs atomic.Int64
	fail  atomic.Pointer[error] // returned by all writes; nil: no error
}

func newSlowEngine(t *testing.T) *slowEngine {
	t.Helper()
	e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
	require.NoError(t, err)
	return &slowEngine{Engine: e}
}

func (e *slowEngine) Write(b *engine.Batch, d engine.Durability) error {
	time.Sleep(time.Millisecond) // virtual time
	if d == engine.Synced {
		e.syncs.Add(1)
	}
	if err := e.fail.Load(); err != nil {
		return *err
	}
	return e.Engine.Write(b, d)
}

var quiet = Options{Wrote: func(int, int, time.Duration) {}, Failed: func(error) {}}

func batchOf(key string, size int) *engine.Batch {
	b := &engine.Batch{}
	b.Put(engine.Default, []byte(key), make([]byte, size))
	return b
}

func has(t *testing.T, e engine.Engine, key string) bool {
	t.Helper()
	snap, err := e.Snapshot()
	require.NoError(t, err)
	defer snap.Close()
	_, err = snap.Get(engine.Default, []byte(key))
	if err != nil {
		require.ErrorIs(t, err, engine.ErrNotFound)
	}
	return err == nil
}

func TestWritersShareSyncs(t *testing.T) {
	for _, c := range []struct {
		writers     int
		mostPerSync float64 // limit of syncs per write
	}{{1, 1}, {16, 0.15}, {100, 0.03}} {
		t.Run(fmt.Sprintf("%d writers", c.writers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const each = 50
				e := newSlowEngine(t)
				q := newQueue(e, quiet)
				var wait sync.WaitGroup
				for w := range c.writers {
					wait.Go(func() {
						for i := range each {
							assert.NoError(t, q.write(t.Context(), batchOf(fmt.Sprintf("%d/%d", w, i), 10)))
						}
					})
				}
				wait.Wait()
				q.close()
				writes := c.writers * each
				perWrite := float64(e.syncs.Load()) / float64(writes)
				t.Logf("%d writes, %d syncs: %.3f syncs per write", writes, e.syncs.Load(), perWrite)
				assert.LessOrEqual(t, perWrite, c.mostPerSync)
				for w := range c.writers {
					assert.True(t, has(t, e, fmt.Sprintf("%d/%d", w, each-1)),
						"the last acknowledged write of writer %d is missing", w)
				}
			})
		})
	}
}

func TestCanceledWriteNeverHappens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newSlowEngine(t)
		q := newQueue(e, quiet)
		var wait sync.WaitGroup
		wait.Go(func() { q.write(t.Context(), batchOf("first", 1)) })
		synctest.Wait() // the first one is being written
		ctx, cancel := context.WithCancel(t.Context())
		wait.Go(func() {
			assert.ErrorIs(t, q.write(ctx, batchOf("canceled", 1)), context.Canceled)
		})
		synctest.Wait()
		cancel()
		wait.Wait()
		q.close()
		assert.False(t, has(t, e, "canceled"), "the canceled write was executed")
	})
}

func TestCancelDuringAWriteReturnsItsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newSlowEngine(t)
		q := newQueue(e, quiet)
		ctx, cancel := context.WithCancel(t.Context())
		answer := make(chan error, 1)
		go func() { answer <- q.write(ctx, batchOf("begun", 1)) }()
		synctest.Wait()
		cancel()
		require.NoError(t, <-answer)
		assert.True(t, has(t, e, "begun"), "the write had begun before it was canceled")
		q.close()
	})
}

func TestCloseWritesTheQueueAndRefusesLaterWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newSlowEngine(t)
		q := newQueue(e, quiet)
		var answers atomic.Int64
		for i := range 20 {
			go func() {
				assert.NoError(t, q.write(t.Context(), batchOf(fmt.Sprint(i), 1)))
				answers.Add(1)
			}()
		}
		synctest.Wait()
		q.close()
		synctest.Wait()
		assert.Equal(t, int64(20), answers.Load())
		var busy *region.BusyError
		assert.ErrorAs(t, q.write(t.Context(), batchOf("late", 1)), &busy)
	})
}

func TestFailedWriteIsReportedToAllCallersAndOnceToFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newSlowEngine(t)
		failure := fmt.Errorf("no space: %w", engine.ErrFailed)
		e.fail.Store(&failure)
		var reported []error
		q := newQueue(e, Options{Wrote: func(int, int, time.Duration) { t.Error("a failed write was counted") },
			Failed: func(err error) { reported = append(reported, err) }})
		var wait sync.WaitGroup
		for i := range 10 {
			wait.Go(func() {
				assert.ErrorIs(t, q.write(t.Context(), batchOf(fmt.Sprint(i), 1)), engine.ErrFailed)
			})
		}
		wait.Wait()
		q.close()
		assert.Len(t, reported, 1)
	})
}

func TestRefusedRangeDeleteDoesNotAffectOtherWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newSlowEngine(t)
		q := newQueue(refusing{e}, quiet)
		ranged := &engine.Batch{}
		ranged.DeleteRange(engine.Default, []byte("a"), []byte("b"))
		var wait sync.WaitGroup
		for i := range 5 {
			wait.Go(func() {
				assert.NoError(t, q.write(t.Context(), batchOf(fmt.Sprint(i), 1)))
			})
		}
		wait.Go(func() {
			assert.ErrorIs(t, q.write(t.Context(), ranged), engine.ErrTooLarge)
		})
		wait.Wait()
		q.close()
	})
}

// refusing is an engine that refuses all range deletes.
type refusing struct{ *slowEngine }

func (e refusing) Write(b *engine.Batch, d engine.Durability) error {
	for op := range b.Ops() {
		if op.Kind == engine.OpDeleteRange {
			return engine.ErrTooLarge
		}
	}
	return e.slowEngine.Write(b, d)
}

func TestQueueIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newSlowEngine(t)
		q := newQueue(e, quiet)
		const size = 4 << 20
		var wait sync.WaitGroup
		var busy atomic.Int64
		for i := range 40 {
			wait.Go(func() {
				var full *region.BusyError
				if err := q.write(t.Context(), batchOf(fmt.Sprint(i), size)); errors.As(err, &full) {
					busy.Add(1)
				} else if err != nil {
					t.Error(err)
				}
			})
		}
		wait.Wait()
		q.close()
		assert.NotZero(t, busy.Load())
		assert.NotEqual(t, int64(40), busy.Load())
	})
}
