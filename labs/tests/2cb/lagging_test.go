// Lagging followers: when compaction waits for them, and when they receive a snapshot.
//
// newCluster compacts logs with more than manyEntries (10) entries and waits for a follower that is
// missing at most lagEntries (40). writePairs(c, s, 3, 20) writes 20 numbered pairs, starting at
// number 3. In these tests, each call starts where the previous one stopped. writeLarge(c, s, n,
// size) writes n values of the given size. c.Isolate() with no arguments ends the isolation.

package stage2cb_test

import (
	"fmt"
	"testing"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/simstore"
	"tinykv/labs/tests/logtest"
	"tinykv/raft"
)

// rejoin reconnects s, lets it catch up, and checks that it then has the given number of pairs. It
// returns how many snapshots the leader sent in the meantime.
func rejoin(c *storetest.Cluster, leader, s *storetest.Store, pairs int) uint64 {
	c.T.Helper()
	before := snapshotsSent(leader)
	c.Heal()
	c.Tick(30)
	checkPairs(c, s, pairs)
	return snapshotsSent(leader) - before
}

func TestCompactionWaitsForFollower(t *testing.T) {
	c, leader := newCluster(t, neededEntries)
	late := c.Store(3)
	writePairs(c, leader, 0, 3)
	c.Isolate(late)
	lateLast := late.LogState().Last.Index
	writePairs(c, leader, 3, lagEntries-6) // store 3 lags, but within the limit
	c.Tick(20)
	for _, s := range []*storetest.Store{leader, c.Store(2)} {
		c.Check(s.LogState().Truncated.Index <= lateLast,
			fmt.Sprintf("store %d keeps the entries after %d, because store 3 is missing them and lags by less than 40",
				s.ID, lateLast),
			"%s", logRange(s))
	}
	snapshots := rejoin(c, leader, late, lagEntries-3)
	c.Check(snapshots == 0, "store 3 catches up from the log, without a snapshot",
		"%d snapshots", snapshots)
	c.Tick(3)
	for _, s := range c.Stores {
		checkShort(c, s)
	}
}

func TestLogIsCompactedUpToSlowestFollower(t *testing.T) {
	c, leader := newCluster(t, neededEntries)
	late := c.Store(3)
	writePairs(c, leader, 0, 30)
	c.Isolate(late)
	lateLast := late.LogState().Last.Index
	writePairs(c, leader, 30, 3)
	c.Tick(3)
	for _, s := range []*storetest.Store{leader, c.Store(2)} {
		checkTruncated(c, s, "all stores have the first 30 entries")
		c.Check(s.LogState().Truncated.Index <= lateLast,
			fmt.Sprintf("store %d keeps the entries after %d, which store 3 is missing", s.ID, lateLast),
			"%s", logRange(s))
	}
	snapshots := rejoin(c, leader, late, 33)
	c.Check(snapshots == 0, "store 3 catches up from the log, without a snapshot",
		"%d snapshots", snapshots)
}

// The last entry that all stores have may be from an earlier term than the leader's. Store 2
// becomes leader while store 3 is lagging. Store 3 then catches up, one entry per append, but only
// as far as an entry from the old term. The border variable holds that entry's position.
func TestLogIsCompactedInEarlierTerm(t *testing.T) {
	c, leader := newCluster(t, length, func(cfg *store.Config) { cfg.Raft.MaxMessageBytes = 1 })
	late, next := c.Store(3), c.Store(2)
	writePairs(c, leader, 0, 3)
	c.Isolate(late)
	writePairs(c, leader, 3, 25)
	border := logtest.At(leader.LogState().Last.Index-6, leader.LogState().Last.Term)
	leader.TransferLeader(next)
	c.Run()
	c.Isolate()
	c.Network = func(m *replica.Message) storetest.Delivery {
		isAppendToLate := m.To.StoreID == late.ID && m.Raft.Type == raft.MsgApp
		crossesBorder := isAppendToLate && m.Raft.Index == border.Index
		if crossesBorder && late.LogState().Last == border {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	c.Tick(5)
	c.Check(next.Leads() && late.LogState().Last == border,
		"store 2 is the leader in the next term, and store 3's log ends at "+storetest.FormatPosition(border),
		"%s", c)
	for _, s := range []*storetest.Store{leader, next} {
		checkTruncated(c, s, "all stores have most of its entries")
		c.Check(s.LogState().Truncated.Index <= border.Index && s.LogState().Truncated.Term == border.Term,
			"the log is truncated up to "+storetest.FormatPosition(border)+" or less",
			"it has %s", logRange(s))
	}
	rejoin(c, next, late, 28)
}

func TestLaggingFollowerDoesNotDelayCompaction(t *testing.T) {
	c, leader := newCluster(t, laggingFollower)
	late := c.Store(3)
	writePairs(c, leader, 0, 3)
	c.Isolate(late)
	writePairs(c, leader, 3, lagEntries+20)
	c.Tick(5)
	for _, s := range []*storetest.Store{leader, c.Store(2)} {
		checkShort(c, s)
	}
	writePairs(c, leader, lagEntries+23, 30)
	c.Tick(5)
	checkShort(c, leader)
	snapshots := rejoin(c, leader, late, lagEntries+53)
	c.Check(snapshots == 1, "store 3 catches up with one snapshot and the log",
		"%d snapshots", snapshots)
	for _, s := range c.Stores {
		checkShort(c, s)
	}
}

// A follower is missing only a few entries, but they are large. With limitBytes, a log is too long
// above 8 KiB, and a follower is too far behind above 32 KiB.
func TestLagInBytesDoesNotDelayCompaction(t *testing.T) {
	c, leader := newCluster(t, laggingFollower, limitBytes)
	late := c.Store(3)
	writeLarge(c, leader, 6, 1<<10)
	c.Isolate(late)
	writeLarge(c, leader, 20, 1<<10)
	c.Tick(5)
	checkTruncated(c, leader, "it had 26 KiB, and store 3 has the first 6 KiB")
	c.Check(leader.LogState().Truncated.Index <= late.LogState().Last.Index,
		"store 1 keeps the 20 KiB that store 3 is missing, because MaxLagBytes is 32 KiB",
		"%s", logRange(leader))
	writeLarge(c, leader, 16, 1<<10)
	c.Tick(5)
	c.Check(logBytes(leader) <= 9<<10, "the log has at most 9 KiB, because store 3 is 36 KiB behind, which is too far",
		"%d bytes: %s", logBytes(leader), logRange(leader))
	c.Heal()
	c.Tick(30)
	c.Check(snapshotsSent(leader) == 1, "store 3 receives one snapshot", "%d snapshots", snapshotsSent(leader))
	c.Check(late.Pairs() == leader.Pairs(), "store 3 has the leader's data", "%s", late)
}

// The lag in bytes counts only the entries the follower is missing, not the whole log.
func TestLagCountsMissingBytes(t *testing.T) {
	c, leader := newCluster(t, neededEntries, func(cfg *store.Config) {
		cfg.Limits = replica.Limits{CompactBytes: 8 << 10, MaxLagBytes: 9 << 10}
	})
	late := c.Store(3)
	writeLarge(c, leader, 7, 1<<10)
	c.Isolate(late)
	writeLarge(c, leader, 5, 1<<10)
	c.Tick(10)
	c.Check(leader.LogState().Truncated.Index <= late.LogState().Last.Index,
		fmt.Sprintf("store 1 keeps the entries after %d, which store 3 is missing (5 of 12 KiB)",
			late.LogState().Last.Index),
		"%s", logRange(leader))
	c.Heal()
	c.Tick(20)
	c.Check(snapshotsSent(leader) == 0, "store 3 catches up from the log, without a snapshot",
		"%d snapshots", snapshotsSent(leader))
	c.Check(late.Pairs() == leader.Pairs(), "store 3 has the leader's data", "%s", late)
}

// As soon as a follower has installed a snapshot, it needs the entries that follow. So while the
// snapshot is in flight, the leader keeps those entries as if the follower already had the
// snapshot.
func TestCompactionWaitsForSnapshot(t *testing.T) {
	for _, newLeader := range []bool{false, true} { // a new leader has never heard from store 3
		c, leader := newCluster(t, neededEntries)
		late := c.Store(3)
		writePairs(c, leader, 0, 3)
		c.Isolate(late)
		if newLeader {
			c.MustSucceed(leader.TransferLeader(c.Store(2)))
			leader = c.Store(2)
			c.Tick(2)
		}
		writePairs(c, leader, 3, lagEntries+30)
		c.Tick(5)
		restore := c.Cite(laggingFollower)
		checkShort(c, leader)
		restore()
		leader.HoldJobs = simstore.Is[store.Stream]
		c.Heal()
		c.Tick(5)
		c.Check(snapshotsSent(leader) == 1, "the leader sends store 3 a snapshot",
			"%d snapshots", snapshotsSent(leader))
		job := runningStream(c, leader)
		at := job.Effect.(store.Stream).Header.Position
		c.Logf("the leader is slowly sending the snapshot at %s", storetest.FormatPosition(at))
		writePairs(c, leader, lagEntries+33, 30)
		c.Tick(10)
		c.Check(leader.LogState().Truncated.Index <= at.Index, "the leader keeps the 30 entries after the snapshot",
			"%s", logRange(leader))
		leader.HoldJobs = nil
		job.Finish()
		c.Run()
		snapshots := rejoin(c, leader, late, lagEntries+63)
		c.Check(snapshots == 0, "store 3 catches up from the log after the first snapshot",
			"%d more snapshots", snapshots)
		checkShort(c, leader)
	}
}

// While a snapshot is in flight, the leader appends more than lagEntries entries after it. It then
// stops keeping them for the follower.
func TestSlowSnapshotDoesNotDelayCompaction(t *testing.T) {
	c, leader := newCluster(t, laggingFollower)
	late := c.Store(3)
	writePairs(c, leader, 0, 3)
	c.Isolate(late)
	writePairs(c, leader, 3, lagEntries+30)
	c.Tick(5)
	leader.HoldJobs = simstore.Is[store.Stream]
	c.Heal()
	c.Tick(5)
	job := runningStream(c, leader)
	c.Logf("store 1 is slowly sending the snapshot at %s",
		storetest.FormatPosition(job.Effect.(store.Stream).Header.Position))
	writePairs(c, leader, lagEntries+33, lagEntries+30)
	c.Tick(10)
	checkShort(c, leader)
	leader.HoldJobs = nil
	job.Finish()
	c.Run()
	rejoin(c, leader, late, 2*lagEntries+63)
	checkShort(c, leader)
}

// runningStream returns the snapshot stream a store is sending. It fails the test if there is none.
func runningStream(c *storetest.Cluster, s *storetest.Store) *storetest.Job {
	c.T.Helper()
	jobs := storetest.Jobs[store.Stream](s)
	c.Check(len(jobs) > 0, fmt.Sprintf("store %d is sending a snapshot", s.ID), "%s", s)
	return jobs[0]
}

// A new leader knows nothing about a follower's log until the follower responds, so its Match is 0.
// The leader must not conclude that the follower is missing the whole log and is too far behind.
func TestNewLeaderWaitsForSilentFollower(t *testing.T) {
	c, leader := newCluster(t, neededEntries)
	late, next := c.Store(3), c.Store(2)
	writePairs(c, leader, 0, 70)
	c.Tick(5)
	c.Isolate(late)
	lateLast := late.LogState().Last.Index
	writePairs(c, leader, 70, 20)
	leader.TransferLeader(next)
	c.Run()
	c.Tick(10)
	c.Check(next.Leads(), "store 2 leads", "%s", next)
	for _, s := range []*storetest.Store{leader, next} {
		c.Check(s.LogState().Truncated.Index <= lateLast,
			fmt.Sprintf("store %d keeps the entries after %d, because store 3 is missing them and lags by less than 40",
				s.ID, lateLast),
			"%s", logRange(s))
	}
	snapshots := rejoin(c, next, late, 90)
	c.Check(snapshots == 0, "store 3 catches up from the log, without a snapshot",
		"%d snapshots", snapshots)
	c.Tick(3)
	checkShort(c, next)
}

// A new leader doesn't wait forever for a follower that has never responded to it.
func TestSilentFollowerDoesNotDelayCompaction(t *testing.T) {
	c, leader := newCluster(t, laggingFollower)
	late, next := c.Store(3), c.Store(2)
	writePairs(c, leader, 0, 10)
	c.Isolate(late)
	leader.TransferLeader(next)
	c.Run()
	c.Tick(2)
	c.Check(next.Leads(), "store 2 leads", "%s", next)
	pairs := 10
	for _, n := range []int{lagEntries + 10, 20, 20, lagEntries + 10} {
		writePairs(c, next, pairs, n)
		pairs += n
		c.Tick(5)
		checkShort(c, next)
	}
	rejoin(c, next, late, pairs)
}

// Compaction waits for learners as it does for voters.
func TestCompactionWaitsForLearner(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: neededEntries, Extra: 1, Config: shortLogs()})
	checkTruncations(c)
	leader, late := c.Elect(1), c.Store(4)
	writePairs(c, leader, 0, 3)
	r := leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, late.ID))
	c.Tick(20)
	c.MustSucceed(r)
	checkPairs(c, late, 3)
	sent := snapshotsSent(leader)
	c.Isolate(late)
	lateLast := late.LogState().Last.Index
	writePairs(c, leader, 3, 25)
	c.Tick(10)
	c.Check(leader.LogState().Truncated.Index <= lateLast,
		fmt.Sprintf("store 1 keeps the entries after %d, which the learner on store 4 is missing", lateLast),
		"%s", logRange(leader))
	rejoin(c, leader, late, 28)
	c.Check(snapshotsSent(leader) == sent, "the learner catches up from the log, without a snapshot",
		"%d snapshots", snapshotsSent(leader)-sent)
}
