// Sending snapshots. An engine snapshot is kept open from the moment raft asks for it until its
// stream ends.
//
//	raft: a follower needs an entry that the log no longer has
//	  ──► Storage.Snapshot: opens an engine snapshot; raft gets its position, its configuration and its id
//	  ──► Ready: MsgSnap with that id ──► Work.Streams
//	  ──► the driver streams it and reports back: SnapshotSent ──► raft continues with that follower

package replica

import (
	"encoding/binary"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// OutgoingSnapshots are the engine snapshots that a store keeps open for sending. Their number is
// bounded because each one pins old data in the engine.
type OutgoingSnapshots struct {
	limit int                // the maximum length of live
	last  uint64             // the id most recently returned by add
	live  []outgoingSnapshot // the open snapshots
}

// outgoingSnapshot is an engine snapshot that stays open until its stream ends.
type outgoingSnapshot struct {
	id       uint64
	regionID uint64
	to       uint64 // the receiver's peer id; 0 until raft sends the snapshot
	source   engine.Snapshot
	record   Record // the sending peer's record, as read from source
}

// NewOutgoingSnapshots returns an empty set that allows up to limit open snapshots at a time.
func NewOutgoingSnapshots(limit int) *OutgoingSnapshots { return &OutgoingSnapshots{limit: limit} }

// add registers an open engine snapshot and returns its id.
func (t *OutgoingSnapshots) add(regionID uint64, source engine.Snapshot, rec Record) uint64 {
	t.last++
	t.live = append(t.live, outgoingSnapshot{id: t.last, regionID: regionID, source: source, record: rec})
	return t.last
}

// find returns the snapshot with the given id, or nil if there is none.
func (t *OutgoingSnapshots) find(number uint64) *outgoingSnapshot {
	for i := range t.live {
		if t.live[i].id == number {
			return &t.live[i]
		}
	}
	return nil
}

// End removes a snapshot whose stream has ended; number is the snapshot's id. It returns the ids of
// the snapshot's region and the receiving peer. ok is false if no snapshot has that id.
func (t *OutgoingSnapshots) End(number uint64) (regionID, to uint64, ok bool) {
	for i := range t.live {
		if held := t.live[i]; held.id == number {
			t.live = append(t.live[:i], t.live[i+1:]...)
			return held.regionID, held.to, true
		}
	}
	return 0, 0, false
}

// Release closes the snapshots that no stream has taken over. The store calls it on shutdown.
func (t *OutgoingSnapshots) Release() {
	for i := range t.live {
		if t.live[i].to == raft.None {
			t.live[i].source.Close()
		}
	}
	t.live = nil
}

// makeSnapshot implements raft's Storage.Snapshot. The pairs are streamed later, from an engine
// snapshot of cfg.Data that stays open in cfg.Outgoing. The result's Data is the engine snapshot's
// id in cfg.Outgoing, as 8 big-endian bytes. Metadata describes exactly the state that will be
// streamed.
//
// It returns raft.ErrSnapshotTemporarilyUnavailable if cfg.Outgoing is full, if this peer has been
// removed, or if it doesn't have complete data. Errors from the data engine and [readState] are
// also returned. On error, nothing is left open.
//
// See [OutgoingSnapshots.add].
func (r *Replica) makeSnapshot() (raft.Snapshot, error) {
	outgoing := r.cfg.Outgoing
	if len(outgoing.live) >= outgoing.limit || r.installing() || !r.Initialized() || r.removed != nil {
		return raft.Snapshot{}, raft.ErrSnapshotTemporarilyUnavailable
	}
	source, err := r.cfg.Data.Snapshot()
	if err != nil {
		return raft.Snapshot{}, err
	}
	// r's fields may be one turn ahead of the data engine.
	applied, rec, err := readState(source, r.id)
	if err != nil {
		source.Close()
		return raft.Snapshot{}, err
	}
	id := outgoing.add(r.id, source, rec)
	return raft.Snapshot{
		Data:     binary.BigEndian.AppendUint64(nil, id),
		Metadata: raft.SnapshotMetadata{Index: applied.Index, Term: applied.Term, ConfState: rec.ConfState},
	}, nil
}

// readState reads a region's applied position and record, both of which must exist. While the
// region is being merged into another, it returns raft.ErrSnapshotTemporarilyUnavailable, because a
// snapshot can't carry the merge state.
func readState(s engine.Snapshot, id uint64) (raftlog.Position, Record, error) {
	applied, hasApplied, err := ReadApplied(s, id)
	if err != nil {
		return applied, Record{}, err
	}
	rec, hasRecord, err := ReadRecord(s, id)
	switch {
	case err != nil:
		return applied, rec, err
	case !hasApplied || !hasRecord:
		return applied, rec, fmt.Errorf("%w: region %d has no record in the data engine", ErrCorrupt, id)
	case rec.Merging != nil:
		return applied, rec, raft.ErrSnapshotTemporarilyUnavailable
	}
	return applied, rec, nil
}

// stream handles m, a MsgSnap from raft. m.Snapshot.Data is the id of an outgoing snapshot (8
// bytes, big-endian). stream adds that snapshot to Work.Streams. The stream's header carries
// everything a message would: cluster, sender, receiver, term, position, configuration, and the
// region as recorded in the engine snapshot.
//
// From then on, the driver is responsible for closing the engine snapshot. stream saves the
// receiving peer's id in outgoingSnapshot.to. The store later passes that id to SnapshotSent.
//
// The "to" argument is the receiver, or the zero Peer if the receiver's store is unknown. In that
// case nothing is streamed: stream closes the engine snapshot, removes the outgoing snapshot
// (OutgoingSnapshots.End), and reports the failure to raft (ReportSnapshot). A message with an
// unknown id is dropped.
func (r *Replica) stream(m *raft.Message, to region.Peer, w *Work) {
	held := r.cfg.Outgoing.find(binary.BigEndian.Uint64(m.Snapshot.Data))
	if held == nil {
		return
	}
	held.to = m.To
	if to.ID == raft.None {
		held.source.Close()
		r.cfg.Outgoing.End(held.id)
		r.node.ReportSnapshot(m.To, raft.SnapshotFailure)
		return
	}
	meta := m.Snapshot.Metadata
	header := snapshot.Header{
		ClusterID: r.cfg.ClusterID,
		RegionID:  r.id,
		From:      r.peer,
		To:        to,
		Region:    held.record.Region,
		Position:  raftlog.Position{Index: meta.Index, Term: meta.Term},
		ConfState: meta.ConfState,
		Term:      m.Term,
	}
	// A split applied in this turn is not in the snapshot. The previous split can be omitted,
	// because its regions have committed entries (checkLastSplit).
	if r.lastSplit != nil && r.lastSplit.Position.Index <= meta.Index {
		header.LastSplit = r.lastSplit
	}
	w.Streams = append(w.Streams, Stream{ID: held.id, Source: held.source, Header: header})
}

// SnapshotSent reports that a stream has ended. The "to" argument is the receiving peer's id, and
// ok is true if the whole snapshot arrived. Raft sends nothing else to that peer until it learns
// the result (ReportSnapshot): raft.SnapshotFinish if ok is true, and raft.SnapshotFailure
// otherwise. After a failure, raft sends another snapshot. The receiver itself reports when the
// snapshot has been installed.
func (r *Replica) SnapshotSent(to uint64, ok bool) {
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
	}
	r.node.ReportSnapshot(to, status)
}
