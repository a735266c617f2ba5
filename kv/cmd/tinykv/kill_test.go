// After kill -9 at any moment, every acknowledged write survives and no write is partly applied.
//
// Each writer has its own keys: three "latest" keys and 16 slots. It numbers its writes. Write n is
// a single batch that puts n into all the latest keys and into slot n%16. After a restart, the
// writer reads n from one of the latest keys. Each check on the left then verifies the property on
// the right:
//
//	the latest keys are equal                     batches are atomic
//	n >= the last acknowledged write              no acknowledged write is lost
//	n <= the last write that was sent             nothing else was written
//	the slots hold the last 16 numbers up to n    no earlier write is lost, repeated or reordered
//
//	go test ./kv/cmd/tinykv -run '^TestKilled' -kills 300 -seed 7

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/engine/open"
)

var (
	kills = flag.Int("kills", 3, "number of kills of TestKilled, for each engine and for a cluster")
	seed  = flag.Uint64("seed", 1, "seed of the moments, values and victims")
)

const (
	numWriters = 4
	numLatest  = 3
	numSlots   = 16
)

// A standalone store is killed repeatedly, with each engine. Most kills happen during writes.
func TestKilledStoreKeepsAcknowledgedWrites(t *testing.T) {
	for _, engine := range open.Names {
		t.Run(engine, func(t *testing.T) {
			t.Parallel() // it mostly waits for the disk
			dir := filepath.Join(t.TempDir(), "data")
			writers := newWriters()
			random := rand.New(rand.NewPCG(*seed, uint64(len(engine))))
			for range *kills {
				if random.IntN(8) == 0 { // kill the store during startup, which takes about 100 ms
					p := run(t, program, serveArgs(dir, engine)...)
					time.Sleep(time.Duration(random.Int64N(int64(100 * time.Millisecond))))
					p.Kill()
					continue
				}
				p, scheduler := serveStandalone(t, program, dir, engine)
				writers.verify(t, scheduler)
				writers.writeUntil(t, scheduler, random.IntN(40), p.Kill)
			}
			_, scheduler := serveStandalone(t, program, dir, engine)
			writers.verify(t, scheduler)
			writers.assertEnough(t)
		})
	}
}

// Each round kills the leader, a random store, or all stores while writes are in flight.
func TestKilledClusterKeepsAcknowledgedWrites(t *testing.T) {
	t.Parallel() // it mostly waits for the disk
	c := newCluster(t)
	writers := newWriters()
	random := rand.New(rand.NewPCG(*seed, 99))
	for range *kills {
		victims := c.Stores()
		switch random.IntN(3) {
		case 0:
			victims = []uint64{leader(t, c)}
		case 1:
			victims = []uint64{1 + random.Uint64N(3)}
		}
		writers.writeUntil(t, c.SchedulerAddr(), 20+random.IntN(40), func() {
			for _, id := range victims {
				assert.NoError(t, c.Kill(id))
			}
			for _, id := range victims {
				assert.NoError(t, c.Restart(step(t), id))
			}
		})
		writers.verify(t, c.SchedulerAddr())
	}
	writers.assertEnough(t)
}

type writers []*writer

func newWriters() (all writers) {
	for i := range numWriters {
		all = append(all, &writer{name: fmt.Sprint("writer", i), seed: *seed + uint64(i)})
	}
	return all
}

// writeUntil runs all writers until the given number of writes have been acknowledged. It then
// calls kill while they are still writing, and stops them.
func (all writers) writeUntil(t *testing.T, scheduler string, writes int, kill func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(step(t))
	acknowledged := make(chan struct{}, 1024)
	ended := make(chan struct{})
	var running sync.WaitGroup
	for _, w := range all {
		kv := connect(t, scheduler)
		running.Go(func() { assert.NoError(t, w.write(ctx, kv, acknowledged), w.name) })
	}
	go func() {
		running.Wait()
		close(ended)
	}()
	for range writes {
		select {
		case <-acknowledged:
		case <-ended:
		}
	}
	kill()
	cancel()
	<-ended
}

func (all writers) verify(t *testing.T, scheduler string) {
	t.Helper()
	kv := connect(t, scheduler)
	for _, w := range all {
		w.verify(t, kv)
	}
}

func (all writers) assertEnough(t *testing.T) {
	t.Helper()
	written := 0
	for _, w := range all {
		written += w.acknowledged
	}
	t.Logf("%d kills, %d writes kept", *kills, written)
	assert.GreaterOrEqual(t, written, *kills, "the kills came too early to test anything")
}

// writer writes to its own set of keys.
type writer struct {
	name         string
	seed         uint64
	acknowledged int // number of the last acknowledged write
	sent         int // number of the last write sent
}

// write keeps writing until ctx is done or a write's outcome is unknown. On a busy machine, that
// can happen before the kill.
func (w *writer) write(ctx context.Context, kv client.Raw, acknowledged chan<- struct{}) error {
	for ctx.Err() == nil {
		w.sent++
		err := kv.BatchPut(ctx, w.batch(w.sent))
		switch {
		case err == nil:
			w.acknowledged = w.sent
			select {
			case acknowledged <- struct{}{}:
			default:
			}
		case ctx.Err() != nil || errors.Is(err, client.ErrUndetermined):
			return nil
		default:
			return fmt.Errorf("write %d: %w", w.sent, err)
		}
	}
	return nil
}

func (w *writer) batch(n int) []client.Pair {
	pairs := []client.Pair{{Key: w.slot(n), Value: w.value(n)}}
	for i := range numLatest {
		pairs = append(pairs, client.Pair{Key: w.latest(i), Value: w.value(n)})
	}
	return pairs
}

// value returns the value for write n: the number followed by up to 3 KiB of random bytes.
func (w *writer) value(n int) []byte {
	random := rand.New(rand.NewPCG(w.seed, uint64(n)))
	return append(fmt.Appendf(nil, "%d:", n), randomBytes(random, random.IntN(3<<10))...)
}

func randomBytes(random *rand.Rand, size int) []byte {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(random.Uint32())
	}
	return b
}

func (w *writer) latest(i int) []byte { return fmt.Appendf(nil, "%s/latest/%d", w.name, i) }
func (w *writer) slot(n int) []byte   { return fmt.Appendf(nil, "%s/slot/%02d", w.name, n%numSlots) }

// verify checks the writer's keys against the state that its last write should have left.
func (w *writer) verify(t *testing.T, kv client.Raw) {
	t.Helper()
	// "0" is the byte after "/", so the range covers all of this writer's keys.
	ownKeys := client.ScanOptions{Start: []byte(w.name + "/"), End: []byte(w.name + "0")}
	pairs, err := kv.Scan(step(t), ownKeys, 1000)
	require.NoError(t, err)
	n := 0 // the number of the last write that took effect
	if len(pairs) > 0 {
		// The latest keys sort before the slots.
		_, err := fmt.Sscanf(string(pairs[0].Value), "%d:", &n)
		require.NoError(t, err)
	}
	require.GreaterOrEqual(t, n, w.acknowledged, "%s: an acknowledged write is lost", w.name)
	require.LessOrEqual(t, n, w.sent, "%s: a write is there that was never sent", w.name)
	require.Equal(t, w.expected(n), pairs, "%s after write %d", w.name, n)
	w.acknowledged, w.sent = n, n // the writer continues after write n
}

// expected returns all of this writer's pairs after write n, in key order.
func (w *writer) expected(n int) (pairs []client.Pair) {
	if n == 0 {
		return nil
	}
	for i := range numLatest {
		pairs = append(pairs, client.Pair{Key: w.latest(i), Value: w.value(n)})
	}
	for slot := range numSlots {
		writesAgo := (n - slot + numSlots) % numSlots // since the last write to this slot
		if last := n - writesAgo; last > 0 {
			pairs = append(pairs, client.Pair{Key: w.slot(last), Value: w.value(last)})
		}
	}
	return pairs
}
