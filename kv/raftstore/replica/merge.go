// Region merges. A region, the source, is merged into its left neighbour, the target. Both have a
// peer on the same stores. So a region keeps its first key for life, which ReplacedBy relies on.
//
//	source   ──► PrepareMerge ──► frozen: no reads, writes, splits, changes ──────────┬──► gone
//	                                 │                                                │
//	target                           └─► CommitMerge ──► applied: both ranges ────────┘
//	                                 │
//	                                 └─► the target has changed ──► RollbackMerge ──► the source serves again
//
// The target's log decides whether the merge takes place. CommitMerge names the epoch that the
// target had when the merge was prepared. The command has an effect only if the target still has
// that epoch. On each store, the target waits until the source's peer has applied all entries that
// precede PrepareMerge, and then takes over its data in one batch. No data is copied or sent.
//
// # What can go wrong
//
// Each item names a danger first, and then says how the protocol deals with it.
//
//   - The source serves a key that the target has changed. So the source gives up its lease before
//     it sends PrepareMerge, and fails pending reads when it applies it. The target can't have the
//     keys before that.
//   - A store lacks entries of the source when the target needs its data, and the other stores have
//     deleted the source's log by then. So PrepareMerge is proposed only if all peers have the
//     leader's whole log. The peers then need no further entry, not even PrepareMerge itself.
//   - The store of the target's leader never learns of the merge, because the source's leader has
//     compacted PrepareMerge, and a snapshot can't carry the merge state. So a frozen region
//     proposes no compaction.
//   - The source is rolled back although the target has merged it, or will. The source rolls back
//     when the target has a newer epoch than PrepareMerge names. But this very merge also raises
//     the epoch, and a store that got a snapshot of the target can't tell from the epoch what has
//     raised it. So each region names the regions most recently merged into it
//     (region.Region.Merged). If the source is not among them, and the epoch is newer, then
//     CommitMerge can never be applied.
//   - The store has destroyed the source before the target's peer could apply the merge. The
//     target's peer then asks for a snapshot, and acknowledges no later command meanwhile.
//   - The target is merged away itself. Its own PrepareMerge changes its epoch, so it can't take
//     over the source any more, and the source rolls back.
//   - A snapshot of the target replaces CommitMerge. The snapshot includes the source's data, and
//     the store destroys its peer of the source.
//
// TiKV's protocol has the same steps. TiKV also merges while a peer lacks entries, because its
// CommitMerge carries these entries.

package replica

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/raft"
)

// ErrBadMerge means that the regions can't be merged like this. The text says why.
var ErrBadMerge = errors.New("bad merge")

// maxMerged bounds Region.Merged, which must fit into a record and into the header of a snapshot. A
// store may lag behind by more merges: see Merging.MayBeForgottenBy, and ReplacedBy.
const maxMerged = 1024

// Merging is the state of a source between PrepareMerge and the end of the merge.
type Merging struct {
	Target      uint64           // the id of the target region
	TargetEpoch region.Epoch     // the only epoch at which the target may take over this region
	Prepared    raftlog.Position // the position of PrepareMerge
}

// MayBeForgottenBy reports whether target may have taken the source over, and dropped its id from
// Merged since. That takes maxMerged further merges, and each of them raises the Version.
func (m *Merging) MayBeForgottenBy(target *region.Region) bool {
	return len(target.Merged) == maxMerged && target.Epoch.Version > m.TargetEpoch.Version+maxMerged
}

// mergeProgress is what a peer knows about merges, besides appliedState.merging. A restart loses
// it.
type mergeProgress struct {
	requests      proposalQueue    // the requests for PrepareMerge, which are answered when the merge ends
	proposed      raftlog.Position // the last CommitMerge or RollbackMerge that this peer proposed
	postponed     []raft.Entry     // a CommitMerge whose source is not ready, and the committed entries after it
	awaited       uint64           // the region id of that CommitMerge's source; 0 if no entry is postponed
	needsSnapshot bool             // this store no longer has that source, so this peer needs a snapshot
	ended         bool             // the target has taken over this region
}

// Merge proposes to merge this region, the source, into its left neighbour target. This peer must
// lead. The request id gets its answer when the merge has ended on this store. From the proposal
// on, readers have no lease ([Replica.splitPending]).
//
// After an error nothing was proposed. Errors: the error of [Replica.admitMerge]; otherwise a
// BusyError, unless every peer, voter or learner, has acknowledged this leader's whole log
// ([raft.Status]); errors from encoding the command and from [Replica.trackProposal].
func (r *Replica) Merge(id uint64, target *region.Region) error {
	if err := r.admitMerge(target); err != nil {
		return err
	}
	// After the merge, the source has no leader that could send entries. So each store must already
	// have all entries before the PrepareMerge.
	if !r.allHaveLog() {
		return &region.BusyError{Reason: "a peer of the region is missing log entries"}
	}
	data, err := command.Encode(command.PrepareMerge{
		Epoch:       r.region.Epoch,
		Target:      target.ID,
		TargetEpoch: target.Epoch,
	})
	if err != nil {
		return err
	}
	if err := r.trackProposal(id, r.node.Propose(data)); err != nil {
		return err
	}
	r.split = raftlog.Position{Index: r.node.LastIndex(), Term: r.node.Term()}
	return nil
}

// admitMerge returns the first reason not to propose a merge:
//
//   - the error of CheckLeader, then that of [checkMerge];
//   - ErrBadMerge: this store has no peer of target;
//   - BusyError: target is frozen itself, or the roles of the two regions' peers don't fit;
//   - BusyError: a region from the last split has committed no entry yet (last_split.go).
func (r *Replica) admitMerge(target *region.Region) error {
	if err := r.CheckLeader(&RequestContext{}); err != nil {
		return err
	}
	if err := checkMerge(&r.region, target); err != nil {
		return err
	}
	targetPeer := r.cfg.Peer(target.ID)
	if targetPeer == nil {
		return fmt.Errorf("%w: this store has no peer for region %d", ErrBadMerge, target.ID)
	}
	if err := targetPeer.CheckMerging(); err != nil { // if that merge is committed, this one could never end
		return err
	}
	if err := r.checkMergeRoles(targetPeer); err != nil {
		return err
	}
	return r.checkLastSplit()
}

// checkMerge returns ErrBadMerge unless target is the left neighbour of source, and has its peers
// on the same stores, in any order.
func checkMerge(source, target *region.Region) error {
	if len(target.Range.End) == 0 || !bytes.Equal(target.Range.End, source.Range.Start) {
		return fmt.Errorf("%w: the target must be the left neighbour of region %d %v, but region %d covers %v",
			ErrBadMerge, source.ID, source.Range, target.ID, target.Range)
	}

	lacksTargetPeer := func(p region.Peer) bool {
		_, has := target.PeerOn(p.StoreID)
		return !has
	}
	if len(source.Peers) != len(target.Peers) || slices.ContainsFunc(source.Peers, lacksTargetPeer) {
		return fmt.Errorf("%w: region %d has peers %v, region %d has %v; they must be on the same stores",
			ErrBadMerge, source.ID, source.Peers, target.ID, target.Peers)
	}
	return nil
}

// checkMergeRoles returns a BusyError unless this region, the source of a merge, has a voter on
// each store where the target has one. The target can change without its learners or a removed peer
// hearing how. To roll the merge back, the source needs a leader on a store that has heard it. TiKV
// demands equal roles (region_on_same_stores).
func (r *Replica) checkMergeRoles(target *Replica) error {
	for _, p := range target.region.Peers {
		if slices.Contains(target.conf.Learners, p.ID) {
			continue
		}
		if own, has := r.region.PeerOn(p.StoreID); has && !slices.Contains(r.conf.Voters, own.ID) {
			reason := fmt.Sprintf("its peer on store %d must become a voter, as in region %d", p.StoreID, target.id)
			return &region.BusyError{Reason: reason}
		}
	}
	return nil
}

// allHaveLog reports whether every peer has this leader's whole log, durably.
func (r *Replica) allHaveLog() bool {
	status := r.node.Status()
	return !slices.ContainsFunc(status.Progress, func(p raft.ProgressStatus) bool {
		return p.Match != status.LastIndex
	})
}

// applyPrepareMerge applies c, the entry at position, in the source, and returns the proposer's
// error. If c.Epoch is not the region's epoch or the configuration is joint, nothing changes, and
// that error is an EpochNotMatchError with a.region.
//
// Otherwise the source is frozen, also after a restart ([Merging], [frozenEpoch]). No read succeeds
// any more ([appliedState.CheckMerging]). The request for the merge stays unanswered until the
// merge ends ([mergeProgress]). The source's peers on the other stores freeze without waiting for a
// tick.
func (a *applier) applyPrepareMerge(c *command.PrepareMerge, position raftlog.Position) error {
	if c.Epoch != a.region.Epoch || len(a.conf.VotersOutgoing) > 0 {
		return &region.EpochNotMatchError{Current: []region.Region{a.region}}
	}
	a.region.Epoch = frozenEpoch(a.region.Epoch)
	a.merging = &Merging{Target: c.Target, TargetEpoch: c.TargetEpoch, Prepared: position}
	a.replica.merge.requests.add(a.replica.proposals.take(position))
	a.replica.reads.failAll(a.CheckMerging(), a.w)
	PutRecord(a.batchFor(0), &Record{Peer: a.peer, Region: a.region, ConfState: a.conf, Merging: a.merging})
	// The target's leader may be on a follower's store, and learns of the merge from that follower.
	a.replica.node.BroadcastCommit()
	return nil
}

// CheckMerging returns BusyError while the region is being merged into another one: it serves
// nothing.
func (s *appliedState) CheckMerging() error {
	if s.merging == nil {
		return nil
	}
	return &region.BusyError{Reason: fmt.Sprintf("it is being merged into region %d", s.merging.Target)}
}

// applyCommitMerge applies c in the target. result is the proposer's answer, and err stops the
// store. If c.Epoch is not the region's epoch, nothing changes, and result is an EpochNotMatchError
// with a.region. If [appliedState.isMember] is false, nothing changes either, and both results are
// nil.
//
// Otherwise the source's peer exists (Config.Peer) and is [Replica.readyToMerge], but may never get
// its PrepareMerge ([appliedState.freeze]). All stores get the same result nevertheless. a.region
// has the keys of both regions, the target's ConfVer, and the lowest Version above both Versions.
// Its Merged lists the source's Merged, then the target's Merged, then the source's id, and keeps
// only the last [maxMerged] ids. Copies of the old regions don't change.
//
// The source's peer ends ([Replica.endMerged]). Its pairs now belong to the target. All else that
// remains of it in the data engine is a tombstone with its frozen region, and no applied position
// ([appliedKey]). A restart finds the whole merge or nothing of it.
//
// err wraps ErrCorrupt if freeze or [checkMerge] fails.
func (a *applier) applyCommitMerge(c *command.CommitMerge) (result, err error) {
	if c.Epoch != a.region.Epoch {
		return &region.EpochNotMatchError{Current: []region.Region{a.region}}, nil
	}
	if !a.isMember() {
		return nil, nil
	}
	source := a.replica.cfg.Peer(c.Source)
	// The source's log reaches this store independently of the target's log. So the target freezes
	// the source itself, instead of waiting for an entry that may never come.
	if err := source.freeze(c.Index); err != nil {
		return nil, err
	}
	if err := checkMerge(&source.region, &a.region); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	a.region = mergedRegion(a.region, source.region)
	records := a.batchFor(0)
	records.Delete(engine.Meta, appliedKey(source.id))
	PutRecord(records, &Record{Peer: source.peer, Region: source.region, ConfState: source.conf, Tombstone: true})
	PutRecord(records, &Record{Peer: a.peer, Region: a.region, ConfState: a.conf})
	source.endMerged(raftlog.Position{Index: c.Index, Term: c.Term}, &a.region, a.w)
	return nil, nil
}

// readyToMerge reports whether this peer, the source of a merge, has its final data. index is the
// index of the source's PrepareMerge, and comes from a CommitMerge that the target has committed.
// The target's peer asks again and again, and the result must become true even if the source never
// has a leader again ([raft.RawNode.CommitTo]).
//
// A peer that has no data, or is installing a snapshot, is not ready and doesn't change.
func (r *Replica) readyToMerge(index uint64) bool {
	if r.installing() || !r.Initialized() {
		return false
	}
	// All peers had the entries before the PrepareMerge when it was proposed. The entry at index
	// itself may be missing here, or be the uncommitted entry of a later leader (Raft, figure 8).
	r.node.CommitTo(index - 1)
	return r.applied.Index >= index-1
}

// freeze makes sure that the region, the source of a merge, has the epoch that follows its
// PrepareMerge. index is the index of that entry. If this peer has not applied the entry yet,
// freeze raises the epoch. It returns ErrCorrupt if the peer has applied the entry, and the merge
// was rolled back since.
func (s *appliedState) freeze(index uint64) error {
	switch {
	case s.merging != nil && s.merging.Prepared.Index == index:
		return nil
	case s.applied.Index >= index:
		return fmt.Errorf("%w: region %d was merged and rolled back", ErrCorrupt, s.id)
	}
	s.region.Epoch = frozenEpoch(s.region.Epoch)
	return nil
}

// frozenEpoch returns a region's epoch after PrepareMerge. Both numbers grow, so that no command
// that was proposed earlier has an effect.
func frozenEpoch(e region.Epoch) region.Epoch {
	return region.Epoch{ConfVer: e.ConfVer + 1, Version: e.Version + 1}
}

// mergedRegion returns the target after it has taken over a frozen source.
func mergedRegion(target, source region.Region) region.Region {
	target.Range.End = source.Range.End
	target.Epoch.Version = max(target.Epoch.Version, source.Epoch.Version) + 1
	merged := slices.Concat(source.Merged, target.Merged, []uint64{source.ID})
	target.Merged = merged[max(0, len(merged)-maxMerged):]
	return target
}

// endMerged ends this peer, the source of a merge, whose keys now belong to the target. The
// argument into is the merged target, and the argument prepared is the position of the
// PrepareMerge. The request for the merge succeeds, and all other pending requests fail. Entries
// after PrepareMerge never have an effect, so clients can retry pending writes in the target.
func (r *Replica) endMerged(prepared raftlog.Position, into *region.Region, w *Work) {
	r.merge.ended = true
	r.merge.requests.add(r.proposals.take(prepared))
	r.merge.requests.answerAll(nil, w)
	r.proposals.answerAll(&region.EpochNotMatchError{Current: []region.Region{*into}}, w)
	r.reads.failAll(&region.EpochNotMatchError{Current: []region.Region{*into}}, w)
	r.discardSnapshots(w)
	r.withdrawView(w) // the target may delete the keys in this turn

	// The peer's last view replaces any other view of the peer from this turn.
	w.Views = slices.DeleteFunc(w.Views, func(v View) bool { return v.Region.ID == r.id })
	w.Views = append(w.Views, View{Region: r.region, Peer: r.peer, Removed: true})
}

// Ended reports whether the region was merged into its target, which has this peer's data and has
// written this peer's tombstone.
func (r *Replica) Ended() bool { return r.merge.ended }

// applyRollbackMerge cancels the merge whose PrepareMerge c names, if the source is still frozen
// for that merge. c can be late or a duplicate.
//
// The source then serves again, also after a restart, with a Version that is higher by one. The
// requests for the merge get an EpochNotMatchError with the new a.region.
func (a *applier) applyRollbackMerge(c *command.RollbackMerge) {
	if m := a.merging; m == nil || m.Prepared != (raftlog.Position{Index: c.Index, Term: c.Term}) {
		return
	}
	a.merging = nil
	a.region.Epoch.Version++
	a.replica.merge.requests.answerAll(&region.EpochNotMatchError{Current: []region.Region{a.region}}, a.w)
	PutRecord(a.batchFor(0), &Record{Peer: a.peer, Region: a.region, ConfState: a.conf})
}

// CommitMerge proposes that this region, the target, takes over source. The source must be frozen
// for a merge into this region at its current epoch. CommitMerge does nothing if this region is
// frozen itself or installs a snapshot, or if proposeOnce refuses. If the proposal fails, a later
// tick tries again.
func (r *Replica) CommitMerge(source *Replica) {
	m := source.merging
	if r.merging != nil || r.installing() {
		return
	}
	r.proposeOnce(command.CommitMerge{
		Epoch:  m.TargetEpoch,
		Source: source.id,
		Index:  m.Prepared.Index,
		Term:   m.Prepared.Term,
	})
}

// RollbackMerge proposes to end a merge that can no longer be committed. This peer is the source.
// RollbackMerge does nothing if this peer doesn't lead, or if its last proposal is pending
// (proposeOnce).
func (r *Replica) RollbackMerge() {
	at := r.merging.Prepared
	r.proposeOnce(command.RollbackMerge{Index: at.Index, Term: at.Term})
}

// PassLeadership transfers leadership to another voter that responds, if this peer leads. If that
// fails, a later call chooses again.
func (r *Replica) PassLeadership() {
	status := r.node.Status()
	// A transfer to a silent voter would block the region's writes for an election timeout.
	cannotLead := func(id uint64) bool { return id == r.peer.ID || !r.responds(id) }
	others := slices.DeleteFunc(status.ConfState.Voters, cannotLead)
	// A new leader waits for its first tick. Otherwise, if every peer wants to give up the
	// leadership, the peers would pass it around without a pause.
	hasTicked := r.followers.ticks > 0
	if r.node.IsLeader() && hasTicked && status.Transferee == raft.None && len(others) > 0 {
		_ = r.node.TransferLeader(others[r.cfg.Rand.IntN(len(others))])
	}
}

// proposeOnce proposes a CommitMerge or a RollbackMerge, if this peer leads and its last such
// proposal is not pending.
func (r *Replica) proposeOnce(c command.Command) {
	last := r.merge.proposed
	pending := last.Term == r.node.Term() && last.Index > r.applied.Index
	if !r.node.IsLeader() || pending {
		return
	}
	data, err := command.Encode(c)
	if err != nil {
		return
	}
	if err := r.node.Propose(data); err == nil {
		r.merge.proposed = raftlog.Position{Index: r.node.LastIndex(), Term: r.node.Term()}
	}
}

// postponeMerges returns the committed entries before the first CommitMerge. The CommitMerge and
// all later entries wait for applyPostponed, and raft returns no more entries meanwhile.
func (r *Replica) postponeMerges(entries []raft.Entry) []raft.Entry {
	n := countBeforeMerge(entries)
	if n < len(entries) {
		r.merge.postponed = entries[n:]
		r.node.PauseApply(true)
	}
	return entries[:n]
}

// countBeforeMerge returns the number of entries before the first CommitMerge, or len(entries) if
// there is no CommitMerge.
func countBeforeMerge(entries []raft.Entry) int {
	isMerge := func(e raft.Entry) bool { return e.Type == raft.EntryNormal && command.IsCommitMerge(e.Data) }
	if i := slices.IndexFunc(entries, isMerge); i >= 0 {
		return i
	}
	return len(entries)
}

// applyPostponed applies the postponed entries up to the first CommitMerge whose source is not
// ready.
func (r *Replica) applyPostponed(w *Work) error {
	if r.merge.postponed == nil {
		if r.merging == nil { // a request still waits here only if a snapshot has ended the merge
			r.merge.requests.failAll("a snapshot replaced the log", w)
		}
		return nil
	}
	r.merge.awaited = 0
	for len(r.merge.postponed) > 0 {
		entries := r.merge.postponed
		if r.waitsForSource(&entries[0]) {
			return nil
		}
		// entries[0] is a CommitMerge. Apply it, and the entries before the next CommitMerge.
		n := 1 + countBeforeMerge(entries[1:])
		if err := r.apply(entries[:n], w); err != nil {
			return err
		}
		r.merge.postponed = entries[n:]
	}
	r.merge.postponed = nil
	r.node.PauseApply(r.installing())
	return nil
}

// waitsForSource reports whether a CommitMerge can't be applied yet, because the source's peer here
// has not applied all entries that precede PrepareMerge. A CommitMerge without an effect doesn't
// wait. If the result is true, r.merge.awaited names the source.
func (r *Replica) waitsForSource(e *raft.Entry) bool {
	decoded, err := command.Decode(e.Data)
	if err != nil {
		return false // apply returns the error
	}
	c, ok := decoded.(command.CommitMerge)
	if !ok || c.Epoch != r.region.Epoch || !r.isMember() {
		return false // the entry merges nothing
	}

	source := r.cfg.Peer(c.Source)
	if source != nil && source.hasLogBefore(c.Index, c.Term) && source.readyToMerge(c.Index) {
		return false
	}
	r.merge.awaited = c.Source
	return true
}

// AwaitedSource returns the region whose peer on this store must apply its log before this peer can
// take it over; 0 if there is none.
func (r *Replica) AwaitedSource() uint64 { return r.merge.awaited }

// RequestSnapshot says whether this peer needs a snapshot, because this store no longer has the
// source of a merge that the peer must apply. Only a follower can get a snapshot, so a leader
// passes its leadership on.
func (r *Replica) RequestSnapshot(wanted bool) {
	r.merge.needsSnapshot = wanted
	r.node.RequestSnapshot(wanted)
	if wanted {
		r.PassLeadership()
	}
}

// Stuck reports whether this peer can't apply its log.
func (r *Replica) Stuck() bool { return r.retired != nil || r.merge.needsSnapshot }
