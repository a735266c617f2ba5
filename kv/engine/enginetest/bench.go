// Benchmarks for an engine in isolation.

package enginetest

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

const (
	benchValueBytes = 256
	benchKeys       = 100_000
)

// Benchmark measures writes, gets and scans. A name such as sync/16x1 means synced writes by 16
// concurrent writers, with 1 pair per batch. Benchmark also reports pairs/s and cpu-µs/op, the
// process's CPU time per pair. Keys are 16 bytes long and values 256.
//
//	go test ./kv/engine/pebble -run '^$' -bench . -benchtime 2s
func (suite Suite) Benchmark(b *testing.B) {
	for _, c := range []struct {
		name           string
		d              engine.Durability
		clients, batch int
	}{
		{"sync/1x1", engine.Synced, 1, 1},
		{"sync/16x1", engine.Synced, 16, 1},
		{"sync/100x1", engine.Synced, 100, 1},
		{"sync/1x128", engine.Synced, 1, 128},
		{"nosync/1x1", engine.Buffered, 1, 1},
		{"nosync/1x128", engine.Buffered, 1, 128},
	} {
		b.Run(c.name, func(b *testing.B) { suite.benchWrite(b, c.d, c.clients, c.batch) })
	}
	b.Run("get", func(b *testing.B) { suite.benchGet(b) })
	b.Run("scan", func(b *testing.B) { suite.benchScan(b) })
}

// benchWrite writes a total of b.N pairs from several goroutines, in batches of the given size.
func (suite Suite) benchWrite(b *testing.B, d engine.Durability, clients, batch int) {
	e := suite.benchOpen(b, 0)
	value := make([]byte, benchValueBytes)
	var next atomic.Int64 // the index of the first pair not yet claimed by a writer
	meter := startMeter(b)
	var running sync.WaitGroup
	for range clients {
		running.Go(func() {
			var batchOfPairs engine.Batch
			for {
				first := next.Add(int64(batch)) - int64(batch)
				if first >= int64(b.N) {
					return
				}
				batchOfPairs.Reset()
				for i := range int64(batch) {
					batchOfPairs.Put(engine.Default, benchKey(uint64(first+i)), value)
				}
				if err := e.Write(&batchOfPairs, d); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	meter.stop()
}

func (suite Suite) benchGet(b *testing.B) {
	e := suite.benchOpen(b, benchKeys)
	s, err := e.Snapshot()
	require.NoError(b, err)
	defer s.Close()
	meter := startMeter(b)
	const stride = 7919 // prime, so the gets visit all keys, in a different order from the writes
	for i := range b.N {
		key := benchKey(uint64(i*stride) % benchKeys)
		if _, err := s.Get(engine.Default, key); err != nil {
			b.Fatal(err)
		}
	}
	meter.stop()
}

// benchScan counts each pair as one operation.
func (suite Suite) benchScan(b *testing.B) {
	e := suite.benchOpen(b, benchKeys)
	s, err := e.Snapshot()
	require.NoError(b, err)
	defer s.Close()
	it, err := s.Iterator(engine.Default, engine.IterOptions{})
	require.NoError(b, err)
	defer it.Close()
	meter := startMeter(b)
	for range b.N {
		if it.Next() {
			continue
		}
		if !it.First() { // restart the scan after the last pair
			b.Fatal("no pairs")
		}
	}
	meter.stop()
}

// benchOpen opens an engine and fills it with the given number of keys, which must be a multiple
// of 1000.
func (suite Suite) benchOpen(b *testing.B, keys uint64) engine.Engine {
	e := suite.Begin(b, ReadsNewest).Engine
	value := make([]byte, benchValueBytes)
	for i := uint64(0); i < keys; {
		var batch engine.Batch
		for range 1000 {
			batch.Put(engine.Default, benchKey(i), value)
			i++
		}
		if err := e.Write(&batch, engine.Buffered); err != nil {
			b.Fatal(err)
		}
	}
	return e
}

// benchKey spreads consecutive numbers over the key space. The multiplier is 2^64 divided by the
// golden ratio, as in Fibonacci hashing.
func benchKey(i uint64) []byte { return fmt.Appendf(nil, "%016x", i*0x9E3779B97F4A7C15) }

// meter measures CPU time while b's timer is running.
type meter struct {
	b     *testing.B
	cpu   time.Duration
	start time.Time
}

func startMeter(b *testing.B) meter {
	runtime.GC()
	b.ResetTimer()
	return meter{b: b, cpu: cpuTime(), start: time.Now()}
}

func (m meter) stop() {
	m.b.StopTimer()
	n := float64(m.b.N)
	cpuMicros := float64((cpuTime() - m.cpu).Nanoseconds()) / 1e3
	m.b.ReportMetric(cpuMicros/n, "cpu-µs/op")
	m.b.ReportMetric(n/time.Since(m.start).Seconds(), "pairs/s")
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
