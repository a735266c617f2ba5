// The run: virtual time, the scheduler's timestamps, and client faults.

package txntest

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"tinykv/internal/simkit"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/sim/txncluster"
)

// Options configures a run. Zero fields use defaults.
type Options struct {
	Clients   int  // default 4
	Keys      int  // default 4; fewer keys cause more conflicts
	Steps     int  // the number of events to run: deliveries, timeouts, pauses and faults; default 1000
	LogEvents bool // populate Outcome.EventLog

	// CausalCommits lets some fast commits skip fetching a new timestamp, as in TiKV's client.
	// Package percolator then receives its start timestamp again, although no scheduler would
	// allocate it twice. A test that runs a student's client must therefore not set this option.
	CausalCommits bool

	// Large makes half of the transactions write so many keys, or such a long key, that they fall
	// just below or just above a size limit; see large.go.
	Large bool

	injectBug func(*txncluster.Functions) // lets a test substitute buggy functions; may be nil
}

const (
	millisecond = 1 << 18 // the difference between timestamps one millisecond apart

	// Times in milliseconds. For comparison, a lock lives for 3,000 ms.
	fastMillis  = 300  // the longest normal delay
	slowMillis  = 8000 // the longest delay for a slow request or client
	faultMillis = 3000 // the maximum time between faults

	// finishSteps is how many events the last client is allowed for resolving all locks.
	finishSteps = 5000
)

// simulation is the state of a run.
type simulation struct {
	Options
	swarm
	random *rand.Rand

	millis int64 // the virtual time
	events simkit.Queue[func()]

	lastTS    uint64 // the last timestamp allocated by the scheduler
	safePoint uint64 // the scheduler's safe point
	collected uint64 // the highest safe point up to which any store has collected garbage

	functions    txncluster.Functions
	engine       engine.Engine
	stores       [3]*store
	requestKeys  int       // maximum number of keys per request
	regions      []*region // in key order
	lastRegionID uint64

	clients        []*client
	startedClients int
	history        history

	log      []string
	coverage map[string]int
}

// Run runs one seed and checks all invariants. The same seed and options produce the same run.
func Run(seed uint64, options Options) simkit.Outcome {
	options.Clients = cmp.Or(options.Clients, 4)
	options.Keys = cmp.Or(options.Keys, 4)
	options.Steps = cmp.Or(options.Steps, 1000)

	random := rand.New(rand.NewPCG(seed, 0))
	e, err := mem.Open(mem.NewDisk(random, mem.Options{}))
	if err != nil {
		panic(err) // a new simulated disk always opens
	}
	s := &simulation{
		Options:  options,
		swarm:    newSwarm(random),
		random:   random,
		engine:   e,
		millis:   10_000,
		coverage: map[string]int{},
	}
	if !options.CausalCommits {
		s.causal = 0
	}
	s.requestKeys = s.drawRequestKeys()
	s.history.committed = map[uint64]map[string]uint64{}
	s.history.records = map[string]uint64{}
	functions := txncluster.Reference()
	if options.injectBug != nil {
		options.injectBug(&functions)
	}
	s.functions = s.watched(functions)

	s.createRegions()
	for range options.Clients {
		s.startClient((*client).runTransaction)
	}
	if s.collects {
		s.startClient((*client).collectGarbage)
	}
	s.injectFaults()
	for range options.Steps {
		s.step()
	}
	s.finish()
	return s.outcome(seed)
}

// after schedules f. Events due at the same time run in the order they were scheduled.
func (s *simulation) after(millis int64, f func()) { s.events.Push(s.millis+millis, f) }

// step runs the next event and reports whether there was one. Nothing runs once an invariant has
// been violated.
func (s *simulation) step() bool {
	if s.events.Len() == 0 || s.history.err != nil {
		return false
	}
	millis, run := s.events.Pop()
	s.millis = millis
	run()
	return true
}

// chance returns true for the given percentage of calls.
func (s *simulation) chance(percent int) bool { return s.random.IntN(100) < percent }

// delay returns how long a request is in flight or a client pauses.
func (s *simulation) delay() int64 {
	if s.chance(s.slow) {
		return s.random.Int64N(slowMillis)
	}
	return s.random.Int64N(fastMillis)
}

// timestamp allocates a timestamp, unless the scheduler fails.
func (s *simulation) timestamp() (uint64, error) {
	if s.chance(s.failed / 3) {
		return 0, errFailed
	}
	clock := s.millis - s.millis%s.clockStepMillis // the time, rounded down to a clock step
	s.lastTS = max(s.lastTS+1, uint64(clock)*millisecond)
	return s.lastTS, nil
}

// injectFaults injects one of the swarm's faults at random after a random delay, then reschedules
// itself. It stops when the swarm has no faults.
func (s *simulation) injectFaults() {
	s.after(s.random.Int64N(faultMillis), func() {
		if len(s.faults) > 0 {
			inject := s.faults[s.random.IntN(len(s.faults))]
			inject(s)
			s.injectFaults()
		}
	})
}

// crashClient replaces a client with a new one. The old client's requests stay in flight.
func (s *simulation) crashClient() {
	at := s.random.IntN(len(s.clients))
	c := s.clients[at]
	s.event("client %d crashes", c.id)
	s.cover("crash")
	c.stop()
	s.clients = slices.Delete(s.clients, at, at+1)
	s.startClient(c.work)
}

// finish stops the faults and the clients, lets the remaining requests arrive, resolves all locks,
// and checks the history.
func (s *simulation) finish() {
	s.swarm = swarm{clockStepMillis: 1} // a swarm without faults
	for _, c := range s.clients {
		c.stop()
	}
	for s.step() {
		// Run the remaining events.
	}

	// The last client stops on its own once no locks remain and it has read all keys.
	last := s.startClient((*client).endLocks)
	for range finishSteps {
		s.step()
	}
	if !last.stopped {
		s.history.fail("locks", "a client can't resolve the locks left by others and read all keys")
	}
	last.stop()

	if s.history.err == nil {
		s.history.check()
	}
	if err := s.engine.Close(); err != nil {
		s.history.fail("errors", "close the engine: %v", err)
	}
}

func (s *simulation) outcome(seed uint64) simkit.Outcome {
	hash := simkit.EmptyHash
	for _, line := range s.log {
		hash = simkit.MixBytes(hash, line)
	}
	outcome := simkit.Outcome{Seed: seed, Err: s.history.err, Hash: hash, Events: len(s.log), Coverage: s.coverage}
	if s.LogEvents {
		for _, line := range s.log {
			outcome.EventLog = append(outcome.EventLog, readable(line))
		}
		outcome.Story = s.story()
	}
	return outcome
}

// cover counts a hit on a coverage point.
func (s *simulation) cover(point string) { s.coverage[point]++ }
