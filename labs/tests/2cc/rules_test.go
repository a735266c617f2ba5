// Package stage2cc_test grades exercise 2cc: snapshots in the store, from the sender's engine to
// the receiver's.
//
// rules_test.go holds the handout's rules and shared helpers.
package stage2cc_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
)

// The rules from handout 2cc.
var (
	headerMatchesData = explain.Rule{ID: "INV-2cc.1",
		Says: "a snapshot's index, region and members are read from the engine snapshot being sent"}
	snapshotsAreClosed = explain.Rule{ID: "INV-2cc.2",
		Says: "the number of open engine snapshots is limited, and each one is closed no matter how its stream ends"}
	streamIsReported = explain.Rule{ID: "INV-2cc.3",
		Says: "Raft is told how each stream ended. If it completed, the log continues after the snapshot. If it " +
			"broke, another snapshot is sent"}
	streamIsComplete = explain.Rule{ID: "INV-2cc.4",
		Says: "a stream contains all of the region's pairs from a single state, and nothing else, in chunks of " +
			"bounded size"}
	badStreamIsRefused = explain.Rule{ID: "INV-2cc.5",
		Says: "a stream that is corrupt, incomplete, out of order, too large or meant for another store is rejected, " +
			"and none of it is kept"}
	wrongSnapshotIsRefused = explain.Rule{ID: "INV-2cc.6",
		Says: "a snapshot has no effect if it is for another peer, is from an older epoch or an earlier term, or " +
			"contradicts itself"}
	acceptedByOneWrite = explain.Rule{ID: "INV-2cc.7",
		Says: "a snapshot is accepted in one synced write, which drops the log and stores the install record. The " +
			"acknowledgement is sent afterwards"}
	oneInstallation = explain.Rule{ID: "INV-2cc.8",
		Says: "a region installs one snapshot at a time. All other snapshots' files are deleted"}
	installingServesNothing = explain.Rule{ID: "INV-2cc.9",
		Says: "during an installation, the peer doesn't apply entries, serve reads or send snapshots. It still votes " +
			"and acknowledges entries"}
	onlyRegionChanges = explain.Rule{ID: "INV-2cc.10",
		Says: "an installation changes only data within the region's range. The records are written in the last " +
			"batch, after the whole snapshot has been verified"}
	logContinues = explain.Rule{ID: "INV-2cc.11",
		Says: "once the data is durable, the snapshot's index becomes the applied index, later committed entries are " +
			"applied, the install record is cleared, and the file is deleted"}
	crashIsSafe = explain.Rule{ID: "INV-2cc.12",
		Says: "a crash at any point leaves the state before the snapshot, a state in which it is reinstalled, or the " +
			"state after it"}
	writesAreAnswered = explain.Rule{ID: "INV-2cc.13",
		Says: "when a snapshot replaces the log, the outcome of each pending write is reported, as far as it is known"}
	clusterKeepsWrites = explain.Rule{ID: "INV-2cc.14",
		Says: "a cluster of these stores keeps all acknowledged writes and behaves like a single store, no matter " +
			"which stores crash or are unreachable"}
)

// shortLogs keeps logs so short that a follower needs a snapshot after missing a few entries.
func shortLogs(cfg *store.Config) {
	cfg.Limits.CompactEntries = 4
	cfg.Limits.MaxLagEntries = 4
}

// newCluster starts a cluster with short logs. It sets Cluster.Before to checkEffects, so a test
// that sets its own hook must also call the previous one.
func newCluster(t *testing.T, rule explain.Rule, o storetest.Options) *storetest.Cluster {
	t.Helper()
	change := o.Config
	o.Config = func(cfg *store.Config) {
		shortLogs(cfg)
		if change != nil {
			change(cfg)
		}
	}
	o.Rule = rule
	c := storetest.New(t, o)
	c.Before = checkEffects(c)
	return c
}

// checkEffects returns a Cluster.Before hook that checks every effect, regardless of what the test
// is about.
func checkEffects(c *storetest.Cluster) func(s *storetest.Store, e store.Effect) {
	return func(s *storetest.Store, e store.Effect) {
		c.T.Helper()
		switch e := e.(type) {
		case store.Stream:
			checkHeader(c, s, &e)
		case store.Install:
			for _, j := range jobs[store.Install](s) {
				other := j.Effect.(store.Install)
				checkRule(c, oneInstallation, other.RegionID != e.RegionID,
					fmt.Sprintf("store %d runs one installation of region %d at a time", s.ID, e.RegionID),
					"it starts installing file %s while still installing %s", e.File, other.File)
			}
		case store.Discard:
			for _, j := range jobs[store.Install](s) {
				in := j.Effect.(store.Install)
				checkRule(c, explain.NoRule, in.File != e.File, "the store keeps the file that it is installing",
					"store %d deletes %s", s.ID, e.File)
			}
		}
	}
}

// checkHeader fails the test unless a stream's header describes the engine snapshot being sent.
func checkHeader(c *storetest.Cluster, s *storetest.Store, e *store.Stream) {
	c.T.Helper()
	id := e.Header.RegionID
	applied, _, err := replica.ReadApplied(e.Source, id)
	c.Must("reading the applied position from the engine snapshot", err)
	rec, _, err := replica.ReadRecord(e.Source, id)
	c.Must("reading the region's record from the engine snapshot", err)
	h := &e.Header
	checkRule(c, headerMatchesData, h.Position == applied,
		"the header has the engine snapshot's applied position, "+storetest.FormatPosition(applied),
		"it has %s", storetest.FormatPosition(h.Position))
	checkRule(c, headerMatchesData, sameRegion(h, &rec),
		fmt.Sprintf("the header has the engine snapshot's region and configuration: %v, %v",
			rec.Region, rec.ConfState),
		"%v, %v", h.Region, h.ConfState)
	from, _ := rec.Region.PeerOn(s.ID)
	toOtherPeer := h.To.ID != 0 && h.To.ID != from.ID
	checkRule(c, explain.NoRule, h.ClusterID == storetest.ClusterID && h.From == from && toOtherPeer,
		fmt.Sprintf("the header names cluster %d, sender %v and another peer as the receiver",
			storetest.ClusterID, from),
		"cluster %d, sender %v, receiver %v", h.ClusterID, h.From, h.To)
}

// sameRegion reports whether a header and a record have the same region, voters and learners.
func sameRegion(h *snapshot.Header, rec *replica.Record) bool {
	a, b := &h.Region, &rec.Region
	sameDescription := a.ID == b.ID && a.Epoch == b.Epoch && a.Range.Equal(b.Range) && slices.Equal(a.Peers, b.Peers)
	sameVoters := slices.Equal(h.ConfState.Voters, rec.ConfState.Voters)
	sameLearners := slices.Equal(h.ConfState.Learners, rec.ConfState.Learners)
	return sameDescription && sameVoters && sameLearners
}

// checkRule is like Cluster.Check, but for a rule other than the test's own.
func checkRule(c *storetest.Cluster, rule explain.Rule, ok bool, want, format string, args ...any) {
	c.T.Helper()
	if ok {
		return
	}
	c.Rule = rule
	c.Fail(want, format, args...)
}

// jobs returns the background jobs started by effects of type E.
func jobs[E store.Effect](s *storetest.Store) []*storetest.Job {
	var found []*storetest.Job
	for _, j := range s.Jobs {
		if _, ok := j.Effect.(E); ok {
			found = append(found, j)
		}
	}
	return found
}

// isEffect reports whether an effect has type E. A test sets Store.HoldJobs to isEffect[E] to run
// background jobs of that type step by step.
func isEffect[E store.Effect](e store.Effect) bool {
	_, ok := e.(E)
	return ok
}

// waitUntil ticks until a condition holds, or fails the test after 60 ticks. what describes the
// condition.
func waitUntil(c *storetest.Cluster, what string, holds func() bool) {
	c.T.Helper()
	for range 60 {
		if holds() {
			return
		}
		c.Tick(1)
	}
	checkInstallationsEnd(c)
	c.Citing(explain.NoRule).Fail("within 60 ticks: "+what, "still not true after 60 ticks\n%s", c)
}

// checkInstallationsEnd fails the test if a store has installed a snapshot of region 1 but its peer
// is still waiting for the installation. Most tests install a snapshot, so the failure cites its
// own rule.
func checkInstallationsEnd(c *storetest.Cluster) {
	c.T.Helper()
	defer c.Cite(logContinues)()
	for _, s := range c.Stores {
		if !s.Running() || !s.View().Installing || len(jobs[store.Install](s)) > 0 {
			continue
		}
		c.Check(s.Applied().Index < s.LogState().Truncated.Index,
			fmt.Sprintf("the peer on store %d completes its installation: the snapshot's data is in place", s.ID),
			"its view still shows an installation\n%s", s)
	}
}

// fallBehind isolates away and writes until that store needs a snapshot of region 1. During that
// time, the leader writes k0 to k19 and overwrites or deletes keys that the store has.
func fallBehind(c *storetest.Cluster, leader, away *storetest.Store) {
	c.T.Helper()
	for _, key := range []string{"a", "old", "overwritten"} {
		leader.MustPut(key, "before")
	}
	c.Tick(2)

	c.Isolate(away)
	putMany(c, leader, 20)
	b := new(engine.Batch)
	b.Delete(engine.Default, []byte("old"))
	b.Put(engine.Default, []byte("overwritten"), []byte("after"))
	b.Put(engine.Lock, []byte("a"), []byte("lock"))
	b.Put(engine.Write, []byte("z"), []byte("write"))
	r := leader.Write(b)
	c.Run()
	c.MustSucceed(r)

	waitUntil(c, "the leader's log no longer has the next entry that the isolated store needs", func() bool {
		return leader.LogState().Truncated.Index > away.LogState().Last.Index
	})
	c.Logf("store %d needs a snapshot: its log ends at %d, and store %d's log is truncated up to %d", away.ID,
		away.LogState().Last.Index, leader.ID, leader.LogState().Truncated.Index)
}

// putMany writes n pairs to region 1, with a tick after each. The values include the time, so a
// second call overwrites the keys with different values.
func putMany(c *storetest.Cluster, leader *storetest.Store, n int) {
	c.T.Helper()
	for i := range n {
		leader.MustPut(fmt.Sprint("k", i), fmt.Sprint("v", c.Stores[0].Clock(), i))
		c.Tick(1)
	}
}

// laggingCluster starts a cluster in which store 1 is the leader and store 3 (away) needs a
// snapshot. Store 3 fell behind while isolated and has been reconnected.
func laggingCluster(
	t *testing.T, rule explain.Rule, o storetest.Options,
) (c *storetest.Cluster, leader, away *storetest.Store) {
	t.Helper()
	c = newCluster(t, rule, o)
	leader, away = c.Elect(1), c.Store(3)
	fallBehind(c, leader, away)
	c.Heal()
	return c, leader, away
}

// installingCluster starts a cluster in which store 3 has accepted a snapshot. The test controls
// the installation.
func installingCluster(
	t *testing.T, rule explain.Rule, o storetest.Options,
) (c *storetest.Cluster, leader, away *storetest.Store, install *storetest.Job) {
	t.Helper()
	c, leader, away = laggingCluster(t, rule, o)
	return c, leader, away, awaitInstall(c, away)
}

// awaitInstall waits until a store has accepted a snapshot and returns the installation, which the
// test controls.
func awaitInstall(c *storetest.Cluster, s *storetest.Store) *storetest.Job {
	c.T.Helper()
	s.HoldJobs = isEffect[store.Install]
	waitUntil(c, fmt.Sprintf("store %d accepts a snapshot", s.ID), func() bool {
		return len(jobs[store.Install](s)) > 0
	})
	return jobs[store.Install](s)[0]
}

// waitUntilEqual waits until a store has the leader's data and applied position and isn't
// installing a snapshot.
func waitUntilEqual(c *storetest.Cluster, leader, s *storetest.Store) {
	c.T.Helper()
	what := fmt.Sprintf("store %d has the same data and applied index as store %d: %s", s.ID, leader.ID, leader.Pairs())
	waitUntil(c, what, func() bool {
		return s.Pairs() == leader.Pairs() && s.Applied() == leader.Applied() && !s.View().Installing
	})
}

// checkNothingLeft fails the test if a snapshot left anything behind: an open engine snapshot, a
// file, or an install record.
func checkNothingLeft(c *storetest.Cluster) {
	c.T.Helper()
	c.Tick(3)
	for _, s := range c.Stores {
		if !s.Running() {
			continue
		}
		checkRule(c, snapshotsAreClosed, s.Data.OpenSnapshots == 0 && s.Data.OpenIterators == 0,
			fmt.Sprintf("store %d has closed all its engine snapshots and iterators", s.ID),
			"%d snapshots and %d iterators are open", s.Data.OpenSnapshots, s.Data.OpenIterators)
		files := s.SnapshotFiles()
		checkRule(c, explain.NoRule, len(files) == 0, fmt.Sprintf("store %d has deleted all snapshot files", s.ID),
			"it keeps %v", files)
		ids, err := s.Log.Regions()
		c.Must("listing regions", err)
		for _, id := range ids {
			in := s.LogState(id).Install
			checkRule(c, logContinues, in == nil,
				fmt.Sprintf("store %d has cleared all install records in its log", s.ID),
				"region %d has the install record %+v", id, in)
		}
	}
}

// streamLog holds the streams a store has started, in order.
type streamLog struct{ list []store.Stream }

// recordStreams records every stream a store starts from now on.
func recordStreams(c *storetest.Cluster, s *storetest.Store) *streamLog {
	streams := new(streamLog)
	previousHook := c.Before
	c.Before = func(actor *storetest.Store, e store.Effect) {
		if stream, ok := e.(store.Stream); ok && actor == s {
			streams.list = append(streams.list, stream)
		}
		if previousHook != nil {
			previousHook(actor, e)
		}
	}
	return streams
}

// newHeader returns the header for a snapshot of region 1 at the given position, sent by store 1 to
// store 3.
func newHeader(c *storetest.Cluster, index, term uint64) snapshot.Header {
	return c.SnapshotHeader(1, 3, raftlog.Position{Index: index, Term: term})
}
