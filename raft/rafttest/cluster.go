// The options, result and cluster of a simulation run.

package rafttest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"

	"tinykv/internal/simkit"
	"tinykv/raft"
)

// Options configure a run. Fields left at zero use defaults. The seed determines everything else.
type Options struct {
	Nodes int   // initial voters; default 3
	Extra int   // nodes that can join later; if nonzero, the run includes membership changes
	Ticks int64 // length of the fault phase; default 400

	Config raft.Config // Raft options, the same for all nodes

	NoFaults bool // messages are delayed, but nothing fails
	// PartialNetwork cuts random links, each direction independently, after the fault phase.
	// Clients must then make progress as long as some node can be elected. It requires a fixed
	// configuration (Extra is 0).
	PartialNetwork bool
	Bias           Bias // a kind of fault to inject much more often
	LogEvents      bool // fill in the result's event log; implies Record
	Record         bool // fill in Result.Decisions

	LivenessTicks int64 // time allowed for progress after the faults; default 400

	logStates bool // include requests and node states in the event log
}

// Bias makes one kind of fault more frequent. Some bugs appear only if the same fault occurs
// several times within one lease.
type Bias uint8

const (
	// BiasNone mixes all kinds of faults.
	BiasNone Bias = iota
	// BiasTransfers constantly requests leadership transfers.
	BiasTransfers
	// BiasRestarts crashes nodes, which restart within a few ticks.
	BiasRestarts
	// BiasLeaderFaults crashes and isolates leaders before their entries are replicated. The logs
	// diverge across many terms, as in figures 7 and 8 of the paper, especially with one entry per
	// message.
	BiasLeaderFaults
	// BiasLeases tests leases: a follower doesn't hear from the leader for a long time, then the
	// leader is isolated while other nodes restart.
	BiasLeases
	// BiasChanges constantly changes the configuration. The faults continue past Options.Ticks
	// until a follower has applied a change. The leader then stays down, and its last messages are
	// lost. It requires Extra.
	BiasChanges
	// BiasTornWrites constantly changes the configuration and often crashes a node while it is
	// writing a change. The node then misses later changes and receives several in one write. It
	// requires Extra.
	BiasTornWrites
)

// Result is the outcome of a run.
type Result struct {
	simkit.Outcome
	Acks      int        // the number of acknowledged writes
	Reads     int        // the number of reads served
	Decisions []Decision // only if Options.Record is set
}

// Cluster is a running simulation.
type Cluster struct {
	opts  Options
	seed  uint64
	rnd   *rand.Rand
	now   int64 // the virtual time, in microseconds
	queue simkit.Queue[event]
	nodes []*node
	net   network
	flood Flood
	checker
	recorder

	faults       bool               // the run is in its fault phase
	leasePhase   int                // the current phase of BiasLeases
	horizons     map[uint64]horizon // with BiasChanges, keyed by node
	failedLeader uint64             // with BiasChanges: the leader that stays down after the faults
	crashes      uint32             // probability of a crash between two effects, in units of 2^-32

	recovering                      bool // the faults have ended, and the clients must make progress
	acksAtRecovery, readsAtRecovery int  // client progress when the faults ended

	hash     uint64 // a hash of all events so far; identical runs have the same hash
	events   int
	coverage map[string]int // how often the run has reached each coverage point
	eventLog []string
	nextID   uint64
}

// tickMicros is the nominal length of a tick in virtual time.
const tickMicros = 10_000

// Run simulates one seed.
func Run(seed uint64, opts Options) Result {
	opts.Record = opts.Record || opts.LogEvents // the event log includes decisions
	c := emptyCluster(seed, opts)
	return c.catch(func() {
		for _, n := range c.nodes {
			c.startNode(n)
		}
		c.faultPhase()
		c.livenessPhase()
	})
}

// catch calls run and returns the Result. An invariant violation or any other panic ends the run
// and becomes the Result's error.
func (c *Cluster) catch(run func()) Result {
	err := simkit.Catch(run)
	if c.recording {
		c.recordNetworkDecisions()
	}
	out := simkit.Outcome{Seed: c.seed, Err: err, Hash: c.hash, Events: c.events, Coverage: c.coverage}
	if err != nil {
		out.State = c.describe()
	}
	if c.opts.LogEvents {
		out.EventLog = c.eventLog
		out.Steps = steps(c.decisions)
		out.Causes = causes(c.decisions)
	}
	return Result{Outcome: out, Acks: c.acks, Reads: c.readsDone, Decisions: c.decisions}
}

// emptyCluster returns a cluster whose nodes haven't started.
func emptyCluster(seed uint64, opts Options) *Cluster {
	opts.Nodes = cmp.Or(opts.Nodes, 3)
	opts.Ticks = cmp.Or(opts.Ticks, 400)
	opts.LivenessTicks = cmp.Or(opts.LivenessTicks, 400)
	c := &Cluster{
		opts:     opts,
		seed:     seed,
		rnd:      rand.New(rand.NewPCG(seed, 0x5eed)),
		net:      newNetwork(opts.Nodes + opts.Extra),
		checker:  newChecker(),
		recorder: recorder{recording: opts.Record},
		hash:     simkit.EmptyHash,
		coverage: map[string]int{},
	}
	var initial raft.ConfState
	for id := range uint64(opts.Nodes) {
		initial.Voters = append(initial.Voters, id+1)
	}
	for range opts.Nodes {
		c.addNode(initial)
	}
	for range opts.Extra {
		c.addNode(raft.ConfState{})
	}
	return c
}

func (c *Cluster) addNode(conf raft.ConfState) {
	c.nodes = append(c.nodes, &node{c: c, id: uint64(len(c.nodes) + 1), disk: newDisk(conf)})
}

// startNode starts a node that is down, with a new random seed.
func (c *Cluster) startNode(n *node) {
	c.do(&Decision{At: c.now, Verb: VerbStart, Node: n.id, Value: c.rnd.Uint64()})
}

// crashNode crashes a running node.
func (c *Cluster) crashNode(n *node) {
	c.do(&Decision{At: c.now, Verb: VerbCrash, Node: n.id, Crash: c.drawCrash(n)})
}

// cover counts a hit on a coverage point.
func (c *Cluster) cover(point string) { c.coverage[point]++ }

// logNode appends a node's event to the event log.
func (c *Cluster) logNode(n *node, text string) {
	if strings.TrimSpace(text) != "" {
		c.logAt(c.now, fmt.Sprintf("n%d %s", n.id, text))
	}
}

func (c *Cluster) logAt(at int64, text string) {
	c.eventLog = append(c.eventLog, fmt.Sprintf("%8.2f  %s", float64(at)/tickMicros, text))
}

// hashEvent adds an event to the hash and, with Options.LogEvents, to the event log.
func (c *Cluster) hashEvent(n *node, what string, values ...uint64) {
	c.hash = simkit.Mix(c.hash, uint64(c.now), n.id)
	c.hash = simkit.MixBytes(c.hash, what)
	c.hash = simkit.Mix(c.hash, values...)
	if c.opts.LogEvents {
		c.logNode(n, what+numbers(values))
	}
}

// hashMessage is like hashEvent, but for a message arriving at node n.
func (c *Cluster) hashMessage(n *node, m *raft.Message) {
	c.hash = simkit.Mix(c.hash, uint64(c.now), uint64(m.Type), m.From, m.To, m.Term)
	c.hash = simkit.Mix(c.hash, m.LogTerm, m.Index, m.Commit, m.Hint, m.Context, uint64(len(m.Entries)))
	if c.opts.LogEvents {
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

// period draws a node's tick interval, which is up to 2% shorter or longer than tickMicros. A node
// draws a new period each time it restarts.
func (c *Cluster) period() int64 { return tickMicros - 200 + c.rnd.Int64N(401) }

// syncDelay draws the duration of a sync, in microseconds. It is usually shorter than a message
// delay. One sync in 50 takes up to 8 ticks.
func (c *Cluster) syncDelay() int64 {
	if c.rnd.IntN(50) == 0 {
		return c.rnd.Int64N(8 * tickMicros)
	}
	return 50 + c.rnd.Int64N(1000)
}

// crashHere is called between any two of a node's effects, such as a write and a message. It
// returns the crash that happens at this point, or nil. A replay takes the crash from the current
// decision. Any other run draws it at random and adds it to the last recorded decision.
func (c *Cluster) crashHere(n *node) *Crash {
	c.effects++
	if c.replaying {
		if crash := c.current.Crash; crash != nil && crash.Effect == c.effects {
			return crash
		}
		return nil
	}
	probability := c.crashes
	if c.opts.Bias == BiasTornWrites && n.disk.writesChange() {
		probability = 1 << 29 // one in eight
	}
	if !c.faults || probability == 0 {
		return nil
	}
	if draw := c.rnd.Uint32(); draw >= probability {
		return nil
	}
	crash := c.drawCrash(n)
	crash.Effect = c.effects
	if c.recording {
		c.decisions[len(c.decisions)-1].Crash = crash
	}
	return crash
}

// drawCrash draws how many of the node's unsynced writes survive a crash, and whether the next
// write partially survives.
func (c *Cluster) drawCrash(n *node) *Crash {
	crash := &Crash{}
	if unsynced := len(n.disk.unsynced); unsynced > 0 {
		crash.Keep = c.rnd.IntN(unsynced + 1)
		crash.Torn = crash.Keep < unsynced && c.rnd.IntN(2) == 0
	}
	return crash
}
