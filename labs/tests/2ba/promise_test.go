// Promises made by whole stores. A promise is a message that must wait for the log write: a vote,
// an acknowledgement of entries, or any message in a new term. After a restart, the store must
// still have what it promised.
//
// Every log starts after entry 5/5 (index 5, term 5). Many tests drop all messages between stores
// and simulate the other stores by hand: storetest.Message(from, to, m) is a message between two
// stores, and storetest.PutEntry(index, term, key, value) is the entry for a put.
// storetest.EachCrash(create, run, check) repeats a scenario, each time crashing the store before a
// different effect, such as a log write. It calls check after each restart.

package stage2ba_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/labs/tests/logtest"
	"tinykv/raft"
)

// watchPromises ends the test if a store sends a promise that is not durable. Whatever the logs
// contain at the time of the call counts as durable.
func watchPromises(c *storetest.Cluster) {
	durable := map[*storetest.Store]map[uint64]raftlog.State{} // by store and region, as of the last sync
	record := func(s *storetest.Store) {
		durable[s] = map[uint64]raftlog.State{}
		for _, r := range c.Regions() {
			durable[s][r.ID] = s.LogState(r.ID)
		}
	}
	for _, s := range c.Stores {
		record(s)
	}
	c.Before = func(s *storetest.Store, e store.Effect) {
		if send, ok := e.(store.Send); ok {
			for i := range send.Messages {
				m := &send.Messages[i]
				checkPromise(c, s, m, durable[s][m.RegionID])
			}
		}
	}
	c.After = func(s *storetest.Store, e store.Effect) {
		if w, ok := e.(store.WriteLog); ok && w.Durability == engine.Synced {
			record(s)
		}
	}
}

// checkPromise ends the test if m promises more than is durable in the log.
func checkPromise(c *storetest.Cluster, s *storetest.Store, m *replica.Message, durable raftlog.State) {
	r := &m.Raft
	hard := durable.Hard
	acceptsInDurableTerm := !r.Reject && hard.Term == r.Term
	want := ""
	switch {
	case r.Type == raft.MsgPreVote || r.Type == raft.MsgPreVoteResp:
		return // a pre-vote promises nothing
	case hard.Term < r.Term:
		want = fmt.Sprintf("term %d is durable before a message with that term is sent", r.Term)
	case r.Type == raft.MsgVoteResp && acceptsInDurableTerm && hard.Vote != r.To:
		want = fmt.Sprintf("the vote for peer %d is durable before it is sent", r.To)
	case r.Type == raft.MsgAppResp && acceptsInDurableTerm && durable.Last.Index < r.Index:
		want = fmt.Sprintf("entries up to %d are durable before they are acknowledged", r.Index)
	default:
		return
	}
	c.Fail(want,
		"store %d sends [%s] when %s and entries up to %s are durable",
		s.ID, storetest.FormatMessage(m), storetest.FormatHard(hard), storetest.FormatPosition(durable.Last))
}

// granted returns a store's responses, excluding rejections.
func granted(c *storetest.Cluster, s *storetest.Store, t raft.MessageType) []replica.Message {
	return slices.DeleteFunc(c.SentBy(s, t), func(m replica.Message) bool { return m.Raft.Reject })
}

func TestVoteIsDurableBeforeItIsSent(t *testing.T) {
	vote := raft.Message{Type: raft.MsgVote, Term: 6, Index: 5, LogTerm: 5}
	create := func() (*storetest.Cluster, *storetest.Store) {
		c := storetest.New(t, storetest.Options{Rule: promises})
		c.Network = storetest.DropAll
		return c, c.Store(2)
	}
	run := func(c *storetest.Cluster, s *storetest.Store) {
		c.Logf("store 3 requests store 2's vote in term 6")
		c.Deliver(storetest.Message(3, 2, vote))
		c.Run()
	}
	check := func(c *storetest.Cluster, s *storetest.Store) {
		before := granted(c, s, raft.MsgVoteResp)
		c.Logf("store 1 requests store 2's vote in term 6")
		c.Deliver(storetest.Message(1, 2, vote))
		c.Run()
		votedBefore := len(before) > 0
		votesAgain := len(granted(c, s, raft.MsgVoteResp)) > len(before)
		if votedBefore && votesAgain {
			c.Fail("store 2 votes once in term 6", "it votes for store 3 and, after the restart, for store 1")
		}
	}
	storetest.EachCrash(create, run, check)
}

// appendOf returns an append from the leader of the given term. after and afterTerm are the index
// and term of the entry before the new ones.
func appendOf(term, after, afterTerm, commit uint64, list ...raft.Entry) raft.Message {
	return raft.Message{Type: raft.MsgApp, Term: term, Index: after, LogTerm: afterTerm, Commit: commit, Entries: list}
}

func TestEntriesAreDurableBeforeTheyAreAcknowledged(t *testing.T) {
	create := func() (*storetest.Cluster, *storetest.Store) {
		c := storetest.New(t, storetest.Options{Rule: promises})
		c.Network = storetest.DropAll
		watchPromises(c)
		return c, c.Store(2)
	}
	run := func(c *storetest.Cluster, s *storetest.Store) {
		list := []raft.Entry{{Index: 6, Term: 6}, storetest.PutEntry(7, 6, "a", "1")}
		c.Deliver(storetest.Message(1, 2, appendOf(6, 5, 5, 5, list...)))
		c.Run()
		c.Deliver(storetest.Message(1, 2, appendOf(6, 7, 6, 6, storetest.PutEntry(8, 6, "b", "2"))))
		c.Run()
	}
	check := func(c *storetest.Cluster, s *storetest.Store) {
		for _, m := range granted(c, s, raft.MsgAppResp) {
			if last := s.LogState().Last; last.Index < m.Raft.Index {
				c.Fail(fmt.Sprintf("store 2's log has the entries up to %d, which it acknowledged",
					m.Raft.Index),
					"the log ends at %s", storetest.FormatPosition(last))
			}
		}
	}
	storetest.EachCrash(create, run, check)
}

// Elections, writes, and a new leader replacing entries that only the old leader has.
func TestClusterKeepsItsPromises(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: promises, Regions: 2})
	watchPromises(c)
	leader := c.Elect(1)
	for _, key := range []string{"a", "b", "c"} {
		leader.MustPut(key, "1")
	}
	c.Tick(1)
	c.Isolate(leader)
	leader.Put("a", "lost")
	leader.Put("b", "lost")
	c.Tick(3)
	next := c.Elect(2)
	next.MustPut("a", "2")
	c.Heal()
	c.Tick(3)
	c.Check(leader.Get("a") == "2", "store 1 applies a=2, too", "a=%s", leader.Get("a"))
}

// Once a follower has acknowledged entries from a new leader, the entries they replace are gone
// from its disk.
func TestFollowerReplacesConflictingEntries(t *testing.T) {
	for _, keep := range storetest.Keeps {
		c := storetest.New(t, storetest.Options{Rule: replaced})
		c.Network = storetest.DropAll
		s := c.Store(2)
		old := []raft.Entry{
			{Index: 6, Term: 6},
			storetest.PutEntry(7, 6, "a", "1"),
			storetest.PutEntry(8, 6, "b", "1"),
			storetest.PutEntry(9, 6, "c", "1"),
		}
		c.Deliver(storetest.Message(1, 2, appendOf(6, 5, 5, 5, old...)))
		c.Run()
		// The leader of term 7 replaces entries 7 to 9 with its empty entry.
		c.Deliver(storetest.Message(3, 2, appendOf(7, 6, 6, 5, raft.Entry{Index: 7, Term: 7})))
		c.Run()
		s.Restart(keep)
		state, list := s.LogOnDisk()
		if state.Last != (raftlog.Position{Index: 7, Term: 7}) || len(list) != 2 {
			c.Fail("store 2's log on disk is [6/6 no-op, 7/7 no-op]", "%s", storetest.FormatEntries(list))
		}
		c.Deliver(storetest.Message(3, 2, appendOf(7, 7, 7, 8, storetest.PutEntry(8, 7, "d", "1"))))
		c.Run()
		c.Citing(explain.NoRule).Check(s.Pairs() == "default: d=1",
			"store 2 applies d=1 but none of the replaced entries",
			"it has %s", s.Pairs())
	}
}

func TestVoteSurvivesRestart(t *testing.T) {
	for _, keep := range storetest.Keeps {
		c := storetest.New(t, storetest.Options{Rule: restarts})
		c.Network = storetest.DropAll
		s := c.Store(2)
		c.Deliver(storetest.Message(3, 2, raft.Message{Type: raft.MsgVote, Term: 9, Index: 5, LogTerm: 5}))
		c.Run()
		c.Check(len(granted(c, s, raft.MsgVoteResp)) == 1, "store 2 sends its vote for store 3 in term 9",
			"it sends no such message; %s", s)
		s.Restart(keep)
		c.Deliver(storetest.Message(1, 2, raft.Message{Type: raft.MsgVote, Term: 9, Index: 5, LogTerm: 5}))
		c.Deliver(storetest.Message(1, 2, raft.Message{Type: raft.MsgVote, Term: 8, Index: 5, LogTerm: 5}))
		c.Run()
		c.Check(len(granted(c, s, raft.MsgVoteResp)) == 1,
			"after a restart, store 2 doesn't vote for store 1 in term 9 or 8",
			"it votes; %s", s)
		c.Deliver(storetest.Message(3, 2, raft.Message{Type: raft.MsgVote, Term: 9, Index: 5, LogTerm: 5}))
		c.Run()
		c.Check(len(granted(c, s, raft.MsgVoteResp)) == 2, "store 2 repeats its vote for store 3",
			"it sends no such message; %s", s)
	}
}

// A restarted store applies the entries up to its commit index without hearing from a leader.
func TestRestartAppliesCommittedEntries(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: restarts})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	leader.MustPut("b", "2")
	c.Tick(2) // heartbeats carry commit index 8: the leader's empty entry 6, plus the two puts
	for _, s := range c.Stores {
		c.Check(s.LogState().Hard.Commit == 8, fmt.Sprintf("store %d's log contains commit index 8", s.ID),
			"%s", storetest.FormatHard(s.LogState().Hard))
	}
	s := c.Store(3)
	s.LoseData()
	c.Isolate(s)
	c.Run()
	c.Check(s.Applied().Index == 8 && s.Pairs() == "default: a=1 b=2",
		"store 3 reapplies the entries up to 8: a=1 b=2",
		"applied up to %d: %s", s.Applied().Index, s.Pairs())
}

func TestSingleStoreRestarts(t *testing.T) {
	for _, keep := range storetest.Keeps {
		c := storetest.New(t, storetest.Options{Rule: restarts, Stores: 1})
		s := c.Elect(1)
		term := s.View().Term
		s.MustPut("a", "1")
		s.Restart(keep)
		c.Elect(1)
		c.Check(s.View().Term > term, fmt.Sprintf("after the restart, store 1 is the leader in a term after %d", term),
			"term %d", s.View().Term)
		s.MustPut("b", "2")
		c.Check(s.Pairs() == "default: a=1 b=2", "store 1 has a=1 b=2", "%s", s.Pairs())
	}
}

// A single Ready contains a snapshot and the entry that follows it. The snapshot replaces the log,
// so it must be written first.
func TestSnapshotIsWrittenBeforeEntries(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: explain.NoRule})
	c.Network = storetest.DropAll
	s := c.Store(2)
	s.ReceiveSnapshot(c.SnapshotHeader(1, 2, logtest.At(20, 6)), storetest.PutBatch("a", "1"))
	c.Logf("in the same turn, store 2 receives entry 21/6")
	c.Deliver(storetest.Message(1, 2, appendOf(6, 20, 6, 21, storetest.PutEntry(21, 6, "b", "2"))))
	const want = "store 2 writes the snapshot at 20/6 to its log first, then entry 21/6"
	s.Turn()
	panicValue := recovered(s.FinishTurn)
	c.Check(panicValue == nil, want, "panic: %v", panicValue)
	c.Run()
	state, list := s.LogOnDisk()
	c.Check(state.Truncated.Index == 20 && len(list) == 1, want,
		"after %s it has %s", storetest.FormatPosition(state.Truncated), storetest.FormatEntries(list))
}

// failsWhenSynced is an engine that rejects synced writes. In a multi-part write, only the last
// part is synced.
type failsWhenSynced struct{ engine.Engine }

func (e failsWhenSynced) Write(b *engine.Batch, d engine.Durability) error {
	if d == engine.Synced {
		return errors.New("power failure before the last part of the write")
	}
	return e.Engine.Write(b, d)
}

// A large log write has several parts, and only the first ones may survive a crash. If the hard
// state were in an early part, its commit index could be beyond the end of the log, and the store
// would be unable to start.
func TestEntriesAreWrittenBeforeHardState(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: restarts})
	c.Network = storetest.DropAll
	s := c.Store(2)
	c.Deliver(storetest.Message(1, 2, appendOf(6, 5, 5, 5, raft.Entry{Index: 6, Term: 6})))
	c.Run()
	largeValue := string(make([]byte, 6<<20))
	entry := storetest.PutEntry(0, 6, "a", largeValue) // the loop below sets the index
	list := []raft.Entry{entry, entry, entry}
	for i := range list {
		list[i].Index = 7 + uint64(i)
	}
	s.MayFail = true
	s.LogEngine.Engine = failsWhenSynced{s.LogEngine.Engine}
	c.Logf("store 2 receives entries 7/6 to 9/6 (6 MiB each) and commit index 9")
	c.Deliver(storetest.Message(1, 2, appendOf(6, 6, 6, 9, list...)))
	c.Run()
	s.Crash(storetest.KeepAll)
	err := s.TryStart()
	c.Check(err == nil, "store 2 starts: entries are written before the hard state that commits them", "error: %v", err)
	last := s.LogState().Last.Index
	c.Check(last >= 6, "store 2 still has entry 6, which it wrote earlier", "its log ends at %d", last)
}
