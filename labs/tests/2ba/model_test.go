// A randomized test of a single log. append_test.go explains the notation.

package stage2ba_test

import (
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/labs/tests/logtest"
	"tinykv/raft"
)

// Random appends, compactions and crashes: whatever the cache size, the log matches an in-memory
// list.
func TestRandomLogsMatchTheModel(t *testing.T) {
	explain.Generate(t, "2ba", 30, func(c *explain.Case) {
		caches := []uint64{none, 5 * logtest.EntryBytes, 40 * logtest.EntryBytes, large}
		l := logtest.New(c, replaced, caches[c.IntN(len(caches))])

		// The model: at is the last compacted entry, and list holds the entries after it.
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
			default: // append at the end; sometimes a new term keeps only a prefix and replaces the rest
				keep := len(list)
				if c.IntN(3) == 0 {
					keep = c.IntN(len(list) + 1)
					term++
				}
				// A few generated cases are large, and in those, Scale may add more entries. Their
				// number is capped by most, which decreases as the log grows.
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

		// Finally, one entry replaces the whole log, however long it is. Only a restart shows what
		// is left on disk.
		next := at.Index + uint64(len(list)) + 1
		count := 1 + explain.Grows(c, 4400) // first append 1 entry, or 4401 in a large case
		l.Append(1, next, slices.Repeat([]uint64{term}, count)...)
		list = l.Append(1, at.Index+1, term+1)
		l.Reopen(storetest.LoseUnsynced)
		l.CheckLog(1, at, list)
	})
}
