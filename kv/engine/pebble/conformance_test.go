// These tests run the suite of package enginetest, which checks the contract of kv/engine, on
// pebble.

package pebble_test

import (
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/engine/enginetest"
	"tinykv/kv/engine/pebble"
)

// onDisk returns the suite for engines with these options.
func onDisk(opts pebble.Options) enginetest.Suite {
	open := func(_ testing.TB, dir string) (engine.Engine, error) { return pebble.Open(dir, opts) }
	return enginetest.Suite{Open: open}
}

// inMemory is like onDisk, but asks for a directory in memory, where syncs take no time.
func inMemory(opts pebble.Options) enginetest.Suite {
	suite := onDisk(opts)
	suite.InMemory = true
	return suite
}

func TestConformance(t *testing.T) { inMemory(pebble.Options{}).Run(t) }

// A store of a cluster keeps its data without a write-ahead log, and with a write buffer. The
// contract must still hold, because a synced write flushes the memtable, and a read drains the
// write buffer.
func TestConformanceUnlogged(t *testing.T) {
	inMemory(pebble.Options{Unlogged: true, WriteBuffer: true, SeparateValues: true}).Run(t)
}

func TestConformanceOnDisk(t *testing.T) { onDisk(pebble.Options{}).RunHeavy(t) }

func FuzzEngine(f *testing.F) { inMemory(pebble.Options{}).Fuzz(f) }

func BenchmarkEngine(b *testing.B) { onDisk(pebble.Options{}).Benchmark(b) }
