// Processes: a store's disks, incarnations, clock and loop. An incarnation is the lifetime of a
// process from one start to the next crash or stop.

package sim

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/server/fastcommit"
	"tinykv/kv/sim/regionmodel"
	"tinykv/kv/sim/simstore"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
	"tinykv/raft"
)

// process is a server in the cluster. It holds a simulated store and decides when that store takes
// a step. A crash loses all of the store's state except its disks.
type process struct {
	*simstore.Store
	c           *Cluster
	id          uint64 // the store id
	log         disk
	data        disk
	corrupted   bool            // a bit on a disk has flipped
	logFailed   bool            // a log write has failed since the last start and may be partially on disk
	lost        bool            // the store can never start again, because a disk is corrupt
	keptDown    bool            // the store must stay down during the liveness phase
	incarnation int             // counts starts and exits
	replicas    []*replicaState // sorted by region

	volatile
}

// volatile is the state of a process that belongs to one incarnation.
type volatile struct {
	loaded   bool              // startup succeeded, so the replicas reflect the disks
	pairs    regionmodel.Pairs // the pairs in Data, except for what is being installed
	released []released        // the ranges given up since the last completed sync began

	clockSetAt time.Duration // when drift last changed; the clock read clockBase at that time
	clockBase  time.Duration
	drift      int64 // clock drift, in parts per million

	maxEvents   int           // how many events one turn takes from the inbox
	eagerInbox  bool          // the store receives events while a turn's effects are being carried out
	preempted   bool          // the loop is occasionally delayed between effects
	preemptions uint64        // number of random draws for preemption
	nextTurn    time.Duration // when the next evTurn is due; 0 if none is scheduled

	writing       bool // the next effect is a write in progress
	waited        bool // the next effect's duration has elapsed
	crashPoint    crashPoint
	installFailed bool

	pausedUntil  time.Duration
	stalledUntil time.Duration
	stallBefore  string // the loop stalls before the next effect with this name
	stallFor     time.Duration

	waiting     map[uint64]*attempt // unanswered requests, by id
	cancelled   []uint64            // the ids of cancelled requests that may still be waiting
	latched     []*attempt          // the requests holding latches
	timestamps  *txn.Timestamps
	fastCommits *fastcommit.Table
	lastMessage *replica.Message // for forged messages
	lastHeader  snapshot.Header  // for forged snapshots
	forged      int              // counts the forged snapshots
	staleCheck  store.StaleCheck
	streams     []*stream // to and from this process
	discards    uint64    // counts the discards started
	openJobs    int       // the asynchronous writes and discards in progress

	// Used only in measurements:
	threads   threads
	blocked   []*attempt      // the commands waiting for a latch or a fast commit
	lockWaits *lockwait.Table // nil until a command waits for a lock
}

func newProcess(c *Cluster, id uint64) *process {
	p := &process{c: c, id: id, log: newDisk(c, id, "log"), data: newDisk(c, id, "data")}
	snapshotSeed := uint64(c.draw(drawChunk, id))
	machine := simstore.Machine{
		ClusterID:  clusterID,
		ID:         id,
		Regions:    c.initialRegions(),
		LogDisk:    p.log.mem,
		DataDisk:   p.data.mem,
		Snapshots:  snapshot.NewMemory(rand.New(rand.NewPCG(snapshotSeed, id))),
		CacheBytes: c.cacheBytes(p),
		Configure:  p.configure,
	}
	// Half of the seeds use Options.OtherLog: those whose bits 0 and 2 differ. Bits 0 and 1
	// determine AsyncApply and AsyncLogWrites (Cluster.switches), so eight consecutive seeds cover
	// all combinations.
	bit0 := c.seed & 1
	bit2 := (c.seed >> 2) & 1
	if c.opts.OtherLog != nil && bit0 != bit2 {
		c.cover("other log")
		machine.OtherLog = c.opts.OtherLog()
	}
	p.Store = simstore.New(machine, p)
	for _, r := range machine.Regions {
		if _, member := r.PeerOn(id); member {
			p.replica(r.ID).written = nil // nil means unknown: the first start writes this log
		}
	}
	return p
}

func (p *process) disk(name string) *disk {
	if name == "log" {
		return &p.log
	}
	return &p.data
}

// start begins an incarnation from the disks. Startup may fail only because of a disk fault
// (startFailed).
func (p *process) start() {
	c := p.c
	p.incarnation++
	p.volatile = volatile{
		waiting:     map[uint64]*attempt{},
		timestamps:  &txn.Timestamps{},
		fastCommits: fastcommit.NewTable(),
		clockSetAt:  c.now,
		drift:       c.initialDrift(p),
	}
	for _, r := range p.replicas {
		r.restart()
	}
	if err := p.Start(); err != nil {
		p.startFailed(err)
		return
	}
	p.chooseLoop()
	p.loadData()
	p.findNewLogs()
	for _, r := range p.replicas {
		r.checkStart()
	}
	p.logFailed = false
	p.loaded = true
	if c.now > 0 {
		c.logf(p, "starts again")
	}
	c.hashEvent(p, "start")
	p.logStates()
	p.scheduleTick()
}

// configure completes the store's configuration for this incarnation.
func (p *process) configure(cfg *store.Config) {
	cfg.Rand = rand.New(p.coreSource())
	cfg.TickInterval = tick
	cfg.Raft = p.c.opts.Raft
	cfg.Limits = p.c.limits
	cfg.HibernateTicks = p.c.hibernateTicks()
	cfg.AsyncApply, cfg.AsyncLogWrites = p.c.switches()
}

// hibernateTicks returns the number of idle ticks before a region hibernates; 0 means never.
func (c *Cluster) hibernateTicks() int {
	if c.meter != nil {
		return c.meter.HibernateTicks
	}
	return int(c.seed%3) * 10 // 0, 10 or 20
}

// coreSource returns the store's source of randomness.
func (p *process) coreSource() rand.Source {
	seed := p.c.draw(drawCore, p.id, uint64(p.incarnation))
	src := rand.NewPCG(uint64(seed), p.id)
	o := &p.c.opts
	attacksLeases := o.Bias == BiasClocks && o.Raft.ReadMode == raft.ReadLease
	if attacksLeases && !o.NoFaults {
		return oftenLowest{src} // elections start as early as possible
	}
	return src
}

// chooseLoop decides how the store's driver behaves in this incarnation.
func (p *process) chooseLoop() {
	p.maxEvents = math.MaxInt
	if m := p.c.meter; m != nil && m.MaxTurnEvents > 0 {
		p.maxEvents = m.MaxTurnEvents
	}
	if p.c.faults {
		chance := p.c.draw(drawLoop, p.id, uint64(p.incarnation))
		p.maxEvents = pick(chance, math.MaxInt, math.MaxInt, 4, 1)
		p.eagerInbox = chance.skip(8).oneIn(2)
		p.data.slowBuffered = chance.skip(9).oneIn(4)
		p.preempted = chance.skip(11).oneIn(2)
	}
}

// startFailed checks why a store failed to start.
func (p *process) startFailed(err error) {
	corrupt := errors.Is(err, engine.ErrCorrupt) || errors.Is(err, raftlog.ErrCorrupt) ||
		errors.Is(err, store.ErrCorrupt) || errors.Is(err, replica.ErrCorrupt)
	switch {
	case p.corrupted && corrupt:
		p.c.cover("corrupt disk refused")
		p.lost = true
	case errors.Is(err, mem.ErrDiskFull) || errors.Is(err, errSync):
		p.c.restartLater(p)
	default:
		p.c.fail("restart", "store %d fails to start: %v", p.id, err)
	}
	p.c.logf(p, "fails to start: %v", err)
	p.Crash()
}

// Now returns the time on the process's clock, which runs slightly fast or slow and may have
// jumped.
func (p *process) Now() time.Duration {
	elapsed := p.c.now - p.clockSetAt
	drifted := elapsed * time.Duration(p.drift) / million
	return p.clockBase + elapsed + drifted
}

const million = 1_000_000

// clusterTime is the inverse of Now. It returns the first virtual time at which the process's clock
// shows the given time.
func (p *process) clusterTime(local time.Duration) time.Duration {
	rate := time.Duration(million + p.drift)
	elapsed := ((local-p.clockBase)*million + rate - 1) / rate // rounded up
	return p.clockSetAt + elapsed + 1                          // an extra nanosecond makes up for the rounding in Now
}

// Receive adds an event to the inbox. If the loop is idle, it runs immediately.
func (p *process) Receive(e store.Event) {
	if !p.Running() {
		return
	}
	// With eagerInbox, the store handles the event in the middle of a turn, unless earlier events
	// are still waiting in the inbox.
	eager := p.eagerInbox && p.InTurn() && len(p.Inbox) == 0
	duringTurn := eager && p.loopRuns() && !p.stopping()
	p.Deliver(e)
	if duringTurn {
		p.HandleInbox()
		return
	}
	p.turn()
}

// loopRuns reports whether the process is up and neither paused nor stalled.
func (p *process) loopRuns() bool { return p.Running() && !p.paused() && p.c.now >= p.stalledUntil }

// stopping reports whether the store is stopping in the current turn and so receives no more
// events.
func (p *process) stopping() bool { return slices.ContainsFunc(p.Effects, simstore.Is[store.Stopped]) }

// tickIsDue handles an evTurn by running the loop. It ignores a stale evTurn: in that case
// p.nextTurn is in the future, and another evTurn is scheduled for that time.
func (p *process) tickIsDue() {
	if p.nextTurn <= p.c.now {
		p.nextTurn = 0
		p.turn()
	}
}

// turn runs the store's loop until it has nothing to do or is waiting for a disk.
func (p *process) turn() {
	for p.loopRuns() && !p.InTurn() {
		if hasEffects := p.Turn(p.maxEvents); hasEffects {
			p.c.stepsAtOnce++
			p.c.checkTimePasses()
			p.stepEffects()
		} else if len(p.Inbox) == 0 {
			p.checkIdle()
			p.scheduleTick()
			return
		}
	}
}

// scheduleTick schedules the loop for the next tick.
func (p *process) scheduleTick() {
	due := max(p.clusterTime(p.Core.NextTick()), p.c.now+1)
	if p.nextTurn == 0 || due < p.nextTurn {
		p.nextTurn = due
		p.at(due, event{kind: evTurn})
	}
}

func (p *process) paused() bool { return p.c.now < p.pausedUntil }

// pause suspends the process, like SIGSTOP. Its clock keeps running.
func (p *process) pause(d time.Duration) {
	if until := p.c.now + d; until > p.pausedUntil {
		p.pausedUntil = until
		p.at(until, event{kind: evResume})
	}
}

// stall blocks the loop for duration d while lease reads continue. If the first argument is empty,
// the stall begins now. Otherwise it begins before the next effect with that name.
func (p *process) stall(before string, d time.Duration) {
	if before != "" {
		p.stallBefore = before
		p.stallFor = d
		return
	}
	if until := p.c.now + d; until > p.stalledUntil {
		p.stalledUntil = until
		p.at(until, event{kind: evResume})
	}
}

func (p *process) resume() {
	if !p.paused() {
		p.turn()
	}
}

// crash ends an incarnation. Unsynced data may be lost, and a write in progress may be only
// partially written.
func (p *process) crash() {
	c := p.c
	if p.writing && c.draw(drawDisk, p.id, uint64(p.incarnation)).oneIn(2) {
		c.cover("crash within a write")
		p.TearWrite()
	}
	c.cover("crash")
	c.logf(p, "crashes and may lose unsynced writes")
	c.hashEvent(p, "crash", uint64(p.incarnation))
	p.end()
	if !c.livenessPhase {
		c.restartLater(p)
	}
}

// end discards the process's memory and breaks its connections.
func (p *process) end() {
	p.Crash()
	p.breakStreams()
	p.logStates()
	p.incarnation++
	for _, id := range slices.Sorted(maps.Keys(p.waiting)) {
		p.c.sendReply(p.waiting[id], reply{lost: true})
	}
	p.waiting = nil
	p.writing = false
}

// restartLater schedules a process's next start. In a replay, the trace decides.
func (c *Cluster) restartLater(p *process) {
	if c.replaying {
		return
	}
	chance := c.draw(drawRestart, p.id, uint64(p.incarnation))
	most := pick(chance, 40*tick, 40*tick, 5*tick, tick/10)
	delay := chance.skip(8).upTo(most)
	p.at(c.now+delay, event{kind: evRestart})
}

// flip flips a bit on a disk, whether or not the process is running.
func (p *process) flip(name string) {
	if p.disk(name).mem.FlipBit() {
		p.corrupted = true
		p.c.cover("bit flipped")
	}
}

func (p *process) String() string { return fmt.Sprintf("store %d", p.id) }
