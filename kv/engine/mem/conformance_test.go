// These tests run the enginetest suite, which checks the kv/engine contract, against the engine
// that uses a simulated disk.

package mem_test

import (
	"math/rand/v2"
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/engine/enginetest"
	"tinykv/kv/engine/mem"
)

var suite = enginetest.Suite{Open: openDisk}

// disks maps each directory the suite uses to its simulated disk.
var disks = map[string]*mem.Disk{}

// openDisk opens an engine on the disk for dir, creating the disk on first use.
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
