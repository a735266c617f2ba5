package virtualtime_test

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/sys/virtualtime"
)

// With synctest.Test instead of virtualtime.Test, this test crashes the race detector. Once that no
// longer happens in a new Go version, this package can be removed.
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
		assert.Equal(t, 10*time.Second, time.Since(began)) // 5000 times 2 ms
	})
}

// Two virtual-time tests wait for each other on a channel, so they overlap. After both finish,
// GOMAXPROCS must be back to its old value.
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
