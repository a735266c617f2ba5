// Package stage2cb_test grades exercise 2cb: log compaction, from the command to the entries on
// disk.
//
// rules_test.go holds the handout's rules and shared helpers. log_test.go tests a log on its own,
// when_test.go the leader's decision, lagging_test.go slow followers, durable_test.go data syncs,
// and restart_test.go crashes.
package stage2cb_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// The rules from handout 2cb.
var (
	logStart = explain.Rule{ID: "INV-2cb.1",
		Says: "a compacted log starts at a later index. Deleted entries are reported as compacted, the term just " +
			"before the first entry is known, and the remaining entries are unchanged"}
	monotonic = explain.Rule{ID: "INV-2cb.2",
		Says: "a log's first index never decreases"}
	deletion = explain.Rule{ID: "INV-2cb.3",
		Says: "compaction deletes the entries before the new first index, in memory and on disk, and nothing else"}
	length = explain.Rule{ID: "INV-2cb.4",
		Says: "a log that is too long (in entries, in bytes, or for its store) is compacted on every store. A short " +
			"one isn't"}
	oneProposal = explain.Rule{ID: "INV-2cb.5",
		Says: "the leader proposes one compaction at a time, and only if it is worth an entry"}
	permitted = explain.Rule{ID: "INV-2cb.6",
		Says: "a CompactLog allows compaction up to the entry it specifies. An outdated or impossible one " +
			"changes nothing"}
	neededEntries = explain.Rule{ID: "INV-2cb.7",
		Says: "if a follower is within the limits, the entries it still needs are kept. It doesn't need a snapshot"}
	laggingFollower = explain.Rule{ID: "INV-2cb.8",
		Says: "compaction doesn't wait for a follower that lags too far behind. That follower receives a snapshot"}
	durable = explain.Rule{ID: "INV-2cb.9",
		Says: "a log is compacted only up to what the data engine has made durable"}
	sharedSync = explain.Rule{ID: "INV-2cb.10",
		Says: "the data is synced only when a compaction or, in project 3, a region change requires it. One sync " +
			"runs at a time, for all regions"}
	syncCoverage = explain.Rule{ID: "INV-2cb.11",
		Says: "a completed sync covers what had been applied when it began. Only its own token signals its completion"}
	restarts = explain.Rule{ID: "INV-2cb.12",
		Says: "a restarted store continues with the log it has and doesn't lose any acknowledged writes"}
	together = explain.Rule{ID: "INV-2cb.13",
		Says: "a cluster that compacts its logs preserves all acknowledged writes, no matter which stores lag or " +
			"crash between two effects"}
)

// The limits most tests use: a log is too long if it has more than 10 entries, and a follower is
// too far behind if it is missing more than 40.
const (
	manyEntries = 10
	lagEntries  = 40
	// slack is how many entries an idle log may have beyond the limit. Each compaction adds an
	// entry of its own.
	slack = 5
)

// shortLogs returns a configuration with these limits and the given changes applied on top.
func shortLogs(changes ...func(cfg *store.Config)) func(cfg *store.Config) {
	return func(cfg *store.Config) {
		cfg.Raft.ElectionTicks = 10
		cfg.Limits.CompactEntries = manyEntries
		cfg.Limits.MaxLagEntries = lagEntries
		for _, change := range changes {
			change(cfg)
		}
	}
}

// newCluster starts three stores with short logs, elects store 1, and checks every truncation
// (checkTruncations).
func newCluster(
	t *testing.T, rule explain.Rule, changes ...func(cfg *store.Config),
) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	c := storetest.New(t, storetest.Options{Rule: rule, Config: shortLogs(changes...)})
	checkTruncations(c)
	return c, c.Elect(1)
}

// writePairs writes n pairs, one after another, and fails the test unless all the writes succeed.
// The pairs are numbered starting at from. Pair 7 is k007=7.
func writePairs(c *storetest.Cluster, s *storetest.Store, from, n int) {
	c.T.Helper()
	c.Logf("store %d receives writes for k%03d to k%03d, one at a time", s.ID, from, from+n-1)
	mark := c.Steps()
	for i := from; i < from+n; i++ {
		s.MustPut(fmt.Sprintf("k%03d", i), fmt.Sprint(i))
	}
	c.ForgetSteps(mark) // the report shows two lines instead of every step of every write
	c.Logf("store %d has acknowledged k%03d to k%03d; its log has %s", s.ID, from, from+n-1, logRange(s))
}

// checkPairs fails the test unless a store's data contains pairs 0 to n-1.
func checkPairs(c *storetest.Cluster, s *storetest.Store, n int) {
	c.T.Helper()
	for i := range n {
		key := fmt.Sprintf("k%03d", i)
		c.Check(s.Get(key) == fmt.Sprint(i), fmt.Sprintf("store %d has %s=%d, which was acknowledged", s.ID, key, i),
			"%s=%s", key, s.Get(key))
	}
}

// logLength returns the number of entries in a log.
func logLength(s *storetest.Store, regionID ...uint64) uint64 {
	state := s.LogState(regionID...)
	return state.Last.Index - state.Truncated.Index
}

// logRange describes the range of entries in a log.
func logRange(s *storetest.Store, regionID ...uint64) string {
	state := s.LogState(regionID...)
	return fmt.Sprintf("entries after %s up to %s",
		storetest.FormatPosition(state.Truncated), storetest.FormatPosition(state.Last))
}

// checkShort fails the test unless a store's log is within its limit.
func checkShort(c *storetest.Cluster, s *storetest.Store) {
	c.T.Helper()
	if logLength(s) > manyEntries+slack {
		c.Fail(fmt.Sprintf("store %d's log has at most %d entries", s.ID, manyEntries+slack),
			"it has %d: %s\n%s", logLength(s), logRange(s), compactionState(s))
	}
}

// furthestCompaction finds the CompactLog in a store's log that allows the most truncation. It
// returns its entry's index and the index it names. Both are 0 if the log has none.
func furthestCompaction(s *storetest.Store) (entry, upTo uint64) {
	found := map[raftlog.Position]command.CompactLog{}
	addCompactions(found, s.Entries())
	for at, cmd := range found {
		if cmd.Index > upTo || (cmd.Index == upTo && at.Index < entry) {
			entry = at.Index
			upTo = cmd.Index
		}
	}
	return entry, upTo
}

// compactionState describes how far region 1's next compaction has progressed on a store. A
// compaction has four steps: proposing it, applying it, syncing the data, and truncating the log.
func compactionState(s *storetest.Store) string {
	entry, upTo := furthestCompaction(s)
	if upTo <= s.LogState().Truncated.Index {
		return "no CompactLog in the log goes further, so the leader hasn't proposed the next one"
	}
	allows := fmt.Sprintf("the CompactLog in entry %d allows truncation up to %d", entry, upTo)
	switch {
	case s.Applied().Index < entry:
		return allows + ", but it hasn't been applied"
	case len(storetest.Jobs[store.SyncData](s)) > 0:
		return allows + ", and a data sync is still running"
	}
	return fmt.Sprintf("%s and has been applied\nno data sync is running, and the store has started %d in total: "+
		"either the peer gets no sync for this entry or it doesn't truncate afterwards", allows, dataSyncs(s))
}

// checkNotTruncated fails the test if a store's log has lost its first entry. why is the reason to
// show in the report.
func checkNotTruncated(c *storetest.Cluster, s *storetest.Store, why string) {
	c.T.Helper()
	at := raftlog.Position{Index: storetest.FirstIndex - 1, Term: storetest.FirstTerm}
	c.Check(s.LogState().Truncated == at, fmt.Sprintf("store %d's log is not truncated: %s", s.ID, why),
		"it has %s", logRange(s))
}

// checkTruncated fails the test unless a store's log has lost its first entry. why is the reason to
// show in the report.
func checkTruncated(c *storetest.Cluster, s *storetest.Store, why string) {
	c.T.Helper()
	if s.LogState().Truncated.Index < storetest.FirstIndex {
		c.Fail(fmt.Sprintf("store %d's log is truncated: %s", s.ID, why),
			"it has %s\n%s", logRange(s), compactionState(s))
	}
}

// compactions returns all CompactLog commands sent in a region's appends, keyed by the position of
// their own entry. The region defaults to 1.
func compactions(c *storetest.Cluster, regionID ...uint64) map[raftlog.Position]command.CompactLog {
	found := map[raftlog.Position]command.CompactLog{}
	id := uint64(1)
	if len(regionID) > 0 {
		id = regionID[0]
	}
	for i := range c.Sent {
		if c.Sent[i].RegionID == id && c.Sent[i].Raft.Type == raft.MsgApp {
			addCompactions(found, c.Sent[i].Raft.Entries)
		}
	}
	return found
}

// addCompactions adds the CompactLog commands in entries to found.
func addCompactions(found map[raftlog.Position]command.CompactLog, entries []raft.Entry) {
	for _, e := range entries {
		if e.Type != raft.EntryNormal || len(e.Data) == 0 {
			continue
		}
		cmd, err := command.Decode(e.Data)
		if err != nil {
			continue
		}
		if compact, ok := cmd.(command.CompactLog); ok {
			found[raftlog.Position{Index: e.Index, Term: e.Term}] = compact
		}
	}
}

// formatCompactions formats the number of commands and the first five of them.
func formatCompactions(found map[raftlog.Position]command.CompactLog) string {
	positions := slices.SortedFunc(maps.Keys(found), func(a, b raftlog.Position) int {
		return cmp.Compare(a.Index, b.Index)
	})
	parts := []string{fmt.Sprintf("%d proposed", len(positions))}
	for _, at := range positions[:min(len(positions), 5)] {
		cmd := found[at]
		parts = append(parts, fmt.Sprintf("entry %s: CompactLog %d/%d",
			storetest.FormatPosition(at), cmd.Index, cmd.Term))
	}
	return strings.Join(parts, ", ")
}

// compactEntry returns a log entry with a CompactLog command.
func compactEntry(c *storetest.Cluster, index, term uint64, cmd command.CompactLog) raft.Entry {
	c.T.Helper()
	data, err := command.Encode(cmd)
	c.Must("encoding a CompactLog", err)
	return raft.Entry{Index: index, Term: term, Data: data}
}

// dataSyncs returns how many data syncs a store has requested since it started.
func dataSyncs(s *storetest.Store) uint64 { return s.Core.Stats().DataSyncs }

// holdSyncs keeps a store's data syncs running until the test finishes them.
func holdSyncs(s *storetest.Store) {
	s.Cluster.Logf("data syncs on store %d are slow", s.ID)
	s.HoldJobs = simstore.Is[store.SyncData]
}

// runningSync returns the data sync a store is running. It fails the test unless there is exactly
// one.
func runningSync(c *storetest.Cluster, s *storetest.Store) *storetest.Job {
	c.T.Helper()
	jobs := storetest.Jobs[store.SyncData](s)
	c.Check(len(jobs) == 1, fmt.Sprintf("store %d is running one data sync", s.ID), "it runs %d", len(jobs))
	return jobs[0]
}

// snapshotsSent returns how many snapshots a store has started sending.
func snapshotsSent(s *storetest.Store) uint64 { return s.Core.Stats().SnapshotsSent }

// durableData is what checkTruncations knows about a store's data since the store started.
type durableData struct {
	core    *store.Store                         // a restart replaces it
	durable map[uint64]uint64                    // region -> durable applied index
	running map[*storetest.Job]map[uint64]uint64 // data sync -> region -> applied index when the sync began
}

// checkTruncations installs the c.Before and c.After hooks, which fail the test if a store
// truncates a log beyond its durable data. The durable data is what the store had applied when its
// last completed sync began or, if there is none, when the store started.
func checkTruncations(c *storetest.Cluster) {
	stores := map[*storetest.Store]*durableData{}

	// update returns what is known about a store's data. A sync that is no longer in s.Jobs has
	// finished.
	update := func(s *storetest.Store) *durableData {
		data := stores[s]
		if data == nil || data.core != s.Core { // the store has started or restarted
			data = &durableData{
				core:    s.Core,
				durable: appliedOf(c, s),
				running: map[*storetest.Job]map[uint64]uint64{},
			}
			stores[s] = data
		}
		for job, applied := range data.running {
			if slices.Contains(s.Jobs, job) {
				continue
			}
			// Several syncs may have finished, and the map yields them in arbitrary order.
			for regionID, index := range applied {
				data.durable[regionID] = max(data.durable[regionID], index)
			}
			delete(data.running, job)
		}
		return data
	}
	c.Before = func(s *storetest.Store, e store.Effect) { update(s) }
	c.After = func(s *storetest.Store, e store.Effect) {
		data := update(s)
		switch e.(type) {
		case store.SyncData:
			newest := s.Jobs[len(s.Jobs)-1]
			data.running[newest] = appliedOf(c, s)
		case store.WriteLog:
			for _, r := range c.Regions() {
				checkTruncation(c, s, r.ID, data.durable[r.ID])
			}
		}
	}
}

// checkTruncation fails the test if a region's log is truncated beyond durableIndex, unless a
// snapshot truncated it.
func checkTruncation(c *storetest.Cluster, s *storetest.Store, regionID, durableIndex uint64) {
	state := s.LogState(regionID)
	if state.Install != nil || state.Truncated.Index <= max(durableIndex, installed(s, regionID)) {
		return
	}
	want := fmt.Sprintf("the log of region %d on store %d is truncated at most up to index %d, where its data "+
		"is durable", regionID, s.ID, durableIndex)
	durable.Broken(c.T, c.History(), want, "it has "+logRange(s, regionID))
}

// installed returns the index of the last snapshot a region installed, or 0. An installed snapshot
// is durable.
func installed(s *storetest.Store, regionID uint64) uint64 {
	if v := s.View(regionID); v.Installs > 0 {
		return v.Truncated.Index
	}
	return 0
}

// appliedOf returns the applied index of each region.
func appliedOf(c *storetest.Cluster, s *storetest.Store) map[uint64]uint64 {
	m := map[uint64]uint64{}
	for _, r := range c.Regions() {
		m[r.ID] = s.Applied(r.ID).Index
	}
	return m
}

// receiveAppend delivers an append to a store as if store 1 had sent it as leader of the given
// term, and then calls Run. prev is the position of the entry before the new ones.
func receiveAppend(c *storetest.Cluster, s *storetest.Store, term uint64, prev raftlog.Position, commit uint64,
	entries ...raft.Entry) {
	c.T.Helper()
	m := storetest.Message(1, s.ID, raft.Message{Type: raft.MsgApp, Term: term, Index: prev.Index, LogTerm: prev.Term,
		Commit: commit, Entries: entries})
	c.Logf("%s", storetest.FormatMessage(&m))
	c.Deliver(m)
	c.Run()
}

// valueOf returns a value of n bytes.
func valueOf(n int) string { return strings.Repeat("x", n) }
