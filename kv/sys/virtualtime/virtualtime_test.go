package virtualtime_test

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/sys/virtualtime"
)

// With synctest.Test in its place, this test crashes the race detector. Once it no longer does, the
// package can go.
func TestManyGoroutinesFireTimersAtOnce(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		began := time.Now()
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				for range 5000 {
					timer := time.NewTimer(time.Millisecond)
					time.Sleep(2 * time.Millisecond)
					<-timer.C // The timer is due, so this goroutine fires it.
				}
			})
		}
		all.Wait()
		assert.Equal(t, 10*time.Second, time.Since(began))
	})
}

func TestThreadsReturnAfterTestsThatOverlap(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	meet := make(chan struct{})
	var all sync.WaitGroup
	for _, name := range []string{"first", "second"} {
		all.Go(func() {
			t.Run(name, func(t *testing.T) {
				virtualtime.Test(t, func(*testing.T) {
					select {
					case meet <- struct{}{}:
					case <-meet:
					}
				})
			})
		})
	}
	all.Wait()
	assert.Equal(t, before, runtime.GOMAXPROCS(0))
}
