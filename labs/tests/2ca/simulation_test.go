// MemoryStorage: creating snapshots, compacting the log, and applying received snapshots. Also
// tests of whole clusters under faults.
//
// logOf(conf, terms...) is a disk whose log has entries of these terms, from index 1 on.
// entries(index, terms...) returns the entries that follow that index. 3/2 is the entry with
// index 3 and term 2.

package stage2ca_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// holds checks that a disk has exactly the entries from first to last. For an empty log, last is
// first-1.
func holds(c *cluster, disk *raft.MemoryStorage, first, last uint64) {
	c.T.Helper()
	gotFirst, _ := disk.FirstIndex()
	gotLast, _ := disk.LastIndex()
	if gotFirst != first || gotLast != last {
		c.Brokenf(fmt.Sprintf("entries %d to %d", first, last), "first %d, last %d", gotFirst, gotLast)
	}
	if first <= last {
		list, err := disk.Entries(first, last+1, math.MaxUint64)
		complete := uint64(len(list)) == last+1-first && list[0].Index == first
		if err != nil || !complete {
			c.Brokenf(fmt.Sprintf("entries %d to %d can be read", first, last),
				"%s, error %v", formatEntries(list), err)
		}
	}
	if first > 1 {
		const maxBytes = 1
		if _, err := disk.Entries(first-1, first, maxBytes); !errors.Is(err, raft.ErrCompacted) {
			c.Brokenf(fmt.Sprintf("Entries(%d): ErrCompacted", first-1), "%v", err)
		}
	}
}

// term checks that the entry at the given index on a disk has the wanted term.
func term(c *cluster, disk *raft.MemoryStorage, index, want uint64) {
	c.T.Helper()
	if got, err := disk.Term(index); err != nil || got != want {
		c.Brokenf(fmt.Sprintf("Term(%d) is %d", index, want), "%d, error %v", got, err)
	}
}

func TestCompactKeepsEntriesAfterIndex(t *testing.T) {
	c := newCluster(t, compacts)
	disk := logOf(voters(1, 2, 3), 1, 1, 2, 2, 3)
	c.Logf("a log with the terms 1 1 2 2 3; CreateSnapshot(3)")
	if err := disk.CreateSnapshot(3, voters(1, 2, 3), []byte("state")); err != nil {
		c.Brokenf("CreateSnapshot returns no error", "%v", err)
	}
	s, err := disk.Snapshot()
	rightPosition := s.Metadata.Index == 3 && s.Metadata.Term == 2
	if err != nil || !rightPosition || string(s.Data) != "state" {
		c.Brokenf("Snapshot returns the snapshot at 3/2",
			"at %d/%d with %q, error %v", s.Metadata.Index, s.Metadata.Term, s.Data, err)
	}
	holds(c, disk, 1, 5)

	c.Logf("Compact(2)")
	if err := disk.Compact(2); err != nil {
		c.Brokenf("Compact returns no error", "%v", err)
	}
	holds(c, disk, 3, 5)
	term(c, disk, 2, 1)
	term(c, disk, 3, 2)
	if _, err := disk.Term(1); !errors.Is(err, raft.ErrCompacted) {
		c.Brokenf("Term(1): ErrCompacted", "%v", err)
	}

	c.Logf("Compact(3)")
	if err := disk.Compact(3); err != nil {
		c.Brokenf("Compact returns no error", "%v", err)
	}
	holds(c, disk, 4, 5)
	term(c, disk, 3, 2)
	term(c, disk, 5, 3)

	c.Logf("Append(6/3)")
	if err := disk.Append(entries(5, 3)); err != nil {
		c.Brokenf("Append returns no error", "%v", err)
	}
	holds(c, disk, 4, 6)
}

func TestInvalidCompactionIsRejected(t *testing.T) {
	c := newCluster(t, compacts)
	disk := logOf(voters(1, 2, 3), 1, 1, 2, 2, 3)
	if err := errors.Join(disk.CreateSnapshot(3, voters(1, 2, 3), nil), disk.Compact(2)); err != nil {
		c.Brokenf("CreateSnapshot and Compact return no error", "%v", err)
	}
	c.Logf("a log with the terms 1 1 2 2 3, a snapshot at 3, compacted up to 2")

	// The function refused checks that a call has returned an error of the given kind, and has
	// changed nothing. The argument what describes the call.
	refused := func(what string, err, kind error) {
		t.Helper()
		otherError := kind != nil && !errors.Is(err, kind) // a nil kind allows any error
		if err == nil || otherError {
			c.Logf("%s", what)
			c.Brokenf(fmt.Sprintf("an error (%v)", kind), "%v", err)
		}
		holds(c, disk, 3, 5)
		if s, _ := disk.Snapshot(); s.Metadata.Index != 3 {
			c.Logf("%s", what)
			c.Brokenf("the unchanged snapshot at 3", "a snapshot at %d", s.Metadata.Index)
		}
	}
	refused("Compact(4), beyond the snapshot", disk.Compact(4), nil)
	refused("Compact(99), beyond the log", disk.Compact(99), nil)
	refused("Compact(2) again", disk.Compact(2), raft.ErrCompacted)
	refused("Compact(1), which is compacted", disk.Compact(1), raft.ErrCompacted)
	refused("CreateSnapshot(9), beyond the log", disk.CreateSnapshot(9, voters(1), nil), raft.ErrUnavailable)
	refused("CreateSnapshot(3) again", disk.CreateSnapshot(3, voters(1), nil), nil)
	refused("CreateSnapshot(2), which is older", disk.CreateSnapshot(2, voters(1), nil), nil)
	refused("CreateSnapshot(1), which is compacted", disk.CreateSnapshot(1, voters(1), nil), raft.ErrCompacted)
	refused("ApplySnapshot at 3, the index of the current one", disk.ApplySnapshot(*snapshotAt(3, 9, voters(1))), nil)
	refused("ApplySnapshot at 2, which is older", disk.ApplySnapshot(*snapshotAt(2, 9, voters(1))), nil)
}

// Entries that were read before a compaction don't change, and neither does a clone of the disk.
func TestCompactionKeepsReturnedEntries(t *testing.T) {
	c := newCluster(t, own)
	disk := logOf(voters(1, 2, 3), 1, 1, 2, 2, 3)
	read, err := disk.Entries(1, 6, math.MaxUint64)
	if err != nil {
		t.Fatal(err)
	}
	before := formatEntries(read)
	clone := disk.Clone()
	c.Logf("Entries(1, 6), then CreateSnapshot(4), Compact(4), and another tail")
	err = errors.Join(
		disk.CreateSnapshot(4, voters(1, 2, 3), nil),
		disk.Compact(4),
		disk.Append(entries(4, 7, 7, 7)),
	)
	if err != nil {
		c.Brokenf("no error", "%v", err)
	}
	if got := formatEntries(read); got != before {
		c.Broken("unchanged entries: "+before, got)
	}
	holds(c, clone, 1, 5)
	term(c, clone, 5, 3)
	c.Rule = compacts
	holds(c, disk, 5, 7)
}

func TestApplySnapshotReplacesLog(t *testing.T) {
	c := newCluster(t, replaces)
	for _, at := range []uint64{3, 9} { // within the log, and beyond its end
		disk := logOf(voters(1, 2, 3), 1, 1, 2, 2, 3)
		c.Logf("a log with the terms 1 1 2 2 3; ApplySnapshot at %d/4", at)
		if err := disk.ApplySnapshot(*snapshotAt(at, 4, voters(1, 2))); err != nil {
			c.Brokenf("ApplySnapshot returns no error", "%v", err)
		}
		holds(c, disk, at+1, at)
		term(c, disk, at, 4)
		if _, conf, _ := disk.InitialState(); len(conf.Voters) != 2 {
			c.Brokenf("the snapshot's configuration: [1 2]", "%v", conf.Voters)
		}
		if s, _ := disk.Snapshot(); s.Metadata.Index != at || string(s.Data) != "state" {
			c.Brokenf("Snapshot returns the received snapshot", "a snapshot at %d with %q", s.Metadata.Index, s.Data)
		}
		if err := disk.Append(entries(at, 4)); err != nil {
			c.Brokenf(fmt.Sprintf("Append of entry %d returns no error", at+1), "%v", err)
		}
		holds(c, disk, at+1, at+1)
	}
}

// rules maps each invariant that the simulator in package rafttest checks to the rule of the
// handout that a failure cites. The key "" stands for all other safety invariants.
var rules = map[string]string{"disk": compacts.Headline(), "": together.Headline()}

// snapshots are the events that must occur in the runs of a scenario.
var snapshots = []string{"snapshot installed", "crash", "message lost"}

func TestSnapshotsUnderFaults(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{Seeds: 40, Rules: rules, MustCover: snapshots})
}

func TestSnapshotsOfFiveNodesUnderFaults(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     20,
		Rules:     rules,
		MustCover: snapshots,
		Options:   rafttest.Options{Nodes: 5},
	})
}

// A new member first receives a snapshot.
func TestNewMembersGetSnapshots(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     15,
		Rules:     rules,
		MustCover: []string{"snapshot installed", "configuration changed"},
		Options:   rafttest.Options{Spares: 2, Ticks: 600},
	})
}

func TestSnapshotsWithAsyncStorage(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     20,
		Rules:     rules,
		MustCover: snapshots,
		Options:   rafttest.Options{Config: raft.Config{AsyncStorage: true}},
	})
}

func TestSnapshotHasTheGivenConfiguration(t *testing.T) {
	c := newCluster(t, compacts)
	disk := logOf(voters(1, 2, 3), 1, 1, 2)
	c.Logf("a log that began with the voters [1 2 3]; CreateSnapshot(3) with the voters [1 2 4] and the learners [5]")
	err := disk.CreateSnapshot(3, raft.ConfState{Voters: []uint64{1, 2, 4}, Learners: []uint64{5}}, nil)
	c.Check(err == nil, "CreateSnapshot returns no error", "%v", err)
	s, _ := disk.Snapshot()
	got := s.Metadata.ConfState
	c.Check(slices.Equal(got.Voters, []uint64{1, 2, 4}) && slices.Equal(got.Learners, []uint64{5}),
		"a snapshot with the voters [1 2 4] and the learners [5]",
		"voters %v, learners %v", got.Voters, got.Learners)
}
