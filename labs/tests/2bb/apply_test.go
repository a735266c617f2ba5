// Applying entries: data and applied position go in one batch, each entry is applied exactly once,
// and each write is rechecked. The applied position is the index and term of the last applied
// entry. A turn is one iteration of a store's loop.
//
// Every log starts after entry 5/5 (index 5, term 5), and the first leader is in term 6. Some tests
// drop all messages and act as store 2's leader by hand:
//
//	deliverAppend(c, s, term, previous index, previous term, commit, entries...)
//	storetest.PutEntry(index, term, key, value)
//
// checkData compares a store's data with the result of its applied entries. checkBatches checks
// that each data engine batch contains an applied position.

package stage2bb_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

func TestDataAndAppliedPositionAreOneBatch(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: once})
	leader := c.Elect(1)
	c.Before = checkBatches(c)
	c.After = func(s *storetest.Store, e store.Effect) {
		if _, ok := e.(store.WriteData); ok {
			checkData(c, s)
		}
	}
	for i := range 8 {
		r := leader.Write(batch(putOp(engine.Default, "a", fmt.Sprint(i)),
			putOp(engine.Write, fmt.Sprint("b", i%3), "1")))
		if i%3 == 2 { // sometimes two writes arrive in one turn
			leader.Write(batch(deleteRangeOp("a", "b"), deleteOp("b1")))
		}
		c.MustSucceed(r)
	}
	c.Tick(2)
	for _, s := range c.Stores {
		c.Check(s.Applied().Index == lastIndex(s),
			fmt.Sprintf("store %d applies its whole log, up to %d", s.ID, lastIndex(s)),
			"applied up to %d", s.Applied().Index)
		checkData(c, s)
	}
}

// Entries that don't change any data also advance the applied position: the first entry of a term
// and a CompactLog.
func TestAppliedPositionAdvancesWithEachEntry(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: once})
	c.Network = storetest.DropAll
	s := c.Store(2)
	compact, err := command.Encode(command.CompactLog{Index: 6, Term: 6})
	c.Must("encoding a CompactLog", err)
	noOp := raft.Entry{Term: 6}
	// The loop sets the indexes. Each append carries one entry and commits it.
	entries := []raft.Entry{noOp, {Term: 6, Data: compact}, noOp, storetest.PutEntry(0, 6, "a", "1"), noOp}
	last := raftlog.Position{Index: 5, Term: 5} // the end of store 2's log
	for _, e := range entries {
		e.Index = last.Index + 1
		deliverAppend(c, s, 6, last.Index, last.Term, e.Index, e)
		last = raftlog.Position{Index: e.Index, Term: e.Term}
		c.Check(s.Applied() == raftlog.Position{Index: e.Index, Term: 6},
			fmt.Sprintf("store 2's applied position is %d/6 after entry %s",
				e.Index, storetest.FormatEntry(&e)),
			"%s", storetest.FormatPosition(s.Applied()))
	}
	c.Check(s.Pairs() == "default: a=1", "store 2 has a=1", "%s", s.Pairs())
}

// The leader (store 1) or a follower (store 2) crashes before one of its effects while a client is
// sending three writes. After restarting, the store must resume right after its applied position.
// Each write deletes all keys and puts one, so the data shows which write was applied last.
func TestCrashesNeitherLoseNorRepeatEntries(t *testing.T) {
	for _, id := range []uint64{1, 2} {
		var writes []*storetest.Request
		create := func() (*storetest.Cluster, *storetest.Store) {
			c := storetest.New(t, storetest.Options{Rule: once})
			c.Elect(1)
			return c, c.Store(id)
		}
		run := func(c *storetest.Cluster, s *storetest.Store) {
			writes = nil
			leader := c.Store(1)
			for i := range 3 {
				if !leader.Running() {
					break
				}
				b := batch(deleteRangeOp("", ""), putOp(engine.Default, fmt.Sprint("k", i), fmt.Sprint(i)))
				writes = append(writes, leader.Write(b))
				c.Run()
			}
			c.Tick(1)
		}
		check := func(c *storetest.Cluster, s *storetest.Store) {
			checkData(c, s)
			leader := c.WaitForLeader()
			c.Tick(3)
			want := storetest.NoValue
			for i, r := range writes {
				if r.OK() {
					want = fmt.Sprintf("default: k%d=%d", i, i)
				}
			}
			for _, o := range c.Stores {
				checkData(c, o)
				if o.Pairs() != leader.Pairs() {
					c.Fail(fmt.Sprintf("store %d has the leader's pairs: %s", o.ID, leader.Pairs()),
						"%s", o.Pairs())
				}
			}
			// Each write leaves one pair, and as strings, later pairs sort after earlier ones.
			c.Check(want == storetest.NoValue || leader.Pairs() >= want,
				"the leader has the last acknowledged write or a later one: "+want,
				"%s", leader.Pairs())
		}
		storetest.EachCrash(create, run, check)
	}
}

// A crash loses all unsynced data engine writes but leaves the raft log intact. The store reapplies
// the lost entries.
func TestLostDataIsAppliedAgain(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: once})
	leader := c.Elect(1)
	for i := range 10 {
		leader.Write(batch(putOp(engine.Default, "a", fmt.Sprint(i)), deleteOp(fmt.Sprint("b", i-1)),
			putOp(engine.Default, fmt.Sprint("b", i), "1")))
	}
	c.Tick(2)
	want := leader.Pairs()
	c.Store(2).LoseData()
	checkData(c, c.Store(2))
	c.Tick(2)
	c.Check(c.Store(2).Pairs() == want, "store 2 has the same pairs as before: "+want, "%s", c.Store(2).Pairs())
	leader.LoseData()
	c.WaitForLeader()
	c.Tick(2)
	c.Check(leader.Pairs() == want, "store 1 has the same pairs as before: "+want, "%s", leader.Pairs())
	checkData(c, leader)
}

// One turn applies three 6 MiB entries, more than fits in one engine batch. Each batch has its own
// applied position, so a crash between two batches neither loses nor repeats an entry. Each large
// entry deletes all keys in the default CF and puts one, so the data shows which was applied last.
func TestLargeEntriesNeedSeveralBatches(t *testing.T) {
	large := func(index uint64, key string) raft.Entry {
		b := new(engine.Batch)
		b.DeleteRange(engine.Default, nil, nil)
		b.Put(engine.Default, []byte(key), []byte(key))
		b.Put(engine.Lock, []byte("l"), make([]byte, 6<<20))
		return storetest.WriteEntry(index, 6, firstEpoch, b)
	}
	for crash := range 4 {
		c := storetest.New(t, storetest.Options{
			Rule:   once,
			Config: func(cfg *store.Config) { cfg.Raft.MaxApplyBytes = 64 << 20 },
		})
		c.Network = storetest.DropAll
		s := c.Store(2)
		deliverAppend(c, s, 6, 5, 5, 5, raft.Entry{Index: 6, Term: 6}, large(7, "a"), large(8, "b"), large(9, "c"),
			storetest.PutEntry(10, 6, "d", "d"))

		// crash is the number of batches store 2 writes before it crashes.
		batches := 0
		check := checkBatches(c)
		c.Before = func(o *storetest.Store, e store.Effect) {
			check(o, e)
			if _, ok := e.(store.WriteData); !ok {
				return
			}
			if batches == crash {
				o.Crash(storetest.KeepAll)
			}
			batches++
		}
		deliverAppend(c, s, 6, 10, 6, 10) // commits all entries
		c.Before = nil

		if !s.Running() {
			s.Start()
			applied := s.Applied().Index
			keyAtIndex := map[uint64]string{5: "", 6: "", 7: "a", 8: "b", 9: "c", 10: "c"}
			want := keyAtIndex[applied]
			var keys []string
			for _, key := range []string{"a", "b", "c"} {
				if s.Get(key) != storetest.NoValue {
					keys = append(keys, key)
				}
			}
			got := strings.Join(keys, ", ")
			c.Check(got == want,
				fmt.Sprintf("of keys a, b and c, store 2 has {%s} at applied index %d", want, applied),
				"it has {%s}", got)
			deliverAppend(c, s, 6, 10, 6, 10)
		} else if batches < 2 {
			c.Fail("store 2 writes the entries in several batches", "%d", batches)
		}
		rightData := s.Get("c") == "c" && s.Get("d") == "d" && s.Get("b") == storetest.NoValue
		c.Check(s.Applied().Index == 10 && rightData,
			"store 2 applies the entries up to 10: c=c d=d, and a and b are deleted",
			"applied up to %d: b=%s c=%s d=%s", s.Applied().Index, s.Get("b"), s.Get("c"), s.Get("d"))
	}
}

// The regions in a turn share its batches. Each region has its own applied position.
func TestRegionsShareABatch(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: once, Regions: 3})
	leader := c.Elect(1)
	c.Before = checkBatches(c)
	for i := range 5 {
		var all []*storetest.Request
		for _, key := range []string{"a", "b", "c"} {
			all = append(all, leader.Put(key, fmt.Sprint(i)), leader.Put(key+"x", fmt.Sprint(i)))
		}
		c.MustSucceed(all...)
	}
	c.Tick(2)
	for _, s := range c.Stores {
		for id := uint64(1); id <= 3; id++ {
			applied := s.Applied(id).Index
			last := s.LogState(id).Last.Index
			c.Check(applied == last,
				fmt.Sprintf("store %d applies region %d's whole log, up to %d", s.ID, id, last),
				"applied up to %d", applied)
		}
		s.LoseData()
	}
	c.WaitForLeader()
	c.Tick(2)
	for _, s := range c.Stores {
		const want = "default: a=4 ax=4 b=4 bx=4 c=4 cx=4"
		c.Check(s.Pairs() == want, fmt.Sprintf("store %d has %s", s.ID, want), "%s", s.Pairs())
	}
}

// A region may change between the time a write is proposed and the time it is applied, so each
// replica rechecks the write. Region 1 holds the keys before "b" and has epoch 1/1
// (ConfVer/Version). Each table row becomes a write that puts "a" and performs one other operation.
// If the write doesn't fit the region, neither operation may take effect.
func TestEpochIsCheckedAgainWhenApplied(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: again, Regions: 2})
	c.Network = storetest.DropAll
	s := c.Store(2)
	// The next append commits entry 7.
	deliverAppend(c, s, 6, 5, 5, 6, raft.Entry{Index: 6, Term: 6}, storetest.PutEntry(7, 6, "a", "before"))
	index := uint64(7)
	for _, tt := range []struct {
		name  string
		epoch region.Epoch
		op    engine.Op
		fits  bool // the write takes effect
	}{
		{"a write proposed at an earlier Version",
			region.Epoch{ConfVer: 1}, putOp(engine.Default, "a", "x"), false},
		{"a write proposed at a later Version",
			region.Epoch{ConfVer: 1, Version: 2}, putOp(engine.Default, "a", "x"), false},
		{"a write to a key outside the region", firstEpoch, putOp(engine.Default, "b", "x"), false},
		{"a range delete that ends outside the region", firstEpoch, deleteRangeOp("a", ""), false},
		{"a write to the meta column family", firstEpoch, putOp(engine.Meta, "a", "x"), false},
		{"a write proposed at a different ConfVer",
			region.Epoch{ConfVer: 7, Version: 1}, putOp(engine.Default, "a", "y"), true},
	} {
		index++
		c.Logf("the next entry is %s", tt.name)
		b := batch(putOp(engine.Default, "a", tt.name), tt.op)
		e := storetest.WriteEntry(index, 6, tt.epoch, b)
		deliverAppend(c, s, 6, index-1, 6, index, e)
		c.Check(s.Running() && s.Applied().Index == index,
			fmt.Sprintf("store 2's applied position is %d/6, even if the entry changes nothing", index),
			"%s", storetest.FormatPosition(s.Applied()))
		want := "before"
		why := "the entry changes nothing, not even key a"
		if tt.fits {
			want = "y"
			c.Rule = explain.NoRule
			why = "the entry is applied, because ConfVer doesn't affect which keys are in the region"
		}
		c.Check(s.Get("a") == want && s.Get("b") == storetest.NoValue, why+": a="+want,
			"a=%s b=%s", s.Get("a"), s.Get("b"))
	}
}

// A correct leader never proposes an entry that can't be decoded. The store stops with an error and
// doesn't apply any later entries.
func TestCorruptEntryStopsStore(t *testing.T) {
	whole := storetest.PutEntry(7, 6, "a", "1")
	for _, tt := range []struct {
		name   string
		damage func(e *raft.Entry)
	}{
		{"with a flipped bit", func(e *raft.Entry) { e.Data[len(e.Data)/2] ^= 1 }},
		{"with its last byte missing", func(e *raft.Entry) { e.Data = e.Data[:len(e.Data)-1] }},
		{"with 1-byte data", func(e *raft.Entry) { e.Data = []byte{1} }},
	} {
		c := storetest.New(t, storetest.Options{Rule: corrupt})
		c.Network = storetest.DropAll
		s := c.Store(2)
		bad := whole
		bad.Data = append([]byte{}, whole.Data...)
		tt.damage(&bad)
		c.Logf("store 2's log contains entry 7/6 %s", tt.name)
		var b raftlog.Batch
		b.Append(1, []raft.Entry{{Index: 6, Term: 6}, bad, storetest.PutEntry(8, 6, "b", "2")})
		b.SetHard(1, raft.HardState{Term: 6, Commit: 8})
		c.Must("writing the log", s.Log.Write(&b, engine.Synced))
		s.MayFail = true
		s.Restart(storetest.LoseUnsynced)
		c.Run()
		c.Check(s.Stopped, "store 2 stops with replica.ErrCorrupt",
			"it is still running and has applied up to %s", storetest.FormatPosition(s.Applied()))
		c.Check(errors.Is(s.Err, replica.ErrCorrupt), "store 2 stops with replica.ErrCorrupt",
			"it stops with a different error: %v", s.Err)
		c.Check(s.Get("b") == storetest.NoValue, "store 2 doesn't apply any entry after 7/6",
			"it applies 8/6: b=%s", s.Get("b"))
	}
}

// rules maps the simulator's invariants to this stage's rules.
var rules = map[string]string{
	"one-answer":           waits.Headline(),
	"acknowledged-applied": acknowledged.Headline(),
	"refused-applied":      lost.Headline(),
	"applied-once":         once.Headline(),
	"apply-order":          once.Headline(),
	"replicas-equal":       together.Headline(),
	"atomic-batch":         once.Headline(),
	"stop":                 "A store stopped with an error: it can't apply an entry (INV-2bb.11) or perform a write.",
	"fresh":                together.Headline(),
	"swap-atomic":          together.Headline(),
	"linearizable":         together.Headline(),
	"state-machine-safety": together.Headline(),
}

func TestWritersUnderFaults(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     15,
		Rules:     rules,
		Options:   sim.Options{Ticks: 250},
		MustCover: []string{"crash", "unknown outcome"},
	})
}

func TestWritersWhileLeadersFail(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     12,
		Rules:     rules,
		Options:   sim.Options{Ticks: 250, Bias: sim.BiasLeaderFaults},
		MustCover: []string{"leader isolated", "unknown outcome"},
	})
}

func TestWritersDuringSnapshots(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     8,
		Rules:     rules,
		Options:   sim.Options{Ticks: 250, Bias: sim.BiasSnapshots},
		MustCover: []string{"snapshot installed"},
	})
}

func TestTurnWithoutEntriesWritesNoData(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: once})
	c.Elect(1)
	c.Tick(3)
	c.After = func(s *storetest.Store, e store.Effect) {
		c.Check(!simstore.Is[store.WriteData](e), "no write to the data engine, because there is no entry to apply",
			"store %d writes a batch", s.ID)
	}
	c.Tick(3)
}

// repeatingLog is a corrupt log: it returns entry 6 in place of entry 7.
type repeatingLog struct{ raftlog.Log }

func (l repeatingLog) Entries(regionID, lo, hi, maxBytes uint64) ([]raft.Entry, error) {
	list, err := l.Log.Entries(regionID, lo, hi, maxBytes)
	list = slices.Clone(list)
	if i := slices.IndexFunc(list, func(e raft.Entry) bool { return e.Index == 7 }); i >= 0 {
		list[i] = raft.Entry{Index: 6, Term: 6}
	}
	return list, err
}

func TestEntryOutOfOrderStopsStore(t *testing.T) {
	c := storetest.New(t, storetest.Options{
		Rule:   corrupt,
		Config: func(cfg *store.Config) { cfg.Log = repeatingLog{cfg.Log} },
	})
	c.Network = storetest.DropAll
	s := c.Store(2)
	s.MayFail = true
	c.Logf("store 2's log is corrupt: it returns entry 6/6 instead of 7/6")
	deliverAppend(c, s, 6, 5, 5, 8, raft.Entry{Index: 6, Term: 6}, storetest.PutEntry(7, 6, "a", "1"),
		storetest.PutEntry(8, 6, "b", "2"))
	c.Check(errors.Is(s.Err, replica.ErrCorrupt),
		"store 2 stops with replica.ErrCorrupt: an entry does not follow the applied position",
		"%s; it has applied up to %s", explain.Error(s.Err), storetest.FormatPosition(s.Applied()))
}
