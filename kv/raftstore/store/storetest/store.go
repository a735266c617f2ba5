// Store: a process with its disks, and the loop that drives it.

package storetest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
)

// Store is a process and its disks. A crash leaves what the disks hold, and nothing else.
type Store struct {
	Cluster *Cluster
	ID      uint64

	LogDisk, DataDisk *Disk
	Snapshots         *snapshot.Memory // files of received snapshots

	// The fields below start anew with each start of the process.

	Core      *store.Store // nil while the store is down
	Log       raftlog.Log
	LogEngine *Engine // holds Log
	Data      *Engine
	Effects   []store.Effect          // the effects of the current turn, not carried out yet
	Views     map[uint64]replica.View // the last one published of each region
	Jobs      []*Job                  // running in the background, oldest first
	Stopped   bool
	Err       error // why it stopped; nil if it was asked to
	MayFail   bool  // set it before the store stops with an error; otherwise that ends the test

	// Call runs each call of Core's Handle, Turn and Done, so that a test can measure them; nil
	// runs them directly.
	Call func(f func())

	// HoldJobs selects background jobs that wait for the test to call Job.Step; nil selects none.
	HoldJobs func(e store.Effect) bool

	inbox   []store.Event
	clock   time.Duration
	starts  uint64
	turning bool
	crash   *Crash  // see CrashAt
	random  *random // decides the election timeouts
	config  store.Config
}

func newStore(c *Cluster, id uint64) *Store {
	s := &Store{Cluster: c, ID: id, LogDisk: NewDisk(2 * id), DataDisk: NewDisk(2*id + 1), random: newRandom(id, 1)}
	s.Snapshots = snapshot.NewMemory(rand.New(newRandom(id, 2)))
	s.random.mode = highest
	return s
}

// Running reports whether the store is up.
func (s *Store) Running() bool { return s.Core != nil }

// Start starts the store from its disks. It ends the test if that fails.
func (s *Store) Start() {
	s.Cluster.T.Helper()
	if err := s.TryStart(); err != nil {
		s.Cluster.Fail(fmt.Sprintf("store %d starts", s.ID), "error: %v", err)
	}
}

// TryStart is Start for a store whose disks may be damaged. If it returns an error, the store is
// down.
func (s *Store) TryStart() error {
	s.starts++
	s.clock = 0
	s.turning = false
	s.Stopped = false
	s.Err = nil
	s.crash = nil
	s.inbox = nil
	s.Effects = nil
	s.Jobs = nil
	s.Views = map[uint64]replica.View{}
	if err := s.open(); err != nil {
		s.Cluster.Logf("store %d does not start: %v", s.ID, err)
		s.Core = nil
		s.LogDisk.Crash(KeepAll)
		s.DataDisk.Crash(KeepAll)
		return err
	}
	s.Cluster.log(func() string { return fmt.Sprintf("store %d starts: %s", s.ID, s.describeDisks()) })
	return nil
}

func (s *Store) open() (err error) {
	if s.LogEngine, err = s.LogDisk.Open(); err != nil {
		return err
	}
	if s.Data, err = s.DataDisk.Open(); err != nil {
		return err
	}
	if s.Log, err = raftlog.Open(s.LogEngine, raftlog.Options{CacheBytes: s.Cluster.options.CacheBytes}); err != nil {
		return err
	}
	if err = s.Data.Write(new(engine.Batch), engine.Synced); err != nil {
		// package store relies on what it reads at the start
		return err
	}
	if err = s.bootstrap(); err != nil {
		return err
	}
	s.config = store.Config{ClusterID: ClusterID, StoreID: s.ID, Log: s.Log, Data: s.Data, TickInterval: TickInterval,
		Rand: rand.New(s.random)}
	if change := s.Cluster.options.Config; change != nil {
		change(&s.config)
	}
	if s.Core, err = store.Open(s.config); err != nil {
		return err
	}
	return s.removeSnapshots()
}

// bootstrap writes the first state of the store's regions, at the first start.
func (s *Store) bootstrap() error {
	if s.starts > 1 {
		return nil
	}
	for _, r := range s.Cluster.regions {
		if _, ok := r.PeerOn(s.ID); !ok {
			continue
		}
		if err := store.Bootstrap(s.Log, s.Data, r, s.ID); err != nil {
			return err
		}
	}
	return nil
}

// removeSnapshots removes the received snapshots that the store does not need.
func (s *Store) removeSnapshots() error {
	names, err := s.Snapshots.List()
	if err != nil {
		return err
	}
	for _, name := range names {
		if slices.Contains(s.Core.SnapshotFiles(), name) {
			continue
		}
		if err := s.Snapshots.Remove(name); err != nil {
			return err
		}
	}
	return nil
}

// Crash ends the process, at any point of a turn. Requests that wait get no answer.
func (s *Store) Crash(keep Keep) { s.CrashDisks(keep, keep) }

// CrashDisks is Crash for a machine whose two disks lose different writes.
func (s *Store) CrashDisks(log, data Keep) {
	switch {
	case s.Core == nil:
		return
	case log == data:
		s.Cluster.Logf("store %d crashes and %s", s.ID, log)
	default:
		s.Cluster.Logf("store %d crashes; its log disk %s, its data disk %s", s.ID, log, data)
	}
	s.Core = nil
	s.inbox = nil
	s.Effects = nil
	s.Jobs = nil
	s.turning = false
	s.Snapshots.Crash()
	s.LogDisk.Crash(log)
	s.DataDisk.Crash(data)
}

// Restart is Crash and Start.
func (s *Store) Restart(keep Keep) {
	s.Cluster.T.Helper()
	s.Crash(keep)
	s.Start()
}

// LoseData restarts the store with a complete log and without any unsynced write to the data. The
// store must apply the lost entries again.
func (s *Store) LoseData() {
	s.Cluster.T.Helper()
	s.CrashDisks(KeepAll, LoseUnsynced)
	s.Start()
}

// Crash is a point at which a store crashes, and what it loses.
type Crash struct {
	Effect int // how many effects are carried out before it
	Keep   Keep
}

// CrashAt crashes the store before one of its next effects.
func (s *Store) CrashAt(at Crash) { s.crash = &at }

// EachCrash repeats a test with a crash of one store before each of its effects in turn, for each
// Keep. create returns a new cluster and that store, run gives the store work, and check is called
// after its restart.
func EachCrash(create func() (*Cluster, *Store), run, check func(c *Cluster, s *Store)) {
	for _, keep := range Keeps {
		for n := 0; ; n++ {
			c, s := create()
			s.CrashAt(Crash{Effect: n, Keep: keep})
			run(c, s)
			if s.Running() {
				c.Check(n > 0, fmt.Sprintf("store %d writes, sends or publishes something in this time", s.ID),
					"it does nothing")
				break
			}
			c.Before = nil
			s.Start()
			check(c, s)
		}
	}
}

// crashes carries out what CrashAt asked for, if it is time.
func (s *Store) crashes(e store.Effect) bool {
	if s.crash == nil {
		return false
	}
	if s.crash.Effect > 0 {
		s.crash.Effect--
		return false
	}
	s.Cluster.Logf("store %d is about to carry out %s", s.ID, Name(e))
	s.Crash(s.crash.Keep)
	return true
}

// Deliver puts events into the store's inbox. Its next turn handles them.
func (s *Store) Deliver(events ...store.Event) { s.inbox = append(s.inbox, events...) }

// HandleInbox handles the events in the inbox. Turn does so, too; a driver may also do it between
// two effects.
func (s *Store) HandleInbox() {
	events := s.inbox
	s.inbox = nil
	s.call(func() {
		for _, e := range events {
			s.Core.Handle(s.clock, e)
		}
	})
}

func (s *Store) call(f func()) {
	if s.Call == nil {
		f()
		return
	}
	s.Call(f)
}

// Turn handles the inbox and starts a turn, without carrying out any effect. It reports whether
// there are Effects; Next and FinishTurn carry them out.
func (s *Store) Turn() bool {
	if s.Core == nil {
		return false
	}
	s.HandleInbox()
	s.call(func() { s.Effects = s.Core.Turn(s.clock) })
	s.turning = len(s.Effects) > 0
	return s.turning
}

// Next carries out the next effect, and calls Done after the last one. It reports whether more are
// left.
func (s *Store) Next() bool {
	s.Cluster.T.Helper()
	if !s.turning {
		return false
	}
	e, start := s.Effects[0], s.starts
	alive := func() bool { return s.Core != nil && s.starts == start }
	if before := s.Cluster.Before; before != nil {
		before(s, e)
	}
	if !alive() || s.crashes(e) {
		return false
	}
	if err := s.carryOut(e); err != nil {
		s.Cluster.Logf("store %d: %s fails: %v", s.ID, Name(e), err)
		s.turning, s.Effects = false, nil
		s.Core.Fail(err)
		return false
	}
	if after := s.Cluster.After; after != nil {
		after(s, e)
	}
	if !alive() {
		return false
	}
	if s.Effects = s.Effects[1:]; len(s.Effects) > 0 {
		return true
	}
	s.turning = false
	s.call(func() { s.Core.Done(s.clock) })
	return false
}

// FinishTurn carries out the remaining effects of the turn.
func (s *Store) FinishTurn() {
	s.Cluster.T.Helper()
	for s.Next() {
	}
}

// work runs one turn and one step of each job that is not held. It reports whether there was
// anything to do.
func (s *Store) work() bool {
	s.Cluster.T.Helper()
	busy := len(s.inbox) > 0 || s.turning
	if !s.turning && s.Turn() {
		busy = true
	}
	s.FinishTurn()
	for _, j := range slices.Clone(s.Jobs) {
		if !j.Held && s.Core != nil {
			j.Step()
			busy = true
		}
	}
	return busy && s.Core != nil
}

func (s *Store) electionTicks() int { return cmp.Or(s.config.Raft.ElectionTicks, 10) } // the default of package store

// Name returns the kind of an effect, such as "WriteLog".
func Name(e store.Effect) string { return strings.TrimPrefix(fmt.Sprintf("%T", e), "store.") }

// Is reports whether an effect is of kind E. It can be used as Store.HoldJobs.
func Is[E store.Effect](e store.Effect) bool {
	_, ok := e.(E)
	return ok
}
