// Proposal outcomes: acknowledged, stale, undetermined, or still pending.
//
// A stale proposal will never take effect. An undetermined one may or may not have taken effect.
// Every log starts after entry 5/5 (index 5, term 5), and the first leader is in term 6. Some tests
// simulate the other stores by hand:
//
//	deliverAppend(c, s, term, previous index, previous term, commit, entries...)
//	storetest.PutEntry(index, term, key, value)

package stage2bb_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// Request 1 writes k1=1, request 2 writes k2=2, and so on, so the id in an answer tells the hook
// which pair must already be in the data engine.
func TestWriteIsAcknowledgedWhenApplied(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: acknowledged})
	leader := c.Elect(1)
	c.Before = func(s *storetest.Store, e store.Effect) {
		if a, ok := e.(store.Answer); ok {
			for _, answer := range a.Answers {
				id := fmt.Sprint(answer.ID)
				if answer.Err == nil && s.Get("k"+id) != id {
					c.Fail(fmt.Sprintf("the data engine has k%s=%s before that write is acknowledged", id, id),
						"applied up to %d: k%s=%s", s.Applied().Index, id, s.Get("k"+id))
				}
			}
		}
	}
	for i := range uint64(5) {
		id := fmt.Sprint(i + 1) // the id the request will be assigned
		c.MustSucceed(leader.Put("k"+id, id))
	}
}

// The leader must not acknowledge a write until it knows that a quorum has the entry.
func TestNoAcknowledgementWithoutAQuorum(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: acknowledged})
	leader := c.Elect(1)
	c.Network = storetest.HoldTypes(raft.MsgAppResp)
	r := leader.Put("a", "1")
	c.Run()
	c.MustWait(r, "the leader has not received the followers' acknowledgements")
	c.Check(leader.Get("a") == storetest.NoValue, "store 1 does not apply an entry before it is committed",
		"a=%s", leader.Get("a"))
	c.DeliverHeld()
	c.MustSucceed(r)
}

// When several writes arrive together, each is answered once its own entry is applied.
func TestEachCallerWaitsForItsOwnEntry(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: acknowledged, Regions: 2})
	leader := c.Elect(1)
	var all []*storetest.Request
	for i := range 10 {
		key := string(rune('a' + i%2)) // "a" is in region 1, and "b" in region 2
		all = append(all, leader.Put(key, fmt.Sprint(i)))
	}
	outside := leader.Write(storetest.PutBatch("b", "outside")) // Write sends it to region 1
	c.MustSucceed(all...)
	mustFail[*region.KeyNotInRegionError](c, outside, "key b is in region 2")
	c.Check(leader.Get("a") == "8" && leader.Get("b") == "9", "store 1 has the latest values: a=8 b=9",
		"%s", leader.Pairs())
}

// Two leaders propose different entries at the same index. The first leader must not mistake the
// other's entry for its own.
func TestOverwrittenProposalIsStale(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: lost})
	old := c.Elect(1)
	c.Isolate(old)
	r := old.Put("a", "lost")
	c.Run()
	index := lastIndex(old)
	next := c.Elect(2)
	c.MustWait(r, "store 1 does not know whether its entry will be committed")
	next.MustPut("a", "kept")
	c.Check(lastIndex(next) >= index, fmt.Sprintf("store 2 has an entry from its own term at index %d", index),
		"its log ends at %d", lastIndex(next))
	c.Heal()
	c.Tick(3)
	mustFail[*region.StaleCommandError](c, r, "store 1 has applied an entry from a later term at the write's index")
	for _, s := range c.Stores {
		c.Check(s.Get("a") == "kept", fmt.Sprintf("store %d has a=kept", s.ID), "a=%s", s.Get("a"))
	}
}

// Applying one entry from a later term makes all of the old leader's pending proposals stale, even
// those at higher indexes. Terms never decrease along a log, so their entries can't follow it.
func TestLaterTermDecidesEarlierProposals(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: lost})
	old := c.Elect(1)
	kept := old.Put("a", "kept")
	c.Network = storetest.DropTypes(raft.MsgAppResp)
	c.Run() // all stores have this entry, but the leader doesn't know that
	c.Isolate(old)
	var replaced []*storetest.Request
	for i := range 20 {
		replaced = append(replaced, old.Put("a", fmt.Sprint(i)))
	}
	c.Run()
	c.Heal() // stops dropping acknowledgements, but store 1 is immediately isolated again
	c.Isolate(old)
	next := c.Elect(2)
	c.Check(lastIndex(next) < lastIndex(old), "store 2's log is shorter than store 1's",
		"store 2's log ends at %d and store 1's at %d", lastIndex(next), lastIndex(old))
	c.Heal()
	c.Tick(3)
	c.MustSucceed(kept)
	for _, r := range replaced {
		mustFail[*region.StaleCommandError](c, r, "store 1 has applied an entry from a later term")
	}
	c.Check(old.Get("a") == "kept", "store 1 has a=kept", "a=%s", old.Get("a"))
}

// The followers receive an entry, but their leader gets no responses and is deposed. The next
// leader commits the entry. When the old leader learns of this, it acknowledges the write.
func TestNextLeaderCommitsPendingWrite(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: waits})
	old := c.Elect(1)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.To.StoreID == old.ID {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	r := old.Put("a", "1")
	c.Run()
	c.Isolate(old)
	c.Network = nil
	next := c.Elect(2)
	c.Tick(30) // the old leader steps down because no follower responds
	c.Check(!old.Leads(), "store 1 steps down", "%s", old)
	c.MustWait(r, "store 1 does not know whether its entry will be committed")
	c.Check(next.Get("a") == "1", "store 2 commits the entry: a=1", "a=%s", next.Get("a"))
	c.Heal()
	c.Tick(3)
	c.MustSucceed(r)
	c.Citing(explain.NoRule).Check(r.Term() == 6, "the answer contains term 6, in which the write was proposed",
		"term %d", r.Term())
}

// Store 1 proposes three writes in term 6 and is deposed. It is re-elected before it has applied
// the entries from term 7, and it proposes one more write. The entries from term 7 make the three
// early proposals stale, but the late proposal must wait for its own entry.
func TestProposalsOfTwoTermsArePending(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: lost})
	s := c.Elect(1)
	c.Isolate(s)
	early := []*storetest.Request{s.Put("a", "early1"), s.Put("a", "early2"), s.Put("a", "early3")}
	c.Run()
	other := c.Elect(2)
	other.MustPut("a", "between")
	c.Heal()

	// Store 1 receives the entries from term 7, but the network caps the messages' commit index
	// at 6.
	c.Network = func(m *replica.Message) storetest.Delivery {
		m.Raft.Commit = min(m.Raft.Commit, 6)
		return storetest.Deliver
	}
	c.Tick(3)
	for _, r := range early {
		c.MustWait(r, "store 1 has not yet applied an entry from a later term")
	}

	// Store 1 is re-elected but can't commit anything yet.
	c.Isolate(other)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.Raft.Type == raft.MsgAppResp && m.To.StoreID == s.ID {
			return storetest.Hold
		}
		return storetest.Deliver
	}
	c.Campaign(1)
	late := s.Put("a", "late")
	c.Run()
	c.MustWait(late, "no follower has acknowledged its entry")

	// Now everything is committed at once.
	c.Network = nil
	c.DeliverHeld()
	c.Tick(2)
	for _, r := range early {
		mustFail[*region.StaleCommandError](c, r, "store 1 has applied an entry from term 7")
	}
	c.MustSucceed(late)
	c.Check(s.Get("a") == "late", "store 1 has a=late", "a=%s", s.Get("a"))
}

func TestCancelledWriteWaitsForItsOutcome(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: cancelled})
	leader := c.Elect(1)
	c.Network = storetest.DropAll
	r, other := leader.Put("a", "1"), leader.Put("b", "2")
	leader.Cancel(r)
	c.Run()
	c.MustWait(r, "store 1 is still the leader in its term and will know the outcome soon")
	c.Tick(1)
	c.MustWait(r, "store 1 is still the leader in its term and will know the outcome soon")
	c.Heal()
	c.Tick(2)
	c.MustSucceed(r, other)
	leader.Cancel(r)
	leader.Cancel(other)
	c.Tick(1) // both are already answered; a second answer would fail the test
}

// A write is undetermined as soon as it has been cancelled and its peer is no longer the leader.
// The test tries these two events in both orders.
func TestCancelledWriteIsUndeterminedWithoutLeadership(t *testing.T) {
	for _, cancelFirst := range []bool{true, false} {
		c := storetest.New(t, storetest.Options{Rule: cancelled})
		old := c.Elect(1)
		c.Isolate(old)
		r := old.Put("a", "cancelled")
		other := old.Put("b", "not cancelled")
		c.Run()
		if cancelFirst {
			old.Cancel(r)
			c.Run()
			c.MustWait(r, "store 1 is still the leader in its term")
		}
		c.Elect(2)
		c.Tick(30)
		c.Check(!old.Leads(), "store 1 steps down", "%s", old)
		if !cancelFirst {
			c.MustWait(r, "it hasn't been cancelled yet, and store 1 may still learn the outcome")
			old.Cancel(r)
			c.Run()
		}
		mustFail[*region.UndeterminedError](c, r, "it was cancelled, and store 1 is no longer the leader")
		c.MustWait(other, "it hasn't been cancelled")
		c.Heal()
		c.Tick(3)
		mustFail[*region.StaleCommandError](c, other, "store 1 has applied an entry from a later term")
	}
}

// The peer is the leader again, but in a later term. A cancelled proposal from the earlier term is
// answered immediately.
func TestCancelledWriteOfAnEarlierTerm(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: cancelled})
	s := c.Elect(1)
	c.Network = storetest.DropAll
	r := s.Put("a", "1")
	c.Tick(30)
	c.Check(!s.Leads(), "store 1 steps down, because no follower responds", "%s", s)
	c.MustWait(r, "its entry may still be committed")
	c.Network = storetest.DropTypes(raft.MsgAppResp)
	c.Campaign(1)
	c.MustWait(r, "it hasn't been cancelled")
	s.Cancel(r)
	c.Run()
	mustFail[*region.UndeterminedError](c, r,
		"it was cancelled, and store 1 is the leader in a later term than the proposal's")
	c.Heal()
	c.Tick(5)
}

// A deposed leader with 60 pending writes falls far behind and receives a snapshot. A snapshot
// contains the data but not the outcomes of individual writes, so the proposals up to its index are
// undetermined. The later proposals are stale because the snapshot has a later term.
func TestSnapshotDecidesPendingWrites(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: covered, Config: func(cfg *store.Config) {
		cfg.Limits = replica.Limits{CompactEntries: 4, MaxLagEntries: 4}
	}})
	old := c.Elect(1)
	c.Isolate(old)
	var all []*storetest.Request
	var indexes []uint64 // indexes[i] is the log index of all[i]
	for i := range 60 {
		all = append(all, old.Put("a", fmt.Sprint(i)))
		c.Run()
		indexes = append(indexes, lastIndex(old))
	}
	next := c.Elect(2)
	for i := range 20 {
		next.MustPut("b", fmt.Sprint(i))
		c.Tick(1)
	}
	for _, r := range all {
		c.MustWait(r, "store 1 does not know whether its entry will be committed")
	}

	// Hold the installation so that no later entry is applied and the snapshot alone decides the
	// outcomes.
	c.Heal()
	old.HoldJobs = simstore.Is[store.Install]
	for range 20 {
		if old.View().Installs > 0 {
			break
		}
		c.Tick(1)
	}
	snapshotIndex := old.LogState().Truncated.Index
	first, last := indexes[0], indexes[len(indexes)-1]
	c.Citing(explain.NoRule).Check(snapshotIndex > first && snapshotIndex < last,
		fmt.Sprintf("store 1 installs a snapshot that covers some of its proposals (%d to %d)", first, last),
		"its log starts after %d", snapshotIndex)
	for i, r := range all {
		if indexes[i] <= snapshotIndex {
			why := fmt.Sprintf("its index %d is covered by the snapshot at %d", indexes[i], snapshotIndex)
			mustFail[*region.UndeterminedError](c, r, why)
			continue
		}
		mustFail[*region.StaleCommandError](c, r,
			fmt.Sprintf("its index %d is after the snapshot at %d, which has a later term", indexes[i], snapshotIndex))
	}
	for _, j := range slices.Clone(old.Jobs) {
		j.Finish()
	}
	c.Tick(5)
	c.Check(old.Pairs() == next.Pairs(), "store 1 has the same pairs as store 2: "+next.Pairs(), "%s", old.Pairs())
}

// twoProposals returns store 2 of five, the leader in term 7. Its log contains no-op 6/7 and
// proposals 7/7 and 8/7, all uncommitted. The test simulates the other stores.
func twoProposals(
	t *testing.T, rule explain.Rule,
) (c *storetest.Cluster, s *storetest.Store, first, second *storetest.Request) {
	t.Helper()
	c = storetest.New(t, storetest.Options{Rule: rule, Stores: 5})
	c.Network = storetest.DropTypes(raft.MsgApp, raft.MsgAppResp)
	deliverAppend(c, c.Store(2), 6, 5, 5, 5) // store 2 enters term 6, so it campaigns in term 7
	s = c.Campaign(2)
	c.Isolate(s)
	first, second = s.Put("a", "1"), s.Put("b", "2")
	c.Run()
	return c, s, first, second
}

func TestEarlierEntryDoesNotAnswerProposal(t *testing.T) {
	c, s, first, _ := twoProposals(t, acknowledged)
	c.Logf("stores 3 and 4 acknowledge the no-op 6/7")
	for _, from := range []uint64{3, 4} {
		c.Deliver(storetest.Message(from, 2, raft.Message{Type: raft.MsgAppResp, Term: 7, Index: 6}))
	}
	c.Tick(1)
	c.Citing(explain.NoRule).Check(s.Applied().Index == 6, "store 2 applies entry 6/7", "%s", s)
	c.MustWait(first, "its entry is 7/7, and only 6/7 has been applied")
}

// The leader of term 6 is re-elected in term 8 and commits its old entries (Raft, figure 8), so
// store 2 applies entry 7/6 at the same index as its own proposal 7/7.
func TestEntryOfEarlierTermDoesNotAnswerProposal(t *testing.T) {
	c, s, first, _ := twoProposals(t, acknowledged)
	deliverAppend(c, s, 8, 5, 5, 8, raft.Entry{Index: 6, Term: 6}, storetest.PutEntry(7, 6, "a", "other"),
		raft.Entry{Index: 8, Term: 8})
	c.Tick(1)
	mustFail[*region.StaleCommandError](c, first, "its entry was 7/7, but the applied entries are 7/6 and 8/8")
}

// deliverSnapshot makes store 2 install a snapshot from store 1, the leader of term 9. index and
// term identify the snapshot's last entry.
func deliverSnapshot(c *storetest.Cluster, index, term uint64) {
	c.T.Helper()
	h := c.SnapshotHeader(1, 2, raftlog.Position{Index: index, Term: term})
	h.Term = 9
	c.Store(2).ReceiveSnapshot(h, storetest.PutBatch("a", "1"))
	c.Run()
}

// The leader of term 8 overwrites proposals 7/7 and 8/7, but only in store 2's log. The leader of
// term 9 still has them. It sends a snapshot at 7/7 and then commits 8/7. The second proposal must
// therefore wait, and it eventually succeeds.
func TestProposalAfterSnapshotOfItsTermWaits(t *testing.T) {
	c, s, first, second := twoProposals(t, covered)
	deliverAppend(c, s, 8, 5, 5, 5, raft.Entry{Index: 6, Term: 8})
	deliverSnapshot(c, 7, 7)
	mustFail[*region.UndeterminedError](c, first, "the snapshot at 7/7 covers its entry 7/7")
	c.MustWait(second, "its entry 8/7 may follow the snapshot at 7/7")
	deliverAppend(c, s, 9, 7, 7, 9, storetest.PutEntry(8, 7, "b", "2"), raft.Entry{Index: 9, Term: 9})
	c.Tick(1)
	c.MustSucceed(second)
}

func TestSnapshotOfEarlierTermCoversNoProposal(t *testing.T) {
	c, s, first, _ := twoProposals(t, covered)
	deliverSnapshot(c, 7, 6)
	deliverAppend(c, s, 9, 7, 6, 8, raft.Entry{Index: 8, Term: 9})
	c.Tick(1)
	mustFail[*region.StaleCommandError](c, first, "a snapshot at 7/6 can't contain its entry 7/7, and 8/9 has "+
		"been applied")
}
