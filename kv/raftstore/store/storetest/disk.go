// Disks that let the test choose what is lost in a crash.

package storetest

import (
	"math/rand/v2"

	"tinykv/kv/engine/mem"
	"tinykv/kv/sim/simstore"
)

// Keep specifies which unsynced writes survive a crash.
type Keep uint8

const (
	// LoseUnsynced loses all of them, as in a power failure.
	LoseUnsynced Keep = iota
	// KeepAll loses none of them, as when only the process is killed.
	KeepAll
	// KeepSome keeps a random prefix of them and may tear the last record.
	KeepSome
)

func (k Keep) String() string {
	return [...]string{"loses unsynced writes", "loses no writes", "may lose unsynced writes"}[k]
}

// Keeps lists all Keep values.
var Keeps = []Keep{LoseUnsynced, KeepAll, KeepSome}

// Disk is an in-memory disk.
type Disk struct {
	*mem.Disk
	random *random
}

// NewDisk returns an empty disk. The seed determines what KeepSome keeps.
func NewDisk(seed uint64) *Disk {
	r := newRandom(seed, 0)
	return &Disk{Disk: mem.NewDisk(rand.New(r), mem.Options{}), random: r}
}

// Crash kills the process that is using the disk.
func (d *Disk) Crash(keep Keep) {
	d.keepAtCrash(keep)
	d.Disk.Crash()
}

// keepAtCrash sets what survives the next crash. mem.Disk chooses at random how much unsynced data
// survives, so keepAtCrash pins the disk's random source.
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

// random is a random source whose output a test can pin.
type random struct {
	*rand.PCG
	mode mode
}

// mode selects which numbers a random source returns.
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
		return 1 << 32 // not 0, because rand.IntN may reject 0 and would then retry forever
	case highest:
		return 1<<64 - 1
	}
	return r.PCG.Uint64()
}
