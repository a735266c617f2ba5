// A store's disks. mem.Disk decides what is lost in a crash; this file decides how long writes
// take.

package sim

import (
	"errors"
	"math/rand/v2"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
)

// errSync is the error returned by a failed sync.
var errSync = errors.New("sim: sync failed")

// disk is one of a store's two disks.
type disk struct {
	c            *Cluster
	mem          *mem.Disk
	place        uint64 // unique to this disk, so that each disk gets different numbers from Cluster.draw
	writes       uint64
	slow         bool
	slowBuffered bool // unsynced writes also take time; chosen each time the store starts
}

// newDisk returns an empty disk for a store. name is "log" or "data".
func newDisk(c *Cluster, storeID uint64, name string) disk {
	place := 2 * storeID
	if name == "log" {
		place++
	}
	seed := uint64(c.draw(drawDisk, place))
	var source rand.Source = rand.NewPCG(seed, place)
	if name == "data" && c.opts.Bias == BiasOneStore {
		// A crash usually loses all unsynced data, as with an engine that has no log of its own.
		source = oftenLowest{source}
	}
	return disk{c: c, place: place, mem: mem.NewDisk(rand.New(source), mem.Options{})}
}

// setState makes the disk "healthy", "slow" or "full", or makes its next sync fail ("failing").
func (d *disk) setState(how string) {
	switch how {
	case "slow":
		d.slow = true
	case "full": // room for only 100 more bytes
		d.mem.SetOptions(mem.Options{Capacity: d.mem.Stats().BytesUsed + 100})
	case "failing":
		d.mem.FailSync(errSync)
	default:
		d.slow = false
		d.mem.SetOptions(mem.Options{})
		d.mem.FailSync(nil)
	}
}

// latency returns how long the next write takes. A sync is usually faster than a message, and an
// unsynced write takes no time. On a slow disk, both take up to a tick, and occasionally seconds.
func (d *disk) latency(how engine.Durability) time.Duration {
	d.writes++
	chance := d.c.draw(drawSync, d.place, d.writes)
	rest := chance.skip(16)
	switch {
	case d.slow && chance.oneIn(50):
		return rest.upTo(30 * tick)
	case d.slow:
		return rest.upTo(tick)
	case how == engine.Buffered && d.slowBuffered:
		return rest.upTo(tick / 4)
	case how == engine.Buffered:
		return 0
	case d.c.faults && chance.oneIn(200):
		return rest.upTo(5 * tick)
	}
	return 50*time.Microsecond + rest.upTo(2*time.Millisecond)
}
