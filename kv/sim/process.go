// Processes: the disks, incarnations, clock and loop of a store.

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
	"tinykv/kv/txn"
	"tinykv/raft"
)

// core is the part of *store.Store that a process drives.
type core interface {
	Handle(now time.Duration, e store.Event)
	Turn(now time.Duration) []store.Effect
	Done(now time.Duration)
	Fail(err error)
	NextTick() time.Duration
	SnapshotFiles() []string
}

// process is a server of the cluster. Only its disks survive a crash.
type process struct {
	c             *Cluster
	id            uint64 // the id of the store
	log           disk
	data          disk
	otherLog      LogDisk // has the raft log instead of log; may be nil
	snapshotFiles snapshotFiles
	bootstrapped  bool
	corrupted     bool            // a bit on a disk has flipped
	logFailed     bool            // a write to the log has failed since the last start, and may be on disk in part
	lost          bool            // permanently, because a disk is corrupt
	keptDown      bool            // during the liveness phase
	incarnation   int             // counts starts and ends
	replicas      []*replicaState // ascending by region

	// The fields below belong to one incarnation.

	core      core // nil if the process is down
	raftLog   raftlog.Log
	logEngine engine.Engine // nil with otherLog
	engine    *countingEngine
	pairs     pairs      // in engine, except for what is being installed
	released  []released // since the start of the last sync that has ended

	clockSetAt time.Duration // when drift last changed; the clock showed clockBase then
	clockBase  time.Duration
	drift      int64 // the drift of the clock, in millionths

	inbox       []store.Event
	maxEvents   int           // that one turn takes out of the inbox
	eagerInbox  bool          // the store receives events while the effects of a turn are carried out
	preempted   bool          // the loop is delayed between effects now and then
	preemptions uint64        // how often preemption was drawn
	nextTurn    time.Duration // when the next evTurn is due; 0 if none is scheduled

	effects       []store.Effect // the effects of the current turn
	next          int            // the index of the next one
	busy          bool           // effects are being carried out
	writing       bool           // the next effect is a write that has begun
	waited        bool           // the time that the next effect takes has passed
	crashPoint    crashPoint
	diskErr       error // the store was told that its disk has failed
	backgroundErr error // a failed background job, reported before the next turn
	installFailed bool

	pausedUntil  time.Duration
	stalledUntil time.Duration
	stallBefore  string // the loop stalls before the next effect with this name
	stallFor     time.Duration

	waiting     map[uint64]*attempt // requests without an answer, by id
	cancelled   []uint64
	latched     []*attempt
	timestamps  *txn.Timestamps
	lastMessage *replica.Message // for forged messages
	lastHeader  snapshot.Header  // for forged snapshots
	forged      int
	staleCheck  store.StaleCheck
	streams     []*stream // from and to this process
	discards    uint64    // that were started
	discarding  int       // that are in progress
	writeJobs   int       // that are in progress
}

func newProcess(c *Cluster, id uint64) *process {
	p := &process{c: c, id: id}
	p.log = newDisk(c, id, "log")
	p.data = newDisk(c, id, "data")
	p.snapshotFiles = newSnapshotFiles(c, id)
	if c.opts.OtherLog != nil && (c.seed^c.seed>>2)&1 == 1 {
		// eight consecutive seeds have all combinations with the switches
		p.otherLog = c.opts.OtherLog()
	}
	return p
}

func (p *process) disk(name string) *disk {
	if name == "log" {
		return &p.log
	}
	return &p.data
}

// start begins an incarnation from the disks. It may fail only if a disk has flipped bits.
func (p *process) start() {
	c := p.c
	p.incarnation++
	*p = process{
		c:             c,
		id:            p.id,
		log:           p.log,
		data:          p.data,
		otherLog:      p.otherLog,
		snapshotFiles: p.snapshotFiles,
		bootstrapped:  p.bootstrapped,
		corrupted:     p.corrupted,
		logFailed:     p.logFailed,
		keptDown:      p.keptDown,
		incarnation:   p.incarnation,
		replicas:      p.replicas,
		waiting:       map[uint64]*attempt{},
		timestamps:    &txn.Timestamps{},
		clockSetAt:    c.now,
		drift:         c.initialDrift(p),
	}
	for _, r := range p.replicas {
		r.restart(p)
	}
	opened, err := p.open()
	if err != nil {
		p.startFailed(err)
		return
	}
	p.core = opened
	p.chooseLoop()
	p.removeUnneededSnapshots()
	p.loadData()
	p.findNewLogs()
	for _, r := range p.replicas {
		r.checkStart()
	}
	p.logFailed = false
	if c.now > 0 {
		c.logf(p, "starts again")
	}
	c.hashEvent(p, "start")
	p.logStates()
	p.scheduleTick()
}

// open opens the disks and the store.
func (p *process) open() (core, error) {
	if err := p.openLog(); err != nil {
		return nil, err
	}
	data, err := p.data.open()
	if err != nil {
		return nil, err
	}
	p.engine = &countingEngine{Engine: data}
	if err := p.bootstrap(); err != nil {
		return nil, err
	}
	asyncApply, asyncLogWrites := p.c.switches()
	opened, err := store.Open(store.Config{
		ClusterID:           clusterID,
		StoreID:             p.id,
		Log:                 p.raftLog,
		Data:                p.engine,
		Rand:                rand.New(p.coreSource()),
		TickInterval:        tick,
		Raft:                p.c.opts.Raft,
		Limits:              p.c.limits,
		HibernateTicks:      p.c.hibernateTicks(),
		CheckFollowerStores: true,
		AsyncApply:          asyncApply,
		AsyncLogWrites:      asyncLogWrites,
	})
	if err != nil {
		return nil, err
	}
	if p.c.wrapCore != nil {
		return p.c.wrapCore(p, opened), nil
	}
	return opened, nil
}

func (p *process) openLog() (err error) {
	if p.otherLog != nil {
		p.c.cover("other log")
		p.raftLog, err = p.otherLog.Open()
		return err
	}
	if p.logEngine, err = p.log.open(); err == nil {
		p.raftLog, err = raftlog.Open(p.logEngine, raftlog.Options{CacheBytes: p.c.cacheBytes(p)})
	}
	return err
}

// crashDisks loses some of what was not synced.
func (p *process) crashDisks() {
	p.log.mem.Crash()
	p.data.mem.Crash()
	if p.otherLog != nil {
		p.otherLog.Crash()
	}
}

// hibernateTicks returns the number of idle ticks after which a region hibernates; 0: never.
func (c *Cluster) hibernateTicks() int {
	if c.meter != nil {
		return c.meter.HibernateTicks
	}
	return int(c.seed%3) * 10
}

// bootstrap writes the initial peers of this store.
func (p *process) bootstrap() error {
	if p.bootstrapped {
		return nil
	}
	for _, r := range p.c.initialRegions() {
		if _, ok := r.PeerOn(p.id); !ok {
			continue
		}
		if err := store.Bootstrap(p.raftLog, p.engine, r, p.id); err != nil {
			return err
		}
		p.replica(r.ID).written = nil
	}
	p.bootstrapped = true
	return nil
}

// coreSource returns the randomness of the store.
func (p *process) coreSource() rand.Source {
	src := rand.NewPCG(p.c.draw(drawCore, p.id, uint64(p.incarnation)), p.id)
	if o := &p.c.opts; o.Bias == BiasClocks && o.Raft.ReadMode == raft.ReadLease && !o.NoFaults {
		return oftenLowest{src} // elections start as early as possible
	}
	return src
}

// oftenLowest usually returns the smallest random number.
type oftenLowest struct{ rand.Source }

// Uint64 implements rand.Source.
func (s oftenLowest) Uint64() uint64 {
	if n := s.Source.Uint64(); n%4 == 0 {
		return n
	}
	return 1000 << 32 // package rand maps this to 0 in every small range
}

// chooseLoop decides how the driver of the store behaves in this incarnation.
func (p *process) chooseLoop() {
	p.maxEvents = math.MaxInt
	if m := p.c.meter; m != nil && m.OneEventPerTurn {
		p.maxEvents = 1
	}
	if chance := p.c.draw(drawLoop, p.id, uint64(p.incarnation)); p.c.faults {
		p.maxEvents = []int{math.MaxInt, math.MaxInt, 4, 1}[chance%4]
		p.eagerInbox = chance>>8%2 == 0
		p.data.slowBuffered = chance>>9%4 == 0
		p.preempted = chance>>11%2 == 0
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
		p.c.fail("restart", "store %d does not start: %v", p.id, err)
	}
	if p.c.opts.LogEvents {
		p.c.logf(p, "does not start: %v", err)
	}
	p.crashDisks()
}

// clock returns the time on the process's clock. It runs slightly fast or slow, and may have
// jumped.
func (p *process) clock() time.Duration {
	d := p.c.now - p.clockSetAt
	return p.clockBase + d + d*time.Duration(p.drift)/million
}

const million = 1_000_000

// clusterTime returns the first virtual time at which the process's clock shows local.
func (p *process) clusterTime(local time.Duration) time.Duration {
	return p.clockSetAt +
		((local-p.clockBase)*million+million+time.Duration(p.drift)-1)/time.Duration(million+p.drift) + 1
}

// receive adds an event to the inbox. If the loop is idle, it runs at once.
func (p *process) receive(e store.Event) {
	switch {
	case p.core == nil:
		return
	case p.eagerInbox && p.busy && len(p.inbox) == 0 && !p.paused() && p.c.now >= p.stalledUntil && !p.stopping():
		p.core.Handle(p.clock(), e)
		return
	}
	p.inbox = append(p.inbox, e)
	p.turn()
}

// turnAt runs the loop because a tick is due.
func (p *process) turnAt(now time.Duration) {
	if p.nextTurn <= now {
		p.nextTurn = 0
		p.turn()
	}
}

// turn runs the store's loop until it has nothing to do or waits for a disk.
func (p *process) turn() {
	for p.core != nil && !p.busy && !p.paused() && p.c.now >= p.stalledUntil {
		now := p.clock()
		if p.backgroundErr != nil && p.diskErr == nil {
			p.fail(p.backgroundErr)
		}
		n := min(len(p.inbox), p.maxEvents)
		for _, e := range p.inbox[:n] {
			p.core.Handle(now, e)
		}
		p.inbox = slices.Delete(p.inbox, 0, n)
		p.effects, p.next = p.core.Turn(now), 0
		if len(p.effects) == 0 && len(p.inbox) > 0 {
			continue
		}
		if len(p.effects) == 0 {
			if next := p.core.NextTick(); next <= now {
				p.c.fail("ticks", "store %d was called at %v, but its next tick is due at %v", p.id, now, next)
			}
			p.checkIdle()
			p.scheduleTick()
			return
		}
		p.busy = true
		p.c.stepsAtOnce++
		p.c.checkTimePasses()
		p.executeEffects()
	}
}

// scheduleTick schedules the loop for the next tick.
func (p *process) scheduleTick() {
	due := max(p.clusterTime(p.core.NextTick()), p.c.now+1)
	if p.nextTurn == 0 || due < p.nextTurn {
		p.nextTurn = due
		p.c.at(due, event{kind: evTurn, process: p, incarnation: p.incarnation})
	}
}

func (p *process) paused() bool { return p.c.now < p.pausedUntil }

// pause stops the process like SIGSTOP. Its clock continues.
func (p *process) pause(d time.Duration) {
	if until := p.c.now + d; until > p.pausedUntil {
		p.pausedUntil = until
		p.c.at(until, event{kind: evResume, process: p, incarnation: p.incarnation})
	}
}

// stall stops only the loop, now or before an effect. Readers continue.
func (p *process) stall(before string, d time.Duration) {
	if before != "" {
		p.stallBefore, p.stallFor = before, d
		return
	}
	if until := p.c.now + d; until > p.stalledUntil {
		p.stalledUntil = until
		p.c.at(until, event{kind: evResume, process: p, incarnation: p.incarnation})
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
	if p.writing && c.draw(drawDisk, p.id, uint64(p.incarnation))%2 == 0 {
		c.cover("crash within a write")
		p.writeUnsynced()
	}
	c.cover("crash")
	c.logf(p, "crashes, and may lose what it has not synced")
	c.hashEvent(p, "crash", uint64(p.incarnation))
	p.end()
	if !c.livenessPhase {
		c.restartLater(p)
	}
}

// end discards the memory of the process and breaks its connections.
func (p *process) end() {
	p.breakStreams()
	p.core = nil
	p.logStates()
	p.incarnation++
	p.crashDisks()
	p.snapshotFiles.Crash()
	for _, id := range slices.Sorted(maps.Keys(p.waiting)) {
		p.c.sendReply(p.waiting[id], reply{lost: true})
	}
	p.waiting = nil
	p.inbox = nil
	p.effects = nil
	p.busy = false
	p.writing = false
	p.waited = false
}

// restartLater schedules the next start of a process. In a replay the trace decides.
func (c *Cluster) restartLater(p *process) {
	if c.replaying {
		return
	}
	chance := c.draw(drawRestart, p.id, uint64(p.incarnation))
	most := []time.Duration{40 * tick, 40 * tick, 5 * tick, tick / 10}[chance%4]
	delay := time.Duration(chance >> 8 % uint64(most))
	c.at(c.now+delay, event{kind: evRestart, process: p, incarnation: p.incarnation})
}

// flip flips a bit on a disk, whether or not the process runs.
func (p *process) flip(name string) {
	if p.disk(name).mem.FlipBit() {
		p.corrupted = true
		p.c.cover("bit flipped")
	}
}

func (p *process) String() string { return fmt.Sprintf("store %d", p.id) }
