//go:build cgo

package badger

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/engine"
	"tinykv/kv/sys/virtualtime"
)

// TestGroupShares starts nine writers during a commit. They share the next commit, except the one
// with a range delete.
func TestGroupShares(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var g group
		var sizes []int // the sizes of the groups; needs no lock, because commits do not overlap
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
			synctest.Wait() // fixes their order
		}
		all.Wait()
		assert.Equal(t, []int{1, 4, 1, 4}, sizes)
	})
}

// TestGroupErrorReachesEveryMember checks that an error reaches all writers of its group and no
// others.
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
		failed := make(chan error, 10)
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() { failed <- g.do(oneForTest("k", "v"), commit) })
			synctest.Wait()
		}
		all.Wait()
		assert.NoError(t, g.do(oneForTest("k", "v"), commit))
		close(failed)
		n := 0
		for err := range failed {
			if errors.Is(err, broken) {
				n++
			}
		}
		assert.Equal(t, 4, n)
		assert.Equal(t, 3, round)
	})
}
