// Truncation waits for durable data. A store writes its data without syncing, and after a crash it
// reapplies the lost entries from the log. It may therefore truncate a log only after syncing the
// data. These tests check those syncs.
//
// newCluster compacts logs with more than 10 entries and fails the test if a store truncates a log
// too early. writePairs(c, s, from, n) writes n numbered pairs. After holdSyncs(s), a data sync
// runs until the test finishes it. Every log starts after entry 5/5 (index 5, term 5). Some tests
// act as the leader themselves:
//
//	receiveAppend(c, s, term, previous entry, commit, entries...)

package stage2cb_test

import (
	"errors"
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/labs/tests/logtest"
	"tinykv/raft"
)

func TestTruncationWaitsForDurableData(t *testing.T) {
	c, leader := newCluster(t, durable)
	for _, s := range c.Stores {
		holdSyncs(s)
	}
	writePairs(c, leader, 0, 40)
	c.Tick(10)
	for _, s := range c.Stores {
		checkNotTruncated(c, s, "no data sync has finished")
		runningSync(c, s)
	}

	// The followers lose their unsynced data and restore it from their logs.
	for _, s := range c.Stores[1:] {
		s.LoseData()
	}
	c.Tick(3)
	for _, s := range c.Stores {
		checkPairs(c, s, 40)
	}
	runningSync(c, leader).Finish()
	c.Run()
	checkTruncated(c, leader, "its data is durable")
}

// A sync doesn't cover entries applied while it is running.
func TestDataSyncCoversEntriesAppliedBefore(t *testing.T) {
	c, leader := newCluster(t, syncCoverage)
	holdSyncs(leader)
	for range 100 { // write until the leader starts a data sync
		if len(storetest.Jobs[store.SyncData](leader)) > 0 {
			break
		}
		writePairs(c, leader, 0, 1)
		c.Tick(1)
	}
	job := runningSync(c, leader)
	applied := leader.Applied().Index
	c.Logf("store 1 starts the data sync at applied index %d", applied)
	writePairs(c, leader, 0, 60)
	c.Tick(10)
	checkNotTruncated(c, leader, "the data sync hasn't finished")
	c.Check(runningSync(c, leader) == job, "the first data sync is still running", "another one is running")
	job.Finish()
	c.Run()
	c.Check(leader.LogState().Truncated.Index <= applied,
		fmt.Sprintf("the log is truncated at most up to index %d, the applied index when the sync began", applied),
		"it has %s", logRange(leader))
	checkTruncated(c, leader, "the sync covers its first entries")
	c.Logf("from now on, every data sync finishes within a tick")
	leader.HoldJobs = nil
	for range 10 {
		for _, j := range storetest.Jobs[store.SyncData](leader) {
			j.Finish()
		}
		c.Tick(1)
	}
	checkShort(c, leader)
	checkPairs(c, leader, 60)
}

func TestOneSyncForAllRegions(t *testing.T) {
	const regions = 6
	c := storetest.New(t, storetest.Options{Rule: sharedSync, Regions: regions, Config: shortLogs()})
	checkTruncations(c)
	leader := c.Elect(1)
	c.Logf("store 1 receives 30 writes for each of %d regions", regions)
	mark := c.Steps()
	for i := range 30 {
		for r := range regions {
			key := fmt.Sprintf("%c%02d", 'a'+r, i) // "a…" is in region 1, "b…" in region 2, and so on
			leader.Put(key, fmt.Sprint(i))
		}
		c.Run()
	}
	c.ForgetSteps(mark)
	c.Tick(3)
	for _, s := range c.Stores {
		for r := range uint64(regions) {
			c.Check(logLength(s, r+1) <= manyEntries+slack,
				fmt.Sprintf("the log of region %d on store %d has at most %d entries", r+1, s.ID, manyEntries+slack),
				"it has %s", logRange(s, r+1))
		}
		rounds := uint64(len(compactions(c))) // region 1's compactions; all regions grow at the same rate
		c.Check(dataSyncs(s) <= rounds+1,
			fmt.Sprintf("store %d syncs its data at most %d times: one sync serves all regions", s.ID, rounds+1),
			"%d data syncs", dataSyncs(s))
	}
}

// Regions that need a sync while one is running share the next one. The logs of 20 regions grow too
// long, one after another. Region 1 starts a sync, which is held until all the others need one too.
func TestWaitingRegionsShareNextSync(t *testing.T) {
	const regions = 20
	c := storetest.New(t, storetest.Options{Rule: sharedSync, Regions: regions, Config: shortLogs()})
	checkTruncations(c)
	leader := c.Elect(1)
	holdSyncs(leader)
	for r := range uint64(regions) {
		mark := c.Steps()
		for i := range 30 {
			key := fmt.Sprintf("%c%02d", 'a'+byte(r), i) // a key in region r+1
			leader.MustPut(key, fmt.Sprint(i))
		}
		c.ForgetSteps(mark)
		c.Logf("store 1 has acknowledged 30 writes to region %d", r+1)
		c.Tick(2)
		runningSync(c, leader)
	}
	for n := range 2 {
		runningSync(c, leader).Finish()
		c.Run()
		for r := range uint64(regions) {
			truncated := leader.LogState(r+1).Truncated.Index >= storetest.FirstIndex
			want := r == 0 || n > 0
			c.Check(truncated == want, "region 1 truncates its log after the first sync, and all others after "+
				"the second",
				"after sync %d, region %d has %s", n+1, r+1, logRange(leader, r+1))
		}
	}
	c.Check(dataSyncs(leader) == 2, "two data syncs serve all regions", "%d data syncs", dataSyncs(leader))
	c.Tick(3)
	c.Check(dataSyncs(leader) == 2, "there is no third data sync, because no region needs one",
		"%d data syncs", dataSyncs(leader))
}

// Compaction is the only reason to sync the data.
func TestDataIsSyncedOnlyForTruncation(t *testing.T) {
	c, leader := newCluster(t, sharedSync)
	writePairs(c, leader, 0, 100)
	c.Tick(40)
	proposed := uint64(len(compactions(c)))
	for _, s := range c.Stores {
		c.Check(dataSyncs(s) >= 1 && dataSyncs(s) <= proposed,
			fmt.Sprintf("store %d syncs its data at least once, and at most once per compaction (%d in total)",
				s.ID, proposed),
			"%d data syncs", dataSyncs(s))
		c.Check(len(storetest.Jobs[store.SyncData](s)) == 0,
			fmt.Sprintf("store %d doesn't run a data sync when idle", s.ID),
			"it runs %d", len(storetest.Jobs[store.SyncData](s)))
	}
}

// The store starts a sync with the SyncData effect, which carries a number called a token. The
// DataSynced event reports that the sync has completed and echoes that token. A DataSynced with any
// other token must not truncate anything.
func TestDataSyncedNeedsMatchingToken(t *testing.T) {
	c, leader := newCluster(t, syncCoverage)
	holdSyncs(leader)
	writePairs(c, leader, 0, 30)
	c.Tick(3)
	firstSync := runningSync(c, leader)
	token := firstSync.Effect.(store.SyncData).Token
	for _, wrong := range []uint64{0, token - 1, token + 1, token + 100} {
		if wrong == token {
			continue
		}
		c.Logf("store 1 receives DataSynced with token %d; the running sync has token %d", wrong, token)
		leader.Deliver(store.DataSynced{Token: wrong})
		c.Tick(1)
		checkNotTruncated(c, leader, "the token doesn't belong to the running sync")
	}
	firstSync.Finish()
	c.Run()
	checkTruncated(c, leader, "the data sync has finished")
	if _, upTo := furthestCompaction(leader); upTo <= leader.LogState().Truncated.Index {
		restore := c.Cite(sharedSync)
		c.Check(len(storetest.Jobs[store.SyncData](leader)) == 0,
			"store 1 doesn't start a second data sync: no CompactLog allows further truncation",
			"it starts one, as if the peer were still waiting")
		restore()
	}

	// The first sync's token arrives again while a second sync is running.
	writePairs(c, leader, 30, 30)
	c.Tick(3)
	secondSync := runningSync(c, leader)
	truncated := leader.LogState().Truncated
	c.Logf("store 1 receives DataSynced with token %d again; the running sync has token %d", token,
		secondSync.Effect.(store.SyncData).Token)
	leader.Deliver(store.DataSynced{Token: token})
	c.Tick(1)
	c.Check(leader.LogState().Truncated == truncated, "the log is unchanged, because the first sync covers "+
		"nothing more",
		"it has %s", logRange(leader))
	c.Check(runningSync(c, leader) == secondSync, "the second data sync is still running", "another one is running")
	secondSync.Finish()
	c.Tick(1)
	c.Check(leader.LogState().Truncated.Index > truncated.Index,
		"the log is truncated further after the second sync", "it has %s", logRange(leader))

	// The second sync's token arrives again after that sync has completed.
	truncated = leader.LogState().Truncated
	leader.Deliver(store.DataSynced{Token: secondSync.Effect.(store.SyncData).Token})
	c.Tick(1)
	c.Check(leader.LogState().Truncated == truncated, "a repeated DataSynced changes nothing",
		"the log has %s", logRange(leader))
}

// A crash that undoes a truncation leaves a longer log, which is harmless.
func TestTruncationNeedsNoLogSync(t *testing.T) {
	c, leader := newCluster(t, explain.NoRule)
	holdSyncs(leader)
	writePairs(c, leader, 0, 30)
	c.Tick(3)
	job := runningSync(c, leader)
	before := leader.LogSyncs()
	job.Finish()
	c.Run()
	checkTruncated(c, leader, "its data is durable")
	c.Check(leader.LogSyncs() == before, "the truncation is written without a log sync",
		"%d log syncs", leader.LogSyncs()-before)
	writesBefore := leader.Core.Stats().LogWrites
	c.Tick(1)
	leader.Read("k000")
	c.Run()
	c.Check(leader.Core.Stats().LogWrites == writesBefore, "the truncation is written once",
		"%d more log writes", leader.Core.Stats().LogWrites-writesBefore)
}

// The CompactLog command allows truncation up to 12/8, but the data is durable only up to entry 9,
// so the log is truncated only that far. The log must then record entry 9's term, not the term in
// the CompactLog.
func TestTruncatedHasTermOfItsEntry(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: logStart, Config: shortLogs()})
	checkTruncations(c)
	c.Network = storetest.DropAll
	s := c.Store(2)
	holdSyncs(s)
	receiveAppend(c, s, 6, logtest.Start, 9, raft.Entry{Index: 6, Term: 6}, storetest.PutEntry(7, 6, "k000", "0"),
		storetest.PutEntry(8, 6, "k001", "1"), compactEntry(c, 9, 6, command.CompactLog{Index: 7, Term: 6}))
	job := runningSync(c, s)
	c.Logf("store 2 has started the data sync at applied entry 9/6")
	receiveAppend(c, s, 8, logtest.At(9, 6), 13, raft.Entry{Index: 10, Term: 7}, storetest.PutEntry(11, 7, "k002", "2"),
		raft.Entry{Index: 12, Term: 8}, compactEntry(c, 13, 8, command.CompactLog{Index: 12, Term: 8}))
	job.Finish()
	c.Run()
	c.Check(s.LogState().Truncated == logtest.At(9, 6),
		"the log is truncated up to 9/6: the target is 12/8, but the data is durable only up to 9/6",
		"it has %s", logRange(s))
	_, list := s.LogOnDisk()
	c.Check(len(list) > 0 && list[0].Index == 10, "the first entry on disk is 10/7",
		"%s", storetest.FormatEntries(list))
	runningSync(c, s).Finish()
	c.Run()
	c.Check(s.LogState().Truncated == logtest.At(12, 8), "after the next data sync, the log is truncated up to 12/8",
		"it has %s", logRange(s))
}

// The logs of destroyed peers are removed once the deletion of their data is durable. One sync
// covers all of them.
func TestLogOfDestroyedPeerIsRemovedAfterSync(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: explain.NoRule, Regions: 2, Config: shortLogs()})
	checkTruncations(c)
	leader, removed := c.Elect(1), c.Store(3)
	leader.MustPut("a", "1")
	leader.MustPut("b", "2")
	holdSyncs(removed)
	for id := uint64(1); id <= 2; id++ {
		c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(id, removed.ID), id))
	}
	c.Tick(100)
	logs := func() []uint64 {
		ids, err := removed.Log.Regions()
		c.Must("listing the logs on store 3", err)
		return ids
	}
	c.Check(len(logs()) == 2,
		"store 3 keeps the logs of its two destroyed peers until the deletion of their data is durable",
		"it has logs for regions %v", logs())
	c.Check(removed.Pairs() == "", "store 3 deletes the data of its destroyed peers", "it has %s", removed.Pairs())
	runningSync(c, removed).Finish()
	c.Tick(3)
	c.Check(len(logs()) == 0, "store 3 removes both logs after the data sync", "it has logs for regions %v", logs())
	c.Check(dataSyncs(removed) == 1, "one data sync is enough", "%d data syncs", dataSyncs(removed))
}

// A sync that began before the peer was destroyed doesn't cover the deletion of its data.
func TestLogOfDestroyedPeerWaitsForNextSync(t *testing.T) {
	c, leader := newCluster(t, syncCoverage)
	removed := c.Store(3)
	holdSyncs(removed)
	writePairs(c, leader, 0, 30)
	c.Tick(3)
	earlySync := runningSync(c, removed)
	c.Logf("store 3 destroys its peer while the data sync is running")
	r := leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, removed.ID))
	c.Tick(100)
	c.MustSucceed(r)
	c.Check(removed.Pairs() == "", "store 3 deletes the data of its destroyed peer", "it has %s", removed.Pairs())
	earlySync.Finish()
	c.Tick(3)
	_, hasLog, err := removed.Log.State(1)
	c.Must("reading the state of store 3's log", err)
	c.Check(hasLog, "store 3 keeps the log, because the finished sync began before the data was deleted",
		"the log is removed")
	runningSync(c, removed).Finish()
	c.Tick(3)
	_, hasLog, err = removed.Log.State(1)
	c.Must("reading the state of store 3's log", err)
	c.Check(!hasLog, "store 3 removes the log after the next data sync", "the log has %s", logRange(removed))
	c.Check(len(storetest.Jobs[store.SyncData](removed)) == 0, "store 3 isn't running a data sync, because no peer "+
		"needs one",
		"it runs %d", len(storetest.Jobs[store.SyncData](removed)))
}

// A log must keep the term of its last truncated entry. Without a cache, that term has to be read
// from disk. If the read fails, the store must stop and leave the log unchanged.
func TestUnreadableTermStopsTruncation(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: logStart, CacheBytes: none, Config: shortLogs()})
	leader := c.Elect(1)
	holdSyncs(leader)
	writePairs(c, leader, 0, 30)
	c.Tick(3)
	job := runningSync(c, leader)
	diskErr := errors.New("the log disk fails")
	c.Logf("from now on, store 1 can't read its log from disk")
	leader.MayFail = true
	leader.LogEngine.FailRead = diskErr
	job.Finish()
	c.Run()
	c.Check(errors.Is(leader.Err, diskErr), "store 1 stops with the error from its log disk",
		"stopped: %v, error: %v", leader.Stopped, leader.Err)
	checkNotTruncated(c, leader, "the store can't read the term of the last entry to truncate")
}

// A failed disk sync stops the store.
func TestFailedSyncTruncatesNothing(t *testing.T) {
	c, leader := newCluster(t, durable)
	holdSyncs(leader)
	writePairs(c, leader, 0, 30)
	c.Tick(3)
	runningSync(c, leader)
	leader.MayFail = true
	leader.Core.Fail(errors.New("the data sync fails"))
	c.Run()
	c.Check(leader.Stopped, "store 1 stops, because its disk has failed", "it is running")
	checkNotTruncated(c, leader, "the data sync has failed")
}
