// Timeouts, backoffs and rate limits, in virtual time.

package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
)

// unreachableResolver is a Resolver that records its calls and never finds an address.
type unreachableResolver struct {
	mu    sync.Mutex
	times []time.Time
}

func (n *unreachableResolver) Address(context.Context, uint64) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.times = append(n.times, time.Now())
	return "", errors.New("unknown store")
}

func (n *unreachableResolver) attempts() []time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.times)
}

// Store 2 is unreachable and is sent a message every millisecond. Connection attempts must follow
// the backoff, and each failed attempt must be reported once.
func TestReconnectsAndReportsBackOff(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		resolver := &unreachableResolver{}
		in := &inbox{}
		in.changed = sync.NewCond(&in.mu)
		tr := New(Options{
			ClusterID: 7, StoreID: 1, Resolver: resolver, Network: new(Memory),
			MinBackoff: 20 * time.Millisecond, MaxBackoff: time.Second,
		}, in)
		for range 10_000 { // ten seconds
			tr.Send([]replica.Message{heartbeat(1, 2, 1)})
			time.Sleep(time.Millisecond)
		}
		synctest.Wait()
		s, attempts := tr.Stats(), resolver.attempts()
		assert.NoError(t, tr.Close())
		n := len(attempts)
		// The backoffs are 10-20, 20-40, ..., 320-640 ms, and then 0.5 to 1 s.
		assert.GreaterOrEqual(t, n, 14)
		assert.LessOrEqual(t, n, 25)
		for i := 1; i < n; i++ {
			longest := min(20*time.Millisecond<<(i-1), time.Second)
			got := attempts[i].Sub(attempts[i-1])
			assert.GreaterOrEqual(t, got, longest/2, "backoff %d", i)
			assert.LessOrEqual(t, got, longest+2*time.Millisecond, "backoff %d", i)
		}
		assert.Equal(t, n, in.losses(2))
		assert.Equal(t, uint64(10_000), s.Dropped.Unreachable+s.WaitingMessages)
		assert.Equal(t, uint64(n), s.Lost)
	})
}

func TestFullQueueIsReportedOncePerBackoff(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		cluster := newTestCluster(t, new(Memory))
		o := cluster.options(1)
		o.QueueMessages = 10
		o.MinBackoff = 50 * time.Millisecond
		o.MaxBackoff = time.Second
		one, two := cluster.startWith(o), cluster.start(2)
		unblock := two.block()
		for range 1000 { // one second
			one.sendOne(2, 1)
			time.Sleep(time.Millisecond)
		}
		synctest.Wait()

		// One report every 50 ms is about 20 per second.
		n := one.losses(2)
		assert.GreaterOrEqual(t, n, 18)
		assert.LessOrEqual(t, n, 20)
		unblock()
		one.close()
		two.close()
	})
}

func TestConnectTimeout(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		in := &inbox{}
		in.changed = sync.NewCond(&in.mu)
		tr := New(Options{
			ClusterID:      7,
			StoreID:        1,
			Resolver:       hangingResolver{},
			Network:        new(Memory),
			ConnectTimeout: 3 * time.Second,
		}, in)
		begin := time.Now()
		tr.Send([]replica.Message{heartbeat(1, 2, 1)})
		in.waitFor(t, "report", func() bool { return in.unreachable[2] > 0 })
		assert.Equal(t, 3*time.Second, time.Since(begin))
		assert.NoError(t, tr.Close())
	})
}

// hangingResolver is a Resolver that never responds.
type hangingResolver struct{}

func (hangingResolver) Address(ctx context.Context, _ uint64) (string, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

func TestSnapshotRateLimit(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		cluster := newTestCluster(t, new(Memory))
		o := cluster.options(1)
		o.SnapshotBytesPerSecond = 10 << 20
		one, two := cluster.startWith(o), cluster.start(2)
		two.onSnapshot(func(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
			return readAll(new(bytes.Buffer))(ctx, from, next)
		})
		begin := time.Now()
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				chunk := string(make([]byte, 2<<20+1<<19)) // 2.5 MiB, more than the burst
				assert.NoError(t, one.SendSnapshot(t.Context(), 2, chunksOf(chunk, chunk)))
			})
		}
		all.Wait()
		// Eight chunks total 20 MiB. The burst covers 1 MiB, and 19 MiB takes 1.9 s at 10 MiB/s.
		got, want := time.Since(begin), 1900*time.Millisecond
		assert.GreaterOrEqual(t, got, want)
		assert.LessOrEqual(t, got, want+10*time.Millisecond)
		one.close()
		two.close()
	})
}

func TestPeersAreLimited(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		cluster := newTestCluster(t, new(Memory))
		one := cluster.start(1)
		for to := range uint64(maxPeers + 10) {
			one.sendOne(to+2, 1) // the other store ids start at 2
		}
		assert.Equal(t, uint64(10), one.Stats().Dropped.TooMany)
		// Idle peers are removed after IdleTimeout, so there is room for another store and nothing
		// is dropped.
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		one.sendOne(100_000, 1)
		assert.Equal(t, uint64(10), one.Stats().Dropped.TooMany)
		one.close()
	})
}

// Under random faults, every message is counted once and messages arrive in order.
func TestEveryMessageIsCountedOnce(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) { runRandomTraffic(t, seed) })
		})
	}
}

func TestRefusedSnapshotsBackOff(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		cluster := newTestCluster(t, new(Memory))
		o := cluster.options(1)
		o.SnapshotMinBackoff = 200 * time.Millisecond
		o.SnapshotMaxBackoff = 10 * time.Second
		one, two := cluster.startWith(o), cluster.start(2)
		attempts := 0
		refuse := func(context.Context, uint64, func() (snapshot.Chunk, error)) error {
			attempts++
			return errors.New("no room")
		}
		two.onSnapshot(refuse)
		for begin := time.Now(); time.Since(begin) < time.Minute; {
			require.Error(t, one.SendSnapshot(t.Context(), 2, chunksOf("a")), "the snapshot was accepted")
			time.Sleep(10 * time.Millisecond)
		}
		// The backoff starts at 0.1 to 0.2 s and doubles until it reaches 5 to 10 s.
		assert.GreaterOrEqual(t, attempts, 11)
		assert.LessOrEqual(t, attempts, 20)

		// A successful snapshot resets the backoff, so the next failure causes only a short one.
		time.Sleep(o.SnapshotMaxBackoff)
		two.onSnapshot(readAll(new(bytes.Buffer)))
		require.NoError(t, one.SendSnapshot(t.Context(), 2, chunksOf("a")))
		two.onSnapshot(refuse)
		require.ErrorContains(t, one.SendSnapshot(t.Context(), 2, chunksOf("a")), "no room")
		two.onSnapshot(readAll(new(bytes.Buffer)))
		assert.ErrorIs(t, one.SendSnapshot(t.Context(), 2, chunksOf("a")), ErrSnapshotBackoff)
		time.Sleep(o.SnapshotMinBackoff)
		assert.NoError(t, one.SendSnapshot(t.Context(), 2, chunksOf("a")))
		one.close()
		two.close()
	})
}

func TestWarningsAreRateLimited(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		log := new(logBuffer)
		warnings := newRateLimitedLog(slog.New(slog.NewTextHandler(log, nil)))
		lines := func() int { return strings.Count(log.String(), "\n") }
		for range 150 { // two and a half minutes
			warnings.warn("refused", 3, errors.New("another cluster"))
			time.Sleep(time.Second)
		}
		assert.Equal(t, 3, lines()) // the same warning is logged once per minute

		// A warning with a different store, error or text is logged immediately.
		warnings.warn("refused", 4, errors.New("another cluster"))
		warnings.warn("refused", 3, errors.New("another version"))
		warnings.warn("superseded", 3, nil)
		assert.Equal(t, 6, lines())

		// Memory use stays bounded even with many distinct warnings.
		for i := range uint64(10 * maxWarnings) {
			warnings.warn("refused", i, nil)
		}
		assert.LessOrEqual(t, len(warnings.lastWarned), maxWarnings)
	})
}
