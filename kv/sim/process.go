// Processes: the disks, incarnations, clock and loop of a store. An incarnation is the life of a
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

// process is a server of the cluster. It has a simulated store, and decides when that store takes
// its steps. A crash loses all of the store's state except its disks.
type process struct {
	*simstore.Store
	c           *Cluster
	id          uint64 // the id of the store
	log         disk
	data        disk
	corrupted   bool            // a bit on a disk has flipped
	logFailed   bool            // a write to the log has failed since the last start, and may be on disk in part
	lost        bool            // the store can never start again, because a disk is corrupt
	keptDown    bool            // the store must stay down during the liveness phase
	incarnation int             // counts starts and ends
	replicas    []*replicaState // ascending by region

	volatile
}

// volatile is the state of a process that belongs to one incarnation.
type volatile struct {
	loaded   bool              // the start has succeeded, so the replicas describe the disks
	pairs    regionmodel.Pairs // the pairs in Data, except for what is being installed
	released []released        // the ranges given up since the start of the last finished sync

	clockSetAt time.Duration // when drift last changed; the clock showed clockBase then
	clockBase  time.Duration
	drift      int64 // the drift of the clock, in millionths

	maxEvents   int           // how many events one turn takes out of the inbox
	eagerInbox  bool          // the store receives events while the effects of a turn are carried out
	preempted   bool          // the loop is delayed between effects now and then
	preemptions uint64        // how often preemption was drawn
	nextTurn    time.Duration // when the next evTurn is due; 0 if none is scheduled

	writing       bool // the next effect is a write that has begun
	waited        bool // the time that the next effect takes has passed
	crashPoint    crashPoint
	installFailed bool

	pausedUntil  time.Duration
	stalledUntil time.Duration
	stallBefore  string // the loop stalls before the next effect with this name
	stallFor     time.Duration

	waiting     map[uint64]*attempt // requests without an answer, by id
	cancelled   []uint64            // the ids of cancelled requests that may still wait
	latched     []*attempt          // the requests that hold latches
	timestamps  *txn.Timestamps
	fastCommits *fastcommit.Table
	lastMessage *replica.Message // for forged messages
	lastHeader  snapshot.Header  // for forged snapshots
	forged      int              // counts the forged snapshots
	staleCheck  store.StaleCheck
	streams     []*stream // from and to this process
	discards    uint64    // counts the discards that were started
	openJobs    int       // the asynchronous writes and discards that are in progress

	// Only in a measurement:
	threads   threads
	blocked   []*attempt      // the commands that wait for a latch or for a fast commit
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
	// Half of the seeds use Options.OtherLog: the seeds whose bits 0 and 2 differ. Bits 0 and 1
	// decide AsyncApply and AsyncLogWrites (Cluster.switches). So eight consecutive seeds have all
	// combinations.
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

// start begins an incarnation from the disks. The start may fail only because of a fault of a disk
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

// configure completes the configuration of the store for this incarnation.
func (p *process) configure(cfg *store.Config) {
	cfg.Rand = rand.New(p.coreSource())
	cfg.TickInterval = tick
	cfg.Raft = p.c.opts.Raft
	cfg.Limits = p.c.limits
	cfg.HibernateTicks = p.c.hibernateTicks()
	cfg.AsyncApply, cfg.AsyncLogWrites = p.c.switches()
}

// hibernateTicks returns the number of idle ticks after which a region hibernates; 0: never.
func (c *Cluster) hibernateTicks() int {
	if c.meter != nil {
		return c.meter.HibernateTicks
	}
	return int(c.seed%3) * 10 // 0, 10 or 20
}

// coreSource returns the randomness of the store.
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

// chooseLoop decides how the driver of the store behaves in this incarnation.
func (p *process) chooseLoop() {
	p.maxEvents = math.MaxInt
	if m := p.c.meter; m != nil && m.OneEventPerTurn {
		p.maxEvents = 1
	}
	if p.c.faults {
		chance := p.c.draw(drawLoop, p.id, uint64(p.incarnation))
		p.maxEvents = pick(chance, math.MaxInt, math.MaxInt, 4, 1)
		p.eagerInbox = chance.skip(8).oneIn(2)
		p.data.slowBuffered = chance.skip(9).oneIn(4)
		p.preempted = chance.skip(11).oneIn(2)
	}
}

// startFailed checks why a store doesn't start.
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

// Now returns the time on the process's clock. It runs slightly fast or slow, and may have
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
	return p.clockSetAt + elapsed + 1                          // one more nanosecond makes up for the rounding in Now
}

// Receive adds an event to the inbox. If the loop is idle, it runs at once.
func (p *process) Receive(e store.Event) {
	if !p.Running() {
		return
	}
	// With eagerInbox the store handles the event in the middle of a turn, unless earlier events
	// still wait in the inbox.
	eager := p.eagerInbox && p.InTurn() && len(p.Inbox) == 0
	duringTurn := eager && p.loopRuns() && !p.stopping()
	p.Deliver(e)
	if duringTurn {
		p.HandleInbox()
		return
	}
	p.turn()
}

// loopRuns reports whether the process is up, and neither paused nor stalled.
func (p *process) loopRuns() bool { return p.Running() && !p.paused() && p.c.now >= p.stalledUntil }

// stopping reports whether the store stops with the current turn, so it receives no more events.
func (p *process) stopping() bool { return slices.ContainsFunc(p.Effects, simstore.Is[store.Stopped]) }

// tickIsDue handles an evTurn by running the loop. It ignores an outdated evTurn: then p.nextTurn
// is in the future, and another evTurn is scheduled for that time.
func (p *process) tickIsDue() {
	if p.nextTurn <= p.c.now {
		p.nextTurn = 0
		p.turn()
	}
}

// turn runs the store's loop until it has nothing to do or waits for a disk.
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

// pause stops the process like SIGSTOP. Its clock continues.
func (p *process) pause(d time.Duration) {
	if until := p.c.now + d; until > p.pausedUntil {
		p.pausedUntil = until
		p.at(until, event{kind: evResume})
	}
}

// stall stops the loop for the time d, while lease reads continue. If the first argument is empty,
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

// crash ends an incarnation. Data that was not synced may be lost, and a write in progress may be
// written partly.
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

// end discards the memory of the process and breaks its connections.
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

// restartLater schedules the next start of a process. In a replay the trace decides.
func (c *Cluster) restartLater(p *process) {
	if c.replaying {
		return
	}
	chance := c.draw(drawRestart, p.id, uint64(p.incarnation))
	most := pick(chance, 40*tick, 40*tick, 5*tick, tick/10)
	delay := chance.skip(8).upTo(most)
	p.at(c.now+delay, event{kind: evRestart})
}

// flip flips a bit on a disk, whether or not the process runs.
func (p *process) flip(name string) {
	if p.disk(name).mem.FlipBit() {
		p.corrupted = true
		p.c.cover("bit flipped")
	}
}

func (p *process) String() string { return fmt.Sprintf("store %d", p.id) }
