// Holds: faults that delay one kind of work on one store.

package sim

import (
	"slices"
	"time"
)

// What a hold delays on its store.
const (
	holdMessages = "messages" // holds one region's messages to the store
	holdStream   = "streams"  // holds one region's streams to the store
	holdInstall  = "installs"
	holdSync     = "syncs"   // holds the syncs of the data
	holdApply    = "applies" // in the background
	holdLookup   = "lookups" // holds the questions of stale peers to the scheduler
)

// hold delays something on a store until a time, also across restarts.
type hold struct {
	store, region uint64
	what          string
	until         time.Duration
}

func (c *Cluster) startHold(d *Decision) {
	c.cover(d.What + " held")
	c.holds = slices.DeleteFunc(c.holds, func(h hold) bool { return h.until <= c.now })
	c.holds = append(c.holds, hold{store: d.Store, region: d.Region, what: d.What, until: c.now + d.For})
}

// heldFor returns how much longer something is held on a store; 0 if it isn't.
func (p *process) heldFor(what string, regionID uint64) (d time.Duration) {
	for _, h := range p.c.holds {
		if h.store == p.id && h.region == regionID && h.what == what {
			d = max(d, h.until-p.c.now)
		}
	}
	return d
}

// postpone reports whether a job must wait. d is how much longer the job is held. A job that waits
// runs again after at most 10 ticks, because the end of the faults may end the hold early.
func (p *process) postpone(j job, d time.Duration) bool {
	if d > 0 {
		p.later(min(d, 10*tick), j)
	}
	return d > 0
}
