// Random changes and crashes, checked against a model.

package raftlog_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/raftlog/segment"
	"tinykv/raft"
)

// regionModel is the expected state of one region.
type regionModel struct {
	state   raftlog.State
	entries []raft.Entry
}

// logModel is the expected state of a log.
type logModel map[uint64]regionModel

func (w logModel) clone() logModel {
	c := logModel{}
	for id, region := range w {
		c[id] = regionModel{state: region.state, entries: slices.Clone(region.entries)}
	}
	return c
}

// step adds a random change for one region to the batch and applies it to the model.
func (w logModel) step(rng *rand.Rand, b *raftlog.Batch) {
	id := 1 + rng.Uint64N(3) // one of three regions
	region := w[id]
	s := &region.state
	n := rng.IntN(20) // chooses the kind of change; half of the changes are appends
	switch {
	case n < 10: // an append, which may replace a few uncommitted entries
		uncommitted := s.Last.Index - max(s.Truncated.Index, s.Hard.Commit)
		first := s.Last.Index + 1 - min(uncommitted, rng.Uint64N(4))
		term := s.Last.Term + rng.Uint64N(2) + 1
		terms := slices.Repeat([]uint64{term}, 1+rng.IntN(5))
		es := entries(first, terms...)
		b.Append(id, es)
		kept := region.entries[:first-s.Truncated.Index-1] // the entries before first
		region.entries = append(slices.Clone(kept), es...)
	case n == 10:
		s.Owner = rng.Uint64N(300)
		b.SetOwner(id, s.Owner)
	case n < 14:
		s.Hard = raft.HardState{Term: rng.Uint64N(9), Vote: rng.Uint64N(3), Commit: rng.Uint64N(s.Last.Index + 1)}
		b.SetHard(id, s.Hard)
	case n < 17 && len(region.entries) > 0:
		upTo := region.entries[rng.IntN(len(region.entries))]
		b.Compact(id, raftlog.Position{Index: upTo.Index, Term: upTo.Term})
		region.entries = slices.Clone(region.entries[upTo.Index-s.Truncated.Index:])
		s.Truncated = raftlog.Position{Index: upTo.Index, Term: upTo.Term}
	case n == 17:
		at := raftlog.Position{
			Index: max(s.Truncated.Index, s.Hard.Commit) + rng.Uint64N(20) + 1,
			Term:  s.Last.Term + 1,
		}
		in := raftlog.Install{File: fmt.Sprint("file", at.Index), Header: []byte{byte(at.Index)}}
		b.Install(id, at, in)
		region = regionModel{state: raftlog.State{Hard: s.Hard, Truncated: at, Install: &in}}
	case n == 18:
		b.Installed(id)
		s.Install = nil
	case n == 19 && rng.IntN(3) == 0:
		b.Remove(id)
		delete(w, id)
		return
	default:
		at := raftlog.Position{Index: rng.Uint64N(9), Term: 1}
		b.Create(id, at, raft.HardState{Term: 1, Commit: at.Index})
		region = regionModel{state: raftlog.State{Hard: raft.HardState{Term: 1, Commit: at.Index}, Truncated: at}}
	}

	region.state.Last = region.state.Truncated
	if n := len(region.entries); n > 0 {
		region.state.Last = raftlog.Position{Index: region.entries[n-1].Index, Term: region.entries[n-1].Term}
	}
	w[id] = region
}

// diff describes how a log differs from the model, or returns "" if they match.
func (w logModel) diff(t *testing.T, l raftlog.Log) string {
	ids, err := l.Regions()
	if err != nil {
		return err.Error()
	}
	if len(ids) != len(w) {
		return fmt.Sprintf("regions %v, want %d of them", ids, len(w))
	}
	for _, id := range ids {
		want, ok := w[id]
		got, _, err := l.State(id)
		if err != nil || !ok || !reflect.DeepEqual(got, want.state) {
			return fmt.Sprintf("region %d: state %+v, %v; want %+v (%v)", id, got, err, want.state, ok)
		}
		es := readAll(t, l, id)
		bothEmpty := len(es) == 0 && len(want.entries) == 0
		if !bothEmpty && !reflect.DeepEqual(es, want.entries) {
			return fmt.Sprintf("region %d: entries %v, want %v", id, es, want.entries)
		}
	}
	return ""
}

// TestRandomChangesAndCrashes writes random batches, some with engine.Synced. A crash may undo only
// batches written after the last synced one.
func TestRandomChangesAndCrashes(t *testing.T) {
	for seed := range uint64(25) {
		rng := rand.New(rand.NewPCG(seed, 1))
		disk := mem.NewDisk(rand.New(rand.NewPCG(seed, 2)), mem.Options{})
		opts := raftlog.Options{CacheBytes: 1 + rng.Uint64N(2000)}
		l := openOn(t, disk, opts)
		now := logModel{}
		possible := []logModel{now.clone()} // the possible states after a crash
		for step := range 200 {
			var b raftlog.Batch
			for range 1 + rng.IntN(4) {
				now.step(rng, &b)
			}
			d := engine.Buffered
			if rng.IntN(3) == 0 {
				d = engine.Synced
				possible = nil
			}
			require.NoError(t, l.Write(&b, d), "seed %d, step %d", seed, step)
			possible = append(possible, now.clone())
			require.Empty(t, now.diff(t, l), "seed %d, step %d", seed, step)

			// Crash after one in ten steps.
			if rng.IntN(10) > 0 {
				continue
			}
			disk.Crash()
			l = openOn(t, disk, opts)
			now = recovered(t, l, possible, fmt.Sprintf("seed %d, step %d", seed, step))
			possible = []logModel{now.clone()} // Open syncs
		}
	}
}

// recovered compares the log after a crash with the possible states and returns the first match.
func recovered(t *testing.T, l raftlog.Log, possible []logModel, when string) logModel {
	t.Helper()
	var diffs []string
	for _, w := range possible {
		diff := w.diff(t, l)
		if diff == "" {
			return w.clone()
		}
		diffs = append(diffs, diff)
	}
	t.Fatalf("%s: no possible state after a crash:\n%s", when, strings.Join(diffs, "\n"))
	return nil
}

// TestSegmentsWithRandomChangesAndCrashes crashes between any two file system operations, including
// during a purge or recovery. Segments are so small that most writes fill one.
//
// Here a crash only copies the disk. The Write in progress completes on the old disk, and the next
// step opens the copy.
func TestSegmentsWithRandomChangesAndCrashes(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var disk *vfs.MemFS
		// afterCrash is the disk as a crash left it, or nil if there has been no crash since Open.
		// It starts as an empty disk so that the first step opens the log.
		afterCrash := vfs.NewCrashableMem()
		mayCrash := errorfs.InjectorFunc(func(op errorfs.Op) error {
			writes := op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose
			if afterCrash == nil && writes && rng.IntN(60) == 0 {
				keptPercent := 100 * rng.IntN(2) // none or all of the unsynced data
				afterCrash = disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keptPercent, RNG: rng})
			}
			return nil
		})
		var l *segment.Log
		var now logModel
		possible := []logModel{{}} // the possible states after a crash
		for step := range 200 {
			when := fmt.Sprintf("seed %d, step %d", seed, step)
			for afterCrash != nil { // Open may crash, too
				disk, afterCrash = afterCrash, nil
				var err error
				l, err = segment.Open("/raft",
					segment.Options{FS: errorfs.Wrap(disk, mayCrash), SegmentBytes: 20 + 10*int(seed)})
				require.NoError(t, err, when)
				now = recovered(t, l, possible, when)
				possible = []logModel{now.clone()}
			}
			var b raftlog.Batch
			for range 1 + rng.IntN(2) {
				now.step(rng, &b)
			}
			d := engine.Buffered
			if rng.IntN(2) == 1 {
				d = engine.Synced
			}
			require.NoError(t, l.Write(&b, d), when)
			if d == engine.Synced && afterCrash == nil { // the sync completed without a crash
				possible = nil
			}
			possible = append(possible, now.clone())
			require.Empty(t, now.diff(t, l), when)
		}
	}
}
