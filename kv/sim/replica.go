// What the simulator knows about a region on a store: its on-disk state and its latest view.

package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// replicaState is a region's state on a store, whether or not the store has a peer for it.
type replicaState struct {
	p  *process
	id uint64 // the region's id

	peer    uint64     // the id of the peer that last sent a message or had a record on this store
	durable durable    // the state that must survive every crash
	written []logState // the log's possible states after a crash; nil means unknown, because a write failed

	removed     []removedPeer // the peers whose logs were removed, in ascending order
	everApplied uint64        // the highest applied index the data engine ever had, even if a crash undid it

	// The fields below are reset when the process starts.

	appendedAt time.Duration // when the peer last sent entries as leader; 0 means never

	exists      bool           // the data engine has an applied position
	member      bool           // as far as the peer knows, it hasn't been removed
	tombstone   uint64         // the id of the last destroyed peer, or 0
	record      replica.Record // the region's record in the data engine
	applied     uint64         // the applied index in the data engine
	checksum    uint64         // the checksum of the pairs in dataRange
	installing  bool           // the data is incomplete
	dataRange   region.Range   // the range of the record, or of the snapshot being installed
	truncated   uint64         // the index up to which the log is compacted
	compactable uint64         // how far the applied entries allow the log to be compacted
	view        replica.View   // the last published view
	leased      replica.View   // the last view with a lease: a slow reader may still rely on it
}

// durable is what a store has made durable, so other stores may rely on it.
type durable struct {
	hard    raft.HardState
	last    raftlog.Position
	applied uint64
}

// logState is the state of a region's log.
type logState struct {
	exists, installing bool
	hard               raft.HardState
	truncated, last    raftlog.Position
}

// replica returns a region's state on this store, adding an empty state if there is none.
func (p *process) replica(regionID uint64) *replicaState {
	i, ok := slices.BinarySearchFunc(p.replicas, regionID, func(r *replicaState, id uint64) int {
		return cmp.Compare(r.id, id)
	})
	if !ok {
		noLog := logState{}
		r := &replicaState{p: p, id: regionID, written: []logState{noLog}}
		if p.logFailed {
			r.written = nil
		}
		p.replicas = slices.Insert(p.replicas, i, r)
		ofRegion := append(p.c.replicas[regionID], r)
		slices.SortFunc(ofRegion, func(a, b *replicaState) int { return cmp.Compare(a.p.id, b.p.id) })
		p.c.replicas[regionID] = ofRegion
	}
	return p.replicas[i]
}

// restart resets the fields that are reloaded when the process starts and keeps the rest. Even the
// tombstone is reset, because a crash may have lost it. The read method reloads it.
func (r *replicaState) restart() {
	*r = replicaState{
		p:           r.p,
		id:          r.id,
		peer:        r.peer,
		durable:     r.durable,
		written:     r.written,
		removed:     r.removed,
		everApplied: r.everApplied,
	}
}

// published returns the view that readers see, or nil if there is none.
func (r *replicaState) published() *replica.View {
	if r.view.Peer.ID == 0 || r.view.Removed {
		return nil
	}
	return &r.view
}

// hasData reports whether the store has data for the region or is installing a snapshot of it.
func (r *replicaState) hasData() bool { return r.exists || r.installing }

// fail ends the run, reporting an invariant violation for this region on this store.
func (r *replicaState) fail(invariant, format string, args ...any) {
	r.p.c.fail(invariant, "store %d, region %d: %s", r.p.id, r.id, fmt.Sprintf(format, args...))
}

func (r *replicaState) logState() logState {
	state, exists, err := r.p.Log.State(r.id)
	if err != nil {
		r.fail("disk", "state of the log: %v", err)
	}
	return logState{
		exists:     exists,
		installing: state.Install != nil,
		hard:       state.Hard,
		truncated:  state.Truncated,
		last:       state.Last,
	}
}

// read reads the region's applied position and record.
func (r *replicaState) read(s engine.Snapshot) {
	applied, exists, appliedErr := replica.ReadApplied(s, r.id)
	rec, known, recordErr := replica.ReadRecord(s, r.id)
	if err := errors.Join(appliedErr, recordErr); err != nil && !r.p.corrupted {
		r.fail("disk", "records: %v", err)
	}
	if recordErr != nil {
		// A bit in the record has flipped, and the store continues with its in-memory copy. A zero
		// record's range would cover all keys.
		rec, known = r.record, r.member
	}
	if appliedErr != nil { // likewise for the applied position
		applied.Index, exists = r.applied, r.exists
	}
	if rec.Tombstone {
		r.tombstone = rec.Peer.ID
	} else if known {
		r.checkNotRemoved(rec.Peer.ID, "has a live record")
		r.peer = rec.Peer.ID
	}
	r.exists = exists
	r.member = exists && known && !rec.Tombstone
	r.applied = applied.Index
	r.everApplied = max(r.everApplied, r.applied)
	r.record = rec
	r.dataRange = rec.Region.Range
}

// accepted reports whether the store has accepted a snapshot but not yet installed it.
func (r *replicaState) accepted() bool {
	log := r.logState()
	return log.installing && r.applied < log.truncated.Index
}

// overlapping returns a region other than r whose range on this store overlaps keys, or nil.
func (p *process) overlapping(r *replicaState, keys region.Range) *replicaState {
	for _, o := range p.replicas {
		if o != r && o.hasData() && o.dataRange.Overlaps(keys) {
			return o
		}
	}
	return nil
}

// logLength returns the number of entries in the log.
func (r *replicaState) logLength() uint64 {
	state, _, _ := r.p.Log.State(r.id)
	return state.Last.Index - state.Truncated.Index
}
