// These tests run the enginetest suite, which checks the kv/engine contract, against badger.

package badger_test

import (
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/engine/badger"
	"tinykv/kv/engine/enginetest"
)

// onDisk returns the suite for engines with these options.
func onDisk(opts badger.Options) enginetest.Suite {
	open := func(_ testing.TB, dir string) (engine.Engine, error) { return badger.Open(dir, opts) }
	return enginetest.Suite{Open: open}
}

// inMemory is like onDisk but asks for an in-memory directory, where syncs take no time.
func inMemory(opts badger.Options) enginetest.Suite {
	suite := onDisk(opts)
	suite.InMemory = true
	return suite
}

func TestConformance(t *testing.T) { inMemory(badger.Options{NoCompaction: true}).Run(t) }

// With the options a server uses, badger compacts during the test cases.
func TestConformanceOnDisk(t *testing.T) { onDisk(badger.Options{}).RunHeavy(t) }

func FuzzEngine(f *testing.F) { inMemory(badger.Options{NoCompaction: true}).Fuzz(f) }

func BenchmarkEngine(b *testing.B) { onDisk(badger.Options{}).Benchmark(b) }
