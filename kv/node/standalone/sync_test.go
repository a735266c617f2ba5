// Sync behaviour, using pebble on a disk whose syncs the test can block.

package standalone

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
)

// withSlowSync runs f on a Storage whose syncs block until f calls resume. It returns the number of
// syncs.
func withSlowSync(t *testing.T, f func(t *testing.T, s *Storage, resume func())) int64 {
	var syncs atomic.Int64
	virtualtime.Test(t, func(t *testing.T) {
		var holdSyncs atomic.Bool // false while the engine is opening or closing
		resumed := make(chan struct{})
		disk := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			isSync := op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
			if holdSyncs.Load() && isSync {
				syncs.Add(1)
				<-resumed
			}
			return nil
		}))
		e, err := pebble.Open("data", pebble.Options{FS: disk})
		require.NoError(t, err)
		synctest.Wait()

		holdSyncs.Store(true)
		s := New(e, Options{ClusterID: 7, Peer: me, Region: held})
		resume := func() { close(resumed) }
		f(t, s, resume)
		holdSyncs.Store(false)
		require.NoError(t, e.Close())
	})
	return syncs.Load()
}

func TestWritersShareSyncs(t *testing.T) {
	syncs := withSlowSync(t, func(t *testing.T, s *Storage, resume func()) {
		var written atomic.Int64
		var wait sync.WaitGroup
		for i := range 100 {
			wait.Go(func() {
				assert.NoError(t, s.Write(t.Context(), s.Contexts()[0], batchOf(fmt.Sprint("c", i), 10)))
				written.Add(1)
			})
			synctest.Wait()
		}
		assert.Zero(t, written.Load(), "writes returned before their sync")
		resume()
		wait.Wait()
	})
	assert.EqualValues(t, 2, syncs, "one sync for the first write, and one for all that arrived meanwhile")
}

func TestSnapshotShowsNoWriteBeforeItsSync(t *testing.T) {
	withSlowSync(t, func(t *testing.T, s *Storage, resume func()) {
		var seen atomic.Bool
		var wait sync.WaitGroup
		wait.Go(func() { assert.NoError(t, s.Write(t.Context(), s.Contexts()[0], batchOf("c", 1))) })
		synctest.Wait()
		wait.Go(func() {
			snap, err := s.Snapshot(t.Context(), s.Contexts()[0])
			if assert.NoError(t, err) {
				defer snap.Close()
				_, err = snap.Get(engine.Default, []byte("c"))
				seen.Store(err == nil)
			}
		})
		synctest.Wait()
		assert.False(t, seen.Load(), "a read saw a write that a crash would lose")
		resume()
		wait.Wait()
	})
}
