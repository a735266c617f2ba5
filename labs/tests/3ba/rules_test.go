// Package stage3ba_test grades exercise 3ba: membership in the store. Peers are added, removed,
// replaced and destroyed.
//
// This file contains the handout's rules and shared helpers. Package storetest drives the stores.
package stage3ba_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// The rules from handout 3ba.
var (
	possible = explain.Rule{
		ID: "INV-3ba.1",
		Says: "the leader proposes a change only if it is possible: one peer per store, one store per peer, and the " +
			"leader remains a voter",
	}
	sameEverywhere = explain.Rule{ID: "INV-3ba.2",
		Says: "an applied change gives the region the same members in the same order on every replica, " +
			"and increments ConfVer by one, unless it only ends a joint configuration"}
	recorded = explain.Rule{ID: "INV-3ba.3",
		Says: "the region and the configuration are recorded in the same batch as the applied position, so a crash " +
			"never separates them"}
	oneWins = explain.Rule{ID: "INV-3ba.4",
		Says: "a change that was proposed at a different ConfVer, or that Raft rejects, has no effect on any replica"}
	created = explain.Rule{
		ID: "INV-3ba.5",
		Says: "only a leader or candidate of the region creates a peer, and only within the store's limits and where " +
			"no other region holds its keys",
	}
	neverReturns = explain.Rule{ID: "INV-3ba.6",
		Says: "a removed peer is never recreated, regardless of delayed messages or crashes"}
	replaced = explain.Rule{ID: "INV-3ba.7",
		Says: "a newer peer replaces the old one on its store, " +
			"but only if the message proves that the old one was removed"}
	stillVotes = explain.Rule{ID: "INV-3ba.8",
		Says: "a removed peer keeps voting for a few election timeouts, or until another store proves that it has " +
			"been removed. Then it is destroyed, unless it is installing a snapshot"}
	nothingLeft = explain.Rule{ID: "INV-3ba.9",
		Says: "a destroyed peer leaves behind only a tombstone, and other regions keep all their data"}
	logGoesLast = explain.Rule{ID: "INV-3ba.10",
		Says: "a destroyed peer's log is removed once the deletion of its data is durable, and not before"}
	answered = explain.Rule{ID: "INV-3ba.11",
		Says: "a destroyed peer has answered all its requests and given up its lease"}
	silentLearns = explain.Rule{ID: "INV-3ba.12",
		Says: "a peer that missed its removal is destroyed when a newer state of the region proves the removal. A " +
			"member is never destroyed"}
	together = explain.Rule{ID: "INV-3ba.13",
		Says: "a cluster keeps acknowledged writes and behaves like a single store while its membership changes"}
)

const (
	addNode    = raft.ConfChangeAddNode
	addLearner = raft.ConfChangeAddLearner
	removeNode = raft.ConfChangeRemoveNode
)

// destroyTicks is long enough for a store to destroy a removed peer, which first keeps voting for a
// few election timeouts.
const destroyTicks = 60

// change changes the membership of a region (region 1 by default) and stops the test if that
// doesn't succeed.
func change(leader *storetest.Store, kind raft.ConfChangeType, peer region.Peer, regionID ...uint64) {
	leader.Cluster.T.Helper()
	leader.Cluster.MustSucceed(leader.ChangePeer(kind, peer, regionID...))
}

// putMany writes n keys (a0, a1, and so on), all of which belong to region 1.
func putMany(s *storetest.Store, n int) {
	s.Cluster.T.Helper()
	for i := range n {
		s.MustPut(fmt.Sprintf("a%d", i), "1")
	}
}

// record returns the record of a region's peer from the data engine of s. The region defaults to 1.
func record(s *storetest.Store, regionID ...uint64) replica.Record {
	s.Cluster.T.Helper()
	id := uint64(1)
	if len(regionID) > 0 {
		id = regionID[0]
	}
	snap, err := s.Data.Uncounted()
	s.Cluster.Must("taking a snapshot of the data", err)
	defer snap.Close()
	rec, _, err := replica.ReadRecord(snap, id)
	s.Cluster.Must(fmt.Sprintf("reading region %d's record on store %d", id, s.ID), err)
	return rec
}

// logs returns the regions for which a store has a log.
func logs(s *storetest.Store) []uint64 {
	s.Cluster.T.Helper()
	ids, err := s.Log.Regions()
	s.Cluster.Must("listing the regions in the log", err)
	return ids
}

// members lists a region's peers in ascending order: "11 on store 1, 12 on store 2".
func members(r region.Region) string {
	peers := slices.SortedFunc(slices.Values(r.Peers), func(a, b region.Peer) int { return int(a.ID) - int(b.ID) })
	text := ""
	for i, p := range peers {
		if i > 0 {
			text += ", "
		}
		text += p.String()
	}
	return text
}

// accepted is what deliver returns for a message that wasn't refused. No real refusal reason has
// this value.
const accepted = replica.NumReasons

// deliver delivers a message to a store. It returns the reason the store refused the message, or
// the constant accepted if it wasn't refused. It finds the reason by comparing the store's refusal
// counters before and after delivery.
func deliver(s *storetest.Store, m replica.Message) replica.Reason {
	s.Cluster.T.Helper()
	before := s.Core.Stats().Refused
	s.Cluster.Logf("%s, for peer %v with epoch %v", storetest.FormatMessage(&m), m.To, m.Epoch)
	s.Deliver(store.Receive{Message: &m})
	s.Cluster.Run()
	for reason, count := range s.Core.Stats().Refused {
		if count > before[reason] {
			return replica.Reason(reason)
		}
	}
	return accepted
}

// mustBe stops the test unless got, a result from deliver, equals want. message describes the
// delivered message and is used to start the sentence in the failure report.
func mustBe(c *storetest.Cluster, want, got replica.Reason, message string) {
	c.T.Helper()
	if got != accepted {
		c = c.Citing(explain.NoRule) // the rules say only when a message must be refused
	}
	name := func(r replica.Reason) string {
		if r == accepted {
			return "accepted"
		}
		return "refused: " + r.String()
	}
	c.Check(want == got, message+" is "+name(want), "it is %s", name(got))
}

// heartbeat returns the first heartbeat from a leader on store 1 to a peer of region 1. Its term,
// 9, is higher than any term the tests reach.
func heartbeat(to region.Peer, epoch region.Epoch) replica.Message {
	m := storetest.Message(1, to.StoreID, raft.Message{Type: raft.MsgHeartbeat, Term: 9})
	m.To = to
	m.Raft.To = to.ID
	m.Epoch = epoch
	return m
}

// lose returns a Network that drops all of a region's messages.
func lose(regionID uint64) func(m *replica.Message) storetest.Delivery {
	return func(m *replica.Message) storetest.Delivery {
		if m.RegionID == regionID {
			return storetest.Drop
		}
		return storetest.Deliver
	}
}

func newCluster(t *testing.T, rule explain.Rule, o storetest.Options) *storetest.Cluster {
	t.Helper()
	o.Rule = rule
	return storetest.New(t, o)
}
