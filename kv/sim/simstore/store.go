// Store: a process and its disks, and how it starts and crashes.

package simstore

import (
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
)

// Core is the subset of *store.Store that the loop calls.
type Core interface {
	Handle(now time.Duration, e store.Event)
	Turn(now time.Duration) []store.Effect
	Done(now time.Duration)
	Fail(err error)
}

// LogDisk lets a test run the store with a different raft log implementation (see
// Machine.OtherLog). Such a disk never fails.
type LogDisk interface {
	Open() (raftlog.Log, error)
	Crash() // ends the open log and loses unsynced writes
}

// Machine is everything that survives a store crash.
type Machine struct {
	ClusterID, ID uint64
	Regions       []region.Region // the first start bootstraps each region that has a peer on this store

	LogDisk, DataDisk *mem.Disk
	OtherLog          LogDisk          // holds the raft log in place of LogDisk; may be nil
	Snapshots         *snapshot.Memory // holds received snapshot files
	CacheBytes        uint64           // see raftlog.Options

	// Configure completes the configuration on each start. The ids, Log and Data are already set.
	Configure func(cfg *store.Config)
}

// Store is a simulated process that runs one store.
type Store struct {
	Machine

	// WrapCore lets a test inject a bug between the loop and the core on each start. It may be nil.
	WrapCore func(core Core) Core
	// Call runs the loop's calls to Handle, Turn and Done so that a test can measure them. It may
	// be nil.
	Call func(f func())

	// The exported fields below are reset each time the process starts.

	Core      *store.Store // nil while the store is down
	Log       raftlog.Log
	LogEngine *Engine // holds Log; nil if OtherLog is set
	Data      *Engine
	Inbox     []store.Event  // the events that the core has not handled yet
	Effects   []store.Effect // the current turn's effects that have not been carried out yet

	env          Environment
	wrapped      Core // Core, as the loop calls it
	bootstrapped bool
	crashes      uint64
	inTurn       bool
	diskErr      error // the failure the core already knows about
	pendingErr   error // the failure the core will learn of before its next turn
}

// New returns a store that is down.
func New(machine Machine, env Environment) *Store {
	return &Store{Machine: machine, env: env}
}

// Running reports whether the store is up.
func (s *Store) Running() bool { return s.Core != nil }

// Start starts the store from its disks. If it returns an error, the store is down, and the caller
// must call Crash before retrying.
func (s *Store) Start() error {
	s.forgetMemory()
	if err := s.openDisks(); err != nil {
		return err
	}
	if err := s.bootstrap(); err != nil {
		return err
	}
	cfg := store.Config{ClusterID: s.ClusterID, StoreID: s.ID, Log: s.Log, Data: s.Data}
	s.Configure(&cfg)
	core, err := store.Open(cfg)
	if err != nil {
		return err
	}
	if err := s.removeSnapshotsExcept(core.SnapshotFiles()); err != nil {
		return err
	}
	s.Core = core
	s.wrapped = core
	if s.WrapCore != nil {
		s.wrapped = s.WrapCore(core)
	}
	return nil
}

func (s *Store) openDisks() (err error) {
	if s.Log, err = s.openLog(); err != nil {
		return err
	}
	if s.Data, err = OpenEngine(s.DataDisk); err != nil {
		return err
	}
	// Unsynced writes may have survived the last crash but could still be lost in the next one. The
	// core relies on all the data it finds at startup, so make that data durable.
	return s.syncData()
}

func (s *Store) openLog() (log raftlog.Log, err error) {
	if s.OtherLog != nil {
		return s.OtherLog.Open()
	}
	if s.LogEngine, err = OpenEngine(s.LogDisk); err != nil {
		return nil, err
	}
	return raftlog.Open(s.LogEngine, raftlog.Options{CacheBytes: s.CacheBytes})
}

// syncData makes all data writes durable by writing an empty batch with engine.Synced.
func (s *Store) syncData() error { return s.Data.Write(new(engine.Batch), engine.Synced) }

// bootstrap writes the initial state of the store's regions, unless an earlier start already did.
func (s *Store) bootstrap() error {
	if s.bootstrapped {
		return nil
	}
	for _, r := range s.Regions {
		if _, member := r.PeerOn(s.ID); !member {
			continue
		}
		if err := store.Bootstrap(s.Log, s.Data, r, s.ID); err != nil {
			return err
		}
	}
	s.bootstrapped = true
	return nil
}

// removeSnapshotsExcept removes the snapshot files that a crash left behind and that the core
// doesn't need.
func (s *Store) removeSnapshotsExcept(needed []string) error {
	names, err := s.Snapshots.List()
	if err != nil {
		return err
	}
	for _, name := range names {
		if slices.Contains(needed, name) {
			continue
		}
		if err := s.Snapshots.Remove(name); err != nil {
			return err
		}
	}
	return nil
}

// Crash kills the process at any point in a turn. Each disk decides which of its unsynced writes to
// lose. The driver must not step any of the store's jobs afterwards.
func (s *Store) Crash() {
	s.crashes++
	s.forgetMemory()
	s.LogDisk.Crash()
	s.DataDisk.Crash()
	if s.OtherLog != nil {
		s.OtherLog.Crash()
	}
	s.Snapshots.Crash()
}

// Crashes returns the number of times the process has crashed. A driver can record this count when
// some work begins. If the count later differs, a crash has aborted that work.
func (s *Store) Crashes() uint64 { return s.crashes }

func (s *Store) forgetMemory() {
	s.Core = nil
	s.Inbox = nil
	s.Effects = nil
	s.inTurn = false
	s.diskErr = nil
	s.pendingErr = nil
}
