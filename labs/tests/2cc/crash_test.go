// Crashes at any point while a store is accepting and installing a snapshot, and the restarts that
// follow.
//
// A store accepts a snapshot by writing an install record to its raft log. The record names the
// snapshot file. A background job then copies the file into the data engine in several batches, and
// finally the store clears the record. After a crash, the record tells the store that its data may
// be incomplete.
//
// In laggingCluster, store 1 is the leader and store 3 needs a snapshot. In installingCluster,
// store 3 has accepted that snapshot, and the test advances the installation with install.Step.

package stage2cc_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// keeps lists which unsynced writes can survive a crash: none, all, or some.
var keeps = []storetest.Keep{storetest.LoseUnsynced, storetest.KeepAll, storetest.KeepSome}

// checkRestart fails the test unless a restarted store is in one of three states: it has its data
// from before the snapshot, the snapshot's data, or incomplete data and an install record.
// snapshotPairs is the leader's data at the time of the snapshot.
func checkRestart(c *storetest.Cluster, s *storetest.Store, snapshotPairs string) {
	c.T.Helper()
	record := s.LogState().Install
	logStart := s.LogState().Truncated                    // the snapshot's last entry, if the store has accepted it
	hasSnapshotData := strings.Contains(s.Pairs(), "k0=") // k0 was written while the store was cut off
	switch {
	case s.Applied().Index >= logStart.Index && hasSnapshotData:
		c.Check(s.Pairs() == snapshotPairs, "a store with the snapshot's applied index has its data: "+snapshotPairs,
			"%s", s.Pairs())
	case record == nil:
		c.Check(!hasSnapshotData,
			"a store with no install record and an older applied index has no data from the snapshot",
			"%s", s.Pairs())
	}
	for _, name := range s.Core.SnapshotFiles() {
		c.Check(slices.Contains(s.SnapshotFiles(), name), "the installation's snapshot file exists: "+name,
			"files: %v", s.SnapshotFiles())
	}
}

// Store 3 crashes before each of its effects in turn as it receives, accepts and installs a
// snapshot and continues with the log. After each crash, it restarts and catches up with the
// leader.
func TestCrashBeforeEachEffect(t *testing.T) {
	for _, keep := range keeps {
		for n := 0; ; n++ {
			c, leader, s := laggingCluster(t, crashIsSafe, storetest.Options{})
			c.Check(n < 1000, "store 3 catches up within a few effects", "more than %d effects", n)
			snapshotPairs := leader.Pairs()
			runUntilCrash(c, s, n, keep)
			if s.Running() { // the store has at most n effects, so it didn't crash
				c.Check(n >= 8 && s.Pairs() == snapshotPairs, "store 3 installs the snapshot, in at least 8 effects",
					"%d effects, data %s", n, s.Pairs())
				break
			}
			s.Start()
			checkRestart(c, s, snapshotPairs)
			waitUntilEqual(c, leader, s)
			checkNothingLeft(c)
		}
	}
}

// runUntilCrash runs the cluster and crashes s after n of its effects, just before the next one. If
// s has at most n effects in 12 ticks, it keeps running.
func runUntilCrash(c *storetest.Cluster, s *storetest.Store, n int, keep storetest.Keep) {
	c.T.Helper()
	otherChecks := c.Before // the cluster's existing hook
	effects := 0            // counts the effects of s
	c.Before = func(o *storetest.Store, e store.Effect) {
		if o == s {
			if effects == n {
				c.Logf("store %d crashes before %s:", s.ID, simstore.Name(e))
				s.Crash(keep)
			}
			effects++
		}
		if s.Running() {
			otherChecks(o, e)
		}
	}
	for range 12 {
		c.Tick(1)
		if !s.Running() {
			break
		}
	}
	c.Before = otherChecks
}

// Store 3 crashes after each step of an installation: between batches, and before and after the
// final sync. If the store then has to repeat the installation, it crashes again during the second
// attempt.
func TestCrashAtEachStepOfInstallation(t *testing.T) {
	for _, keep := range keeps {
		last := false // the installation has reached its last step
		for n := 0; !last; n++ {
			c, leader, s, install := installingCluster(t, crashIsSafe, storetest.Options{})
			effect := install.Effect.(store.Install)
			for range n {
				last = install.Step()
			}
			c.Logf("store 3 crashes after %d steps of the installation:", n)
			s.HoldJobs = nil
			s.Crash(keep)
			s.HoldJobs = isEffect[store.Install]
			s.Start()
			checkRestart(c, s, leader.Pairs())
			if s.Applied() != effect.Header.Position { // the crash left the installation incomplete
				c.Run()
				c.Check(len(jobs[store.Install](s)) == 1 && s.View().Installing,
					"store 3 restarts the installation",
					"%s", s)
				again := jobs[store.Install](s)[0].Effect.(store.Install)
				c.Check(again.File == effect.File && again.Header.Position == effect.Header.Position,
					"store 3 installs the same file, "+effect.File,
					"%s", again.File)

				// Crash again after one step of the second installation.
				jobs[store.Install](s)[0].Step()
				s.Crash(keep)
				s.Start()
				checkRestart(c, s, leader.Pairs())
				c.Run()
				for _, j := range jobs[store.Install](s) {
					j.Finish()
				}
			}
			s.HoldJobs = nil
			waitUntilEqual(c, leader, s)
			checkNothingLeft(c)
		}
	}
}

// The store has installed a snapshot, cleared the install record, and applied a later entry. A
// crash then loses the unsynced log writes, so the record may reappear even though the data is
// complete. The store must not install the snapshot again, because that would undo the later entry.
func TestInstalledSnapshotIsNotInstalledAgain(t *testing.T) {
	c, leader, s, install := installingCluster(t, crashIsSafe, storetest.Options{})
	effect := install.Effect.(store.Install)
	leader.MustPut("meanwhile", "1")
	c.Tick(1)
	c.Isolate(s)
	install.Finish()
	c.Run()
	c.Check(s.Get("meanwhile") == "1" && s.Applied().Index > effect.Header.Position.Index,
		"store 3 applies meanwhile=1 after the snapshot",
		"%s", s)
	s.CrashDisks(storetest.LoseUnsynced, storetest.KeepAll)
	s.Start()
	c.Logf("its install record: %+v", s.LogState().Install) // nil if clearing it was a synced write
	c.Check(s.Get("meanwhile") == "1", "store 3 has meanwhile=1", "meanwhile=%s", s.Get("meanwhile"))
	s.HoldJobs = isEffect[store.Install]
	c.Run()
	c.Check(len(jobs[store.Install](s)) == 0 && !s.View().Installing, "store 3 doesn't install the snapshot again",
		"%d installations", len(jobs[store.Install](s)))
	c.Check(s.LogState().Install == nil, "store 3 clears the install record", "%+v", s.LogState().Install)
	c.Check(len(s.Core.SnapshotFiles()) == 0, "store 3 doesn't need any snapshot files", "%v", s.Core.SnapshotFiles())
	c.Heal()
	waitUntilEqual(c, leader, s)
	checkNothingLeft(c)
}

// The store crashes after the last batch is durable but before the installation is reported as
// complete.
func TestInstallationCompleteBeforeCrashIsKept(t *testing.T) {
	c, leader, s, install := installingCluster(t, crashIsSafe, storetest.Options{})
	effect := install.Effect.(store.Install)
	for s.Applied() != effect.Header.Position {
		install.Step()
	}
	s.Crash(storetest.KeepAll)
	s.Start()
	c.Run()
	installsAgain := len(jobs[store.Install](s)) > 0 || s.View().Installing
	c.Check(!installsAgain && s.LogState().Install == nil,
		"store 3 finds the snapshot already installed and only clears the install record",
		"%s, install record %+v", s, s.LogState().Install)
	c.Check(s.View().Applied.Index >= effect.Header.Position.Index,
		"the applied index is at least the snapshot's, "+storetest.FormatPosition(effect.Header.Position),
		"%s", storetest.FormatPosition(s.View().Applied))
	s.HoldJobs = nil
	waitUntilEqual(c, leader, s)
	checkNothingLeft(c)
}

// A new peer crashes during its first installation, when it has only the install record: no region
// record and no data.
func TestFirstSnapshotSurvivesCrashes(t *testing.T) {
	for _, keep := range keeps {
		for steps := range 3 {
			c := newCluster(t, crashIsSafe, storetest.Options{Extra: 1})
			leader, s := c.Elect(1), c.Store(4)
			putMany(c, leader, 10)
			s.HoldJobs = isEffect[store.Install]
			r := leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, s.ID))
			c.Run()
			c.MustSucceed(r)
			install := awaitInstall(c, s)
			for range steps {
				install.Step()
			}
			for range 2 {
				s.Crash(keep)
				s.Start()
				c.Tick(1)
				c.Check(s.View().Peer == storetest.Peer(1, 4), "store 4 still has its peer after a restart", "%s", s)
			}
			s.HoldJobs = nil
			for _, j := range jobs[store.Install](s) {
				j.Finish()
			}
			waitUntilEqual(c, leader, s)
			leader.MustPut("a", fmt.Sprint(steps))
			c.Tick(2)
			c.Check(s.Get("a") == fmt.Sprint(steps), "store 4 applies later entries: a="+fmt.Sprint(steps),
				"a=%s", s.Get("a"))
			checkNothingLeft(c)
		}
	}
}

func TestDamagedInstallRecordIsAnError(t *testing.T) {
	c := newCluster(t, crashIsSafe, storetest.Options{})
	s := c.Store(3)
	c.Logf("store 3's log has an install record whose header can't be decoded")
	var b raftlog.Batch
	b.Install(1, raftlog.Position{Index: 50, Term: 6}, raftlog.Install{File: "file", Header: []byte("corrupt")})
	b.SetHard(1, raft.HardState{Term: 6, Commit: 50})
	c.Must("writing the log", s.Log.Write(&b, engine.Synced))
	s.Crash(storetest.KeepAll)
	err := s.TryStart()
	c.Check(errors.Is(err, snapshot.ErrCorrupt), "store 3 fails to start, with the error from snapshot.DecodeHeader",
		"%s", explain.Mismatch(err, snapshot.ErrCorrupt))
}
