// The pebble engine against the contract of kv/engine.

package pebble_test

import (
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/engine/enginetest"
	"tinykv/kv/engine/pebble"
)

// fresh creates stores in memory, because the cases wait for thousands of syncs.
func fresh(t testing.TB) enginetest.Open { return in(enginetest.MemoryDir(t)) }

// freshOnDisk creates stores on disk.
func freshOnDisk(t testing.TB) enginetest.Open { return in(t.TempDir()) }

func in(dir string) enginetest.Open {
	return func() (engine.Engine, error) { return pebble.Open(dir, pebble.Options{}) }
}

func TestConformance(t *testing.T) { enginetest.Run(t, fresh) }

// With the options of a replica the contract is the same: a synced write flushes the memory table,
// and a read drains the write buffer.
func TestConformanceUnlogged(t *testing.T) {
	enginetest.Run(t, func(t testing.TB) enginetest.Open {
		dir := enginetest.MemoryDir(t)
		return func() (engine.Engine, error) {
			return pebble.Open(dir, pebble.Options{Unlogged: true, WriteBuffer: true, SeparateValues: true})
		}
	})
}

func FuzzEngine(f *testing.F) { enginetest.Fuzz(f, "./kv/engine/pebble", fresh) }

func BenchmarkEngine(b *testing.B) { enginetest.Benchmark(b, freshOnDisk) }

// TestConformanceOnDisk runs the most write-heavy cases on a real disk.
func TestConformanceOnDisk(t *testing.T) {
	for _, name := range []string{"old_snapshot_survives_a_flood", "many_writers", "reopen_much"} {
		t.Run(name, func(t *testing.T) { enginetest.Lookup(name).Run(t, freshOnDisk) })
	}
}
