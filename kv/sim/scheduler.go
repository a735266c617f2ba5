// The simulated scheduler: the real cluster view and the real balancer, fed by leader reports that
// may be delayed or lost. Clients ask it for a key's region, and stores ask it whether a peer is
// still a member.
//
// A run is too short for the balancer's intervals, so the balancer's clock advances one second per
// tick. Timestamps use the run's virtual time unchanged.

package sim

import (
	"errors"
	"fmt"
	"math"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/tso"
)

// scheduler is the scheduler of a run. It is always up, but its leader may change.
type scheduler struct {
	*cluster.Cluster
	c       *Cluster
	lastID  uint64 // the last region or peer id
	reports uint64 // counts region reports, for draw

	balancer *balance.Balancer
	patrols  bool // the balancer plans moves and merges on its own (move.go)

	oracle      *tso.Oracle
	clock       tso.Clock
	savedBound  int64         // the saved timestamp bound
	clockOffset time.Duration // the clock error on the scheduler's machine
}

// firstNewID is greater than the ids of the initial regions and peers. Only a measurement may have
// more regions than that allows, and it never creates regions or peers.
const firstNewID = 100_000

const (
	reportTicks = 10 // between reports from a store, or from a leader whose region hasn't changed
	staleTicks  = 3  // between rounds of a store's stale peer check
)

func newScheduler(c *Cluster) scheduler {
	o := &c.opts
	meta := cluster.Meta{ClusterID: clusterID, Bootstrapped: true}
	for id := range uint64(o.Stores + o.ExtraStores) {
		meta.Stores = append(meta.Stores, cluster.Store{ID: id + 1, Address: fmt.Sprintf("store%d:20160", id+1)})
	}
	view, err := cluster.New(meta, c.initialRegions())
	if err != nil {
		panic(err)
	}
	replicas := (o.Stores - 1) | 1 // the largest odd number up to Stores
	options := balance.Options{Replicas: replicas, DownAfter: time.Minute, SplitMergeInterval: time.Minute}
	balancerMerges := o.Bias == BiasAll || o.Bias == BiasOneStore
	if o.MaxRegions > o.Regions && balancerMerges {
		options.MaxMergeMiB = 2 * keyMiB
	}
	return scheduler{
		Cluster:  view,
		c:        c,
		lastID:   firstNewID,
		oracle:   tso.New(0, tso.Options{}),
		balancer: balance.New(options, began),
		patrols:  true,
	}
}

// keyMiB is the size that leaders report for each key in a region. It is far larger than the real
// size because the balancer ignores small differences.
const keyMiB = 64

// balancerMillis returns the time on the balancer's clock.
func (s *scheduler) balancerMillis() int64 {
	return began + (s.c.now * (time.Second / tick)).Milliseconds()
}

// began is the start time of a run, in milliseconds since 1970.
const began = 1_000_000_000_000

// millis returns the time on a client's clock.
func (s *scheduler) millis() int64 { return began + s.c.now.Milliseconds() }

// timestamp allocates a timestamp.
func (s *scheduler) timestamp() (ts uint64) {
	now := s.clock.Now(s.millis()+s.clockOffset.Milliseconds(), s.c.now.Milliseconds())
	const requestID, count = 0, 1
	effects := s.oracle.Request(now, requestID, count)

	// The oracle may first ask to save a new bound. That takes no time here.
	for len(effects) > 0 {
		var following []tso.Effect
		for _, e := range effects {
			switch e := e.(type) {
			case tso.Grant:
				ts = e.Last.Uint64()
			case tso.Persist:
				s.savedBound = e.UpTo
				following = s.oracle.Persisted(now)
			}
		}
		effects = following
	}
	if ts == 0 {
		s.c.fail("liveness", "the scheduler grants no timestamp")
	}
	return ts
}

// changeLeader makes another scheduler, with a different clock, the leader.
func (s *scheduler) changeLeader(chance randomBits) {
	s.c.cover("scheduler changes")
	s.oracle = tso.New(s.savedBound, tso.Options{})
	s.clock = tso.Clock{}
	s.clock.Advance(s.savedBound, s.c.now.Milliseconds())
	s.clockOffset = chance.upTo(20*tick) - 10*tick // up to 10 ticks ahead or behind
}

// newIDs returns the first of n new ids.
func (s *scheduler) newIDs(n int) uint64 {
	s.lastID += uint64(n)
	return s.lastID + 1 - uint64(n)
}

// report sends the reports from all stores and leaders and schedules the next round. During the
// fault phase, the scheduler's leader sometimes changes first.
func (c *Cluster) report() {
	s := &c.scheduler
	round := uint64(c.now / (reportTicks * tick))
	if chance := c.draw(drawScheduler, round); c.faults && chance.oneIn(8) {
		s.changeLeader(chance.skip(8))
	}
	for _, p := range c.processes {
		if !p.Running() || p.paused() {
			continue
		}
		stats := cluster.StoreStats{StoreID: p.id, Capacity: 1 << 40, Available: 1 << 39}
		_ = s.StoreHeartbeat(stats, s.balancerMillis())
		for _, r := range p.replicas {
			r.report()
		}
	}
	c.at(c.now+reportTicks*tick, event{kind: evReports})
}

// report sends a region's report if the peer on this store is responsible for reporting.
func (r *replicaState) report() {
	c := r.p.c
	v := r.published()
	if v == nil || !v.ShouldReport() {
		return
	}
	c.scheduler.reports++
	if delay, lost := c.network.clientLink(drawReport, c.scheduler.reports); !lost {
		info := cluster.RegionInfo{
			Region:          v.Region,
			Leader:          v.Leader,
			Term:            v.Term,
			Learners:        v.Learners,
			Pending:         v.Pending,
			Down:            v.Down,
			ApproximateSize: uint64(len(c.keyspace.in(v.Region.Range))) * keyMiB << 20,
		}
		c.at(c.now+delay, event{kind: evReport, report: &info})
	}
}

func (c *Cluster) receiveReport(info *cluster.RegionInfo) {
	_, err := c.scheduler.RegionHeartbeat(*info)
	switch {
	case errors.Is(err, cluster.ErrInvalid):
		c.fail("epoch", "the scheduler refuses a report: %v", err)
	case err == nil:
		c.sendOrder(info.Region.ID)
	}
}

// checkStalePeers runs one round of each store's stale peer check.
func (c *Cluster) checkStalePeers() {
	var views []replica.View
	for _, p := range c.processes {
		held := p.heldFor(holdLookup, noRegion) > 0
		if !p.Running() || p.paused() || held {
			continue
		}
		views = views[:0]
		for _, r := range p.replicas {
			if v := r.published(); v != nil {
				views = append(views, *v)
			}
		}
		_ = p.staleCheck.Round(views, regionLookup{c.scheduler.Cluster}, p)
	}
	c.at(c.now+staleTicks*tick, event{kind: evStaleChecks})
}

// ReportRegion implements store.Reporter.
func (p *process) ReportRegion(current region.Region) {
	p.Receive(store.CurrentRegion{Region: current})
}

// ReportUnknownRegion implements store.Reporter.
func (p *process) ReportUnknownRegion(regionID uint64, holders []region.Region) {
	p.Receive(store.UnknownRegion{RegionID: regionID, Holders: holders})
}

// regionLookup implements store.Scheduler.
type regionLookup struct{ view *cluster.Cluster }

func (l regionLookup) Region(id uint64) (region.Region, bool, error) {
	info, known := l.view.RegionByID(id)
	return info.Region, known, nil
}

func (l regionLookup) Regions(keys region.Range) (regions []region.Region, _ error) {
	for _, info := range l.view.ScanRegions(keys, math.MaxInt) {
		regions = append(regions, info.Region)
	}
	return regions, nil
}
