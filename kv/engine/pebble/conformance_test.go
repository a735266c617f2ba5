// These tests run the enginetest suite, which checks the kv/engine contract, against pebble.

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

// inMemory is like onDisk but asks for an in-memory directory, where syncs take no time.
func inMemory(opts pebble.Options) enginetest.Suite {
	suite := onDisk(opts)
	suite.InMemory = true
	return suite
}

func TestConformance(t *testing.T) { inMemory(pebble.Options{}).Run(t) }

// A store in a cluster keeps its data with a write buffer and no write-ahead log. The contract must
// still hold, because a synced write flushes the memtable and a read drains the write buffer.
func TestConformanceUnlogged(t *testing.T) {
	inMemory(pebble.Options{Unlogged: true, WriteBuffer: true, SeparateValues: true}).Run(t)
}

func TestConformanceOnDisk(t *testing.T) { onDisk(pebble.Options{}).RunHeavy(t) }

func FuzzEngine(f *testing.F) { inMemory(pebble.Options{}).Fuzz(f) }

func BenchmarkEngine(b *testing.B) { onDisk(pebble.Options{}).Benchmark(b) }
