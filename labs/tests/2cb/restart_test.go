// Crashes: a store restarts with its truncated log and doesn't lose any acknowledged writes.
//
// newCluster compacts logs with more than manyEntries (10) entries. writePairs(c, s, 3, 20) writes
// 20 numbered pairs, starting at number 3. checkPairs(c, s, n) checks the first n pairs. Every log
// starts after entry 5/5 (index 5, term 5).

package stage2cb_test

import (
	"fmt"
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim"
	"tinykv/kv/sim/simstore"
	"tinykv/labs/tests/logtest"
	"tinykv/raft"
)

// keeps lists which unsynced writes can survive a crash: none, all, or some.
var keeps = []storetest.Keep{storetest.LoseUnsynced, storetest.KeepAll, storetest.KeepSome}

func TestTruncatedLogSurvivesRestart(t *testing.T) {
	for _, keep := range keeps {
		c, leader := newCluster(t, restarts)
		writePairs(c, leader, 0, 40)
		c.Tick(5)
		writePairs(c, leader, 40, 1) // this write syncs the log, which makes the truncation durable
		var truncated []raftlog.Position
		for _, s := range c.Stores {
			checkTruncated(c, s, "it had more than 40 entries")
			truncated = append(truncated, s.LogState().Truncated)
			s.Crash(keep)
		}
		for i, s := range c.Stores {
			s.Start()
			c.Check(s.LogState().Truncated == truncated[i],
				fmt.Sprintf("after the restart, store %d's log has the entries after %s",
					s.ID, storetest.FormatPosition(truncated[i])),
				"%s", logRange(s))
		}
		leader = c.WaitForLeader()
		c.Tick(2)
		for i, s := range c.Stores {
			c.Check(s.View().Truncated == truncated[i],
				fmt.Sprintf("store %d's view has Truncated %s", s.ID, storetest.FormatPosition(truncated[i])),
				"%s", storetest.FormatPosition(s.View().Truncated))
			checkPairs(c, s, 41)
		}
		writePairs(c, leader, 41, 40)
		c.Tick(5)
		for _, s := range c.Stores {
			checkShort(c, s)
			checkPairs(c, s, 81)
		}
	}
}

// A restarted store counts the bytes of the entries it finds in its log. With limitBytes, a log is
// too long above 8 KiB.
func TestRestartKnowsSizeOfLog(t *testing.T) {
	c, leader := newCluster(t, length, limitBytes)
	writeLarge(c, leader, 7, 1<<10)
	for _, s := range c.Stores {
		s.Restart(storetest.KeepAll)
	}
	leader = c.WaitForLeader()
	writeLarge(c, leader, 3, 1<<10)
	c.Tick(3)
	for _, s := range c.Stores {
		checkTruncated(c, s, "it had 10 KiB, including 7 KiB from before the restart")
	}
}

// The data reverts to its last sync. The log must still have every entry after that point.
func TestLogRestoresLostData(t *testing.T) {
	for n := 5; n < 60; n += 7 { // vary the distance between the last compaction and the crash
		c, leader := newCluster(t, durable)
		for i := range n {
			writePairs(c, leader, i, 1)
			c.Tick(1)
		}
		for _, s := range c.Stores {
			s.LoseData()
		}
		c.WaitForLeader()
		c.Tick(2)
		for _, s := range c.Stores {
			checkPairs(c, s, n)
		}
	}
}

// The first append after a follower's restart follows its last truncated entry.
func TestAppendAfterTruncatedEntry(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: restarts, Config: shortLogs()})
	c.Network = storetest.DropAll
	s := c.Store(2)
	list := []raft.Entry{
		{Index: 6, Term: 6},
		storetest.PutEntry(7, 6, "k000", "0"),
		storetest.PutEntry(8, 6, "k001", "1"),
		{Index: 9, Term: 7},
		storetest.PutEntry(10, 7, "k002", "2"),
	}
	receiveAppend(c, s, 7, logtest.Start, 10, list...)
	c.Logf("store 2's log is truncated up to 10/7, its last entry")
	var b raftlog.Batch
	b.Compact(1, logtest.At(10, 7))
	c.Must("compacting the log", s.Log.Write(&b, engine.Synced))
	c.Must("syncing the data", s.Data.Write(new(engine.Batch), engine.Synced))
	s.Restart(storetest.KeepAll)
	receiveAppend(c, s, 7, logtest.At(10, 7), 11, storetest.PutEntry(11, 7, "k003", "3"))
	sent := c.SentBy(s, raft.MsgAppResp)
	acknowledged := false
	if len(sent) > 0 {
		last := sent[len(sent)-1].Raft
		acknowledged = !last.Reject && last.Index == 11
	}
	c.Check(acknowledged,
		"store 2 acknowledges the append after 10/7, because it still knows the term of that entry",
		"%v", sent)
	checkPairs(c, s, 4)
}

// The leader (store 1) or a follower (store 2) crashes during a compaction: before its first
// effect, then (in a new cluster) before its second, and so on.
func TestCrashesDuringCompaction(t *testing.T) {
	for _, id := range []uint64{1, 2} {
		for _, keep := range keeps {
			n := 0
			for crashAt(t, id, keep, n) {
				n++
			}
		}
	}
}

// crashAt makes the logs too long, lets the store with the given id carry out n effects, and
// crashes it before the next one. It then restarts the store and checks that no acknowledged write
// was lost. It returns false if the store has no more effects and so doesn't crash.
func crashAt(t *testing.T, id uint64, keep storetest.Keep, n int) bool {
	t.Helper()
	c, leader := newCluster(t, restarts)
	writePairs(c, leader, 0, manyEntries+4)
	s := c.Store(id)
	previousHook := c.Before // the hook set by checkTruncations
	effects := 0             // counts the effects of s
	c.Before = func(actor *storetest.Store, e store.Effect) {
		previousHook(actor, e)
		if actor != s {
			return
		}
		effects++
		if effects == n+1 {
			c.Logf("before %s:", simstore.Name(e))
			s.Crash(keep)
		}
	}

	// The tick starts the compaction. Two more writes follow, unless the crash prevents them.
	c.Tick(1)
	acked := manyEntries + 4 // the number of acknowledged pairs
	for range 2 {
		if !leader.Running() {
			break
		}
		r := leader.Put(fmt.Sprintf("k%03d", acked), fmt.Sprint(acked))
		c.Run()
		if !r.OK() {
			break
		}
		acked++
	}
	c.Tick(1)
	if s.Running() {
		checkTruncated(c, s, "it had more than 10 entries")
		return false
	}

	s.Start()
	leader = c.WaitForLeader()
	c.Tick(3)
	for _, o := range c.Stores {
		checkPairs(c, o, acked)
	}
	writePairs(c, leader, acked+1, manyEntries) // skip the pair whose write may be undecided
	c.Tick(5)
	for _, o := range c.Stores {
		c.Check(o.Pairs() == leader.Pairs(), fmt.Sprintf("store %d has the leader's data: %s", o.ID, leader.Pairs()),
			"%s", o.Pairs())
	}
	checkShort(c, leader)
	return true
}

// rules maps the simulator's invariants to the rules of this stage.
var rules = map[string]string{
	"log-kept":             durable.Headline(),
	"durable":              restarts.Headline(),
	"restart":              restarts.Headline(),
	"bounded":              length.Headline(),
	"linearizable":         together.Headline(),
	"acknowledged-applied": together.Headline(),
	"disk":                 logStart.Headline(),
}

// tinyLimits makes every store compact its logs constantly.
var tinyLimits = replica.Limits{CompactEntries: 5, MaxLagEntries: 25}

func TestCompactingStoresSurviveCrashes(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     20,
		Rules:     rules,
		Options:   sim.Options{Ticks: 250, Limits: tinyLimits},
		MustCover: []string{"log compacted", "crash before WriteLog"},
	})
}

func TestCompactingStoresSurviveSlowDisks(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     20,
		Rules:     rules,
		MustCover: []string{"log compacted"},
		Options:   sim.Options{Ticks: 250, Limits: tinyLimits, Bias: sim.BiasSlowDisks},
	})
}

func TestLaggingStoresCatchUp(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     15,
		Rules:     rules,
		Options:   sim.Options{Ticks: 250, Bias: sim.BiasSnapshots},
		MustCover: []string{"log compacted", "snapshot installed"},
	})
}
