// Statistics on the engine's background work and how long writes have waited for it.

package pebble

import (
	"sync"
	"time"
)

// compactedBytes estimates how much data running compactions rewrite below L0, the level that holds
// flushed memtables. It covers the next level, which pebble keeps near 64 MiB, and the range of one
// Compact call, which is usually a region.
const compactedBytes = 256 << 20

// Stats describes an engine's files and counts the work it has done since Open.
type Stats struct {
	DiskBytes uint64  // the total size of all files
	Tables    []int64 // the number of tables in each level
	Syncs     uint64  // the number of syncs across all files

	// NeededBytes estimates the free disk space needed by upcoming flushes and compactions.
	NeededBytes uint64

	Flushes, Compactions                        int64
	CompactionReadBytes, CompactionWrittenBytes uint64
	PendingCompactionBytes                      uint64 // an estimate of what compactions have yet to write

	Stalled time.Duration // how long writes have waited for flushes and compactions
}

// Stats returns the current statistics. Error: engine.ErrClosed.
func (e *Engine) Stats() (Stats, error) {
	if err := e.gate.Enter(); err != nil {
		return Stats{}, err
	}
	defer e.gate.Leave()
	m := e.db.Metrics()
	s := Stats{
		DiskBytes:              m.DiskSpaceUsage(),
		Syncs:                  e.disk.syncs.Load(),
		Flushes:                m.Flush.Count,
		Compactions:            m.Compact.Count,
		PendingCompactionBytes: m.Compact.EstimatedDebt,
		Stalled:                e.stalls.total(),
	}

	// Upcoming flushes write out the memtables. A compaction writes a new copy of L0 and some other
	// tables before it deletes the old copy. It may also copy their values stored in blob files,
	// which AggregateSize includes.
	total := m.Total()
	l0Bytes := m.Levels[0].AggregateSize()
	s.NeededBytes = m.MemTable.Size + uint64(min(total.AggregateSize(), l0Bytes+compactedBytes))

	for _, level := range m.Levels {
		s.Tables = append(s.Tables, level.TablesCount)
		s.CompactionReadBytes += level.TableBytesRead
		s.CompactionWrittenBytes += level.TableBytesCompacted + level.BlobBytesCompacted
	}
	return s, nil
}

// Damage returns the latest corruption found by a read or a compaction since Open, or nil.
func (e *Engine) Damage() error {
	if err := e.disk.damage.Load(); err != nil {
		return *err
	}
	return nil
}

// stalls adds up the time spent in write stalls, during which pebble makes writes wait for flushes
// or compactions. Stalls never overlap.
type stalls struct {
	mu    sync.Mutex    // guards the fields below
	ended time.Duration // the total duration of past stalls
	since time.Time     // when the current stall began; zero if there is none
}

func (s *stalls) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.since = time.Now()
}

func (s *stalls) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended += time.Since(s.since)
	s.since = time.Time{}
}

// total returns the total duration of all stalls. It includes the current stall so that a long one
// is visible before it ends.
func (s *stalls) total() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since.IsZero() {
		return s.ended
	}
	return s.ended + time.Since(s.since)
}
