// A raft log on its own after a compaction: in memory, on disk, and after a restart.
//
// A new log has regions 1 and 2. Both are empty and start after logtest.Start, so their first index
// is 6. 8/7 is the entry with index 8 and term 7, and logtest.At(8, 7) is its position. The calls
// are:
//
//	l.Append(region, first index, term of each entry...)   returns the entries
//	l.Compact(region, last deleted entry)
//	l.CheckLog(region, last deleted entry, remaining entries)
//	l.Reopen(keep)                                         crashes and restarts

package stage2cb_test

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/labs/tests/logtest"
	"tinykv/raft"
)

// Entry cache sizes.
const (
	large = 4 << 20 // holds all entries in a test
	none  = 1       // holds no entries
)

// writeUnrelated writes a hard state and no entries.
func writeUnrelated(l *logtest.Log, region, term uint64) {
	l.T.Helper()
	l.Write(engine.Synced, func(b *raftlog.Batch) { b.SetHard(region, raft.HardState{Term: term, Commit: 5}) })
}

// pairsOnDisk returns the number of pairs in the log's engine.
func pairsOnDisk(l *logtest.Log) (n int) {
	l.T.Helper()
	snap, err := l.Engine.Snapshot()
	l.Must("taking a snapshot of the log's engine", err)
	defer snap.Close()
	it, err := snap.Iterator(engine.Default, engine.IterOptions{})
	l.Must("opening an iterator", err)
	for ok := it.First(); ok; ok = it.Next() {
		n++
	}
	l.Must("closing the iterator", it.Close())
	return n
}

// checkPairsLeft checks that compacted entries are gone from the disk. It writes a few hard states
// and then counts the pairs in the log's engine. entries is the number of entries that may remain,
// in addition to the state of the two regions.
func checkPairsLeft(l *logtest.Log, entries int) {
	l.T.Helper()
	for i := range 4 {
		writeUnrelated(l, 1, 100+uint64(i))
	}
	l.Logf("four hard state writes")
	const states = 4 // room for both regions' non-entry records
	l.Citing(deletion).Check(pairsOnDisk(l) <= entries+states,
		fmt.Sprintf("the disk holds at most %d pairs: %d entries and the states of two regions",
			entries+states, entries),
		"%d pairs", pairsOnDisk(l))
}

// terms returns the terms of n entries that all have the same term.
func terms(n int, term uint64) []uint64 { return slices.Repeat([]uint64{term}, n) }

// caches lists the cache sizes most tests run with: room for all entries, for three, and for none.
var caches = []uint64{large, 3 * logtest.EntryBytes, none}

func TestTruncatedLogKeepsItsEntries(t *testing.T) {
	for _, cache := range caches {
		for cut := range 6 { // compact up to each of the six entries in turn
			l := logtest.New(t, logStart, cache)
			list := l.Append(1, 6, 6, 6, 7, 7, 9, 9)
			at := logtest.At(list[cut].Index, list[cut].Term)
			l.Compact(1, at)
			l.CheckLog(1, at, list[cut+1:])
			l.Reopen(storetest.LoseUnsynced)
			l.CheckLog(1, at, list[cut+1:])
			more := l.Append(1, 12, 9, 10)
			l.CheckLog(1, at, slices.Concat(list[cut+1:], more))
		}
	}
}

func TestCompactAndAppendInOneBatch(t *testing.T) {
	for _, cache := range caches {
		l := logtest.New(t, explain.NoRule, cache)
		old := l.Append(1, 6, 6, 6, 6, 6)
		more := logtest.Entries(10, 7, 7, 7)
		l.Logf("in one batch: Append(region 1, %s), Compact(region 1, 11/7), "+
			"Compact(region 1, 8/6), Append(region 1, [12/8])", storetest.FormatEntries(more))
		tail := logtest.Entries(12, 8)
		l.Write(engine.Synced, func(b *raftlog.Batch) {
			b.Append(1, more)
			b.Compact(1, logtest.At(11, 7))
			b.Compact(1, logtest.At(old[2].Index, 6)) // 8/6, which is already compacted
			b.Append(1, tail)
		})
		l.CheckLog(1, logtest.At(11, 7), tail)
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, logtest.At(11, 7), tail)
		checkPairsLeft(l, 1)
	}
}

func TestTruncatedNeverDecreases(t *testing.T) {
	for _, cache := range caches {
		l := logtest.New(t, monotonic, cache)
		list := l.Append(1, 6, 6, 6, 7, 7, 9, 9)
		l.Compact(1, logtest.At(9, 7))
		remaining := list[4:] // entries 10 and 11
		for _, back := range []raftlog.Position{
			logtest.At(7, 6), logtest.At(9, 9), logtest.At(9, 6), logtest.At(5, 5), logtest.At(0, 0),
		} {
			l.Rule = monotonic
			if back.Index == 9 {
				l.Rule = logStart // only the term could change
			}
			l.Compact(1, back)
			l.CheckLog(1, logtest.At(9, 7), remaining)
		}
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, logtest.At(9, 7), remaining)
		l.Compact(1, logtest.At(8, 7))
		l.CheckLog(1, logtest.At(9, 7), remaining)
		l.Compact(1, logtest.At(11, 9))
		l.CheckLog(1, logtest.At(11, 9), nil)
	}
}

// A correct replica never compacts beyond the last entry.
func TestCompactAfterLastEntryPanics(t *testing.T) {
	for _, beyond := range []uint64{12, 13, 100} {
		l := logtest.New(t, explain.NoRule, large)
		list := l.Append(1, 6, 6, 6, 7, 7, 9, 9)
		l.Logf("Compact(region 1, %d/9)", beyond)
		panicked := func() (value any) {
			defer func() { value = recover() }()
			var b raftlog.Batch
			b.Compact(1, logtest.At(beyond, 9))
			l.Logf("Write returns %s", explain.Error(l.Log.Write(&b, engine.Synced)))
			return nil
		}()
		text := fmt.Sprint(panicked)
		l.Check(panicked != nil && !strings.Contains(text, "runtime error"),
			"Compact panics with a message, because the last entry is 11",
			"%v", panicked)
		numbers := regexp.MustCompile(`\d+`).FindAllString(text, -1) // all numbers in the message
		for _, number := range []string{"1", fmt.Sprint(beyond), "11"} {
			l.Check(slices.Contains(numbers, number),
				fmt.Sprintf("the panic message contains region id 1 and indexes %d and 11", beyond),
				"%s", text)
		}
		l.Reopen(storetest.KeepAll)
		l.CheckLog(1, logtest.Start, list)
	}
}

func TestCompactChangesOneRegion(t *testing.T) {
	for _, cache := range caches {
		l := logtest.New(t, deletion, cache)
		one := l.Append(1, 6, 6, 6, 6, 6, 6)
		two := l.Append(2, 6, 8, 8, 8, 8, 8)
		l.Compact(1, logtest.At(8, 6))
		l.CheckLog(1, logtest.At(8, 6), one[3:])
		l.CheckLog(2, logtest.Start, two)
		l.Compact(2, logtest.At(9, 8))
		checkPairsLeft(l, 2+1) // entries 9 and 10 of region 1, and entry 10 of region 2
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, logtest.At(8, 6), one[3:])
		l.CheckLog(2, logtest.At(9, 8), two[4:])
	}
}

func TestTruncatedEntriesAreDeletedOnDisk(t *testing.T) {
	for _, cache := range caches {
		l := logtest.New(t, deletion, cache)
		l.Append(1, 6, terms(30, 6)...) // entries 6 to 35
		l.Compact(1, logtest.At(10, 6))
		checkPairsLeft(l, 25)
		l.Logf("in one batch: Compact(region 1, 15/6), Compact(region 1, 20/6)")
		l.Write(engine.Synced, func(b *raftlog.Batch) {
			b.Compact(1, logtest.At(15, 6))
			b.Compact(1, logtest.At(20, 6))
		})
		checkPairsLeft(l, 15)
		l.Compact(1, logtest.At(35, 6))
		checkPairsLeft(l, 0)
		list := l.Append(1, 36, 7, 7)
		l.CheckLog(1, logtest.At(35, 6), list)
		checkPairsLeft(l, 2)
		l.Logf("region 1 gets a new log, which starts at index 1")
		l.Write(engine.Synced, func(b *raftlog.Batch) { b.Create(1, raftlog.Position{}, raft.HardState{}) })
		l.Append(1, 1, terms(10, 8)...)
		l.Compact(1, logtest.At(7, 8))
		checkPairsLeft(l, 3)
	}
}

// All regions share the cache's size limit. Truncated entries must not take up space in the cache.
func TestTruncatedEntriesLeaveCache(t *testing.T) {
	l := logtest.New(t, deletion, 20*logtest.EntryBytes)
	one := l.Append(1, 6, terms(10, 6)...) // entries 6 to 15, of which only the last remains
	for index := uint64(6); index <= 14; index++ {
		l.Compact(1, logtest.At(index, 6))
	}
	checkPairsLeft(l, 1)
	two := l.Append(2, 6, terms(19, 7)...)
	taken := l.Engine.Snapshots // each disk read takes an engine snapshot
	l.CheckEntries(2, 6, 25, math.MaxUint64, two)
	l.CheckEntries(1, 15, 16, math.MaxUint64, one[9:])
	l.Check(l.Engine.Snapshots == taken, "all 20 remaining entries fit in the cache and are read from memory",
		"%d reads from disk", l.Engine.Snapshots-taken)
}

// After random appends, compactions and crashes, the log matches an in-memory list.
func TestRandomCompactionsMatchTheModel(t *testing.T) {
	explain.Generate(t, "2cb", 30, func(c *explain.Case) {
		l := logtest.New(c, logStart, caches[c.IntN(len(caches))])

		// The model: truncated is the last deleted entry, and list holds the entries after it.
		truncated := logtest.Start
		var list []raft.Entry
		term := uint64(6)
		for range c.Steps(50) {
			n := c.IntN(len(list) + 1) // how many entries a compaction deletes or a conflict keeps
			switch c.IntN(5) {
			case 0: // a crash and a restart
				l.Reopen(keeps[c.IntN(len(keeps))])
			case 1: // a compaction
				if n > 0 {
					truncated = logtest.At(list[n-1].Index, list[n-1].Term)
					list = list[n:]
				}
				l.Compact(1, truncated)
			case 2: // an old compaction, which changes nothing
				oldIndex := truncated.Index - uint64(c.IntN(5))
				anyTerm := truncated.Term + uint64(c.IntN(2))
				l.Compact(1, logtest.At(oldIndex, anyTerm))
			default: // an append, which sometimes has a new term and replaces entries
				kept := len(list)
				if c.IntN(3) == 0 {
					kept = n
					term++
				}
				// A few generated cases are large, and in those, Scale may add more entries. Their
				// number is capped by most, which decreases as the log grows.
				most := 2200 / (1 + kept/100)
				count := c.Scale(1+c.IntN(6), most)
				more := l.Append(1, truncated.Index+uint64(kept)+1, terms(count, term)...)
				list = slices.Concat(list[:kept], more)
			}
			l.CheckLog(1, truncated, list)
		}
		checkPairsLeft(l, len(list))
	})
}
