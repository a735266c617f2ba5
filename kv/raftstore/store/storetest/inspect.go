// What a store has published and what is on its disks.

package storetest

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

// View returns the last view of a region that the store has published since it started.
func (s *Store) View(regionID ...uint64) replica.View { return s.Views[regionOr1(regionID)] }

// Leads reports whether the store leads a region, according to its last view.
func (s *Store) Leads(regionID ...uint64) bool {
	v := s.View(regionID...)
	return s.Running() && v.Leads()
}

// LogState returns what the raft log holds for a region, apart from its entries.
func (s *Store) LogState(regionID ...uint64) raftlog.State {
	s.Cluster.T.Helper()
	state, _, err := s.Log.State(regionOr1(regionID))
	s.Cluster.Must(fmt.Sprintf("reading the state of store %d's log", s.ID), err)
	return state
}

// Entries returns all entries in a region's log.
func (s *Store) Entries(regionID ...uint64) []raft.Entry {
	s.Cluster.T.Helper()
	return s.Cluster.entries(s.Log, regionOr1(regionID))
}

// LogOnDisk reads a region's log from disk, bypassing the cache. This is what a restart would find
// if nothing were lost.
func (s *Store) LogOnDisk(regionID ...uint64) (raftlog.State, []raft.Entry) {
	s.Cluster.T.Helper()
	log, err := raftlog.Open(readOnly{s.LogEngine}, raftlog.Options{})
	s.Cluster.Must(fmt.Sprintf("opening store %d's log a second time", s.ID), err)
	state, _, err := log.State(regionOr1(regionID))
	s.Cluster.Must(fmt.Sprintf("reading the state of store %d's log", s.ID), err)
	return state, s.Cluster.entries(log, regionOr1(regionID))
}

func (c *Cluster) entries(log raftlog.Log, regionID uint64) []raft.Entry {
	c.T.Helper()
	state, _, err := log.State(regionID)
	c.Must("reading the state of a log", err)
	if state.Last.Index == state.Truncated.Index {
		return nil
	}
	list, err := log.Entries(regionID, state.Truncated.Index+1, state.Last.Index+1, math.MaxUint64)
	c.Must("reading the entries of a log", err)
	return list
}

// readOnly is an engine that ignores writes, so that opening a log a second time changes nothing.
type readOnly struct{ engine.Engine }

func (readOnly) Write(*engine.Batch, engine.Durability) error { return nil }

// Applied returns a region's applied position as recorded in the data engine.
func (s *Store) Applied(regionID ...uint64) raftlog.Position {
	s.Cluster.T.Helper()
	snap := s.snapshot()
	defer snap.Close()
	p, _, err := replica.ReadApplied(snap, regionOr1(regionID))
	s.Cluster.Must("reading the applied position", err)
	return p
}

// snapshot returns a snapshot of the data for the test's own reads. Data.OpenSnapshots doesn't
// count it.
func (s *Store) snapshot() engine.Snapshot {
	s.Cluster.T.Helper()
	snap, err := s.Data.Uncounted()
	s.Cluster.Must("taking a snapshot of the data", err)
	return snap
}

// NoValue is what Get returns for a key that does not exist.
const NoValue = "(no value)"

// Get returns the value of a key in the default column family, as applied on this store.
func (s *Store) Get(key string) string {
	s.Cluster.T.Helper()
	snap := s.snapshot()
	defer snap.Close()
	value, err := snap.Get(engine.Default, []byte(key))
	if errors.Is(err, engine.ErrNotFound) {
		return NoValue
	}
	s.Cluster.Must("reading "+key, err)
	return string(value)
}

// Pairs returns all client key-value pairs that the store has applied, one line per column family:
// "default: a=1 b=2".
func (s *Store) Pairs() string {
	s.Cluster.T.Helper()
	snap := s.snapshot()
	defer snap.Close()
	var lines []string
	for _, cf := range engine.ClientCFs {
		it, err := snap.Iterator(cf, engine.IterOptions{})
		s.Cluster.Must("opening an iterator", err)
		var pairs []string
		for ok := it.First(); ok; ok = it.Next() {
			pairs = append(pairs, fmt.Sprintf("%s=%s", formatBytes(it.Key()), formatBytes(it.Value())))
		}
		s.Cluster.Must("reading all pairs", it.Close())
		if len(pairs) > 0 {
			lines = append(lines, fmt.Sprintf("%v: %s", cf, strings.Join(pairs, " ")))
		}
	}
	return strings.Join(lines, "\n")
}

// LogSyncs returns how many times the raft log disk has been synced.
func (s *Store) LogSyncs() int { return s.LogDisk.Stats().Syncs }

// DataSyncs returns how many times the data disk has been synced.
func (s *Store) DataSyncs() int { return s.DataDisk.Stats().Syncs }

// logStates returns the log state of every region.
func (s *Store) logStates() map[uint64]raftlog.State {
	states := map[uint64]raftlog.State{}
	ids, _ := s.Log.Regions()
	for _, id := range ids {
		states[id], _, _ = s.Log.State(id)
	}
	return states
}
