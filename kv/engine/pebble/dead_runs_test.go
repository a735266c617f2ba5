package pebble

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

// queueStore has a queue in its raw column family.
type queueStore struct{ hotStore }

func queueKey(i int) []byte { return fmt.Appendf(nil, "queue%08d", i) }

// write applies a batch. Like a replica, it also updates a meta key, so that each flushed table
// spans several column families.
func (s queueStore) write(b *engine.Batch) {
	b.Put(engine.Meta, []byte("applied"), nil)
	require.NoError(s.t, s.Write(b, engine.Buffered))
}

// each applies change to the keys from first to before end, in batches.
func (s queueStore) each(first, end int, change func(b *engine.Batch, key []byte)) {
	for first < end {
		var b engine.Batch
		for ; first < end && b.Len() < 500; first++ {
			change(&b, queueKey(first))
		}
		s.write(&b)
	}
}

func enqueue(b *engine.Batch, key []byte) { b.Put(engine.Raw, key, []byte("value")) }
func dequeue(b *engine.Batch, key []byte) { b.Delete(engine.Raw, key) }

// addOtherData writes 8 MiB to the lowest level, just before the queue.
func (s queueStore) addOtherData() {
	random := rand.NewChaCha8([32]byte{})
	s.each(0, 8<<20/200, func(b *engine.Batch, key []byte) {
		value := make([]byte, 200)
		_, _ = random.Read(value)
		b.Put(engine.Raw, append([]byte("other"), key...), value)
	})
	s.compactAll()
}

func (s queueStore) compactAll() {
	require.NoError(s.t, s.db.Compact(s.t.Context(), []byte{0}, []byte{0xff}, false))
}

// read makes one move in the queue's range, waits for any work that it starts, and returns the
// number of steps that it wasted.
func (s queueStore) read(move func(engine.Iterator) bool) int64 {
	snap, err := s.Snapshot()
	require.NoError(s.t, err)
	it, err := snap.Iterator(engine.Raw, engine.IterOptions{Lower: []byte("queue"), Upper: []byte("r")})
	require.NoError(s.t, err)
	move(it)
	steps, _ := wastedSteps(it.(*iterator).iter)
	require.NoError(s.t, it.Close())
	require.NoError(s.t, snap.Close())
	if s.dead.flushing.Load() || s.runs.compacting.Load() {
		require.Eventually(s.t, func() bool {
			return !s.dead.flushing.Load() && !s.runs.compacting.Load() && s.db.Metrics().Compact.NumInProgress == 0
		}, time.Minute, time.Millisecond)
	}
	return steps
}

func TestReadsStopSteppingOverALongRunOfDeletedKeys(t *testing.T) {
	const n, reads = 20_000, 500
	seek := func(it engine.Iterator) bool { return it.SeekGE(queueKey(0)) }
	for _, test := range []struct {
		name   string
		remove func(queueStore)
		move   func(engine.Iterator) bool
	}{
		{"first", func(s queueStore) { s.each(0, n, dequeue) }, engine.Iterator.First},
		{"last", func(s queueStore) { s.each(n, 2*n, dequeue) }, engine.Iterator.Last},
		{"seek", func(s queueStore) { s.each(0, n, dequeue) }, seek},
		{"empty", func(s queueStore) { s.each(0, 2*n, dequeue) }, engine.Iterator.First},
		{"flushed", func(s queueStore) {
			s.compactAll()
			s.each(0, n, dequeue)
			require.NoError(s.t, s.db.Flush())
		}, engine.Iterator.First},
		{"range delete", func(s queueStore) {
			var b engine.Batch
			b.DeleteRange(engine.Raw, queueKey(0), queueKey(n))
			s.write(&b)
		}, engine.Iterator.First},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := queueStore{newHotStore(t)}
			s.addOtherData()
			s.each(0, 2*n, enqueue)
			test.remove(s)
			var steps int64
			for range reads {
				steps += s.read(test.move)
			}
			t.Logf("%d steps", steps)
			assert.Less(t, steps, int64(2*flushSteps))
		})
	}
}

// Each flushed table also spans the other data, so a compaction rewrites all of it.
func TestCostlyCompactionIsNotRepeatedSoon(t *testing.T) {
	const n = 20_000
	s := queueStore{newHotStore(t)}
	s.addOtherData()
	before := s.compactedBytes()
	for range 3 {
		s.each(0, n+1, enqueue)
		s.each(0, n, dequeue)
		for range flushSteps/n + 1 {
			s.read(engine.Iterator.First)
		}
	}
	assert.InDelta(t, 10<<20, s.compactedBytes()-before, 2<<20, "the other data is rewritten once")
}
