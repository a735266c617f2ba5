// A peer during and immediately after an installation.
//
// Unless a test says otherwise, store 1 is the leader and s is store 3, which has fallen behind and
// receives a snapshot. The helpers that start these clusters are in rules_test.go.

package stage2cc_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
)

// An installation writes the snapshot in several batches and then syncs them. Until it completes,
// the data may be a mix of the old state and the snapshot. The store doesn't serve reads and keeps
// its old applied index. It still appends and acknowledges entries, so it forms a quorum with the
// leader.
func TestInstallingPeerServesNothing(t *testing.T) {
	c, leader, s, install := installingCluster(t, installingServesNothing, storetest.Options{})
	effect := install.Effect.(store.Install)
	before := s.Applied()
	c.Check(s.View().Installing && s.View().Installs == 1, "store 3's view shows its first installation",
		"%+v", s.View())

	// Without store 2, a write commits only if store 3 acknowledges it. Each iteration checks a
	// write and a read, and then lets the installation write one more batch.
	c.Isolate(c.Store(2))
	for step := 0; ; step++ {
		c.Check(step < 100, "the installation completes after a few batches", "more than %d batches", step)
		put := leader.Put("meanwhile", fmt.Sprint(step))
		c.Run()
		c.Check(put.OK(), "store 3 acknowledges entries during the installation, so the write commits", "%s", put)

		read := s.Read("a")
		c.Tick(1)
		_, busy := storetest.ErrorAs[*region.BusyError](read)
		c.Check(busy, "store 3 answers a read with BusyError during the installation", "%s", read)
		c.Check(s.View().Installing && s.View().Applied == before,
			fmt.Sprintf("the view has Installing true and applied index %d", before.Index),
			"Installing %v, applied index %d", s.View().Installing, s.View().Applied.Index)
		c.Check(s.Get("meanwhile") == storetest.NoValue, "store 3 doesn't apply later entries during the installation",
			"meanwhile=%s", s.Get("meanwhile"))

		if s.Applied() == effect.Header.Position {
			break // the last batch is written but not synced
		}
		c.Check(s.Applied() == before, fmt.Sprintf("the applied index stays at %d until the last batch", before.Index),
			"%d", s.Applied().Index)
		ended := install.Step()
		c.Check(!ended, "the last batch contains the applied position", "the installation ended without it")
	}

	install.Finish()
	c.Run()
	waitUntilEqual(c, leader, s)
	c.Heal()
	checkNothingLeft(c)
}

// A store votes during an installation.
func TestInstallingPeerVotes(t *testing.T) {
	c, leader, s, install := installingCluster(t, installingServesNothing, storetest.Options{})
	c.Isolate(leader)
	next := c.Elect(2)
	c.Check(next.Leads(), "store 3 votes for store 2 during the installation, and store 2 is elected", "%s", c)
	c.Check(s.View().Leader.StoreID == 2 && s.View().Installing, "store 3 follows store 2 and is still "+
		"installing", "%s", s)
	next.MustPut("a", "new term")
	install.Finish()
	waitUntilEqual(c, next, s)
	c.Heal()
	c.Tick(3)
	checkNothingLeft(c)
}

// Concurrent readers rely on View.Installs. It counts installations, and the store publishes the
// new count before the data changes.
func TestViewShowsInstallationBeforeItStarts(t *testing.T) {
	c, leader, s := laggingCluster(t, installingServesNothing, storetest.Options{})
	previousHook := c.Before
	started := 0
	c.Before = func(actor *storetest.Store, e store.Effect) {
		if _, ok := e.(store.Install); ok && actor == s {
			started++
			c.Check(actor.View().Installing && actor.View().Installs == uint64(started),
				fmt.Sprintf("the published view has Installing true and Installs %d before installation %d starts",
					started, started),
				"Installing %v, Installs %d", actor.View().Installing, actor.View().Installs)
		}
		previousHook(actor, e)
	}
	waitUntilEqual(c, leader, s)
	c.Check(started == 1 && s.View().Installs == 1, "store 3 starts one installation, and Installs is 1",
		"%d installations, Installs %d", started, s.View().Installs)

	// Store 3 falls behind again and needs a second snapshot.
	fallBehind(c, leader, s)
	c.Heal()
	waitUntilEqual(c, leader, s)
	c.Check(started == 2, "store 3 starts a second installation", "%d installations", started)
	checkNothingLeft(c)
}

// After the installation, the store is at the snapshot's applied position. It applies the entries
// that arrived in the meantime, clears the install record and deletes the snapshot file. The
// install record is a note in the log saying that this file is being installed.
func TestEntriesAreAppliedAfterInstallation(t *testing.T) {
	c, leader, s, install := installingCluster(t, logContinues, storetest.Options{})
	effect := install.Effect.(store.Install)
	leader.MustPut("meanwhile", "1")
	leader.MustPut("k0", "newer")
	c.Tick(1)

	// The installation writes all its batches but doesn't sync them yet.
	c.Isolate(leader) // no other event reaches store 3
	for s.Applied() != effect.Header.Position {
		ended := install.Step()
		c.Check(!ended, "the last batch contains the applied position", "the installation ended without it")
	}
	c.Run()
	c.Check(s.View().Installing && s.LogState().Install != nil, "the installation lasts until the data is durable",
		"%s", s)

	// The installation completes. The hook counts how many times store 3 deletes the file.
	previousHook := c.Before
	discards := 0
	c.Before = func(actor *storetest.Store, e store.Effect) {
		if discard, ok := e.(store.Discard); ok && actor == s && discard.File == effect.File {
			discards++
			c.Check(durableState(actor).Install == nil, "store 3 clears the install record before it deletes the file",
				"the record exists: %+v", durableState(actor).Install)
		}
		previousHook(actor, e)
	}
	install.Finish()
	c.Run()
	c.Check(s.Get("meanwhile") == "1" && s.Get("k0") == "newer",
		"store 3 applies the entries committed in the meantime: meanwhile=1, k0=newer",
		"meanwhile=%s, k0=%s", s.Get("meanwhile"), s.Get("k0"))

	v := s.View()
	c.Check(!v.Installing && v.Applied == s.Applied() && v.Applied.Index > effect.Header.Position.Index,
		"the view has Installing false and applied position "+storetest.FormatPosition(s.Applied()),
		"Installing %v, applied %s", v.Installing, storetest.FormatPosition(v.Applied))
	c.Tick(1)
	c.Check(discards > 0 && s.LogState().Install == nil && len(s.SnapshotFiles()) == 0,
		"store 3 clears the install record and deletes the file",
		"install record %+v, files %v", s.LogState().Install, s.SnapshotFiles())

	c.Heal()
	c.Tick(12)
	c.Citing(explain.NoRule).Check(discards == 1, "store 3 deletes the file once", "%d times", discards)
	checkNothingLeft(c)
}

// A store ignores the completion of an installation that it isn't running.
func TestEndOfOtherInstallationIsIgnored(t *testing.T) {
	c, leader, s, install := installingCluster(t, logContinues, storetest.Options{})
	effect := install.Effect.(store.Install)
	before := s.View()
	others := []store.InstallEnded{
		{RegionID: 1, File: effect.File + "x"}, // another file
		{RegionID: 1},                          // no file
		{RegionID: 9, File: effect.File},       // another region
	}
	for _, e := range others {
		c.Logf("store 3 receives InstallEnded for file %q of region %d", e.File, e.RegionID)
		s.Deliver(e)
		c.Run()
		v := s.View()
		c.Check(v.Installing && v.Applied == before.Applied, "store 3 is still installing "+effect.File,
			"Installing %v, applied %s", v.Installing, storetest.FormatPosition(v.Applied))
		c.Check(slices.Contains(s.SnapshotFiles(), effect.File) && s.LogState().Install != nil,
			"store 3 keeps the file and the install record",
			"files %v, install record %+v", s.SnapshotFiles(), s.LogState().Install)
	}

	// The real installation completes, and its completion is then reported a second time.
	install.Finish()
	waitUntilEqual(c, leader, s)
	at := s.Applied()
	c.Logf("store 3 receives InstallEnded for file %q of region 1 again", effect.File)
	s.Deliver(store.InstallEnded{RegionID: 1, File: effect.File})
	leader.MustPut("a", "2")
	c.Tick(2)
	c.Check(s.Get("a") == "2" && s.Applied().Index > at.Index && s.View().Installs == 1,
		"store 3 ignores the duplicate event and applies a=2",
		"a=%s, %s", s.Get("a"), s)
	checkNothingLeft(c)
}

// An installation doesn't change the data or logs of other regions on the same store.
func TestInstallationChangesOneRegion(t *testing.T) {
	c := newCluster(t, onlyRegionChanges, storetest.Options{Regions: 3})
	leader, s := c.Elect(1), c.Store(3)
	// Keys starting with a, b and c belong to regions 1, 2 and 3.
	for i := range 3 {
		for _, key := range []string{"a", "b", "c"} {
			leader.MustPut(fmt.Sprint(key, i), "before")
		}
	}
	c.Tick(2)

	// Store 3 misses many entries in region 2, but only one write to region 3 and none to region 1.
	c.Isolate(s)
	for i := range 20 {
		leader.MustPut(fmt.Sprint("b", i%7), fmt.Sprint("new", i))
		c.Tick(1)
	}
	del := new(engine.Batch)
	del.Delete(engine.Default, []byte("b2"))
	r := leader.Write(del, func(w *store.Write) { w.RegionID = 2 })
	leader.MustPut("c0", "after")
	c.Run()
	c.MustSucceed(r)
	waitUntil(c, "store 1 no longer has the next entry that store 3 needs in region 2",
		func() bool { return leader.LogState(2).Truncated.Index > s.LogState(2).Last.Index })

	c.Heal()
	sent := recordStreams(c, leader)
	waitUntil(c, "store 3 has store 1's data: "+leader.Pairs(), func() bool { return s.Pairs() == leader.Pairs() })
	for _, stream := range sent.list {
		c.Check(stream.Header.RegionID == 2, "store 1 sends a snapshot only for region 2",
			"one for region %d", stream.Header.RegionID)
	}
	c.Check(s.View(1).Installs == 0 && s.View(3).Installs == 0 && s.View(2).Installs == 1,
		"store 3 installs only region 2",
		"%s", s)
	checkNothingLeft(c)
}

// A store installs several regions concurrently and independently.
func TestRegionsInstallIndependently(t *testing.T) {
	const regions, maxSnapshots = 3, 4
	c, leader, s := laggingRegions(t, regions, maxSnapshots)
	c.Rule = oneInstallation
	s.HoldJobs = isEffect[store.Install]
	waitUntil(c, "store 3 is installing three regions", func() bool { return len(jobs[store.Install](s)) == regions })

	// The installations complete one after another.
	for i, j := range jobs[store.Install](s) {
		id := j.Effect.(store.Install).RegionID
		j.Finish()
		c.Run()
		for _, rest := range jobs[store.Install](s) {
			other := rest.Effect.(store.Install).RegionID
			c.Check(s.View(other).Installing, fmt.Sprintf("store 3 is still installing region %d", other),
				"%+v", s.View(other))
		}
		remaining := regions - (i + 1)
		c.Check(!s.View(id).Installing && len(jobs[store.Install](s)) == remaining,
			fmt.Sprintf("the installation of region %d has completed", id),
			"%+v", s.View(id))
	}
	waitUntil(c, "store 3 has store 1's data", func() bool { return s.Pairs() == leader.Pairs() })
	checkNothingLeft(c)
}

// A peer can lead and serve reads after an installation.
func TestInstalledPeerCanLead(t *testing.T) {
	c, leader, s := laggingCluster(t, logContinues, storetest.Options{})
	waitUntilEqual(c, leader, s)
	c.Isolate(leader)
	next := c.Elect(3)
	c.Check(next == s && s.View().Applied.Term == s.View().Term, "store 3 is the leader after the "+
		"installation", "%s", s)
	s.MustPut("a", "by store 3")
	r := s.Read("a", "k0")
	c.Run()
	c.Check(r.OK() && r.Values[0] == "by store 3" && r.Values[1] == c.Store(2).Get("k0"),
		"store 3 serves reads: a=\"by store 3\" and the installed k0",
		"%s %v", r, r.Values)
	c.Heal()
	c.Tick(3)
	c.Check(leader.Get("a") == "by store 3", "store 1 follows store 3 and applies its write", "a=%s", leader.Get("a"))
	checkNothingLeft(c)
}
