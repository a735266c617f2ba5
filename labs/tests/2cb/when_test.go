// When a log is compacted, and how far: the leader's proposal, and how each replica applies it.
//
// On a tick, a leader whose log is too long proposes a CompactLog command, which names the last
// entry that may be deleted. Each replica applies the command, syncs its data, and then truncates
// its own log.
//
// newCluster compacts logs with more than manyEntries (10) entries. writePairs(c, s, 3, 20) writes
// 20 numbered pairs, starting at number 3. compactions(c) returns the CompactLog commands sent so
// far. c.Isolate() with no arguments ends the isolation. Every log starts after entry 5/5 (index 5,
// term 5). The replica tests act as the leader themselves:
//
//	receiveAppend(c, s, term, previous entry, commit, entries...)
//	compactEntry(c, index, term, command)

package stage2cb_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/labs/tests/logtest"
	"tinykv/raft"
)

func TestShortLogIsNotCompacted(t *testing.T) {
	c, leader := newCluster(t, length)
	writePairs(c, leader, 0, manyEntries-2)
	c.Tick(50)
	c.Check(len(compactions(c)) == 0, "store 1 doesn't propose a CompactLog", "%s", formatCompactions(compactions(c)))
	for _, s := range c.Stores {
		checkNotTruncated(c, s, "it has no more than 10 entries")
		c.Citing(sharedSync).Check(dataSyncs(s) == 0, fmt.Sprintf("store %d doesn't sync its data", s.ID),
			"%d data syncs", dataSyncs(s))
	}
}

func TestLongLogIsCompactedOnAllStores(t *testing.T) {
	c, leader := newCluster(t, length)
	for round := range 4 {
		writePairs(c, leader, 30*round, 30)
		c.Tick(5)
		for _, s := range c.Stores {
			checkShort(c, s)
			checkPairs(c, s, 30*(round+1))
			c.Check(s.LogState().Truncated == leader.LogState().Truncated,
				fmt.Sprintf("the logs of stores %d and %d start at the same index", leader.ID, s.ID),
				"%s, and %s", logRange(leader), logRange(s))
		}
	}
}

func TestSingleStoreCompactsItsLog(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: length, Stores: 1, Config: shortLogs()})
	checkTruncations(c)
	s := c.Elect(1)
	for round := range 3 {
		writePairs(c, s, 20*round, 20)
		c.Tick(3)
		checkShort(c, s)
	}
	checkPairs(c, s, 60)
}

// A new leader counts the entries it received as a follower.
func TestNewLeaderCompactsLongLog(t *testing.T) {
	c, leader := newCluster(t, length, func(cfg *store.Config) {
		cfg.Limits.CompactEntries = 100
		cfg.Limits.MaxLagEntries = 400
	})
	writePairs(c, leader, 0, 90)
	leader.TransferLeader(c.Store(2))
	c.Run()
	c.Tick(2)
	c.Check(c.Store(2).Leads(), "store 2 leads", "%s", c.Store(2))
	writePairs(c, c.Store(2), 90, 15)
	c.Tick(3)
	for _, s := range c.Stores {
		checkTruncated(c, s, "it had more than 100 entries")
	}
}

// limitBytes limits logs to 8 KiB and a follower's lag to 32 KiB. The limits on entry counts keep
// their defaults.
func limitBytes(cfg *store.Config) {
	cfg.Limits = replica.Limits{CompactBytes: 8 << 10, MaxLagBytes: 32 << 10}
}

// logBytes returns the total size of the data in a log's entries.
func logBytes(s *storetest.Store) (n int) {
	for _, e := range s.Entries() {
		n += len(e.Data)
	}
	return n
}

// writeLarge writes n values of the given size to one key, one after another.
func writeLarge(c *storetest.Cluster, s *storetest.Store, n, size int) {
	c.T.Helper()
	c.Logf("store %d receives %d writes of %d bytes, one after the other", s.ID, n, size)
	mark := c.Steps()
	for range n {
		s.MustPut("large", valueOf(size))
	}
	c.ForgetSteps(mark)
	c.Logf("store %d has acknowledged them; its log has %s", s.ID, logRange(s))
}

func TestLargeLogIsCompacted(t *testing.T) {
	c, leader := newCluster(t, length, limitBytes)
	writeLarge(c, leader, 6, 1<<10)
	c.Tick(20)
	checkNotTruncated(c, leader, "it holds 6 KiB, and the limit is 8 KiB")
	for range 5 {
		writeLarge(c, leader, 6, 1<<10)
		c.Tick(3)
		for _, s := range c.Stores {
			c.Check(logBytes(s) <= 9<<10, fmt.Sprintf("store %d's log holds at most 9 KiB", s.ID),
				"%d bytes: %s", logBytes(s), logRange(s))
		}
	}
	c.Check(len(compactions(c)) <= 6, "store 1 proposes at most 6 compactions for 36 KiB with a limit of 8 KiB",
		"%d compactions", len(compactions(c)))
}

// When the combined size of the logs of the regions a store leads is too large, the store asks
// their peers to compact them.
func TestLogIsCompactedOnRequest(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: length, Regions: 2, Config: func(cfg *store.Config) {
		cfg.Limits.StoreCompactBytes = 8 << 10
	}})
	leader := c.Elect(1)
	for range 8 {
		leader.MustPut("a", valueOf(1<<10))
	}
	leader.MustPut("b", valueOf(1<<10))
	c.Tick(20)
	checkTruncated(c, leader,
		"the two regions' logs held more than 8 KiB in total, so the store requested a compaction")
	before := len(compactions(c))
	leader.MustPut("a", "small")
	c.Tick(5)
	c.Check(len(compactions(c)) == before,
		"store 1 doesn't propose another CompactLog: the log is already compacted as far as the store requested",
		"%s", formatCompactions(compactions(c)))
}

// Followers also track the size of their log, so a new leader knows it.
func TestNewLeaderKnowsSizeOfItsLog(t *testing.T) {
	c, leader := newCluster(t, length, limitBytes)
	writeLarge(c, leader, 6, 1<<10)
	leader.TransferLeader(c.Store(2))
	c.Run()
	c.Tick(2)
	c.Check(c.Store(2).Leads(), "store 2 leads", "%s", c.Store(2))
	writeLarge(c, c.Store(2), 3, 1<<10)
	c.Tick(3)
	for _, s := range c.Stores {
		checkTruncated(c, s, "it had 9 KiB")
	}
}

// Raft drops proposals during a leadership transfer, including compaction proposals. Here the
// transfer fails because every TimeoutNow is lost. The leader must then propose the compaction
// again, even though no more writes arrive.
func TestDroppedCompactionIsProposedAgain(t *testing.T) {
	c, leader := newCluster(t, length)
	writePairs(c, leader, 0, 30)
	c.Network = storetest.DropTypes(raft.MsgTimeoutNow)
	leader.TransferLeader(c.Store(2))
	c.Run()
	c.Tick(23)
	c.Check(leader.Leads(), "store 1 is still the leader, because the transfer failed", "%s", leader)
	checkShort(c, leader)
}

// A CompactLog needs the term of the entry it names, which the leader may have to read from disk.
func TestUnreadableTermDelaysCompaction(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: explain.NoRule, CacheBytes: none, Config: shortLogs()})
	leader := c.Elect(1)
	writePairs(c, leader, 0, 20)
	c.Isolate(c.Store(3))
	writePairs(c, leader, 20, 3)
	c.Logf("for two ticks, store 1 can't read its log from disk")
	leader.LogEngine.FailRead = errors.New("the log disk fails")
	before := len(compactions(c))
	c.Tick(2)
	c.Check(len(compactions(c)) == before, "store 1 doesn't propose a CompactLog while it can't read the entry's term",
		"%s", formatCompactions(compactions(c)))
	leader.LogEngine.FailRead = nil
	c.Tick(3)
	checkTruncated(c, leader, "it can read the term again, and all stores have the older entries")
}

// Entries appended between proposing a compaction and applying it count fully toward the size of
// the log. Here they alone exceed the limit, so a second compaction must follow.
func TestEntriesAfterCompactionCount(t *testing.T) {
	// To estimate the size of the log after a compaction, a replica multiplies the log's size in
	// bytes by an entry count. At scale 160, that product overflows 32 bits.
	for _, scale := range []int{1, 160} {
		c, leader := newCluster(t, length, func(cfg *store.Config) {
			cfg.Limits = replica.Limits{CompactBytes: uint64(8*scale) << 10}
		})
		writeLarge(c, leader, 9*scale, 1<<10)
		end := leader.LogState().Last.Index
		c.Logf("the network drops acknowledgements of entries after %d", end)
		c.Network = func(m *replica.Message) storetest.Delivery {
			if m.Raft.Type == raft.MsgAppResp && m.Raft.Index > end {
				return storetest.Drop
			}
			return storetest.Deliver
		}
		c.Tick(2)
		c.Check(len(compactions(c)) == 1,
			fmt.Sprintf("store 1 proposes one compaction, because its log holds %d KiB", 9*scale),
			"%s", formatCompactions(compactions(c)))
		c.Logf("store 1 receives %d more writes of 1 KiB", 16*scale)
		mark := c.Steps()
		for range 16 * scale {
			leader.Put("large", valueOf(1<<10))
		}
		c.Run()
		c.ForgetSteps(mark)
		c.Heal()
		c.Tick(5)
		c.Check(leader.LogState().Truncated.Index > end,
			fmt.Sprintf("the log is truncated beyond %d, because another %d KiB follow", end, 16*scale),
			"it has %s", logRange(leader))
	}
}

// The leader's CompactLog can't be committed for 30 ticks, so the log remains too long. The leader
// must not propose another one in the meantime.
func TestOneCompactionAtATime(t *testing.T) {
	c, leader := newCluster(t, oneProposal)
	c.Isolate(c.Store(3))
	writePairs(c, leader, 0, 30)
	lastWrite := leader.LogState().Last.Index
	c.Isolate()
	c.Logf("store 3 catches up; the network drops acknowledgements of the CompactLog and of later entries")
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.Raft.Type == raft.MsgAppResp && holdsCompaction(c, m.Raft.Index) {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	c.Tick(30)
	c.Check(len(compactions(c)) == 1, "store 1 proposes one compaction and waits until it is applied",
		"%s", formatCompactions(compactions(c)))
	c.Check(leader.LogState().Last.Index == lastWrite+1, "the log grows by one entry, the CompactLog, in 30 ticks",
		"%d entries", leader.LogState().Last.Index-lastWrite)
	c.Heal()
	c.Tick(5)
	checkShort(c, leader)
}

// holdsCompaction reports whether any append so far has carried a CompactLog at or before index.
func holdsCompaction(c *storetest.Cluster, index uint64) bool {
	for p := range compactions(c) {
		if p.Index <= index {
			return true
		}
	}
	return false
}

func TestIdleLeaderProposesNoCompaction(t *testing.T) {
	for _, hold := range []bool{false, true} { // if syncs are held, the log is never truncated
		c, leader := newCluster(t, oneProposal)
		if hold {
			for _, s := range c.Stores {
				holdSyncs(s)
			}
		}
		writePairs(c, leader, 0, 30)
		c.Tick(5)
		n := len(compactions(c))
		c.Check(n >= 1 && n <= 3, "store 1 proposes one to three compactions for 30 entries",
			"%s", formatCompactions(compactions(c)))
		mark := leader.LogState().Last
		c.Tick(60)
		c.Check(leader.LogState().Last == mark,
			"the idle region's log still ends at "+storetest.FormatPosition(mark),
			"%s", logRange(leader))
	}
}

// While a follower is slowly catching up, each tick makes one more entry removable. Compacting each
// time would add as many entries as it removes.
func TestSmallCompactionIsNotProposed(t *testing.T) {
	c, leader := newCluster(t, oneProposal, func(cfg *store.Config) {
		cfg.Limits.MaxLagEntries = 1000
		cfg.Raft.MaxMessageBytes = 1
		cfg.Raft.MaxInflightMessages = 1
	})
	const lacks = 120
	c.Isolate(c.Store(3))
	writePairs(c, leader, 0, lacks)
	c.Isolate()

	// The network delivers store 3's acknowledgements up to a limit, which grows by one per tick.
	// It holds the rest until the end of the tick.
	delivered, limit := 0, 0
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.From.StoreID == 3 && m.Raft.Type == raft.MsgAppResp {
			if delivered >= limit {
				return storetest.Hold
			}
			delivered++
		}
		return storetest.Deliver
	}
	mark := c.Steps()
	for range lacks {
		limit++
		c.Tick(1)
		if len(c.Held) > 0 {
			c.DeliverHeld()
			c.Run()
		}
	}
	c.ForgetSteps(mark)
	c.Logf("store 3 acknowledges one entry per tick, for %d ticks", lacks)
	c.Heal()
	c.DeliverHeld()
	c.Tick(5)
	c.Check(len(compactions(c)) <= lacks/3,
		fmt.Sprintf("store 1 proposes at most %d compactions while store 3 catches up on %d entries", lacks/3, lacks),
		"%d compactions", len(compactions(c)))
	checkShort(c, leader)
}

// Store 1 proposes a compaction that doesn't reach any follower, and is then deposed. The next
// leader overwrites that entry. When store 1 becomes leader again, it must not wait for its lost
// proposal.
func TestLostCompactionIsReplaced(t *testing.T) {
	c, leader := newCluster(t, length, func(cfg *store.Config) { cfg.Raft.MaxMessageBytes = 1 })
	next, late := c.Store(2), c.Store(3)
	c.Isolate(late)
	writePairs(c, leader, 0, manyEntries+5)
	border := leader.LogState().Last.Index
	c.Isolate()
	c.Logf("store 3 catches up; the network drops store 1's appends of entries after %d", border)
	c.Network = func(m *replica.Message) storetest.Delivery {
		entries := m.Raft.Entries
		crossesBorder := len(entries) > 0 && entries[len(entries)-1].Index > border
		if m.From.StoreID == 1 && crossesBorder {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	for i := range 60 { // these entries give the proposal a high index
		leader.Put(fmt.Sprint("lost", i), "x")
	}
	c.Run()
	c.Tick(4)
	lost := compactions(c)
	c.Check(len(lost) == 1, "store 1 proposes one compaction, because the logs have more than 10 entries",
		"%s", formatCompactions(lost))

	c.ElectBehind(leader, next)
	c.Heal()
	c.Tick(3)
	next.TransferLeader(leader)
	c.Run()
	c.Tick(2)
	c.Check(leader.Leads(), "store 1 is the leader again", "%s", leader)

	// The log grows too long again but stays shorter than the log that held the lost proposal.
	lostAt := slices.Collect(maps.Keys(lost))[0]
	writePairs(c, leader, manyEntries+5, manyEntries+slack+5)
	c.Check(leader.LogState().Last.Index < lostAt.Index,
		fmt.Sprintf("the log ends before the lost proposal at %d", lostAt.Index),
		"%s", logRange(leader))
	c.Tick(3)
	for _, s := range c.Stores {
		checkShort(c, s)
	}
}

// entriesUpTo returns entries with term 6, from index 6 to last. The first is the leader's empty
// entry. The rest put pairs 0, 1, 2 and so on, as writePairs does.
func entriesUpTo(last uint64) []raft.Entry {
	list := []raft.Entry{{Index: 6, Term: 6}}
	const firstPut = 7
	for index := uint64(firstPut); index <= last; index++ {
		pair := index - firstPut
		list = append(list, storetest.PutEntry(index, 6, fmt.Sprintf("k%03d", pair), fmt.Sprint(pair)))
	}
	return list
}

// Store 2 applies a CompactLog that no correct leader would propose, or that is applied too late.
// Its log has entries 6/6 to 13/6, and the command is entry 11.
func TestImpossibleCompactionIsIgnored(t *testing.T) {
	for _, tt := range []struct {
		what string
		odd  command.CompactLog
	}{
		{"the entry before the log", command.CompactLog{Index: 5, Term: 5}},
		{"an entry that was deleted long ago", command.CompactLog{Index: 1, Term: 1}},
		{"entry 0", command.CompactLog{}},
		{"itself", command.CompactLog{Index: 11, Term: 6}},
		{"the entry after it", command.CompactLog{Index: 12, Term: 6}},
		{"an entry that no store has", command.CompactLog{Index: 1 << 40, Term: 6}},
		{"entry 9 with an earlier term than in store 2's log", command.CompactLog{Index: 9, Term: 5}},
		{"entry 9 with a later term than in store 2's log", command.CompactLog{Index: 9, Term: 7}},
	} {
		c := storetest.New(t, storetest.Options{Rule: permitted, Config: shortLogs()})
		checkTruncations(c)
		c.Network = storetest.DropAll
		s := c.Store(2)
		c.Logf("store 2 applies a CompactLog that names %s", tt.what)
		list := entriesUpTo(10)
		list = append(list, compactEntry(c, 11, 6, tt.odd), storetest.PutEntry(12, 6, "k004", "4"),
			storetest.PutEntry(13, 6, "k005", "5"))
		receiveAppend(c, s, 6, logtest.Start, 13, list...)
		checkPairs(c, s, 6)
		checkNotTruncated(c, s, "the CompactLog names "+tt.what)
		c.Citing(sharedSync).Check(dataSyncs(s) == 0, "store 2 doesn't sync its data", "%d data syncs", dataSyncs(s))
		receiveAppend(c, s, 6, logtest.At(13, 6), 14, compactEntry(c, 14, 6, command.CompactLog{Index: 9, Term: 6}))
		c.Tick(1, s)
		c.Check(s.LogState().Truncated == logtest.At(9, 6), "a valid CompactLog for 9/6 truncates the log up to "+
			"that entry",
			"it has %s", logRange(s))
	}
}

// A CompactLog with a lower index may be applied after one with a higher index.
func TestOldCompactionIsIgnored(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: permitted, Config: shortLogs()})
	checkTruncations(c)
	c.Network = storetest.DropAll
	s := c.Store(2)
	receiveAppend(c, s, 6, logtest.Start, 14, entriesUpTo(14)...)
	want := raftlog.Position{} // the highest entry any command has named so far
	for i, cmd := range []command.CompactLog{
		{Index: 10, Term: 6}, {Index: 8, Term: 6}, {Index: 10, Term: 6}, {Index: 12, Term: 6}, {Index: 6, Term: 6},
		{Index: 11, Term: 6},
	} {
		index := 15 + uint64(i)
		receiveAppend(c, s, 6, logtest.At(index-1, 6), index, compactEntry(c, index, 6, cmd))
		c.Tick(1, s)
		if cmd.Index > want.Index {
			want = logtest.At(cmd.Index, cmd.Term)
		}
		c.Check(s.LogState().Truncated == want,
			fmt.Sprintf("the log is truncated up to %s", storetest.FormatPosition(want)),
			"it has %s", logRange(s))
		c.Citing(explain.NoRule).Check(s.View().Truncated == want,
			fmt.Sprintf("the view has Truncated %s", storetest.FormatPosition(want)),
			"%s", storetest.FormatPosition(s.View().Truncated))
	}
	c.Citing(syncCoverage).Check(dataSyncs(s) == 1,
		"Stats counts one data sync, which also covers the entries of the later commands",
		"%d data syncs", dataSyncs(s))
}

// The target is the index up to which a replica may truncate its log. A later CompactLog with a
// lower index doesn't lower it, even if the log hasn't been truncated yet.
func TestOldCompactionDoesNotLowerTarget(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: permitted, Config: shortLogs()})
	checkTruncations(c)
	c.Network = storetest.DropAll
	s := c.Store(2)
	holdSyncs(s)
	receiveAppend(c, s, 6, logtest.Start, 14, entriesUpTo(14)...)
	receiveAppend(c, s, 6, logtest.At(14, 6), 17, compactEntry(c, 15, 6, command.CompactLog{Index: 12, Term: 6}),
		compactEntry(c, 16, 6, command.CompactLog{Index: 8, Term: 6}),
		compactEntry(c, 17, 6, command.CompactLog{Index: 10, Term: 6}))
	runningSync(c, s).Finish()
	c.Run()
	c.Citing(explain.NoRule).Check(s.LogState().Truncated == logtest.At(12, 6),
		"the log is truncated up to 12/6, the highest index allowed",
		"it has %s", logRange(s))
}

// A CompactLog arrives in the same append as the entries it deletes, and names an entry from an
// earlier term.
func TestCompactLogNamesTermOfItsEntry(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: logStart, Config: shortLogs()})
	checkTruncations(c)
	c.Network = storetest.DropAll
	s := c.Store(2)
	receiveAppend(c, s, 8, logtest.Start, 12, raft.Entry{Index: 6, Term: 6}, storetest.PutEntry(7, 6, "k000", "0"),
		raft.Entry{Index: 8, Term: 7}, storetest.PutEntry(9, 7, "k001", "1"), raft.Entry{Index: 10, Term: 8},
		storetest.PutEntry(11, 8, "k002", "2"), compactEntry(c, 12, 8, command.CompactLog{Index: 9, Term: 7}))
	c.Tick(1, s)
	c.Check(s.LogState().Truncated == logtest.At(9, 7), "the log is truncated up to 9/7", "it has %s", logRange(s))
	checkPairs(c, s, 3)
	receiveAppend(c, s, 8, logtest.At(12, 8), 13, storetest.PutEntry(13, 8, "k003", "3"))
	checkPairs(c, s, 4)
}

func TestRegionsAreCompactedIndependently(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: permitted, Regions: 3, Config: shortLogs()})
	checkTruncations(c)
	leader := c.Elect(1)
	for i := range 25 {
		leader.MustPut(fmt.Sprint("b", i), fmt.Sprint(i)) // these keys are in region 2
	}
	c.Tick(3)
	for _, s := range c.Stores {
		for _, r := range c.Regions() {
			truncated := s.LogState(r.ID).Truncated.Index >= storetest.FirstIndex
			c.Check(truncated == (r.ID == 2), "only region 2's log is too long and gets truncated",
				"region %d on store %d has %s", r.ID, s.ID, logRange(s, r.ID))
		}
		c.Check(logLength(s, 2) <= manyEntries+slack,
			fmt.Sprintf("region 2's log has at most %d entries", manyEntries+slack),
			"it has %s", logRange(s, 2))
	}
	for i := range 25 {
		c.Check(c.Store(3).Get(fmt.Sprint("b", i)) == fmt.Sprint(i), fmt.Sprintf("store 3 has b%d=%d", i, i),
			"%s", c.Store(3).Get(fmt.Sprint("b", i)))
	}
}

// A follower's log is too long, and only the follower is ticked. If it proposed a compaction, Raft
// would forward the proposal to the leader. It must not propose one, because only the leader knows
// which entries the other peers still need.
func TestFollowerForwardsNoCompaction(t *testing.T) {
	c, leader := newCluster(t, oneProposal)
	for i := range 30 {
		leader.MustPut("a", fmt.Sprint(i))
	}
	c.Tick(2, c.Store(2))
	sent := c.SentBy(c.Store(2), raft.MsgProp)
	c.Check(len(sent) == 0, "store 2 proposes nothing, because it isn't the leader",
		"it forwards %d proposals to the leader", len(sent))
}
