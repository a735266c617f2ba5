// Clients that write and read during faults. Each response is checked against the stores'
// guarantees.

package interop_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/tikv/client-go/v2/rawkv"
)

// undetermined is the prefix of the error a store returns for a write that may or may not take
// effect because the leader lost leadership.
const undetermined = "undetermined: "

// counter is a key shared by several writers. Each writer counts up independently and writes the
// value "WRITER NUMBER", such as "2 17".
type counter struct {
	key     []byte
	writers [writersPerKey]progress
}

// progress holds the last number a writer sent and the last one that was acknowledged.
type progress struct{ begun, acknowledged atomic.Int64 }

// load is a set of writers and readers of a few keys. They share one client.
type load struct {
	client   *rawkv.Client
	counters []*counter
	stop     atomic.Bool
	pause    sync.RWMutex // while a test holds it, no write is in progress
	wait     sync.WaitGroup
	unknown  atomic.Int64 // writes with an undetermined outcome
	reads    atomic.Int64

	mu    sync.Mutex // guards wrong
	wrong []string   // violations
}

const (
	loadKeys      = 4
	writersPerKey = 3
	loadReaders   = 8
	readInterval  = time.Millisecond // leaves CPU time for the writers
	// requestTimeout bounds one request, including the client's own retries.
	requestTimeout = 2 * recovery
)

// startLoad starts the load, which runs until the test ends or finish is called.
func startLoad(t *testing.T, client *rawkv.Client) *load {
	l := &load{client: client}
	for i := range loadKeys {
		l.counters = append(l.counters, &counter{key: fmt.Appendf(nil, "counter-%d", i)})
	}
	for _, c := range l.counters {
		for writer := range c.writers {
			l.wait.Go(func() { l.write(c, writer) })
		}
	}
	for seed := range loadReaders {
		l.wait.Go(func() { l.read(rand.New(rand.NewPCG(uint64(seed), 1))) })
	}
	t.Cleanup(func() { l.finish(t) })
	return l
}

// finish stops the load and reads every key once more.
func (l *load) finish(t *testing.T) {
	t.Helper()
	l.stop.Store(true)
	l.wait.Wait()
	for _, c := range l.counters {
		l.check(c)
	}
	l.report(t)
}

// fail records a violation and stops the load.
func (l *load) fail(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stop.Store(true)
	l.wrong = append(l.wrong, fmt.Sprintf(format, args...))
}

// report fails the test if there have been violations since the last report.
func (l *load) report(t *testing.T) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, text := range l.wrong {
		t.Error(text)
	}
	l.wrong = nil
}

// write is one writer's loop: it writes the numbers 1, 2, ... until the load stops. The only error
// the client may return is an undetermined outcome.
func (l *load) write(c *counter, writer int) {
	p := &c.writers[writer]
	for n := int64(1); !l.stop.Load(); n++ {
		l.pause.RLock()
		p.begun.Store(n)
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		err := l.client.Put(ctx, c.key, fmt.Append(nil, writer, " ", n))
		cancel()
		l.pause.RUnlock()
		switch {
		case err == nil:
			p.acknowledged.Store(n)
		case strings.Contains(err.Error(), undetermined):
			l.unknown.Add(1)
		default:
			l.fail("put %d to %s: %v", n, c.key, err)
		}
	}
}

func (l *load) read(random *rand.Rand) {
	for !l.stop.Load() {
		l.check(l.counters[random.IntN(len(l.counters))])
		l.reads.Add(1)
		time.Sleep(readInterval)
	}
}

// check reads a key. The value identifies its writer and must not be older than that writer's last
// acknowledged write. It may be older than other writers' acknowledged writes: the client retries a
// write that got no response, and the duplicate can overwrite another writer's newer value.
func (l *load) check(c *counter) {
	var least [writersPerKey]int64 // each writer's last acknowledged number before the read
	for writer := range c.writers {
		least[writer] = c.writers[writer].acknowledged.Load()
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	value, err := l.client.Get(ctx, c.key)
	cancel()
	if err != nil {
		l.fail("get %s: %v", c.key, err)
		return
	}
	if value == nil {
		if slices.Max(least[:]) > 0 {
			l.fail("%s has no value, but a write was acknowledged", c.key)
		}
		return
	}
	var writer int
	var n int64
	if _, err := fmt.Sscan(string(value), &writer, &n); err != nil {
		l.fail("%s is %q: %v", c.key, value, err)
		return
	}
	most := c.writers[writer].begun.Load() // the writer hasn't sent a higher number
	if n < least[writer] || n > most {
		l.fail("%s is %q; of this writer %d was acknowledged before the read, and %d sent by its end",
			c.key, value, least[writer], most)
	}
}

// awaitProgress waits until each writer has had more writes acknowledged and returns how long that
// took.
func (l *load) awaitProgress(t *testing.T, timeout time.Duration) time.Duration {
	t.Helper()
	const more = 20
	begun := time.Now()
	wanted := map[*progress]int64{}
	for _, c := range l.counters {
		for i := range c.writers {
			wanted[&c.writers[i]] = c.writers[i].acknowledged.Load() + more
		}
	}
	for p, n := range wanted {
		for p.acknowledged.Load() < n {
			require.LessOrEqual(t, time.Since(begun), timeout, "a writer makes no progress")
			if l.stop.Load() {
				l.report(t)
				t.FailNow()
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
	return time.Since(begun)
}

// written returns the sum of the writers' last acknowledged numbers.
func (l *load) written() (n int64) {
	for _, c := range l.counters {
		for i := range c.writers {
			n += c.writers[i].acknowledged.Load()
		}
	}
	return n
}
