// Package logtest drives a raft log on an in-memory disk, without a store. It is shared by the
// graded tests for stages 2ba and 2cb. Positions are written index/term: 8/7 is entry 8 from
// term 7.
//
//	l := logtest.New(t, rule, 1<<20)          // regions 1 and 2, with empty logs after 5/5
//	l.Append(1, 6, 6, 6, 7)                   // region 1, from index 6, with terms 6, 6, 7: 6/6, 7/6, 8/7
//	l.Reopen(storetest.LoseUnsynced)
//	l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 7))
package logtest

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// Log is a raft log and its disk. It records what the test does.
type Log struct {
	explain.History
	Log        raftlog.Log
	Engine     *simstore.Engine
	Disk       *storetest.Disk
	cacheBytes uint64
}

// Start is the position after which both regions' logs start.
var Start = raftlog.Position{Index: 5, Term: 5}

// At returns the position of an entry.
func At(index, term uint64) raftlog.Position { return raftlog.Position{Index: index, Term: term} }

// EntryBytes is the size of an entry from Entries, as counted by byte limits: 7 bytes of data and
// 16 of overhead.
const EntryBytes = 7 + 16

// New opens a log on an empty disk and creates regions 1 and 2.
func New(t testing.TB, rule explain.Rule, cacheBytes uint64) *Log {
	t.Helper()
	l := &Log{History: explain.History{T: t, Rule: rule}, Disk: storetest.NewDisk(1), cacheBytes: cacheBytes}
	l.open()
	for region := uint64(1); region <= 2; region++ {
		l.Write(engine.Synced, func(b *raftlog.Batch) {
			b.Create(region, Start, raft.HardState{Term: Start.Term, Commit: Start.Index})
		})
	}
	l.Logf("a log with a cache of %d bytes; regions 1 and 2 start after 5/5", cacheBytes)
	return l
}

func (l *Log) open() {
	l.T.Helper()
	e, err := l.Disk.Open()
	l.Must("opening the engine", err)
	l.Engine = e
	l.Log, err = raftlog.Open(e, raftlog.Options{CacheBytes: l.cacheBytes})
	l.Must("opening the log", err)
}

// Reopen simulates a process crash and reopens the log. keep determines which unsynced writes
// survive.
func (l *Log) Reopen(keep storetest.Keep) {
	l.T.Helper()
	l.Logf("the process crashes and %v; the log is reopened", keep)
	l.Disk.Crash(keep)
	l.open()
}

// Write calls fill to build a batch, then writes it.
func (l *Log) Write(d engine.Durability, fill func(b *raftlog.Batch)) {
	l.T.Helper()
	var b raftlog.Batch
	fill(&b)
	l.Must("writing the batch", l.Log.Write(&b, d))
}

// Append appends Entries(first, terms...) to a region in a synced write and returns them.
func (l *Log) Append(region, first uint64, terms ...uint64) []raft.Entry {
	l.T.Helper()
	list := Entries(first, terms...)
	l.Logf("Append(region %d, %s)", region, storetest.FormatEntries(list))
	l.Write(engine.Synced, func(b *raftlog.Batch) { b.Append(region, list) })
	return list
}

// Compact truncates a region's log in a synced write.
func (l *Log) Compact(region uint64, upTo raftlog.Position) {
	l.T.Helper()
	l.Logf("Compact(region %d, %s)", region, storetest.FormatPosition(upTo))
	l.Write(engine.Synced, func(b *raftlog.Batch) { b.Compact(region, upTo) })
}

// CheckLog checks that a region's log starts after position truncated and contains exactly the
// entries in want. It reads them all at once, one by one, and with Term. The log must reject reads
// of earlier and later entries with the right error.
func (l *Log) CheckLog(region uint64, truncated raftlog.Position, want []raft.Entry) {
	l.T.Helper()
	last := truncated
	if n := len(want); n > 0 {
		last = raftlog.Position{Index: want[n-1].Index, Term: want[n-1].Term}
	}

	// The state has the right bounds.
	state, _, err := l.Log.State(region)
	l.Must(fmt.Sprintf("State(region %d)", region), err)
	l.Check(state.Truncated == truncated && state.Last == last,
		fmt.Sprintf("region %d's log has the entries after %s up to %s",
			region, storetest.FormatPosition(truncated), storetest.FormatPosition(last)),
		"after %s up to %s", storetest.FormatPosition(state.Truncated), storetest.FormatPosition(state.Last))
	l.CheckTerm(region, truncated.Index, truncated.Term)

	// Reads of compacted entries are rejected. Try the last eight, or all if there are fewer.
	lowest := truncated.Index - min(truncated.Index, 8)
	for index := truncated.Index; index > lowest; index-- {
		l.checkRefused(region, index, index+1, raft.ErrCompacted)
		l.checkRefused(region, index, last.Index+1, raft.ErrCompacted)
		if _, err := l.Log.Term(region, index-1); !errors.Is(err, raft.ErrCompacted) {
			l.Check(false, fmt.Sprintf("Term(region %d, %d) returns the error %q", region, index-1, raft.ErrCompacted),
				"%s", explain.Error(err))
		}
	}

	// Reading past the last entry is rejected.
	l.checkRefused(region, last.Index+1, last.Index+2, raft.ErrUnavailable)

	// The log returns its entries all at once, and one by one even with a 0-byte limit.
	if len(want) == 0 {
		return
	}
	l.CheckEntries(region, want[0].Index, last.Index+1, math.MaxUint64, want)
	for _, e := range want {
		l.CheckEntries(region, e.Index, e.Index+1, 0, []raft.Entry{e})
		l.CheckTerm(region, e.Index, e.Term)
	}
}

// checkRefused checks that Entries(lo, hi) returns an error and no entries.
func (l *Log) checkRefused(region, lo, hi uint64, want error) {
	l.T.Helper()
	got, err := l.Log.Entries(region, lo, hi, math.MaxUint64)
	l.Check(errors.Is(err, want) && len(got) == 0,
		fmt.Sprintf("Entries(region %d, %d, %d) returns the error %q", region, lo, hi, want),
		"%s, %s", storetest.FormatEntries(got), explain.Error(err))
}

// CheckEntries checks what Entries returns.
func (l *Log) CheckEntries(region, lo, hi, maxBytes uint64, want []raft.Entry) {
	l.T.Helper()
	got, err := l.Log.Entries(region, lo, hi, maxBytes)
	l.Check(err == nil && reflect.DeepEqual(got, want),
		fmt.Sprintf("Entries(region %d, %d, %d, %s) returns %s",
			region, lo, hi, FormatLimit(maxBytes), storetest.FormatEntries(want)),
		"%s, %s", storetest.FormatEntries(got), explain.Error(err))
}

// CheckTerm checks what Term returns.
func (l *Log) CheckTerm(region, index, want uint64) {
	l.T.Helper()
	got, err := l.Log.Term(region, index)
	l.Check(err == nil && got == want, fmt.Sprintf("Term(region %d, %d) returns %d", region, index, want),
		"%d, %s", got, explain.Error(err))
}

// FormatLimit formats a byte limit.
func FormatLimit(maxBytes uint64) string {
	if maxBytes == math.MaxUint64 {
		return "no limit"
	}
	return fmt.Sprintf("%d bytes", maxBytes)
}

// Entries returns one entry per term, starting at index first. Each entry's data is its name:
// "007/006" for 7/6.
func Entries(first uint64, terms ...uint64) []raft.Entry {
	list := make([]raft.Entry, len(terms))
	for i, term := range terms {
		index := first + uint64(i)
		list[i] = raft.Entry{Index: index, Term: term, Data: fmt.Appendf(nil, "%03d/%03d", index%1000, term)}
	}
	return list
}
