// Store: the simulated store, with the hooks and crashes that a test can request.

package storetest

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/sim/simstore"
)

// Store is a simulated store whose steps the test controls. Only what is on its disks survives a
// crash.
type Store struct {
	*simstore.Store
	Cluster           *Cluster
	LogDisk, DataDisk *Disk // a test may replace them while the store is down

	// MayFail must be set before the store stops with an error; otherwise the error ends the test.
	MayFail bool
	// HoldJobs selects background jobs that wait for the test to call Job.Step; nil selects none.
	HoldJobs func(e store.Effect) bool

	// The fields below are reset each time the process starts.

	Views     map[uint64]replica.View // the last published view of each region
	Checksums map[uint64]uint64       // the result of each region's last consistency check
	Jobs      []*Job                  // running in the background, oldest first
	Stopped   bool
	Err       error // why it stopped; nil if it was asked to

	clock        time.Duration // the time since startup
	starts       uint64        // counts starts; unlike the other fields, it isn't reset at startup
	crash        *Crash        // see CrashAt
	random       constant      // determines the election timeouts
	config       store.Config
	startStates  map[uint64]raftlog.State // the log states at startup
	loggedStates map[uint64]raftlog.State // the log states after the last write; a step shows only changes
}

func newStore(c *Cluster, id uint64) *Store {
	// Each disk and each random source gets its own seed or stream.
	s := &Store{Cluster: c, LogDisk: NewDisk(2 * id), DataDisk: NewDisk(2*id + 1)}
	machine := simstore.Machine{
		ClusterID:  ClusterID,
		ID:         id,
		Regions:    c.regions,
		Snapshots:  snapshot.NewMemory(rand.New(newRandom(id, 2))),
		CacheBytes: c.options.CacheBytes,
		Configure:  s.configure,
	}
	s.Store = simstore.New(machine, environment{s})
	return s
}

// configure fills in the store's configuration on each start and keeps a copy.
func (s *Store) configure(cfg *store.Config) {
	cfg.TickInterval = TickInterval
	cfg.Rand = rand.New(&s.random)
	if change := s.Cluster.options.Config; change != nil {
		change(cfg)
	}
	s.config = *cfg
	s.drawLongestTimeouts() // unless Elect chooses this store
}

// Start starts the store from its disks. It ends the test if that fails.
func (s *Store) Start() {
	s.Cluster.T.Helper()
	if err := s.TryStart(); err != nil {
		s.Cluster.interrupt("A store doesn't start", fmt.Sprintf("store %d starts", s.ID), "error: "+err.Error())
	}
}

// TryStart is like Start, but for a store whose disks may be corrupt. If it returns an error, the
// store is down.
func (s *Store) TryStart() error {
	s.starts++
	s.Views = map[uint64]replica.View{}
	s.Checksums = map[uint64]uint64{}
	s.Jobs = nil
	s.Stopped = false
	s.Err = nil
	s.clock = 0
	s.crash = nil
	s.Machine.LogDisk = s.LogDisk.Disk
	s.Machine.DataDisk = s.DataDisk.Disk
	if err := s.Store.Start(); err != nil {
		s.Cluster.Logf("store %d fails to start: %v", s.ID, err)
		s.endProcess(KeepAll, KeepAll)
		return err
	}
	if !s.Cluster.options.Quiet {
		s.startStates = s.logStates()
		s.loggedStates = s.startStates
		s.Cluster.Logf("store %d starts: %s", s.ID, s.describeDisks(""))
	}
	return nil
}

// Crash kills the process at any point in a turn. Pending requests get no answer.
func (s *Store) Crash(keep Keep) { s.CrashDisks(keep, keep) }

// CrashDisks is like Crash, but lets the machine's two disks lose different writes.
func (s *Store) CrashDisks(log, data Keep) {
	switch {
	case !s.Running():
		return
	case log == data:
		s.Cluster.Logf("store %d crashes and %s", s.ID, log)
	default:
		s.Cluster.Logf("store %d crashes; its log disk %s, its data disk %s", s.ID, log, data)
	}
	s.endProcess(log, data)
}

func (s *Store) endProcess(log, data Keep) {
	s.Jobs = nil
	s.LogDisk.keepAtCrash(log)
	s.DataDisk.keepAtCrash(data)
	s.Store.Crash()
}

// Restart calls Crash and then Start.
func (s *Store) Restart(keep Keep) {
	s.Cluster.T.Helper()
	s.Crash(keep)
	s.Start()
}

// LoseData restarts the store with its log intact but all unsynced data writes lost. The store must
// reapply the lost entries.
func (s *Store) LoseData() {
	s.Cluster.T.Helper()
	s.CrashDisks(KeepAll, LoseUnsynced)
	s.Start()
}

// Crash describes when a store crashes and what it loses.
type Crash struct {
	Effect int // how many effects are carried out before the crash
	Keep   Keep
}

// CrashAt crashes the store before one of its next effects.
func (s *Store) CrashAt(at Crash) { s.crash = &at }

// EachCrash runs a test many times, crashing one store differently each time. The store crashes
// before its first effect, then before its second, and so on, once for each Keep. create returns a
// new cluster and the store to crash. run gives the store work to do. check is called after the
// store has restarted.
func EachCrash(create func() (*Cluster, *Store), run, check func(c *Cluster, s *Store)) {
	for _, keep := range Keeps {
		for n := 0; ; n++ {
			c, s := create()
			s.CrashAt(Crash{Effect: n, Keep: keep})
			run(c, s)
			if s.Running() {
				want := fmt.Sprintf("store %d writes, sends or publishes something in this period", s.ID)
				c.Check(n > 0, want, "it does nothing")
				break // the store has no effect number n, so every crash point has been covered
			}
			c.Before = nil
			s.Start()
			check(c, s)
		}
	}
}

// crashes is called before each effect e. It counts down to the crash requested by CrashAt and
// crashes the store at that point. It reports whether it did so.
func (s *Store) crashes(e store.Effect) bool {
	if s.crash == nil {
		return false
	}
	if s.crash.Effect > 0 {
		s.crash.Effect--
		return false
	}
	s.Cluster.Logf("store %d is about to carry out %s", s.ID, simstore.Name(e))
	s.Crash(s.crash.Keep)
	return true
}

// Turn processes the inbox and starts a turn without carrying out any effects. It reports whether
// there are Effects; Next and FinishTurn carry them out.
func (s *Store) Turn() bool { return s.Running() && s.Store.Turn(math.MaxInt) }

// Next carries out the next effect and ends the turn after the last one. It reports whether any
// effects remain.
func (s *Store) Next() bool {
	s.Cluster.T.Helper()
	if !s.InTurn() {
		return false
	}
	e := s.Effects[0]
	if before := s.Cluster.Before; before != nil {
		before(s, e)
	}
	if !s.InTurn() {
		return false // the hook crashed the store
	}
	if crashed := s.crashes(e); crashed {
		return false
	}
	s.Step()
	if after := s.Cluster.After; after != nil && s.InTurn() {
		after(s, e)
	}
	if s.InTurn() && len(s.Effects) == 0 {
		s.EndTurn()
	}
	return s.InTurn()
}

// FinishTurn carries out the turn's remaining effects.
func (s *Store) FinishTurn() {
	s.Cluster.T.Helper()
	for s.Next() {
	}
}

// work runs one turn and one step of each job that is not held. It reports whether there was
// anything to do.
func (s *Store) work() bool {
	s.Cluster.T.Helper()
	busy := len(s.Inbox) > 0 || s.InTurn()
	if !s.InTurn() {
		if hasEffects := s.Turn(); hasEffects {
			busy = true
		}
	}
	s.FinishTurn()
	for _, j := range slices.Clone(s.Jobs) {
		if !j.Held && s.Running() {
			j.Step()
			busy = true
		}
	}
	return busy && s.Running()
}

// electionTicks returns the election timeout in ticks. The default in package store is 10.
func (s *Store) electionTicks() int { return cmp.Or(s.config.Raft.ElectionTicks, 10) }
