// Package stage5d_test grades exercise 5d: asynchronous apply.
//
// This file contains the handout's rules and shared helpers. Package storetest drives the stores.
// An apply job writes committed entries to the data engine in the background. The tests hold such
// jobs back, as a slow engine would. A store that starts no jobs fails only the tests in
// budget_test.go.
package stage5d_test

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// The rules from handout 5d.
var (
	written = explain.Rule{ID: "INV-5d.1",
		Says: "an entry counts as applied only once it is in the data engine"}
	ordered = explain.Rule{ID: "INV-5d.2",
		Says: "a region's entries are written once and in order, and only one job runs at a time"}
	reported = explain.Rule{ID: "INV-5d.3",
		Says: "once a job finishes, proposers, readers and raft learn its results without waiting for a tick"}
	exclusive = explain.Rule{ID: "INV-5d.4",
		Says: "no job writes to a region after a snapshot, a merge or a removal has replaced its data"}
	together = explain.Rule{ID: "INV-5d.5",
		Says: "a cluster that applies entries in the background preserves acknowledged writes and behaves like a " +
			"single store"}
)

// first is the initial epoch of every region.
var first = region.Epoch{ConfVer: 1, Version: 1}

// newCluster returns a cluster with asynchronous apply. Region 2 starts at key "b", region 3 at
// "c". It fails the test if a store ever runs two apply jobs at once.
func newCluster(t *testing.T, rule explain.Rule, regions int, changes ...func(*store.Config)) *storetest.Cluster {
	t.Helper()
	c := storetest.New(t, storetest.Options{Rule: rule, Regions: regions, Config: func(cfg *store.Config) {
		cfg.AsyncApply = true
		for _, change := range changes {
			change(cfg)
		}
	}})
	c.After = func(s *storetest.Store, _ store.Effect) {
		if len(jobs(s)) > 1 {
			ordered.Broken(t, c.History(), "at most one apply job per store", "a second one")
		}
	}
	return c
}

// newLeader returns store 1, which leads all regions. Its jobs wait for the test to run them.
func newLeader(
	t *testing.T, rule explain.Rule, regions int, changes ...func(*store.Config),
) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	c := newCluster(t, rule, regions, changes...)
	s := c.Elect(1)
	s.HoldJobs = simstore.Is[store.Apply]
	return c, s
}

// newFollower returns store 2 in a cluster with no leaders. The test acts as the leaders: see
// commit. The store's jobs wait for the test to run them.
func newFollower(t *testing.T, rule explain.Rule, regions int) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	c := newCluster(t, rule, regions)
	c.Network = storetest.DropAll
	c.Run()
	s := c.Store(2)
	s.HoldJobs = simstore.Is[store.Apply]
	return c, s
}

// jobs returns a store's running apply jobs.
func jobs(s *storetest.Store) []*storetest.Job { return storetest.Jobs[store.Apply](s) }

// finishJob runs the current job to completion and reports whether there was one.
func finishJob(s *storetest.Store) bool {
	s.Cluster.T.Helper()
	s.Cluster.Run()
	if len(jobs(s)) == 0 {
		return false
	}
	jobs(s)[0].Finish()
	s.Cluster.Run()
	return true
}

// finishJobs runs jobs to completion until the store starts no more.
func finishJobs(s *storetest.Store) {
	s.Cluster.T.Helper()
	for n := 0; finishJob(s); n++ {
		s.Cluster.Check(n < 100, "the store runs out of jobs", "it has started %d", n)
	}
}

// commit appends commands to a region's log on a follower, in term 7, and commits them. Each log
// starts at index 6.
func commit(s *storetest.Store, regionID uint64, commands ...command.Command) {
	c := s.Cluster
	last := s.LogState(regionID).Last
	c.T.Helper()
	m := replica.Message{
		RegionID: regionID,
		From:     storetest.Peer(regionID, 1),
		To:       storetest.Peer(regionID, s.ID),
		Epoch:    first,
	}
	m.Raft = raft.Message{
		Type:    raft.MsgApp,
		From:    m.From.ID,
		To:      m.To.ID,
		Term:    7,
		Index:   last.Index,
		LogTerm: last.Term,
		Commit:  last.Index + uint64(len(commands)),
	}
	for i, cmd := range commands {
		data, err := command.Encode(cmd)
		c.Must("encoding a command", err)
		m.Raft.Entries = append(m.Raft.Entries, raft.Entry{Index: last.Index + 1 + uint64(i), Term: 7, Data: data})
	}
	c.Logf("%s", storetest.FormatMessage(&m))
	c.Deliver(m)
	c.Run()
}

func put(key, value string) command.Write {
	return command.Write{Epoch: first, Batch: storetest.PutBatch(key, value)}
}

// compact is a command that is applied only by the store's loop, never by a job. It compacts the
// log up to 5/5, where the log already starts, so it changes only the applied position.
var compact = command.CompactLog{Index: 5, Term: 5}

// mustHold fails the test unless the store has exactly the given key-value pairs.
func mustHold(s *storetest.Store, want string) {
	s.Cluster.T.Helper()
	s.Cluster.Check(s.Pairs() == "default: "+want, fmt.Sprintf("store %d has the pairs %s", s.ID, want), "%q",
		s.Pairs())
}

// mustHaveApplied ends the test unless a region's data and view have reached the end of its log.
func mustHaveApplied(s *storetest.Store, regionID uint64) {
	s.Cluster.T.Helper()
	last := s.LogState(regionID).Last
	data := s.Applied(regionID)
	view := s.View(regionID).Applied
	c := s.Cluster
	if data.Index == last.Index && view.Index == last.Index {
		c = c.Citing(explain.NoRule) // only a term can be wrong
	}
	c.Check(data == last && view == last,
		fmt.Sprintf("region %d has applied %s", regionID, storetest.FormatPosition(last)),
		"its data is at %s, its view at %s", storetest.FormatPosition(data), storetest.FormatPosition(view))
}
