// The run: which command arrives next, which client crashes.

package txntest

import (
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/txn"
	"tinykv/raft/rafttest"
)

// Options of a run. Zero fields have defaults.
type Options struct {
	Commands Commands // required
	Clients  int      // default 4
	Keys     int      // default 4; fewer keys have more conflicts
	Steps    int      // commands, losses and crashes; default 600
}

const (
	millisecond = 1 << 18 // between two timestamps
	lockTTL     = 40      // milliseconds
)

// simulation is the state of a run.
type simulation struct {
	Options
	random *rand.Rand
	engine engine.Engine

	now       uint64 // the last timestamp that was allocated
	maxReadTS uint64 // see txn.FastCommit
	safePoint uint64 // garbage was collected up to here

	clients []*client
	network []*message
	history history

	log      []string
	coverage map[string]int
}

// message is a command on its way to the store.
type message struct {
	text    string
	from    *client
	startTS uint64 // of the transaction that the command is about
	execute func(engine.Snapshot) (*engine.Batch, error)
	once    bool // the network doesn't repeat it
}

// Run runs one seed and checks all invariants. The same seed and options give the same run.
func Run(seed uint64, options Options) rafttest.Outcome {
	if options.Clients == 0 {
		options.Clients = 4
	}
	if options.Keys == 0 {
		options.Keys = 4
	}
	if options.Steps == 0 {
		options.Steps = 600
	}
	random := rand.New(rand.NewPCG(seed, 0))
	e, err := mem.Open(mem.NewDisk(random, mem.Options{}))
	if err != nil {
		panic(err) // a new simulated disk always opens
	}
	s := &simulation{Options: options, random: random, engine: e, now: 1000 * millisecond, coverage: map[string]int{}}
	s.history.committed = map[uint64]map[string]uint64{}
	for range options.Clients {
		s.clients = append(s.clients, s.newClient())
	}
	for step := 0; step < options.Steps && s.history.err == nil; step++ {
		s.step()
	}
	for _, c := range s.clients {
		c.stop()
	}
	s.finish()
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(strings.Join(s.log, "\n")))
	outcome := rafttest.Outcome{Seed: seed, Err: s.history.err, Hash: hash.Sum64(), Events: len(s.log), EventLog: s.log}
	for _, name := range slices.Sorted(maps.Keys(s.coverage)) {
		outcome.Coverage = append(outcome.Coverage, rafttest.CoveragePoint{Name: name, Count: s.coverage[name]})
	}
	outcome.Trace = func(test, scenario string) string {
		return fmt.Sprintf("# transactions\n# test: %s\n# scenario: %s\nseed %d\n%s\n", test, scenario, seed, strings.Join(s.log, "\n"))
	}
	return outcome
}

// step makes one random decision.
func (s *simulation) step() {
	client := s.clients[s.random.IntN(len(s.clients))]
	switch n := s.random.IntN(100); {
	case n < 2:
		s.event("client %d crashes", client.id)
		s.cover("crash")
		client.stop()
		s.clients[slices.Index(s.clients, client)] = s.newClient()
	case n < 5:
		s.event("client %d waits no longer", client.id)
		client.resume(errLost)
	case n < 7:
		s.now += uint64(s.random.IntN(2*lockTTL)) * millisecond
	case n < 8:
		s.collectGarbage()
	case client.waitsFor == nil:
		client.resume(nil)
	case len(s.network) > 0:
		s.deliver()
	}
}

// deliver runs a random command of the network, or loses it. Some arrive again later.
func (s *simulation) deliver() {
	at := s.random.IntN(len(s.network))
	m := s.network[at]
	if m.once || s.random.IntN(100) < 85 {
		s.network = slices.Delete(s.network, at, at+1)
	}
	if m.startTS <= s.safePoint { // real messages don't live that long
		return
	}
	if s.random.IntN(100) < 5 {
		s.event("lost: %s", m.text)
		return
	}
	if m.from.waitsFor != m {
		s.cover("late command")
	}
	err := s.execute(m)
	if m.from.waitsFor == m && s.random.IntN(100) < 95 {
		m.from.resume(err)
	}
}

// execute runs a command on a snapshot and writes its batch, as one step.
func (s *simulation) execute(m *message) error {
	snap, err := s.engine.Snapshot()
	if err != nil {
		return err
	}
	defer snap.Close()
	batch, err := m.execute(snap)
	if err == nil && batch != nil {
		err = s.engine.Write(batch, engine.Buffered)
	}
	s.event("%s -> %s", m.text, orOK(err))
	s.observe(m.startTS)
	s.history.checkError(m.text, err)
	return err
}

func orOK(err error) string {
	if err == nil {
		return "ok"
	}
	return err.Error()
}

// observe remembers a timestamp that txn.FastCommit.MaxReadTS must cover.
func (s *simulation) observe(ts uint64) { s.maxReadTS = max(s.maxReadTS, ts) }

// timestamp allocates a timestamp.
func (s *simulation) timestamp() uint64 {
	s.now += millisecond
	return s.now
}

// collectGarbage resolves all old locks and removes old versions, as a client does with the safe point of the scheduler.
func (s *simulation) collectGarbage() {
	safePoint := s.now
	for _, c := range s.clients {
		if c.transaction != nil {
			safePoint = min(safePoint, c.transaction.startTS-1)
		}
	}
	if safePoint <= s.safePoint || s.random.IntN(4) > 0 {
		return
	}
	s.safePoint = safePoint
	s.resolveAll(safePoint)
	s.recordCommits()
	for more := true; more; {
		err := s.execute(&message{text: fmt.Sprintf("collect garbage up to %d", safePoint),
			execute: func(snap engine.Snapshot) (*engine.Batch, error) {
				keys, _, err := txn.FindGarbage(snap, nil, safePoint)
				if err != nil {
					return nil, err
				}
				var batch *engine.Batch
				batch, more, err = s.Commands.CollectGarbage(snap, keys, safePoint)
				return batch, err
			}})
		if err != nil {
			return
		}
	}
	s.cover("garbage collected")
}

// resolveAll ends all transactions that began at or below maxTS and have left locks.
func (s *simulation) resolveAll(maxTS uint64) {
	c := &client{simulation: s}
	c.call = func(m *message) error {
		if m == nil { // a pause
			return nil
		}
		return s.execute(m)
	}
	for range 1000 {
		var locks []*txn.KeyIsLockedError
		_ = c.send("scan locks", 0, func(snap engine.Snapshot) (_ *engine.Batch, err error) {
			locks, err = txn.ScanLocks(snap, nil, nil, maxTS, 0)
			return nil, err
		})
		if len(locks) == 0 {
			return
		}
		s.now += lockTTL * millisecond
		read := txn.Read{}
		_ = c.resolve(&read, locks[0])
	}
	s.history.fail("locks", "locks of transactions up to %d can't be resolved", maxTS)
}

// finish resolves all locks and checks the history.
func (s *simulation) finish() {
	if s.history.err == nil {
		s.resolveAll(txn.Latest)
	}
	if s.history.err == nil {
		s.recordCommits()
		s.history.check()
	}
	if err := s.engine.Close(); err != nil {
		s.history.fail("errors", "close the engine: %v", err)
	}
}

// event logs what happens. Timestamps are logged in milliseconds.
func (s *simulation) event(format string, values ...any) {
	s.log = append(s.log, readable(fmt.Sprintf("%d  ", s.now)+fmt.Sprintf(format, values...)))
}

var timestamps = regexp.MustCompile(`\b\d{9,}\b`)

func readable(text string) string {
	return timestamps.ReplaceAllStringFunc(text, func(number string) string {
		ts, _ := strconv.ParseUint(number, 10, 64)
		return printTS(ts)
	})
}

func (s *simulation) cover(what string) { s.coverage[what]++ }

// printTS returns a timestamp in milliseconds, with the counter if it is not 0.
func printTS(ts uint64) string {
	if ts == txn.Latest {
		return "latest"
	}
	if logical := ts % millisecond; logical > 0 {
		return fmt.Sprintf("%d+%d", ts/millisecond, logical)
	}
	return fmt.Sprint(ts / millisecond)
}

var errLost = errors.New("no reply")
