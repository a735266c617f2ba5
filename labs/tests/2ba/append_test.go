// Appending: what the log contains afterwards, in memory, on disk and after a crash.
//
// A new log has regions 1 and 2. Both are empty and start after logtest.Start, so their first index
// is 6. 8/7 is the entry with index 8 and term 7. Entries are written as a first index and a list
// of terms:
//
//	l.Append(region, first index, term of each entry...)
//	l.Append(1, 6, 6, 6, 7)       appends 6/6, 7/6 and 8/7 to region 1
//	logtest.Entries(6, 6, 6, 7)   returns the same entries
//
// l.CheckLog(region, start, entries) checks an entire log, and l.Reopen crashes and restarts it.
// Most tests run both with a large cache and with none, to cover reads from memory and from disk.

package stage2ba_test

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/labs/tests/logtest"
)

func TestAppendedEntriesCanBeRead(t *testing.T) {
	for _, cache := range []uint64{large, none} {
		l := logtest.New(t, replaced, cache)
		l.CheckLog(1, logtest.Start, nil)
		l.Append(1, 6, 6, 6, 7)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 7))
		l.Append(1, 9, 7)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 7, 7))
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 7, 7))
		l.CheckLog(2, logtest.Start, nil)
	}
}

func TestConflictingEntriesAreReplaced(t *testing.T) {
	for _, cache := range []uint64{large, none} {
		l := logtest.New(t, replaced, cache)
		l.Append(1, 6, 6, 6, 6, 6)
		l.Append(1, 8, 7, 7, 7)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 7, 7, 7))
		l.Append(1, 10, 8) // only the last entry
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 7, 7, 8))
		l.Append(1, 6, 8, 8, 8, 8, 8)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 8, 8, 8, 8, 8))
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 8, 8, 8, 8, 8))
		l.Append(1, 11, 8, 8)
		l.Append(1, 10, 9) // replaces 11 and 12, which are cached, and 10, which is only on disk
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 8, 8, 8, 8, 9))
	}
}

// The leader of term 7 replaces entries 8 to 11 with a single entry. Entries 9 to 11 must not
// reappear from disk.
func TestReplacedEntriesStayGoneAfterCrash(t *testing.T) {
	for _, cache := range []uint64{large, none} {
		l := logtest.New(t, replaced, cache)
		l.Append(1, 6, 6, 6, 6, 6, 6, 6)
		l.Append(1, 8, 7)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 7))
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 7))
		l.Append(1, 9, 8)
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 7, 8))
		l.Append(1, 6, 9)
		l.Reopen(storetest.KeepAll)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 9))
	}
}

func TestReplacingEntriesChangesOneRegion(t *testing.T) {
	for _, cache := range []uint64{large, none} {
		l := logtest.New(t, replaced, cache)
		other := logtest.Entries(6, 6, 6, 6, 6, 6, 6, 6)
		l.Logf("Append(region 2, %s)", storetest.FormatEntries(other))
		l.Write(engine.Synced, func(b *raftlog.Batch) { b.Append(2, other) })
		l.Append(1, 6, 6, 6, 6, 6)
		l.Append(1, 7, 7)
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 7))
		l.CheckLog(2, logtest.Start, other)
	}
}

// A batch may replace entries that it appended itself, and may append after a position that it
// compacted to.
func TestEntriesAreReplacedWithinABatch(t *testing.T) {
	for _, cache := range []uint64{large, none} {
		l := logtest.New(t, replaced, cache)
		l.Append(1, 6, 6, 6)
		l.Logf("in one batch: Append(region 1, [8/6, 9/6, 10/6, 11/6]), Append(region 1, [9/7]), " +
			"Append(region 1, [10/7])")
		l.Write(engine.Synced, func(b *raftlog.Batch) {
			b.Append(1, logtest.Entries(8, 6, 6, 6, 6))
			b.Append(1, logtest.Entries(9, 7))
			b.Append(1, logtest.Entries(10, 7))
		})
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 6, 7, 7))
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, logtest.Start, logtest.Entries(6, 6, 6, 6, 7, 7))

		l.Logf("in one batch: Compact(region 1, 7/6), Append(region 1, [8/8])")
		at := raftlog.Position{Index: 7, Term: 6}
		l.Write(engine.Synced, func(b *raftlog.Batch) {
			b.Compact(1, at)
			b.Append(1, logtest.Entries(8, 8))
		})
		l.CheckLog(1, at, logtest.Entries(8, 8))
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, at, logtest.Entries(8, 8))
	}
}

// A correct replica never appends after a gap or over a compacted entry. If one does, a panic
// protects the log.
func TestAppendWithGapIsRefused(t *testing.T) {
	for _, first := range []uint64{5, 7, 9, 11} { // of these indexes, only 9 is valid
		l := logtest.New(t, explain.NoRule, large)
		l.Append(1, 6, 6, 6, 6, 6)
		l.Compact(1, logtest.At(7, 6))
		var b raftlog.Batch
		b.Append(1, logtest.Entries(first, 6))
		l.Logf("Append(region 1, %s)", storetest.FormatEntries(logtest.Entries(first, 6)))
		panicValue := recovered(func() { _ = l.Log.Write(&b, engine.Synced) })
		if first == 9 {
			l.Check(panicValue == nil, "the entry replaces 9/6, without a panic", "panic: %v", panicValue)
			continue
		}
		l.Check(panicValue != nil, "a panic, because the log contains only entries 8/6 and 9/6", "no panic")
		numbers := regexp.MustCompile(`\d+`).FindAllString(fmt.Sprint(panicValue), -1) // all numbers in it
		for _, number := range []string{"1", fmt.Sprint(first), "8", "9"} {
			l.Check(slices.Contains(numbers, number),
				fmt.Sprintf("the panic message includes region id 1 and indexes %d, 8 and 9", first),
				"%v", panicValue)
		}
	}
}

// An append that is too large for one engine batch is split into several.
func TestLargeAppendIsWrittenInParts(t *testing.T) {
	l := logtest.New(t, replaced, none)
	list := logtest.Entries(6, 6, 6, 6)
	for i := range list {
		list[i].Data = make([]byte, 6<<20)
		list[i].Data[0] = byte(i)
	}
	l.Logf("Append(region 1, [6/6, 7/6, 8/6]) with 6 MiB of data each, then Append(region 1, [7/7])")
	l.Write(engine.Synced, func(b *raftlog.Batch) { b.Append(1, list) })
	l.Write(engine.Synced, func(b *raftlog.Batch) { b.Append(1, logtest.Entries(7, 7)) })
	l.Reopen(storetest.LoseUnsynced)
	state, _, err := l.Log.State(1)
	l.Check(err == nil && state.Last == raftlog.Position{Index: 7, Term: 7}, "the last entry is 7/7",
		"%s, %s", storetest.FormatPosition(state.Last), explain.Error(err))
	const maxBytes = 20 << 20 // enough for all entries
	got, err := l.Log.Entries(1, 6, 8, maxBytes)
	hasTwo := err == nil && len(got) == 2
	l.Check(hasTwo && len(got[0].Data) == 6<<20 && got[1].Term == 7,
		"Entries(region 1, 6, 8) returns 6/6, with 6 MiB of data, and 7/7",
		"%s, %s", storetest.FormatEntries(got), explain.Error(err))
}
