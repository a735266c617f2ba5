// Balancer: how patrols start operators, and how operator steps become orders. doc.go explains
// these terms and lists invariants B1 to B7.

package balance

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

const (
	// disconnectedAfter is how long a store may be silent before it stops getting replicas and
	// leaders: two heartbeats, as in PD.
	disconnectedAfter = 20 * time.Second
	// patrolRegions is the number of regions examined per patrol.
	patrolRegions = 1000
	// A patrol doesn't start a leadership transfer while maxTransfersTo transfers are in progress
	// to the same store, or maxTransfersFrom from the same store. Each transfer wakes a region and
	// triggers an election. The second limit is higher so that one hung target can't keep leaders
	// on a bad disk. PD has leader-schedule-limit.
	maxTransfersTo   = 32
	maxTransfersFrom = 2 * maxTransfersTo
	// handsOff is how long a region is left alone after an administrator's change or an election
	// the balancer didn't order. An administrator's change is meant to last. After an election, the
	// old leader's store may be dead but not yet considered disconnected.
	handsOff = time.Minute
	// firstRepeat is the delay before an order with no result is first resent.
	firstRepeat = 100 * time.Millisecond
)

// Options configures a Balancer. PD's names are in parentheses.
type Options struct {
	Replicas int // per region, an odd number (max-replicas); 0 means 3
	// LocationLabels are the label keys that describe a store's location, from the largest failure
	// domain to the smallest (location-labels)
	LocationLabels []string
	DownAfter      time.Duration // a store silent for this long is lost (max-store-down-time); 0 means 30 minutes
	AddLimit       int           // replicas a store may receive at a time (max-snapshot-count); 0 means 2

	MaxMergeMiB uint64 // two neighbours below this size merge (max-merge-region-size); 0 disables merging
	// SplitMergeInterval is how long a region must wait to merge after a split
	// (split-merge-interval); 0 means an hour
	SplitMergeInterval time.Duration
}

// Balancer holds the running operators. It is not safe for concurrent use.
type Balancer struct {
	opts    Options
	started int64                // when the balancer began measuring store silence
	patrol  int64                // when the last patrol ran
	running map[uint64]*Operator // by region
	seen    map[uint64]seen      // by region
	next    []byte               // the key where the next patrol starts
	nextHot int                  // index of the hot region where the next patrol starts
	targets map[uint64]uint64    // for each running merge: target region id -> source region id
	small   []uint64             // ids of small regions that will merge once fewer merges are running
	leaving map[uint64]bool      // regions whose leaders will follow a policy once fewer transfers are running

	timeouts map[uint64]timeout // steps that recently timed out, by region id
	doubts   map[uint64]doubt   // peers that recently failed to respond to one leader, by peer id
	avoided  map[uint64]int64   // when a learner last failed on a store, by store id

	groups map[string]map[uint64]bool // ids of scattered regions, by group

	pausedUntil int64
}

// seen is what a balancer remembers about a region to detect elections it didn't order. It need not
// remember the members, because only the balancer's orders change them.
type seen struct {
	term       uint64
	transferee uint64 // the store that should lead after this term, according to the last order; 0 means none
	changed    int64  // time of the last unexpected election or manual change; 0 means never

	version uint64       // the Version of the region's epoch
	keys    region.Range // the region's range at that version
	split   int64        // when the region last lost keys or was first seen
}

// New returns a balancer with no operators. The now argument is the balancer's start time. A
// store's silence before that time doesn't count.
func New(opts Options, now int64) *Balancer {
	b := &Balancer{
		started:  now,
		patrol:   now,
		running:  map[uint64]*Operator{},
		seen:     map[uint64]seen{},
		targets:  map[uint64]uint64{},
		leaving:  map[uint64]bool{},
		groups:   map[string]map[uint64]bool{},
		timeouts: map[uint64]timeout{},
		doubts:   map[uint64]doubt{},
		avoided:  map[uint64]int64{},
	}
	b.SetOptions(opts)
	return b
}

// SetOptions replaces the options. Running operators continue.
func (b *Balancer) SetOptions(opts Options) {
	opts.Replicas = cmp.Or(opts.Replicas, 3)
	opts.DownAfter = cmp.Or(opts.DownAfter, 30*time.Minute)
	opts.AddLimit = cmp.Or(opts.AddLimit, 2)
	opts.SplitMergeInterval = cmp.Or(opts.SplitMergeInterval, time.Hour)
	b.opts = opts
}

// Options returns the options, with zero values replaced by defaults.
func (b *Balancer) Options() Options { return b.opts }

// Operators returns the running operators in ascending region order.
func (b *Balancer) Operators() []Operator {
	all := make([]Operator, 0, len(b.running))
	for _, id := range slices.Sorted(maps.Keys(b.running)) {
		all = append(all, *b.running[id])
	}
	return all
}

// Operator returns a region's running operator, or false if it has none.
func (b *Balancer) Operator(regionID uint64) (Operator, bool) {
	if o := b.running[regionID]; o != nil {
		return *o, true
	}
	return Operator{}, false
}

// Patrol examines the next regions and starts an operator for each one that should change. It
// returns the new operators. Call it several times per second.
func (b *Balancer) Patrol(c *cluster.Cluster, now int64) (started []Operator) {
	// A long gap between patrols means the scheduler was suspended and couldn't hear from the
	// stores, so measure their silence from now.
	if now-b.patrol >= disconnectedAfter.Milliseconds() {
		b.started = now
	}
	b.patrol = now

	// Forget old failures, operators that have ended, and their merge targets.
	b.forgetFailures(now)
	maps.DeleteFunc(b.running, func(_ uint64, o *Operator) bool { return b.hasEnded(c, o, now) })
	maps.DeleteFunc(b.targets, func(_, source uint64) bool { return b.running[source] == nil })

	all := b.survey(c, now)
	started = b.resumeTransfers(c, all, now)
	regions := b.nextRegions(c)
	for _, r := range all.fullestFirst(regions) {
		if all.waitsForBadDisk(r, b.running[r.Region.ID]) {
			delete(b.running, r.Region.ID) // so that choose can move the leader off that disk
		}
		if !b.isBusy(r.Region.ID) {
			o := b.choose(c, all, r, now)
			started = b.start(started, all, r, all.limitTransfers(r, o), now)
		}
	}
	started = append(started, b.patrolHot(c, all, now)...)
	return append(started, b.resumeMerges(c, all, now)...)
}

// patrolHot examines the next hot regions and returns the operators it starts for them.
func (b *Balancer) patrolHot(c *cluster.Cluster, all *stores, now int64) (started []Operator) {
	for range min(len(all.hot), patrolHotRegions) {
		b.nextHot %= len(all.hot)
		r, _ := c.RegionByID(all.hot[b.nextHot].ID)
		if !b.isBusy(r.Region.ID) && b.isSettled(&r, now) {
			o := all.spreadHeat(&r)
			started = b.start(started, all, &r, all.limitTransfers(&r, o), now)
		}
		b.nextHot++
	}
	return started
}

// nextRegions returns the regions for a patrol and advances b.next past them. At the end of the key
// space, it also removes regions from b.seen that no longer exist because they were merged.
func (b *Balancer) nextRegions(c *cluster.Cluster) []cluster.RegionInfo {
	regions := c.ScanRegions(region.Range{Start: b.next}, patrolRegions)
	b.next = nil
	if len(regions) == patrolRegions {
		b.next = regions[patrolRegions-1].Region.Range.End
	}
	if len(b.next) == 0 && len(b.seen) > c.RegionCount() {
		for id := range b.seen {
			if _, known := c.RegionByID(id); !known {
				delete(b.seen, id)
			}
		}
	}
	return regions
}

// choose returns the operator a region needs most, or nil.
func (b *Balancer) choose(c *cluster.Cluster, all *stores, r *cluster.RegionInfo, now int64) *Operator {
	settled := b.isSettled(r, now)
	if o := all.followPolicy(r); o != nil { // first, because it is quick
		if all.limitTransfers(r, o) == nil && len(b.leaving) < patrolRegions {
			b.leaving[r.Region.ID] = true
		}
		return o
	}
	if o := b.repair(c, all, r, settled, now); o != nil {
		return b.replaceMostBroken(c, all, r, o, now)
	}
	if o := all.checkCandidates(r, settled); o != nil && !all.isWasteful(r, o) {
		return b.replaceMostBroken(c, all, r, o, now)
	}
	return b.checkMerge(c, all, r, now)
}

// start makes o the running operator for r, appends it to started, and returns the result. If o is
// nil or has nothing to do, start returns the list unchanged.
func (b *Balancer) start(started []Operator, all *stores, r *cluster.RegionInfo, o *Operator, now int64) []Operator {
	if o == nil {
		return started
	}
	if continues := o.advance(r, now); !continues {
		return started
	}
	b.running[r.Region.ID] = o
	if o.Target.ID != 0 { // o is a merge
		b.targets[o.Target.ID] = r.Region.ID
	}
	all.plan(r, o.Steps)
	return append(started, *o)
}

// isBusy reports whether a region has an operator or is the target of a merge.
func (b *Balancer) isBusy(regionID uint64) bool {
	return b.running[regionID] != nil || b.targets[regionID] != 0
}

// isSettled reports whether a region has had no unexpected election or manual change within the
// last handsOff. An election is unexpected if the balancer didn't order it. No region is settled
// while an administrator has the balancer paused. As a side effect, isSettled updates the region's
// record in b.seen.
func (b *Balancer) isSettled(r *cluster.RegionInfo, now int64) bool {
	if r.Term == 0 {
		return false // its leader has not reported since the split
	}
	last := b.observe(r, now)
	changedRecently := last.changed != 0 && now-last.changed < handsOff.Milliseconds()
	return !b.IsPaused(now) && !changedRecently
}

// observe records a region's elections and splits and returns the updated record.
func (b *Balancer) observe(r *cluster.RegionInfo, now int64) seen {
	s, known := b.seen[r.Region.ID]
	if s.term == r.Term && s.version == r.Region.Epoch.Version {
		return s
	}
	if known && s.term != r.Term {
		if r.Leader.StoreID != s.transferee { // the balancer didn't order this election
			s.changed = now
		}
		s.transferee = 0
	}
	lostKeys := !r.Region.Range.Intersect(s.keys).Equal(s.keys)
	if s.version == 0 || lostKeys {
		s.split = now
	}
	s.term = r.Term
	s.version = r.Region.Epoch.Version
	s.keys = r.Region.Range
	b.seen[r.Region.ID] = s
	return s
}

// Order returns what a region's leader must do now, or false if there is no order. Call it after
// each region heartbeat and for the regions returned by Overdue. The order applies to the epoch in
// the last heartbeat.
func (b *Balancer) Order(c *cluster.Cluster, regionID uint64, now int64) (Step, bool) {
	o := b.running[regionID]
	if o == nil {
		return Step{}, false
	}
	r, _ := c.RegionByID(regionID)
	if b.hasEnded(c, o, now) {
		delete(b.running, regionID)
		return Step{}, false
	}

	// While the operator is running, a new term doesn't count as an unexpected election. Recording
	// the term here keeps observe from noticing it.
	last := b.seen[regionID]
	last.term = r.Term
	last.transferee = 0
	b.seen[regionID] = last

	if continues := o.advance(&r, now); !continues {
		delete(b.running, regionID)
		return Step{}, false
	}

	// Don't send an order if the step has made its change and is just waiting for the learner to
	// catch up, or if the step is currently unsafe. The region's next heartbeat triggers another
	// check.
	step := o.Steps[0]
	if step.changed(&r) || !b.isSafe(c, &r, step, now) {
		o.repeat = 0
		return step, false
	}
	if step.Kind == TransferLeader {
		last.transferee = step.Store
		b.seen[regionID] = last
	}

	// The delay before the next retry equals the time since the first order, so it doubles.
	o.ordered = cmp.Or(o.ordered, now)
	o.repeat = now + max(firstRepeat.Milliseconds(), now-o.ordered)
	return step, true
}

// Overdue returns, in ascending order, the regions whose last order should have taken effect by
// now. The caller resends these orders, because the next heartbeat may be ten seconds away. An
// order may have been lost, or the leader may not have been able to execute it yet.
//
// The delay doubles with each retry, because every transfer to a dead store blocks the region's
// writes for an election timeout.
func (b *Balancer) Overdue(now int64) (regions []uint64) {
	for id, o := range b.running {
		if o.repeat != 0 && now >= o.repeat {
			regions = append(regions, id)
		}
	}
	slices.Sort(regions)
	return regions
}

// isSafe reports whether the healthy voters form a majority after the step (B1). A peer is healthy
// if it is responding and has the data. A peer that the step promotes or makes leader must itself
// be healthy. For a merge, all peers must be healthy.
func (b *Balancer) isSafe(c *cluster.Cluster, r *cluster.RegionInfo, step Step, now int64) bool {
	voters, healthy := 0, 0
	for _, p := range r.Region.Peers {
		concerned := p.StoreID == step.Store || step.Kind == Merge // the step acts on p
		info, err := c.Store(p.StoreID)
		storeWorks := err == nil && b.responds(&info, now) && !info.Stats.IsStuck()
		isHealthy := storeWorks && keepsUp(r, p)
		willVote := isVoter(r, p) || (concerned && step.Kind == Promote)
		if concerned && step.Kind == Remove {
			continue // the peer is gone after the step
		}
		if concerned && !isHealthy {
			return false
		}
		if willVote {
			voters++
			if isHealthy {
				healthy++
			}
		}
	}
	return healthy > voters/2
}

// isVoter reports whether a peer of the region has a vote.
func isVoter(r *cluster.RegionInfo, p region.Peer) bool { return !slices.Contains(r.Learners, p.ID) }

// keepsUp reports whether a peer is responding to its leader and has the data.
func keepsUp(r *cluster.RegionInfo, p region.Peer) bool {
	return !slices.Contains(r.Down, p.ID) && !slices.Contains(r.Pending, p.ID)
}

// silence returns the time since a store's last heartbeat, capped at the time since b.started.
func (b *Balancer) silence(s *cluster.StoreInfo, now int64) time.Duration {
	return time.Duration(now-max(s.LastMillis, b.started)) * time.Millisecond
}

// responds reports whether a store has sent a heartbeat recently. A tombstone never counts, however
// recent its last heartbeat, because its process exits.
func (b *Balancer) responds(s *cluster.StoreInfo, now int64) bool {
	if s.Store.State == cluster.Tombstone {
		return false
	}
	hasReported := s.LastMillis > 0
	return hasReported && b.silence(s, now) < disconnectedAfter
}
