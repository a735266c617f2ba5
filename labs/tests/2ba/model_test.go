// Reading: limits, errors, the cache, and damaged entries.
//
// A new log has the regions 1 and 2. Both are empty, and their first index is 6. 8/7 is the entry
// with index 8 and term 7. Each entry counts logtest.EntryBytes toward a limit. The calls are:
//
//	l.Append(region, first index, term of each entry...)
//	logtest.Entries(first index, term of each entry...)
//	l.CheckEntries(region, lo, hi, maxBytes, want)    reads the entries in [lo, hi)
//	l.CheckTerm(region, index, want)

package stage2ba_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/labs/tests/explain"
	"tinykv/labs/tests/logtest"
	"tinykv/raft"
)

// halfCached returns a log with the entries halfEntries in region 1. The entries 6 to 9 are only on
// the disk, and the entries 10 to 13 are also in the cache.
func halfCached(t *testing.T, rule explain.Rule) *logtest.Log {
	t.Helper()
	l := logtest.New(t, rule, large)
	l.Append(1, 6, 6, 6, 6, 7)
	l.Reopen(storetest.LoseUnsynced) // empties the cache
	l.Append(1, 10, 7, 8, 8, 8)
	return l
}

// halfEntries are the entries 6 to 13.
var halfEntries = logtest.Entries(6, 6, 6, 6, 7, 7, 8, 8, 8)

// halfRange returns the part of halfEntries with the indexes [lo, hi).
func halfRange(lo, hi uint64) []raft.Entry {
	first := halfEntries[0].Index
	return halfEntries[lo-first : hi-first]
}

func TestFirstEntryIgnoresMaxBytes(t *testing.T) {
	l := halfCached(t, portions)
	for lo := uint64(6); lo <= 13; lo++ {
		for _, limit := range []uint64{0, 1, logtest.EntryBytes - 1, logtest.EntryBytes, 2*logtest.EntryBytes - 1} {
			l.CheckEntries(1, lo, 14, limit, halfRange(lo, lo+1))
		}
	}
}

func TestEntriesRespectMaxBytes(t *testing.T) {
	l := halfCached(t, portions)
	for lo := uint64(6); lo <= 13; lo++ {
		for hi := lo + 1; hi <= 14; hi++ {
			for n := uint64(1); n <= 9; n++ {
				// Both limits have room for n entries, and not for n+1.
				want := halfRange(lo, min(hi, lo+n))
				l.CheckEntries(1, lo, hi, n*logtest.EntryBytes, want)
				l.CheckEntries(1, lo, hi, (n+1)*logtest.EntryBytes-1, want)
			}
			l.CheckEntries(1, lo, hi, math.MaxUint64, halfRange(lo, hi))
		}
	}
}

// A read stops at the first entry that does not fit, even if a later one would.
func TestLimitedReadHasNoGap(t *testing.T) {
	l := logtest.New(t, portions, large)
	list := logtest.Entries(6, 6, 6, 6, 6, 6, 6)
	list[1].Data = make([]byte, 100)
	list[2].Data = make([]byte, 200)
	list[4].Data = make([]byte, 100)
	l.Logf("Append(region 1, entries 6 to 11); entries 7 and 10 have 100 bytes of data, entry 8 has 200")
	l.Write(engine.Synced, func(b *raftlog.Batch) { b.Append(1, list[:3]) })
	l.Reopen(storetest.LoseUnsynced) // the entries 6 to 8 are now only on the disk
	l.Write(engine.Synced, func(b *raftlog.Batch) { b.Append(1, list[3:]) })

	// An entry counts with 16 bytes more than its data: 116 for entries 7 and 10, 216 for entry 8.
	l.CheckEntries(1, 6, 12, logtest.EntryBytes+116+100, list[:2]) // 9 would fit, but 8 doesn't
	l.CheckEntries(1, 7, 12, 200, list[1:2])                       // the same
	l.CheckEntries(1, 8, 12, 30, list[2:3])                        // the first entry needn't fit
	l.CheckEntries(1, 8, 12, 216+logtest.EntryBytes, list[2:4])    // 8 and 9 fit exactly
	l.CheckEntries(1, 8, 12, 216+logtest.EntryBytes+60, list[2:4]) // 11 would fit, but 10 doesn't
	l.CheckEntries(1, 9, 12, logtest.EntryBytes+60, list[3:4])     // the same, within the cache
}

func TestMissingEntriesAreRefused(t *testing.T) {
	for _, cache := range []uint64{large, none} {
		l := logtest.New(t, absent, cache)
		l.Append(1, 6, 6, 6, 6, 6, 6)
		l.Compact(1, logtest.At(7, 6))
		for _, tt := range []struct {
			region, lo, hi uint64
			want           error // nil if the log has all entries
		}{
			// Region 1 has the entries 8 to 10.
			{1, 6, 8, raft.ErrCompacted},
			{1, 7, 8, raft.ErrCompacted},
			{1, 7, 11, raft.ErrCompacted},
			{1, 1, 2, raft.ErrCompacted},
			{1, 5, 99, raft.ErrCompacted},
			{1, 8, 9, nil},
			{1, 8, 11, nil},
			{1, 10, 11, nil},
			{1, 8, 12, raft.ErrUnavailable},
			{1, 10, 12, raft.ErrUnavailable},
			{1, 11, 12, raft.ErrUnavailable},
			{1, 12, 13, raft.ErrUnavailable},
			// Region 2 has an empty log after entry 5.
			{2, 6, 7, raft.ErrUnavailable},
			{2, 5, 6, raft.ErrCompacted},
			// Region 9 has no log.
			{9, 1, 2, raft.ErrUnavailable},
		} {
			got, err := l.Log.Entries(tt.region, tt.lo, tt.hi, math.MaxUint64)
			l.Check(errors.Is(err, tt.want),
				fmt.Sprintf("Entries(region %d, %d, %d) returns %s", tt.region, tt.lo, tt.hi, nameOf(tt.want)),
				"%s, %s", storetest.FormatEntries(got), explain.Error(err))
		}
	}
}

func nameOf(err error) string {
	if err == nil {
		return "no error"
	}
	return fmt.Sprintf("the error %q", err)
}

// Term knows the entries of the log, and also the last compacted entry, which is called Truncated.
// The checks run twice: before and after a restart.
func TestTermFromTruncatedToLast(t *testing.T) {
	for _, cache := range []uint64{large, none} {
		l := logtest.New(t, absent, cache)
		l.CheckTerm(1, 5, 5)
		l.Append(1, 6, 6, 6, 7, 8, 8)
		l.Compact(1, logtest.At(8, 7))
		for restarted := range 2 {
			l.CheckTerm(1, 8, 7)
			l.CheckTerm(1, 9, 8)
			l.CheckTerm(1, 10, 8)
			for index, want := range explain.InOrder(map[uint64]error{
				6:  raft.ErrCompacted,
				7:  raft.ErrCompacted,
				11: raft.ErrUnavailable,
				99: raft.ErrUnavailable,
			}) {
				term, err := l.Log.Term(1, index)
				l.Check(errors.Is(err, want), fmt.Sprintf("Term(region 1, %d) returns %s", index, nameOf(want)),
					"%d, %s", term, explain.Error(err))
			}
			term, err := l.Log.Term(9, 1)
			l.Check(errors.Is(err, raft.ErrUnavailable),
				"Term(region 9, 1) returns "+nameOf(raft.ErrUnavailable)+", because the region is unknown",
				"%d, %s", term, explain.Error(err))
			if restarted == 0 {
				l.Reopen(storetest.KeepAll)
			}
		}
		l.Compact(1, logtest.At(10, 8))
		l.CheckTerm(1, 10, 8)
		l.CheckLog(1, raftlog.Position{Index: 10, Term: 8}, nil)
	}
}

// The caller may still be sending or applying entries when the log changes. So the test reads every
// range before each change of the log, and checks afterwards that no earlier result has changed.
func TestReturnedEntriesNeverChange(t *testing.T) {
	l := halfCached(t, immutable)
	var returned, copies [][]raft.Entry // copies[i] is a deep copy of returned[i]
	readAll := func() {
		t.Helper()
		state, _, _ := l.Log.State(1)
		for lo := state.Truncated.Index + 1; lo <= state.Last.Index; lo++ {
			for hi := lo + 1; hi <= state.Last.Index+1; hi++ {
				got, err := l.Log.Entries(1, lo, hi, math.MaxUint64)
				l.Must(fmt.Sprintf("Entries(region 1, %d, %d)", lo, hi), err)
				l.Check(len(got) > 0, fmt.Sprintf("Entries(region 1, %d, %d) returns entries", lo, hi), "none")
				copied := slices.Clone(got)
				for i := range copied {
					copied[i].Data = bytes.Clone(copied[i].Data)
				}
				returned = append(returned, got)
				copies = append(copies, copied)
			}
		}
	}
	for _, step := range []func(){
		func() { l.Append(1, 14, 8) },
		func() { l.Append(1, 12, 9, 9, 9, 9) },
		func() { l.Append(1, 16, 9, 9) },
		func() { l.Append(1, 16, 10) },
		func() { l.Append(1, 11, 10) },
		func() { l.Append(1, 12, 11, 11, 11) },
		func() { l.Compact(1, logtest.At(11, 10)) },
		func() { l.Append(1, 13, 12, 12) },
		func() { l.Append(1, 12, 13, 13, 13, 13) },
	} {
		readAll()
		step()
		for i := range returned {
			if !reflect.DeepEqual(returned[i], copies[i]) {
				l.Check(false, "entries that were returned earlier are still "+storetest.FormatEntries(copies[i]),
					"they are %s", storetest.FormatEntries(returned[i]))
			}
		}
	}
}

// Raft may append to a returned slice. That must not change the cache.
func TestReturnedSliceHasNoSpareCapacity(t *testing.T) {
	l := halfCached(t, immutable)
	for lo := uint64(6); lo <= 12; lo++ {
		for hi := lo + 1; hi <= 13; hi++ {
			got, err := l.Log.Entries(1, lo, hi, math.MaxUint64)
			l.Must(fmt.Sprintf("Entries(region 1, %d, %d)", lo, hi), err)
			l.Logf("append(Entries(region 1, %d, %d), 77/77)", lo, hi)
			_ = append(got, logtest.Entries(77, 77)...)
			l.CheckLog(1, logtest.Start, halfEntries)
			l.ForgetSteps(l.Steps() - 1) // a later failure needn't show this step
		}
	}
}

func TestRecentEntriesComeFromCache(t *testing.T) {
	l := logtest.New(t, memory, large)
	// checkCached checks that the cache serves the wanted entries. The argument from is their first
	// index. A read of the engine takes a snapshot, so the count of snapshots must stay 0.
	checkCached := func(from uint64, want []raft.Entry) {
		t.Helper()
		l.Engine.Snapshots = 0
		last := want[len(want)-1].Index
		l.CheckEntries(1, from, last+1, math.MaxUint64, want)
		for _, e := range want {
			l.CheckEntries(1, e.Index, last+1, logtest.EntryBytes, []raft.Entry{e})
			l.CheckTerm(1, e.Index, e.Term)
		}
		l.Check(l.Engine.Snapshots == 0, "the cache serves entries that were just appended",
			"the engine serves them: %d snapshots", l.Engine.Snapshots)
	}
	l.Append(1, 6, 6, 6, 6)
	l.Append(1, 9, 6, 6)
	checkCached(6, logtest.Entries(6, 6, 6, 6, 6, 6))
	l.Append(1, 9, 7, 7)
	l.Append(1, 11, 7)
	checkCached(9, logtest.Entries(9, 7, 7, 7)) // at a conflict, the cache may also drop the entries before it
	l.Compact(1, logtest.At(9, 7))
	l.Append(1, 12, 8)
	checkCached(10, logtest.Entries(10, 7, 7, 8))
	l.CheckLog(1, raftlog.Position{Index: 9, Term: 7}, logtest.Entries(10, 7, 7, 8))
}

// Raft often asks for the terms at both ends of the log: the last compacted entry (Truncated), and
// the last entry (Last). So the log must know these two terms without a cache and without a read.
func TestTermsOfTruncatedAndLastNeedNoRead(t *testing.T) {
	l := logtest.New(t, memory, none)
	l.Append(1, 6, 6, 6, 7, 8)
	l.Compact(1, logtest.At(7, 6))
	l.Engine.Snapshots = 0
	l.CheckTerm(1, 7, 6)
	l.CheckTerm(1, 9, 8)
	l.Check(l.Engine.Snapshots == 0, "Term returns the terms of Truncated and Last from memory",
		"the engine serves them: %d snapshots", l.Engine.Snapshots)
	l.CheckTerm(1, 8, 7) // only the engine has this one
}

func TestCacheIsBounded(t *testing.T) {
	const bound = 20 * logtest.EntryBytes
	l := logtest.New(t, memory, bound)
	l.Logf("100 appends of three entries; each replaces the last entry of the previous one. " +
		"The cache has room for 20 entries")
	index := uint64(6)
	for i := range uint64(100) {
		term := 6 + i/10
		l.Write(engine.Buffered, func(b *raftlog.Batch) { b.Append(1, logtest.Entries(index, term, term, term)) })
		index += 2 // the next append replaces the third entry
	}

	// The last entry is now at index. Count the entries that can be read without a snapshot of the
	// engine.
	cached := uint64(0)
	for i := logtest.Start.Index + 1; i <= index; i++ {
		l.Engine.Snapshots = 0
		_, err := l.Log.Entries(1, i, i+1, 0)
		l.Must(fmt.Sprintf("Entries(region 1, %d, %d)", i, i+1), err)
		if l.Engine.Snapshots == 0 {
			cached++
		}
	}
	l.Check(cached*logtest.EntryBytes <= bound, fmt.Sprintf("the cache contains at most %d bytes", bound),
		"%d entries of %d bytes each", cached, logtest.EntryBytes)
	l.Check(cached >= 3, "the cache contains at least the newest three entries", "%d entries", cached)
	l.Engine.Snapshots = 0
	l.CheckEntries(1, index, index+1, 0, logtest.Entries(index, 15)) // the last append had term 6 + 99/10
	l.Check(l.Engine.Snapshots == 0, "the cache serves the last entry", "the engine serves it")
}

func TestReadsCloseSnapshotsAndIterators(t *testing.T) {
	l := halfCached(t, memory)
	checkClosed := func(after string) {
		t.Helper()
		l.Check(l.Engine.OpenSnapshots == 0 && l.Engine.OpenIterators == 0,
			"all snapshots and iterators are closed after "+after,
			"%d snapshots and %d iterators are open", l.Engine.OpenSnapshots, l.Engine.OpenIterators)
	}
	checkClosed("the log is opened")
	l.CheckEntries(1, 6, 14, math.MaxUint64, halfEntries)
	checkClosed("a read of all entries")
	l.CheckEntries(1, 6, 14, 2*logtest.EntryBytes, halfRange(6, 8))
	checkClosed("a read with a limit")
	l.CheckTerm(1, 7, 6)
	checkClosed("a call of Term")
	l.Engine.FailRead = errors.New("the disk fails")
	_, _ = l.Log.Entries(1, 6, 14, math.MaxUint64)
	checkClosed("a read that failed with a disk error")
	l.Engine.FailRead = nil
	flipBit(l, 7)
	_, _ = l.Log.Entries(1, 6, 14, math.MaxUint64)
	checkClosed("a read of a damaged entry")
}

// entryKey returns the key of an entry of region 1 in the engine: 'e', 8 bytes for the region, and
// 8 bytes for the index (kv/raftstore/raftlog/record.go). The index must be below 256.
func entryKey(index uint64) []byte {
	return []byte{'e', 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, byte(index)}
}

// flipBit changes a bit of an entry on disk.
func flipBit(l *logtest.Log, index uint64) {
	l.T.Helper()
	l.Logf("a bit of entry %d on disk flips", index)
	snap, err := l.Engine.Engine.Snapshot()
	l.Must("taking a snapshot", err)
	value, err := snap.Get(engine.Default, entryKey(index))
	_ = snap.Close()
	l.Must(fmt.Sprintf("reading the record of entry %d", index), err)
	value[len(value)/2] ^= 4
	var b engine.Batch
	b.Put(engine.Default, entryKey(index), value)
	l.Must("writing to the engine", l.Engine.Write(&b, engine.Synced))
}

// deleteEntry removes an entry from the disk.
func deleteEntry(l *logtest.Log, index uint64) {
	l.T.Helper()
	l.Logf("entry %d on disk is lost", index)
	var b engine.Batch
	b.Delete(engine.Default, entryKey(index))
	l.Must("writing to the engine", l.Engine.Write(&b, engine.Synced))
}

// The test damages one of the entries 6 to 9, which are not in the cache. Each read that reaches
// that entry must fail. The entries before and after it must stay readable.
func TestDamagedEntryIsAnError(t *testing.T) {
	for _, damageEntry := range []func(l *logtest.Log, index uint64){flipBit, deleteEntry} {
		for index := uint64(6); index <= 9; index++ {
			l := halfCached(t, damage)
			l.CheckEntries(1, 6, 14, math.MaxUint64, halfEntries)
			damageEntry(l, index)
			checkReadsFail(l, index)
			if index < 9 {
				l.CheckEntries(1, index+1, 14, math.MaxUint64, halfRange(index+1, 14))
			}
			if index > 6 {
				l.CheckEntries(1, 6, index, math.MaxUint64, halfRange(6, index))
			}
			term, err := l.Log.Term(1, index)
			l.Check(errors.Is(err, raftlog.ErrCorrupt), fmt.Sprintf("Term(region 1, %d) returns ErrCorrupt", index),
				"%d, %s", term, explain.Error(err))
		}
	}
}

// checkReadsFail checks that Entries returns ErrCorrupt if it reaches the damaged entry at index.
// The reads end at that entry, by their range or by their limit, or go on to the end of the log.
func checkReadsFail(l *logtest.Log, index uint64) {
	l.T.Helper()
	for lo := uint64(6); lo <= index; lo++ {
		for _, hi := range []uint64{index + 1, 14} {
			upToDamage := (index - lo + 1) * logtest.EntryBytes
			for _, limit := range []uint64{math.MaxUint64, upToDamage} {
				got, err := l.Log.Entries(1, lo, hi, limit)
				l.Check(errors.Is(err, raftlog.ErrCorrupt),
					fmt.Sprintf("Entries(region 1, %d, %d, %s) returns ErrCorrupt",
						lo, hi, logtest.FormatLimit(limit)),
					"%s, %s", storetest.FormatEntries(got), explain.Error(err))
			}
		}
	}
}

func TestDiskErrorsAreReturned(t *testing.T) {
	diskError := errors.New("the disk fails")
	l := halfCached(t, damage)
	for _, set := range []func(err error){
		func(err error) { l.Engine.FailSnapshot = err },
		func(err error) { l.Engine.FailRead = err },
		func(err error) { l.Engine.FailIterator, l.Engine.FailRead = err, err },
	} {
		l.Logf("from now on, reads of the disk fail")
		set(diskError)
		for _, hi := range []uint64{7, 10, 14} {
			got, err := l.Log.Entries(1, 6, hi, math.MaxUint64)
			l.Check(errors.Is(err, diskError),
				fmt.Sprintf("Entries(region 1, 6, %d) returns the error of the disk", hi),
				"%s, %s", storetest.FormatEntries(got), explain.Error(err))
		}
		term, err := l.Log.Term(1, 7)
		l.Check(errors.Is(err, diskError), "Term(region 1, 7) returns the error of the disk",
			"%d, %s", term, explain.Error(err))
		l.CheckEntries(1, 10, 14, math.MaxUint64, halfRange(10, 14)) // these are in the cache
		set(nil)
		l.Logf("the disk works again")
		l.CheckEntries(1, 6, 14, math.MaxUint64, halfEntries)
	}
}

// Random appends, compactions and crashes: with a cache of any size, the log equals a list in
// memory.
func TestRandomLogsMatchTheModel(t *testing.T) {
	explain.Generate(t, "2ba", 30, func(c *explain.Case) {
		caches := []uint64{none, 5 * logtest.EntryBytes, 40 * logtest.EntryBytes, large}
		l := logtest.New(c, replaced, caches[c.IntN(len(caches))])

		// The model: the variable at is the last compacted entry, and list has the entries after
		// it.
		at := logtest.Start
		var list []raft.Entry
		term := uint64(6)
		for range c.Steps(60) {
			switch c.IntN(8) {
			case 0: // crash and restart
				l.Reopen(storetest.Keeps[c.IntN(3)])
			case 1: // compact the first n entries
				if n := c.IntN(len(list) + 1); n > 0 {
					at = raftlog.Position{Index: list[n-1].Index, Term: list[n-1].Term}
					l.Compact(1, at)
					list = list[n:]
				}
			default: // append at the end; sometimes a new term keeps only a prefix, and replaces the rest
				keep := len(list)
				if c.IntN(3) == 0 {
					keep = c.IntN(len(list) + 1)
					term++
				}
				// A few generated cases are large. In these, Scale may add further entries. The
				// variable most limits their number, and falls as the log grows.
				most := 1100 / (1 + keep/100)
				count := c.Scale(1+c.IntN(6), most)
				terms := slices.Repeat([]uint64{term}, count)
				first := at.Index + uint64(keep) + 1
				l.Append(1, first, terms...)
				list = slices.Concat(list[:keep], logtest.Entries(first, terms...))
			}
			l.CheckLog(1, at, list)

			// Read list[i:j], with a limit of n entries.
			for range 5 {
				if len(list) == 0 {
					break
				}
				i := c.IntN(len(list))
				j := i + 1 + c.IntN(len(list)-i)
				n := c.Scale(1+c.IntN(8), 1100)
				l.CheckEntries(1, list[i].Index, list[j-1].Index+1, uint64(n*logtest.EntryBytes), list[i:min(j, i+n)])
			}
		}

		// At last one entry replaces the whole log, however long. Only a restart shows what is left
		// on the disk.
		next := at.Index + uint64(len(list)) + 1
		count := 1 + explain.Grows(c, 4400) // first append 1 entry, or 4401 in a large case
		l.Append(1, next, slices.Repeat([]uint64{term}, count)...)
		list = l.Append(1, at.Index+1, term+1)
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, at, list)
	})
}
