// Holds: faults that delay one kind of work on one store.

package sim

import (
	"slices"
	"time"

	"tinykv/kv/raftstore/replica"
)

// What a hold delays on its store.
const (
	holdMessages = "messages" // holds one region's messages to the store
	holdCommits  = "commits"  // holds one region's messages that tell the store to apply a split or a merge
	holdStream   = "streams"  // holds one region's snapshot streams to the store
	holdInstall  = "installs" // holds snapshot installations
	holdSync     = "syncs"    // holds data syncs
	holdApply    = "applies"  // holds the asynchronous application of entries
	holdLookup   = "lookups"  // holds the store's stale peer check, which queries the scheduler
)

// hold delays something on a store until a given time, even across restarts.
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

// heldFor returns how much longer a kind of work is held on this store, or 0 if it isn't held.
// regionID is noRegion, except for holdMessages, holdCommits and holdStream.
func (p *process) heldFor(what string, regionID uint64) (d time.Duration) {
	for _, h := range p.c.holds {
		if h.store == p.id && h.region == regionID && h.what == what {
			d = max(d, h.until-p.c.now)
		}
	}
	return d
}

// commitHeldFor returns how much longer a holdCommits hold delays m, or 0.
func (p *process) commitHeldFor(m *replica.Message) time.Duration {
	d := p.heldFor(holdCommits, m.RegionID)
	if d == 0 {
		return 0
	}
	r := p.replica(m.RegionID)
	commit := max(m.Raft.Commit, m.Split.Index)
	committed := r.history().At(min(commit, r.history().Last().Entry.Index))
	if committed == nil || committed.Epoch.Version <= r.record.Region.Epoch.Version {
		return 0
	}
	return d
}

// postpone reschedules a held job and returns true. d is how much longer the job is held; if it is
// 0, postpone returns false. The job runs again within 10 ticks, because the hold may be lifted
// early when the faults end.
func (p *process) postpone(j job, d time.Duration) bool {
	if d > 0 {
		p.later(min(d, 10*tick), j)
	}
	return d > 0
}
