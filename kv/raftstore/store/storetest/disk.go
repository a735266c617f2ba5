// Disks on which the test chooses what a crash loses.

package storetest

import (
	"math/rand/v2"

	"tinykv/kv/engine/mem"
	"tinykv/kv/sim/simstore"
)

// Keep says what a crash leaves of unsynced writes.
type Keep uint8

const (
	// LoseUnsynced loses all of them, as in a power failure.
	LoseUnsynced Keep = iota
	// KeepAll loses none of them, as when only the process is killed.
	KeepAll
	// KeepSome keeps a random prefix of them, and may tear the last record.
	KeepSome
)

func (k Keep) String() string {
	return [...]string{"loses unsynced writes", "loses no writes", "may lose unsynced writes"}[k]
}

// Keeps are all values of Keep.
var Keeps = []Keep{LoseUnsynced, KeepAll, KeepSome}

// Disk is a disk in memory.
type Disk struct {
	*mem.Disk
	random *random
}

// NewDisk returns an empty disk. The seed decides what KeepSome keeps.
func NewDisk(seed uint64) *Disk {
	r := newRandom(seed, 0)
	return &Disk{Disk: mem.NewDisk(rand.New(r), mem.Options{}), random: r}
}

// Crash ends the process that uses the disk.
func (d *Disk) Crash(keep Keep) {
	d.keepAtCrash(keep)
	d.Disk.Crash()
}

// keepAtCrash decides what the next crash leaves. mem.Disk draws at random how much of the unsynced
// data survives, so keepAtCrash fixes the disk's random source.
func (d *Disk) keepAtCrash(keep Keep) {
	switch keep {
	case LoseUnsynced:
		d.random.mode = lowest
	case KeepAll:
		d.random.mode = highest
	case KeepSome:
		d.random.mode = seeded
	}
}

// Open opens an engine on the disk.
func (d *Disk) Open() (*simstore.Engine, error) { return simstore.OpenEngine(d.Disk) }

// random is a random source that a test can fix.
type random struct {
	*rand.PCG
	mode mode
}

// mode says which numbers a random returns.
type mode uint8

const (
	seeded  mode = iota // the generator decides
	lowest              // rand.IntN(n) returns 0
	highest             // rand.IntN(n) returns n-1
)

func newRandom(seed, stream uint64) *random { return &random{PCG: rand.NewPCG(seed, stream)} }

// Uint64 implements rand.Source.
func (r *random) Uint64() uint64 {
	switch r.mode {
	case lowest:
		return 1 << 32 // not 0, because rand.IntN may reject 0, and would then draw again for ever
	case highest:
		return 1<<64 - 1
	}
	return r.PCG.Uint64()
}
