// These tests run the suite of package enginetest, which checks the contract of kv/engine, on the
// engine with the simulated disk.

package mem_test

import (
	"math/rand/v2"
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/engine/enginetest"
	"tinykv/kv/engine/mem"
)

var suite = enginetest.Suite{Open: openDisk}

// disks has the simulated disk that stands for each directory of the suite.
var disks = map[string]*mem.Disk{}

// openDisk opens an engine on the disk for dir. It creates that disk at the first call.
func openDisk(t testing.TB, dir string) (engine.Engine, error) {
	if disks[dir] == nil {
		disks[dir] = mem.NewDisk(rand.New(rand.NewPCG(1, 1)), mem.Options{})
		t.Cleanup(func() { delete(disks, dir) })
	}
	return mem.Open(disks[dir])
}

func TestConformance(t *testing.T) { suite.Run(t) }

func FuzzEngine(f *testing.F) { suite.Fuzz(f) }

func BenchmarkEngine(b *testing.B) { suite.Benchmark(b) }
