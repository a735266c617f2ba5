package rafttest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"tinykv/kv/sim/simkit"
	"tinykv/raft"
)

// Options configure a run. Zero fields have defaults. The seed determines everything else.
type Options struct {
	Nodes  int   // initial voters; default 3
	Spares int   // nodes that can join later; if not 0, the run includes membership changes
	Ticks  int64 // length of the phase with faults; default 400

	Config raft.Config // Raft options, the same for all nodes

	NoFaults bool // messages are delayed, but nothing fails
	// PartialNetwork cuts random links, each direction independently, in the phase after the
	// faults. Clients must then make progress while some node can be elected. It needs a fixed
	// configuration (Spares 0).
	PartialNetwork bool
	Bias           Bias // a kind of fault that occurs much more often
	Trace          bool // fill Result.EventLog
	Record         bool // fill Result.Decisions

	LivenessTicks int64 // limit for progress after the faults; default 400

	logStates bool // the event log includes requests and the states of the nodes
}

// Bias makes one kind of fault more frequent. Some bugs need the same fault several times within
// one lease.
type Bias uint8

const (
	// BiasNone mixes all faults.
	BiasNone Bias = iota
	// BiasTransfers requests leadership transfers all the time.
	BiasTransfers
	// BiasRestarts crashes nodes, which restart within a few ticks.
	BiasRestarts
	// BiasLeaderFaults crashes and isolates leaders before their entries are replicated. The logs
	// diverge for many terms, as in figures 7 and 8 of the paper, especially with one entry per
	// message.
	BiasLeaderFaults
	// BiasLeases tests leases: a follower doesn't hear from the leader for a long time, then the
	// leader is isolated while other nodes restart.
	BiasLeases
	// BiasChanges changes the configuration all the time. The faults end as soon as one follower
	// has applied a change: the leader then stays down, and its last messages are lost. It needs
	// Spares.
	BiasChanges
)

// Result is the outcome of a run.
type Result struct {
	Seed      uint64
	Err       error // nil, or the violated invariant
	Hash      uint64
	Events    int
	Acks      int
	Reads     int
	Coverage  []simkit.CoveragePoint // in the order of their first occurrence
	EventLog  []string               // the events as text, if Options.Trace
	Decisions []Decision             // if Options.Record
	State     string                 // the state of every node, if Err is not nil
}

// Cluster is a running simulation.
type Cluster struct {
	opts  Options
	seed  uint64
	rnd   *rand.Rand
	now   int64
	q     queue
	nodes []*node
	net   network
	flood Flood
	checker
	recorder

	faults       bool
	leasePhase   int                // the phase of BiasLeases
	horizons     map[uint64]horizon // with BiasChanges, by node
	failedLeader uint64             // with BiasChanges: the leader of the follower that has last applied a change
	crashes      uint32             // probability of a crash between two effects, in units of 2^-32

	recovering                      bool
	acksAtRecovery, readsAtRecovery int // progress of the clients when the faults ended

	hash     uint64
	events   int
	coverage []simkit.CoveragePoint
	eventLog []string
	nextID   uint64
}

const (
	tickMicros = 10_000
	fnvOffset  = 14695981039346656037
	fnvPrime   = 1099511628211
)

func mix(h, v uint64) uint64 {
	h = (h ^ v) * fnvPrime
	return h ^ h>>29
}

// Run simulates one seed.
func Run(seed uint64, opts Options) (res Result) {
	opts.Record = opts.Record || opts.Trace // the event log includes decisions
	c := emptyCluster(seed, opts)
	return c.guard(func() {
		for _, n := range c.nodes {
			c.do(&Decision{At: c.now, Verb: VerbStart, Node: n.id, Value: c.rnd.Uint64()})
		}
		c.faultPhase()
		c.livenessPhase()
	})
}

// guard calls run, and turns a violated invariant or another panic into the result.
func (c *Cluster) guard(run func()) (res Result) {
	defer func() {
		if p := recover(); p != nil {
			res = c.result(simkit.Recovered(p))
		}
	}()
	run()
	return c.result(nil)
}

// emptyCluster returns a cluster whose nodes haven't started.
func emptyCluster(seed uint64, opts Options) *Cluster {
	if opts.Nodes == 0 {
		opts.Nodes = 3
	}
	if opts.Ticks == 0 {
		opts.Ticks = 400
	}
	if opts.LivenessTicks == 0 {
		opts.LivenessTicks = 400
	}
	c := &Cluster{opts: opts, seed: seed, rnd: rand.New(rand.NewPCG(seed, 0x5eed)), hash: fnvOffset}
	c.leaders = map[uint64]uint64{}
	c.entries = map[entryID]uint64{}
	var conf raft.ConfState
	for id := range uint64(opts.Nodes) {
		conf.Voters = append(conf.Voters, id+1)
	}
	c.net = newNetwork(opts.Nodes + opts.Spares)
	for id := range uint64(opts.Nodes + opts.Spares) {
		if id == uint64(opts.Nodes) {
			conf = raft.ConfState{}
		}
		c.nodes = append(c.nodes, &node{c: c, id: id + 1, disk: newDisk(conf)})
	}
	c.recording = opts.Record
	return c
}

func (c *Cluster) result(err error) Result {
	if c.recording {
		c.recordNetworkDecisions()
	}
	var state string
	if err != nil {
		state = c.describe()
	}
	return Result{
		Seed:      c.seed,
		Err:       err,
		State:     state,
		Hash:      c.hash,
		Events:    c.events,
		Acks:      c.acks,
		Reads:     c.readsDone,
		Coverage:  c.coverage,
		EventLog:  c.eventLog,
		Decisions: c.decisions,
	}
}

func (c *Cluster) cover(what string) {
	for i := range c.coverage {
		if c.coverage[i].Name == what {
			c.coverage[i].Count++
			return
		}
	}
	c.coverage = append(c.coverage, simkit.CoveragePoint{Name: what, Count: 1})
}

// logNode appends an event of a node to the event log.
func (c *Cluster) logNode(n *node, text string) {
	if strings.TrimSpace(text) != "" {
		c.logAt(c.now, fmt.Sprintf("n%d %s", n.id, text))
	}
}

func (c *Cluster) logAt(at int64, text string) {
	c.eventLog = append(c.eventLog, fmt.Sprintf("%8.2f  %s", float64(at)/tickMicros, text))
}

// hashEvent adds an event to the hash and, with Options.Trace, to the event log.
func (c *Cluster) hashEvent(n *node, what string, values ...uint64) {
	h := mix(mix(c.hash, uint64(c.now)), n.id)
	for i := range len(what) {
		h = (h ^ uint64(what[i])) * fnvPrime
	}
	for _, v := range values {
		h = mix(h, v)
	}
	c.hash = h
	if c.opts.Trace {
		c.logNode(n, what+numbers(values))
	}
}

// hashMessage does the same for a message that arrives.
func (c *Cluster) hashMessage(n *node, m *raft.Message) {
	h := mix(mix(c.hash, uint64(c.now)), uint64(m.Type))
	for _, v := range [...]uint64{m.From, m.To, m.Term, m.LogTerm, m.Index, m.Commit, m.Hint, m.Context,
		uint64(len(m.Entries))} {
		h = mix(h, v)
	}
	c.hash = h
	if c.opts.Trace {
		c.logNode(n, "gets "+FormatMessage(m))
	}
}

func numbers(values []uint64) string {
	var b strings.Builder
	for _, v := range values {
		fmt.Fprintf(&b, " %d", v)
	}
	return b.String()
}

// period returns the time between the ticks of a node: up to 2 % fast or slow, and different after
// each restart.
func (c *Cluster) period(uint64) int64 { return tickMicros - 200 + c.rnd.Int64N(401) }

// syncDelay returns the duration of a sync: usually shorter than a message delay, sometimes many
// ticks.
func (c *Cluster) syncDelay() int64 {
	if c.rnd.IntN(50) == 0 {
		return c.rnd.Int64N(8 * tickMicros)
	}
	return 50 + c.rnd.Int64N(1000)
}

// schedule queues an event. A replay doesn't schedule events, because its decisions come from a
// list.
func (c *Cluster) schedule(e event) {
	if !c.replaying {
		c.q.push(e)
	}
}

// crashHere is called between any two effects. It returns the crash that happens now, or nil.
func (c *Cluster) crashHere(n *node) *Crash {
	c.effects++
	if c.replaying {
		if crash := c.current.Crash; crash != nil && crash.Effect == c.effects {
			return crash
		}
		return nil
	}
	if !c.faults || c.crashes == 0 || c.rnd.Uint32() >= c.crashes {
		return nil
	}
	crash := c.drawCrash(n)
	crash.Effect = c.effects
	if c.recording {
		c.decisions[len(c.decisions)-1].Crash = crash
	}
	return crash
}

func (c *Cluster) drawCrash(n *node) *Crash {
	crash := &Crash{}
	if unsynced := len(n.disk.unsynced); unsynced > 0 {
		crash.Keep = c.rnd.IntN(unsynced + 1)
		crash.Torn = crash.Keep < unsynced && c.rnd.IntN(2) == 0
	}
	return crash
}

// faultPhase runs clients while faults happen.
func (c *Cluster) faultPhase() {
	c.faults = !c.opts.NoFaults
	if c.faults {
		c.crashes = []uint32{0, 1 << 16, 1 << 19, 1 << 21}[c.rnd.IntN(4)]
		c.net.drawFaults(c.rnd)
		c.q.push(event{at: tickMicros, kind: evNemesis})
	}
	c.scheduleClients()
	for end := c.opts.Ticks * tickMicros; c.now < end; {
		c.step()
	}
	if c.opts.Bias != BiasChanges {
		return
	}
	c.failedLeader = raft.None
	for end := c.now + 200*tickMicros; c.now < end && c.failedLeader == raft.None; {
		c.step()
	}
}

func (c *Cluster) scheduleClients() {
	c.q.push(event{at: c.now + tickMicros, kind: evPropose})
	c.q.push(event{at: c.now + tickMicros, kind: evRead})
}

// livenessPhase ends the faults. A random minority of nodes stays down. The clients must make
// progress.
func (c *Cluster) livenessPhase() {
	c.do(&Decision{At: c.now, Verb: VerbRecover})
	if c.opts.PartialNetwork {
		c.cutRandomLinks()
	}
	down := c.choosePermanentlyDown()
	for i, n := range c.nodes {
		switch {
		case down[i]:
			c.do(&Decision{At: c.now, Verb: VerbCrash, Node: n.id, Crash: c.drawCrash(n)})
			n.incarnation++ // cancels a pending restart
		case n.rn == nil:
			n.incarnation++
			c.do(&Decision{At: c.now, Verb: VerbStart, Node: n.id, Value: c.rnd.Uint64()})
		}
	}
	c.runUntilProgress()
}

// runUntilProgress runs until the clients have made progress since the recovery began. It fails if
// some node has been electable for Options.LivenessTicks without that progress.
func (c *Cluster) runUntilProgress() {
	limit := c.opts.LivenessTicks * tickMicros
	begin, electableSince := c.now, c.now
	for !c.progressed() {
		if c.opts.Spares > 0 {
			c.restoreMajorities()
		}
		if c.opts.PartialNetwork && !c.electable() {
			if electableSince = c.now; c.now-begin > limit {
				c.cover("no electable node")
				return
			}
		}
		if c.now-electableSince > limit {
			c.fail("liveness", "only %d writes and %d reads in %d ticks after the faults",
				c.acks-c.acksAtRecovery, c.readsDone-c.readsAtRecovery, c.opts.LivenessTicks)
		}
		c.step()
	}
	if c.opts.PartialNetwork {
		c.cover("progress in a partial network")
	}
}

// electable reports whether some node can be elected: it reaches, in both directions, a quorum
// whose logs aren't ahead of its own (§5.4.1).
func (c *Cluster) electable() bool {
	return slices.ContainsFunc(c.nodes, func(n *node) bool {
		votes := 0
		for _, voter := range c.nodes {
			if voter.rn != nil && n.rn != nil && c.net.linked(n.index(), voter.index()) && n.upToDate(voter) {
				votes++
			}
		}
		return votes > len(c.nodes)/2
	})
}

// choosePermanentlyDown chooses a minority that doesn't restart, unless restoreMajorities needs it.
func (c *Cluster) choosePermanentlyDown() []bool {
	down := make([]bool, len(c.nodes))
	if c.failedLeader != raft.None {
		down[c.failedLeader-1] = true
		return down
	}
	for _, i := range c.rnd.Perm(len(c.nodes))[:(len(c.nodes)-1)/2] {
		down[i] = c.rnd.IntN(3) > 0
	}
	return down
}

// restoreMajorities starts nodes until the configuration of each running node has a running
// majority. Nodes disagree about the configuration while it changes.
func (c *Cluster) restoreMajorities() {
	hasMajority := func(voters []uint64) bool {
		running := 0
		for _, id := range voters {
			if c.nodes[id-1].rn != nil {
				running++
			}
		}
		return len(voters) == 0 || running > len(voters)/2
	}
	lacksMajority := func(n *node) bool {
		return n.rn != nil && !(hasMajority(n.app.conf.Voters) && hasMajority(n.app.conf.VotersOutgoing))
	}
	isMember := func(n *node) bool { return n.rn != nil && len(n.app.conf.Voters) > 0 }
	for _, n := range c.nodes {
		if n.rn == nil && (slices.ContainsFunc(c.nodes, lacksMajority) || !slices.ContainsFunc(c.nodes, isMember)) {
			n.incarnation++
			c.do(&Decision{At: c.now, Verb: VerbStart, Node: n.id, Value: c.rnd.Uint64()})
		}
	}
}

// step processes the next event.
func (c *Cluster) step() {
	e := c.q.pop()
	c.now = e.at
	c.events++
	switch e.kind {
	case evNemesis:
		c.nemesis()
		return
	case evPropose:
		c.propose()
		return
	case evRead:
		c.read()
		return
	}
	n := c.nodes[e.node]
	if e.kind == evDeliver {
		c.deliverNow(n, e.msg)
		return
	}
	if e.incarnation != n.incarnation || n.rn == nil != (e.kind == evRestart) {
		return
	}
	d := Decision{At: c.now, Node: n.id}
	switch e.kind {
	case evTick:
		d.Verb = VerbTick
		c.schedule(event{at: c.now + n.period, kind: evTick, node: e.node, incarnation: n.incarnation})
	case evSynced:
		d.Verb = VerbSynced
	case evApply:
		d.Verb = VerbApply
	case evRestart:
		d.Verb, d.Value = VerbStart, c.rnd.Uint64()
	case evSnapReport:
		d.Verb, d.To = VerbReport, e.msg.To
		if e.msg.Reject {
			d.Value = uint64(raft.SnapshotFailure)
		}
	case evUnreachable:
		d.Verb, d.To = VerbUnreachable, e.msg.To
	}
	c.do(&d)
}

// deliverNow delivers a message, or drops it if the receiver is down.
func (c *Cluster) deliverNow(n *node, m *raft.Message) {
	verb := VerbDeliver
	lost := !c.faults && m.From == c.failedLeader && c.nodes[m.From-1].rn == nil
	if n.rn == nil || lost || c.beyondHorizon(m) {
		verb = VerbDrop
	}
	d := c.messageDecision(verb, m)
	c.do(&d)
}
