// Tests for which requests wait for each other and the order in which they acquire latches.

package latch

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
)

// acquireFunc is a latch request that a test runs later. shared, exclusive and sharedRange each
// return one.
type acquireFunc func(*Table, context.Context) (release func(), err error)

func shared(keys ...string) acquireFunc {
	return func(t *Table, ctx context.Context) (func(), error) { return t.Shared(ctx, bytesOf(keys)...) }
}

func exclusive(keys ...string) acquireFunc {
	return func(t *Table, ctx context.Context) (func(), error) { return t.Exclusive(ctx, bytesOf(keys)...) }
}

func sharedRange(start, end string) acquireFunc {
	return func(t *Table, ctx context.Context) (func(), error) {
		return t.SharedRange(ctx, []byte(start), []byte(end))
	}
}

func bytesOf(keys []string) (list [][]byte) {
	for _, key := range keys {
		list = append(list, []byte(key))
	}
	return list
}

// waiter is a request running in its own goroutine.
type waiter struct {
	release func()
	err     error
	done    chan struct{} // closed when acquire returns
}

// start calls acquire in a goroutine and returns once the call has finished or is blocked.
func start(ctx context.Context, table *Table, acquire acquireFunc) *waiter {
	w := &waiter{done: make(chan struct{})}
	go func() {
		defer close(w.done)
		w.release, w.err = acquire(table, ctx)
	}()
	synctest.Wait()
	return w
}

func (w *waiter) waits() bool {
	select {
	case <-w.done:
		return false
	default:
		return true
	}
}

func TestRequestWaitsForEarlierConflicts(t *testing.T) {
	for _, c := range []struct {
		name          string
		first, second acquireFunc
		waits         bool // second waits while first holds its latches
	}{
		{"shared, shared", shared("a", "b"), shared("b", "a", "a"), false},
		{"shared, exclusive", shared("a", "b"), exclusive("b"), true},
		{"exclusive, shared", exclusive("b"), shared("a", "b"), true},
		{"exclusive, exclusive", exclusive("b"), exclusive("b", "b"), true},
		{"other keys", exclusive("a"), exclusive("b"), false},
		{"range, range", sharedRange("a", "c"), sharedRange("b", "d"), false},
		{"range, shared", sharedRange("a", "c"), shared("b"), false},
		{"range, exclusive within", sharedRange("a", "c"), exclusive("b"), true},
		{"range, exclusive at its start", sharedRange("a", "c"), exclusive("a"), true},
		{"range, exclusive at its end", sharedRange("a", "c"), exclusive("c"), false},
		{"range without end, exclusive", sharedRange("a", ""), exclusive("z"), true},
		{"exclusive, range around", exclusive("b"), sharedRange("a", "c"), true},
		{"exclusive, range elsewhere", exclusive("b"), sharedRange("c", ""), false},
		{"no key, exclusive", shared(), exclusive("b"), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				table := New()
				release, err := c.first(table, t.Context())
				require.NoError(t, err)
				second := start(t.Context(), table, c.second)
				assert.Equal(t, c.waits, second.waits())
				release()
				<-second.done
				require.NoError(t, second.err)
				second.release()
				assert.Empty(t, table.keys)
				assert.Empty(t, table.ranges)
			})
		})
	}
}

func TestExclusiveLatchIsNotStarved(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		table := New()
		release, err := table.Shared(t.Context(), []byte("a"))
		require.NoError(t, err)
		swap := start(t.Context(), table, exclusive("a"))
		late := start(t.Context(), table, shared("a"))
		assert.True(t, late.waits(), "a later shared request must wait behind an exclusive one")
		release()
		<-swap.done
		assert.True(t, late.waits())
		swap.release()
		<-late.done
		late.release()
	})
}

func TestCancelledAcquireHoldsNoLatch(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		table := New()
		release, err := table.Exclusive(t.Context(), []byte("b"))
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		cancelled := start(ctx, table, exclusive("a", "b", "c"))
		next := start(t.Context(), table, exclusive("b", "c"))
		cancel()
		<-cancelled.done
		assert.ErrorIs(t, cancelled.err, context.Canceled)
		synctest.Wait()
		assert.True(t, next.waits(), "the first request still holds b")
		release()
		<-next.done
		next.release()
		assert.Empty(t, table.keys)
	})
}

// The counters are protected only by the latches. If two workers held the same key, the race
// detector would report it or an increment would be lost.
func TestExclusiveLatchExcludesOthers(t *testing.T) {
	const workers, rounds, keys = 8, 300, 6
	table := New()
	key := func(i int) []byte { return fmt.Append(nil, i) }
	var counts [keys]int
	var wait sync.WaitGroup
	for w := range workers {
		random := rand.New(rand.NewPCG(1, uint64(w)))
		wait.Go(func() {
			for range rounds {
				a, b := random.IntN(keys), random.IntN(keys)
				release, err := table.Exclusive(t.Context(), key(a), key(b))
				if !assert.NoError(t, err) {
					return
				}
				counts[a]++
				counts[b]++
				release()
			}
		})
	}
	wait.Wait()
	total := 0
	for _, n := range counts {
		total += n
	}
	assert.Equal(t, 2*workers*rounds, total)
}

func BenchmarkShared(b *testing.B) {
	table := New()
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		key := []byte("key")
		for pb.Next() {
			release, err := table.Shared(context.Background(), key)
			if err != nil {
				b.Error(err)
				return
			}
			release()
		}
	})
}

// If each request kept state for every request ahead of it, a long queue would have quadratic cost.
func TestLongQueueCostsNoMoreAllocations(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		table := New()
		key := []byte("hot")
		ended, end := context.WithCancel(t.Context())
		end()
		joinAndLeave := func() { _, _ = table.Exclusive(ended, key) }

		start(t.Context(), table, exclusive("hot"))
		behindOne := testing.AllocsPerRun(100, joinAndLeave)
		for range 1000 {
			start(t.Context(), table, exclusive("hot"))
		}
		assert.Equal(t, behindOne, testing.AllocsPerRun(100, joinAndLeave))
	})
}

// Random requests arrive, give up and release their latches. Keys may repeat within a request.
func TestRequestWaitsIfAndOnlyIfAnEarlierOneConflicts(t *testing.T) {
	type caller struct {
		*waiter
		keys      string // one letter per key
		exclusive bool
		giveUp    func()
	}
	virtualtime.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 1))
		letter := func() string { return string(rune('a' + random.IntN(4))) }
		table := New()
		var callers []caller
		for step := range 2000 {
			if i := random.IntN(12); i < len(callers) {
				if !callers[i].waits() {
					callers[i].release()
				}
				callers[i].giveUp()
				callers = slices.Delete(callers, i, i+1)
				synctest.Wait()
			} else {
				ctx, cancel := context.WithCancel(t.Context())
				x, y := letter(), letter()
				c := caller{keys: x + y, giveUp: cancel}
				acquire := shared(x, y)
				switch random.IntN(3) {
				case 0:
					acquire, c.exclusive = exclusive(x, y), true
				case 1:
					acquire, c.keys = sharedRange("b", "d"), "bc"
				}
				c.waiter = start(ctx, table, acquire)
				callers = append(callers, c)
			}

			for i, c := range callers {
				conflicts := func(other caller) bool {
					return (c.exclusive || other.exclusive) && strings.ContainsAny(c.keys, other.keys)
				}
				require.Equal(t, slices.ContainsFunc(callers[:i], conflicts), c.waits(), "step %d, request %d", step, i)
			}
		}
	})
}
