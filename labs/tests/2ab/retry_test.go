// What the leader sends after a rejection.
//
// leader(c, 3, terms) makes node 1 the leader of three voters. Its log has the given terms,
// followed by its own empty entry. Here the leader is always in term 2. The followers' responses
// are built by hand:
//
//	ack(from, term, lastIndex)
//	reject(from, term, previous index of the append, hint index, hint term)

package stage2ab_test

import (
	"errors"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
)

// An empty log can match only before the first entry, so one rejection is enough.
func TestEmptyFollowerReceivesWholeLog(t *testing.T) {
	c := newCluster(t, convergence)
	n, _ := leader(c, 3, []uint64{1, 1, 1, 1})
	ms := n.Receive(reject(2, 2, 4, 0, 0))
	if got := sentTo(ms, 2); len(got) == 0 || got[0] != 1 {
		c.Broken("an append starting at entry 1: node 2's log is empty", format(ms))
	}
}

// The leader no longer has the entries, so it sends a snapshot. Exercise 2ca covers snapshots.
func TestCompactedEntriesNeedSnapshot(t *testing.T) {
	c := newCluster(t, bounds)
	disk := logOf(votersUpTo(3), 1, 1, 1, 1, 1, 1)
	compactUpTo(t, disk, 4)
	n, _ := elect(c.Start(1, disk, noPreVote), 3)
	c.Logf("node 1 has a snapshot at 4 and entries 5 to 7; node 2 has entries 1 and 2")
	ms := n.Receive(reject(2, 2, 6, 2, 1))
	if len(find(ms, raft.MsgSnap, 2)) != 1 || len(find(ms, raft.MsgApp, 2)) != 0 {
		c.Broken("a snapshot (MsgSnap) for node 2, because entry 3 is compacted", format(ms))
	}

	n.MustPropose("x") // entry 8
	for _, stale := range []raft.Message{reject(2, 2, 6, 2, 1), ack(2, 2, 2)} {
		ms = n.Receive(stale)
		if len(find(ms, raft.MsgSnap, 2)) != 0 || len(find(ms, raft.MsgApp, 2)) != 0 {
			c.Broken("nothing for node 2: the snapshot is in flight, and the message is older", format(ms))
		}
	}
	ms = n.Receive(ack(2, 2, 4))
	if got := sentTo(ms, 2); !slices.Equal(got, []uint64{5, 6, 7, 8}) {
		c.Broken("entries 5 to 8 for node 2, which has installed the snapshot at 4", format(ms))
	}
}

// A Storage error delays an append but doesn't change it.
func TestAppendIsSentAfterStorageError(t *testing.T) {
	c := newCluster(t, storageErrors)
	disk := &failingDisk{}
	n, _ := leader(c, 3, []uint64{1, 1, 1, 1}, disk.use)
	m := reject(2, 2, 4, 2, 1)
	m.To = 1
	disk.fail = true
	c.Logf("node 1 gets  %s, and Storage fails", format([]raft.Message{m}))
	if err := n.Step(m); !errors.Is(err, errDisk) {
		c.Broken("Step returns the Storage error for the term of entry 2", explain.Mismatch(err, errDisk))
	}

	// Now Step succeeds, but Storage fails when Ready reads the entries for the append.
	n.MustStep(m)
	disk.fail = true
	c.Logf("node 1: Ready, and Storage fails")
	if _, err := n.Ready(); !errors.Is(err, errDisk) {
		c.Broken("Ready returns the Storage error for the append", explain.Mismatch(err, errDisk))
	}
	ms := n.Drain()
	if got := sentTo(ms, 2); len(got) == 0 || got[0] > 3 {
		c.Broken("an append with entry 3 for node 2, now that Storage works again", format(ms))
	}
}
