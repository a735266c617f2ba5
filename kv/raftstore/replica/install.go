// Receiving snapshots: how a snapshot replaces a region's log and data so that a crash never leaves
// it half installed.
//
//	received    the file is complete and durable; raft is asked whether it wants the snapshot (MsgSnap)
//	   │          if not, the file is deleted
//	accepted    one synced write drops the log and records the file to install, with the new hard state
//	   │          this step can't be undone; a restart installs the file again
//	installing  the data is replaced in the background; the peer votes and accepts entries, but doesn't apply or
//	            serve anything
//	   │
//	installed   the data and the applied position are durable; the install record is cleared and the file deleted

package replica

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// installation tracks received snapshots.
type installation struct {
	received     []Install     // the snapshots that have arrived since the last turn; raft takes at most one
	current      *Install      // accepted but not yet installed
	replaced     region.Region // the region before current was accepted; see clearReplaced
	startPending bool          // the next Work must start installing current
	installed    string        // the installed file, whose install record has yet to be cleared
	started      uint64        // the counter that readers see as View.Installs
}

// installing reports whether a snapshot is being installed.
func (r *Replica) installing() bool { return r.install.current != nil }

// appliedOrInstalling returns the applied index to report to raft: the snapshot's index during an
// installation, and r.applied.Index otherwise.
func (r *Replica) appliedOrInstalling() uint64 {
	if r.installing() {
		return r.install.current.Header.Position.Index
	}
	return r.applied.Index
}

// ReceiveSnapshot offers raft a received snapshot whose file is complete and durable. If it returns
// nil, the replica owns the file, which ends up in Work.Installs or Work.Discards. If it returns a
// RefusedError, the caller deletes the file. Other errors come from the log.
//
// A snapshot is refused in these cases, checked in order:
//
//   - if it is for another peer, or this peer has been removed (StalePeer);
//   - if this peer has retired, that is, stopped working as described in retire.go (Retired);
//   - while another snapshot is being installed (Installing);
//   - if its epoch is older than the region's local epoch (Epoch.OlderThan; StaleEpoch);
//   - if its header is inconsistent (checkHeader; BadSnapshot);
//   - if it would replace a split that this peer can still apply (mustSplitFirst; SplitPending);
//   - if raft refuses it (convertStepError).
//
// Raft receives a MsgSnap with the header's From, To, Term and metadata, and the file name as Data.
// Before that, the sender is added to the peer cache (peerCache.insert). The snapshot stays in
// r.install.received until the next Ready shows which snapshot, if any, raft took.
func (r *Replica) ReceiveSnapshot(header *snapshot.Header, file string) error {
	switch {
	case header.To.ID != r.peer.ID || r.removed != nil:
		return refuse(StalePeer, fmt.Errorf("it is for peer %v, but this is peer %v", header.To, r.peer))
	case r.retired != nil:
		return refuse(Retired, r.retired)
	case r.installing():
		return refuse(Installing, nil)
	case header.Region.Epoch.OlderThan(r.region.Epoch):
		return refuse(StaleEpoch, fmt.Errorf("epoch %v, ours is %v", header.Region.Epoch, r.region.Epoch))
	}
	if err := checkHeader(header); err != nil {
		return refuse(BadSnapshot, err)
	}
	splitFirst, err := r.mustSplitFirst(header.LastSplit)
	if err != nil {
		return fmt.Errorf("region %d: %w", r.id, err)
	}
	if splitFirst {
		return refuse(SplitPending, errors.New("the split in this peer's log must be applied first"))
	}
	r.peers.insert(header.From)
	snap := &raft.Snapshot{Data: []byte(file), Metadata: metadata(header)}
	m := raft.Message{Type: raft.MsgSnap, From: header.From.ID, To: header.To.ID, Term: header.Term, Snapshot: snap}
	if err := r.node.Step(m); err != nil {
		return r.convertStepError(err)
	}
	r.recordMembership(header.Region.Epoch) // the peer doesn't adopt the snapshot's region until its turn
	r.install.received = append(r.install.received, Install{RegionID: r.id, File: file, Header: *header})
	return nil
}

// metadata returns the part of a header that raft needs.
func metadata(header *snapshot.Header) raft.SnapshotMetadata {
	return raft.SnapshotMetadata{Index: header.Position.Index, Term: header.Position.Term, ConfState: header.ConfState}
}

// Overlaps reports whether the peer holds keys in a range or has received a snapshot with such
// keys.
func (r *Replica) Overlaps(keys region.Range) bool {
	if r.Initialized() && r.region.Range.Overlaps(keys) {
		return true
	}
	// After a restart during an installation, the peer keeps its old keys until its first turn.
	if old := &r.install.replaced; len(old.Peers) > 0 && old.Range.Overlaps(keys) {
		return true
	}
	return slices.ContainsFunc(r.install.received, func(in Install) bool {
		return in.Header.Region.Range.Overlaps(keys)
	})
}

// checkHeader returns an error if a snapshot's header is inconsistent: it names two regions, the
// receiver is not a peer of the region, the range is empty, or a member of the configuration is not
// a peer of the region.
func checkHeader(header *snapshot.Header) error {
	reg, conf := &header.Region, &header.ConfState
	switch {
	case reg.ID != header.RegionID:
		return fmt.Errorf("the header describes region %d, but the snapshot is for region %d", reg.ID, header.RegionID)
	case !slices.Contains(reg.Peers, header.To):
		return fmt.Errorf("peer %v is not among the peers %v", header.To, reg.Peers)
	case reg.Range.IsEmpty():
		return errors.New("its range is empty")
	}
	for _, ids := range [][]uint64{conf.Voters, conf.VotersOutgoing, conf.Learners, conf.LearnersNext} {
		for _, id := range ids {
			if !slices.ContainsFunc(reg.Peers, func(p region.Peer) bool { return p.ID == id }) {
				return fmt.Errorf("member %d of the configuration is not among the peers %v", id, reg.Peers)
			}
		}
	}
	return nil
}

// takeReceived returns and forgets the snapshots that have arrived since the last call.
func (r *Replica) takeReceived() []Install {
	received := r.install.received
	r.install.received = nil
	return received
}

// acceptSnapshot handles all the snapshots that [Replica.takeReceived] returns. accepted is the
// snapshot that raft has taken, or nil if there is none. Its Data holds its file name. The other
// snapshots' files are discarded.
//
// Installation of the accepted snapshot starts in this turn. Once w.Log is written, the old log is
// gone, and a restart can finish the installation. The caller requests the sync of w.Log. The
// region may not have a log yet. This call sets r.region and r.conf from the snapshot, but the peer
// doesn't apply anything until Installed is called. No proposal is left waiting for an entry that
// the snapshot has replaced.
//
// It returns any error from [snapshot.EncodeHeader].
//
// See [raftlog.Batch.Install], [Replica.ensureLogExists], [Replica.adopt], [Replica.startInstall],
// [proposalQueue.snapshotAccepted] and [raft.RawNode.PauseApply].
func (r *Replica) acceptSnapshot(accepted *raft.Snapshot, w *Work) error {
	received := r.takeReceived()
	for i := range received {
		in := &received[i]
		if accepted == nil || in.File != string(accepted.Data) {
			w.Discards = append(w.Discards, in.File)
			continue
		}
		encoded, err := snapshot.EncodeHeader(in.Header)
		if err != nil {
			return err
		}
		r.ensureLogExists(w)
		// Once this write is done, there is no going back: every restart installs the file.
		w.Log.Install(r.id, in.Header.Position, raftlog.Install{File: in.File, Header: encoded})
		r.proposals.snapshotAccepted(in.Header.Position, w)
		r.adopt(in)
		r.node.PauseApply(true)
		r.startInstall(w)
	}
	return nil
}

// adopt stores the snapshot in r.install.current and gives the replica the snapshot's region and
// configuration. Log compaction restarts from the snapshot's position. The snapshot may cover a
// split or a merge, so adopt keeps the old region for clearReplaced and resets the merge state.
//
// Only the argument's File and Header need to be set. The next startInstall call starts the
// installation.
func (r *Replica) adopt(in *Install) {
	header := &in.Header
	in.RegionID = r.id
	r.install.current = in
	r.install.startPending = true
	r.install.replaced = r.region
	r.region, r.conf = header.Region, header.ConfState
	r.lastSplit = header.LastSplit
	r.merging = nil
	r.merge = mergeProgress{requests: r.merge.requests} // applyPostponed answers these requests
	r.queue = applyQueue{}                              // the snapshot covers these entries
	r.compact = compactedTo(header.Position)
}

// startInstall asks the store to install r.install.current if r.install.startPending is set. It
// runs every turn.
func (r *Replica) startInstall(w *Work) {
	if !r.install.startPending {
		return
	}
	r.install.startPending = false
	// This counter tells readers that the data may be a mix of two states.
	r.install.started++
	in := *r.install.current
	in.Records = new(engine.Batch)
	PutRecord(in.Records, &Record{Peer: r.peer, Region: in.Header.Region, ConfState: in.Header.ConfState})
	if in.Header.LastSplit != nil {
		putLastSplit(in.Records, r.id, in.Header.LastSplit)
	}
	if in.Header.Origin != nil {
		putOrigin(in.Records, r.id, in.Header.Origin)
	}
	PutApplied(in.Records, r.id, in.Header.Position)
	w.Installs = append(w.Installs, in)
}

// Installed tells the peer that the snapshot in file is installed and durable. The peer resumes
// applying entries after the snapshot's position, and its next turn clears the install record and
// deletes the file.
//
// If the peer is not installing that file, Installed changes nothing and returns false.
func (r *Replica) Installed(file string) bool {
	in := r.install.current
	if in == nil || in.File != file {
		return false
	}
	r.applied = in.Header.Position
	r.install.current = nil
	r.install.installed = file
	r.node.PauseApply(false)
	return true
}

// clearInstalled cleans up once after a completed installation: it clears the install record
// (Batch.Installed) and deletes the file (Work.Discards). It doesn't request a sync: if a crash
// restores the record, resumeInstall finds the snapshot already installed. The file may be gone by
// then. If there is no installed snapshot, clearInstalled does nothing.
func (r *Replica) clearInstalled(w *Work) {
	if r.install.installed == "" {
		return
	}
	w.Log.Installed(r.id)
	w.Discards = append(w.Discards, r.install.installed)
	r.install.installed = ""
}

// resumeInstall handles the log's install record after a restart; record is nil if there is none.
// r.applied comes from the data engine, and the raft node doesn't exist yet.
//
// The store may have crashed before, during or after the installation. The next turn restarts an
// unfinished installation or cleans up after a finished one. No applied entry is undone. The caller
// then creates the raft node and pauses applying if [Replica.installing] is true.
//
// It returns any error from [snapshot.DecodeHeader].
//
// See [installation] and [Replica.adopt].
func (r *Replica) resumeInstall(record *raftlog.Install) error {
	if record == nil {
		return nil
	}
	header, err := snapshot.DecodeHeader(record.Header)
	if err != nil {
		return fmt.Errorf("region %d: recorded snapshot: %w", r.id, err)
	}
	// The applied position is written last, so it shows that the installation finished. Installing
	// again would overwrite data from later entries.
	if r.applied.Index >= header.Position.Index {
		r.install.installed = record.File
		return nil
	}
	r.adopt(&Install{File: record.File, Header: header})
	return nil
}

// clearReplaced deletes the keys that this peer held before accepting a snapshot and that no longer
// belong to the region. Such keys exist if the region was split and the snapshot covers the split's
// log entry.
//
// The same batch records the new region. If the peer restarts during the installation, it accepts
// the snapshot again but finds the new range in the record and deletes nothing. This matters
// because another region on this store may hold the deleted keys by then.
func (r *Replica) clearReplaced(w *Work) {
	old := r.install.replaced
	r.install.replaced = region.Region{}
	if len(old.Peers) == 0 || old.Range.Equal(r.region.Range) {
		return
	}
	batch := w.Data.batchFor(0)

	// A region keeps its first key, so it can only have lost keys at the end. An empty End means
	// that there are no keys beyond the new range.
	after := old.Range.Intersect(region.Range{Start: r.region.Range.End})
	if len(r.region.Range.End) > 0 && !after.IsEmpty() {
		r.deleteRange(w, batch, after)
	}
	PutRecord(batch, &Record{Peer: r.peer, Region: r.region, ConfState: r.conf})
}

// discardSnapshots deletes all remaining received and installed files.
func (r *Replica) discardSnapshots(w *Work) {
	for i := range r.install.received {
		w.Discards = append(w.Discards, r.install.received[i].File)
	}
	if r.install.installed != "" {
		w.Discards = append(w.Discards, r.install.installed)
	}
	r.install.received, r.install.installed = nil, ""
}

// HasSnapshot reports whether the peer has received a snapshot since its last turn or is installing
// one.
func (r *Replica) HasSnapshot() bool { return len(r.install.received) > 0 || r.installing() }

// SnapshotFile returns the name of the file the peer is installing, or "" if there is none.
func (r *Replica) SnapshotFile() string {
	if r.install.current == nil {
		return ""
	}
	return r.install.current.File
}
