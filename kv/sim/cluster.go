// Cluster: a run in progress, and its event loop.

package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"tinykv/internal/simkit"
	"tinykv/kv/client/percolator"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/sim/isolation"
)

// Cluster is a run in progress.
type Cluster struct {
	opts      Options
	seed      uint64
	rnd       *rand.Rand // the nemesis's random source
	now       time.Duration
	queue     simkit.Queue[event]
	network   network
	processes []*process // by store id; store 1 is at index 0
	keyspace  keyspace
	limits    replica.Limits
	model     *model
	scheduler scheduler
	history   history
	meter     *meter // nil unless the run is a measurement

	// replicas holds the elements of every process.replicas, grouped by region and in ascending
	// store order.
	replicas map[uint64][]*replicaState

	clients      []client
	transactors  []*transactor
	transactions []isolation.Transaction
	openCalls    map[*call]bool

	// The most recently allocated numbers.
	lastCall uint64
	requests uint64
	values   uint32
	streams  uint64

	faults        bool   // faults are being injected
	livenessPhase bool   // the faults are over
	idle          bool   // clients and the nemesis are paused
	finishing     bool   // clients don't start new calls
	atLiveness    Counts // the counts when the liveness phase began
	holds         []hold
	nemesisState

	// wrapTransactor lets a test inject a bug into the clients. It may be nil.
	wrapTransactor func(*transactor) percolator.Cluster

	recorder
	stepsAtOnce int // steps since virtual time last advanced
	counts      Counts
	hash        uint64 // summarizes everything that has happened; a replay must produce the same hash
	events      int
	coverage    map[string]int // how often the run has reached each coverage point
	eventLog    []string
	states      map[*replicaState]string // each replica's last logged state; nil if states are not logged
	historyPage []byte                   // HTML page showing a non-linearizable history
}

// Run simulates a cluster with the given seed.
func Run(seed uint64, opts Options) Result {
	opts.Record = opts.Record || opts.LogEvents // the event log also contains decisions
	return newCluster(seed, opts).run()
}

// run starts all stores and goes through the three phases: faults, liveness and convergence.
func (c *Cluster) run() Result {
	return c.catch(func() {
		for _, p := range c.processes {
			c.do(Decision{Verb: VerbStart, Store: p.id})
		}
		c.runFaultPhase()
		c.checkLiveness()
		c.converge()
	})
}

// catch calls its argument and returns any invariant violation or panic as Result.Err.
func (c *Cluster) catch(run func()) Result {
	res := c.result(simkit.Catch(run))
	// Stop the client coroutines only after taking the result, so that its event log ends with the
	// failure and omits what the clients do while stopping.
	if err := simkit.Catch(c.stopTransactors); err != nil && res.Err == nil {
		return c.result(err)
	}
	return res
}

// newCluster returns a cluster whose stores haven't started yet.
func newCluster(seed uint64, opts Options) *Cluster {
	opts = opts.withDefaults()
	c := &Cluster{
		opts:     opts,
		seed:     seed,
		rnd:      rand.New(rand.NewPCG(seed, 0x5eed)),
		keyspace: newKeyspace(opts.Keys),
		faults:   !opts.NoFaults,
		hash:     simkit.EmptyHash,
		coverage: map[string]int{},

		replicas:  map[uint64][]*replicaState{},
		openCalls: map[*call]bool{},
	}
	c.recording = opts.Record
	c.model = newModel(c.initialRegions())
	c.scheduler = newScheduler(c)
	if opts.Bias == BiasOneStore {
		c.drawSwarm()
	}
	if opts.Bias == BiasAftermath {
		c.scheduler.patrols = c.oneIn(4) // patrols move neighbours apart, so they can't merge
	}
	c.limits = c.drawLimits().WithDefaults()
	c.network = newNetwork(c, opts.Stores+opts.ExtraStores)
	for id := range uint64(opts.Stores + opts.ExtraStores) {
		c.processes = append(c.processes, newProcess(c, id+1))
	}

	// The clients.
	for i := range opts.Clients {
		c.clients = append(c.clients, newClient(c, i))
	}
	for range opts.Transactors {
		t := c.newTransactor((*transactor).runTransactions)
		c.at(tick, event{kind: evTransactor, transactor: t})
	}
	if opts.CollectGarbage {
		collector := c.newTransactor((*transactor).runCollector)
		c.at(tick, event{kind: evTransactor, transactor: collector})
	}

	// Each of these periodic events reschedules itself.
	c.at(reportTicks*tick, event{kind: evReports})
	c.at(staleTicks*tick, event{kind: evStaleChecks})
	return c
}

// initialRegions divides the key space. The peers are on the first Options.Stores stores.
func (c *Cluster) initialRegions() []region.Region {
	regions := make([]region.Region, c.opts.Regions)
	for i := range regions {
		r := &regions[i]
		r.ID = uint64(i + 1)
		r.Epoch = region.Epoch{ConfVer: 1, Version: 1}
		for n, store := range c.initialStores(i) {
			r.Peers = append(r.Peers, region.Peer{ID: initialPeer(r.ID, uint64(n+1)), StoreID: store})
		}
		if i > 0 {
			r.Range.Start = c.keyspace.boundary(i, len(regions))
			regions[i-1].Range.End = r.Range.Start
		}
	}
	return regions
}

// initialStores returns the stores for the i-th region (counting from 0) in ascending order. Each
// region's first store is assigned round-robin, and each round places the other peers at different
// distances from it. As a result, all stores get the same number of peers, and each shares regions
// with many others.
func (c *Cluster) initialStores(i int) []uint64 {
	stores := c.opts.Stores
	others := cmp.Or(c.opts.replicas, stores) - 1
	first, round := i%stores, i/stores
	ids := []uint64{uint64(first + 1)}
	for n := range others {
		distance := 1 + (round*others+n)%(stores-1)
		ids = append(ids, uint64((first+distance)%stores+1))
	}
	slices.Sort(ids)
	return ids
}

// initialPeer returns the id of a region's n-th initial peer (counting from 1). In runs with
// faults, that peer is on store n, and its id differs from every store id so that mix-ups are
// detected.
func initialPeer(regionID, n uint64) uint64 { return 100*regionID + n }

// process returns a store's process, or nil.
func (c *Cluster) process(storeID uint64) *process {
	if storeID == 0 || storeID > uint64(len(c.processes)) {
		return nil
	}
	return c.processes[storeID-1]
}

// at schedules an event.
func (c *Cluster) at(when time.Duration, e event) { c.queue.Push(int64(when), e) }

// at schedules an event for this incarnation of the process.
func (p *process) at(when time.Duration, e event) {
	e.process = p
	e.incarnation = p.incarnation
	p.c.at(when, e)
}

func (c *Cluster) result(err error) Result {
	c.recordLog()
	res := Result{Now: c.now, Counts: c.counts, Decisions: c.decisions}
	res.Outcome = simkit.Outcome{
		Seed:     c.seed,
		Err:      err,
		Hash:     c.hash,
		Events:   c.events,
		Coverage: c.coverage,
		EventLog: c.eventLog,
		Steps:    steps(c.decisions),
		Causes:   c.causes,
		Picture:  c.historyPage,
		Skipped:  c.skipped,
	}
	if err != nil {
		res.State = c.describe()
	}
	return res
}

// cover counts a hit on a coverage point.
func (c *Cluster) cover(name string) { c.coverage[name]++ }

// runFaultPhase runs clients and injects faults until the decision to end the faults.
func (c *Cluster) runFaultPhase() {
	c.startClients()
	if c.faults {
		c.at(tick, event{kind: evNemesis})
		// During a patrol, the balancer inspects the regions (move.go). A replay has no patrols,
		// only their decisions, and could order simultaneous events differently. The offset
		// therefore keeps patrols apart from the other periodic events, which occur on whole ticks.
		c.at(tick+tick/3, event{kind: evPatrol})
	}
	c.at(tick*time.Duration(c.opts.Ticks), event{kind: evLiveness})
	for !c.livenessPhase {
		c.step()
	}
}

// step processes the next event.
func (c *Cluster) step() {
	at, e := c.queue.Pop()
	c.events++
	c.stepsAtOnce++
	if time.Duration(at) > c.now {
		c.now = time.Duration(at)
		c.stepsAtOnce = 0
	}
	c.checkTimePasses()
	p := e.process
	switch {
	case p == nil:
		c.handleEvent(&e)
	case e.incarnation == 0: // a network message, which any incarnation of the process receives
		p.handleEvent(&e)
	case e.incarnation != p.incarnation: // the event was lost in a crash
	case p.paused() && e.kind != evRestart: // the event waits until the pause ends
		c.at(p.pausedUntil+c.resumeDelay(&e), e)
	default:
		p.handleEvent(&e)
	}
}

// resumeDelay returns how long a paused process's event waits after the process resumes. Reader
// threads may be scheduled late.
func (c *Cluster) resumeDelay(e *event) time.Duration {
	if e.kind == evLeaseRead {
		// The 2 distinguishes this draw from the others for the same read (serve.go).
		return c.draw(drawLeaseRead, e.attempt.id, 2).upTo(20 * tick)
	}
	return 0
}

// handleEvent processes an event that doesn't belong to a process.
func (c *Cluster) handleEvent(e *event) {
	switch e.kind {
	case evRequest:
		c.receiveRequest(e.attempt)
	case evReply:
		c.receiveReply(e.attempt)
	case evDeadline:
		c.timeOut(e.call)
	case evRetry:
		c.retry(e.call)
	case evNextCall:
		c.nextCall(&c.clients[e.client])
	case evTransactor:
		e.transactor.resume()
	case evReports:
		c.report()
	case evReport:
		c.receiveReport(e.report)
	case evStaleChecks:
		c.checkStalePeers()
	case evPatrol:
		c.patrol()
	case evNemesis:
		c.nemesis()
	case evLiveness:
		c.decideLiveness()
	case evDecision:
		c.replayNext()
	}
}

// handleEvent processes an event for this process.
func (p *process) handleEvent(e *event) {
	switch e.kind {
	case evTurn:
		p.tickIsDue()
	case evEffect:
		p.resumeEffects()
	case evDeliver:
		p.c.deliver(p, e.message)
	case evJob:
		e.job.step()
	case evLeaseRead:
		p.leaseRead(e.attempt)
	case evSwapWrite:
		p.swapWrite(e.attempt)
	case evCancel:
		p.cancel(e.attempt)
	case evResume:
		p.resume()
	case evRestart:
		p.c.do(Decision{Verb: VerbStart, Store: p.id})
	}
}
