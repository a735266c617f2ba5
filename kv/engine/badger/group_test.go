// Tests for group commit. A fake commit takes one second of virtual time, during which the other
// writers queue up.

package badger

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
)

// TestGroupShares starts writers 1 to 9 while writer 0 is committing. Writer 5 has a range delete,
// so it commits alone. The groups are therefore 0, 1 to 4, 5, and 6 to 9.
func TestGroupShares(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var g group
		var sizes []int // group sizes; no lock is needed because commits do not overlap
		commit := func(batches []*engine.Batch) error {
			sizes = append(sizes, len(batches))
			time.Sleep(time.Second) // virtual time
			return nil
		}
		var all sync.WaitGroup
		for i := range 10 {
			var b engine.Batch
			b.Put(engine.Default, []byte{1}, nil)
			if i == 5 {
				b.DeleteRange(engine.Default, nil, nil)
			}
			all.Go(func() {
				assert.NoError(t, g.do(&b, commit))
			})
			synctest.Wait() // let this writer join the queue before the next one starts
		}
		all.Wait()
		assert.Equal(t, []int{1, 4, 1, 4}, sizes)
	})
}

// TestGroupErrorReachesEveryMember checks that an error reaches all writers in its group and no
// others. Commit 1 covers the first writer. Commit 2 covers the other four and fails. Commit 3
// covers a later writer.
func TestGroupErrorReachesEveryMember(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var g group
		broken := errors.New("broken")
		round := 0
		commit := func([]*engine.Batch) error {
			time.Sleep(time.Second)
			round++
			if round == 2 {
				return broken
			}
			return nil
		}
		results := make(chan error, 10)
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() { results <- g.do(oneForTest("k", "v"), commit) })
			synctest.Wait()
		}
		all.Wait()
		assert.NoError(t, g.do(oneForTest("k", "v"), commit))
		close(results)
		failures := 0
		for err := range results {
			if errors.Is(err, broken) {
				failures++
			}
		}
		assert.Equal(t, 4, failures)
		assert.Equal(t, 3, round)
	})
}
