// Region merges. A region, the source, is merged into its left neighbour, the target. The two have
// peers on the same stores. A region therefore keeps its start key for life, which ReplacedBy
// relies on.
//
//	source   ──► PrepareMerge ──► frozen: no reads, writes, splits, changes ──────────┬──► gone
//	                                 │                                                │
//	target                           └─► CommitMerge ──► applied: both ranges ────────┘
//	                                 │
//	                                 └─► the target has changed ──► RollbackMerge ──► the source serves again
//
// The target's log decides whether the merge happens. CommitMerge carries the epoch the target had
// when the merge was prepared, and takes effect only if the target still has that epoch. On each
// store, the target waits until the source's peer has applied all entries before PrepareMerge and
// then takes over its data in one batch. No data is copied or sent.
//
// # What can go wrong
//
// Each item describes a hazard and then explains how the protocol handles it.
//
//   - The source serves a key that the target has changed. To prevent this, the source gives up its
//     lease before sending PrepareMerge and fails pending reads when applying it. The target can't
//     own the keys before then.
//   - A store is missing some of the source's entries when the target needs its data, and the other
//     stores have already deleted the source's log. To prevent this, PrepareMerge is proposed only
//     if all peers have the leader's whole log. They then need no more entries, not even
//     PrepareMerge itself.
//   - The store hosting the target's leader never learns of the merge, because the source's leader
//     has compacted PrepareMerge away and a snapshot can't carry the merge state. To prevent this,
//     a frozen region doesn't propose compactions.
//   - The source is rolled back even though the target has merged it or will do so. The source
//     rolls back when the target's epoch is newer than the one in PrepareMerge. But the merge
//     itself also bumps the epoch, and a store that received a snapshot of the target can't tell
//     from the epoch what bumped it. So each region lists the regions most recently merged into it
//     (region.Region.Merged). If the source is not among them and the epoch is newer, CommitMerge
//     can never be applied.
//   - The store destroys the source before the target's peer can apply the merge. The target's peer
//     then requests a snapshot and doesn't acknowledge any later commands in the meantime.
//   - The target is itself merged away. Its own PrepareMerge changes its epoch, so it can no longer
//     take over the source, and the source rolls back.
//   - A snapshot of the target replaces CommitMerge. The snapshot includes the source's data, and
//     the store destroys its source peer.
//
// TiKV's protocol has the same steps. TiKV can also merge while a peer is missing entries, because
// its CommitMerge carries them.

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

// ErrBadMerge means that the regions can't be merged as requested. The message says why.
var ErrBadMerge = errors.New("bad merge")

// maxMerged bounds Region.Merged, which must fit in a record and in a snapshot header. A store may
// fall behind by more merges than this: see Merging.MayBeForgottenBy and ReplacedBy.
const maxMerged = 1024

// Merging is the state of a source between PrepareMerge and the end of the merge.
type Merging struct {
	Target      uint64           // the id of the target region
	TargetEpoch region.Epoch     // the only epoch at which the target may take over this region
	Prepared    raftlog.Position // the position of PrepareMerge
}

// MayBeForgottenBy reports whether target may have taken over the source and since dropped its id
// from Merged. That takes maxMerged more merges, each of which increases the Version.
func (m *Merging) MayBeForgottenBy(target *region.Region) bool {
	return len(target.Merged) == maxMerged && target.Epoch.Version > m.TargetEpoch.Version+maxMerged
}

// mergeProgress is what a peer knows about merges, apart from appliedState.merging. It is lost on
// restart.
type mergeProgress struct {
	requests      proposalQueue    // PrepareMerge requests, which are answered when the merge ends
	proposed      raftlog.Position // the last CommitMerge or RollbackMerge that this peer proposed
	postponed     []raft.Entry     // a CommitMerge whose source is not ready, and the committed entries after it
	awaited       uint64           // the region id of that CommitMerge's source; 0 if nothing is postponed
	needsSnapshot bool             // this store no longer has that source, so this peer needs a snapshot
	ended         bool             // the target has taken over this region
}

// Merge proposes merging this region, the source, into target, its left neighbour. This peer must
// be the leader. Request id is answered once the merge has ended on this store. As soon as the
// merge is proposed, readers have no lease ([Replica.splitPending]).
//
// If Merge returns an error, nothing was proposed. Errors: the error from [Replica.admitMerge];
// otherwise a BusyError, unless every peer, voter or learner, has acknowledged this leader's whole
// log ([raft.Status]); errors from encoding the command and from [Replica.trackProposal].
func (r *Replica) Merge(id uint64, target *region.Region) error {
	if err := r.admitMerge(target); err != nil {
		return err
	}
	// After the merge, the source has no leader to send entries, so every store must already have
	// all entries before the PrepareMerge.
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
//   - the error from CheckLeader, then the one from [checkMerge];
//   - ErrBadMerge: this store has no peer of target;
//   - BusyError: target is itself frozen, or the two regions' peer roles are incompatible;
//   - BusyError: a region from the last split hasn't committed an entry yet (last_split.go).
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
	if err := targetPeer.CheckMerging(); err != nil { // if that merge commits, this one could never finish
		return err
	}
	if err := r.checkMergeRoles(targetPeer); err != nil {
		return err
	}
	return r.checkLastSplit()
}

// checkMerge returns ErrBadMerge unless target is the left neighbour of source and has its peers on
// the same stores, in any order.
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

// checkMergeRoles returns a BusyError unless this region, the merge source, has a voter on every
// store where the target has one. The target can change without its learners or a removed peer
// finding out how. To roll back the merge, the source needs a leader on a store that has found out.
// TiKV requires identical roles (region_on_same_stores).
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

// allHaveLog reports whether every peer has persisted this leader's whole log.
func (r *Replica) allHaveLog() bool {
	status := r.node.Status()
	return !slices.ContainsFunc(status.Progress, func(p raft.ProgressStatus) bool {
		return p.Match != status.LastIndex
	})
}

// applyPrepareMerge applies c, the entry at position, to the source and returns the proposer's
// error. If c.Epoch is not the region's epoch or the configuration is joint, nothing changes and
// the error is an EpochNotMatchError with a.region.
//
// Otherwise the source is frozen, and stays frozen across restarts ([Merging], [frozenEpoch]).
// Reads no longer succeed ([appliedState.CheckMerging]). The merge request remains unanswered until
// the merge ends ([mergeProgress]). The source's peers on the other stores freeze without waiting
// for a tick.
func (a *applier) applyPrepareMerge(c *command.PrepareMerge, position raftlog.Position) error {
	if c.Epoch != a.region.Epoch || len(a.conf.VotersOutgoing) > 0 {
		return &region.EpochNotMatchError{Current: []region.Region{a.region}}
	}
	a.region.Epoch = frozenEpoch(a.region.Epoch)
	a.merging = &Merging{Target: c.Target, TargetEpoch: c.TargetEpoch, Prepared: position}
	a.replica.merge.requests.add(a.replica.proposals.take(position))
	a.replica.reads.failAll(a.CheckMerging(), a.w)
	PutRecord(a.batchFor(0), &Record{Peer: a.peer, Region: a.region, ConfState: a.conf, Merging: a.merging})
	// The target's leader may be on a follower's store, where it learns of the merge from that
	// follower.
	a.replica.node.BroadcastCommit()
	return nil
}

// CheckMerging returns a BusyError while the region is being merged into another one and so serves
// nothing.
func (s *appliedState) CheckMerging() error {
	if s.merging == nil {
		return nil
	}
	return &region.BusyError{Reason: fmt.Sprintf("it is being merged into region %d", s.merging.Target)}
}

// applyCommitMerge applies c to the target. result is the answer for the proposer; a non-nil err
// stops the store. If c.Epoch is not the region's epoch, nothing changes and result is an
// EpochNotMatchError with a.region. If [appliedState.isMember] is false, nothing changes either,
// and both results are nil.
//
// Otherwise the source's peer exists (Config.Peer) and is [Replica.readyToMerge], but may never
// receive its PrepareMerge ([appliedState.freeze]). Even so, all stores reach the same result.
// a.region has the keys of both regions, the target's ConfVer, and the lowest Version above both
// Versions. Its Merged lists the source's Merged, then the target's Merged, then the source's id,
// keeping only the last [maxMerged] ids. Copies of the old regions are unchanged.
//
// The source's peer ends ([Replica.endMerged]), and its pairs now belong to the target. Apart from
// them, all it leaves in the data engine is a tombstone with its frozen region, and no applied
// position ([appliedKey]). Its origin record (origin.go) may also stay. After a restart, either all
// of the merge is visible or none of it.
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
	// The source's log reaches this store independently of the target's, so the target freezes the
	// source itself instead of waiting for an entry that may never arrive.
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

// readyToMerge reports whether this peer, the merge source, has its final data. index is the index
// of the source's PrepareMerge, taken from a CommitMerge that the target has committed. The
// target's peer calls it repeatedly, and the result must become true even if the source never has a
// leader again ([raft.RawNode.CommitTo]).
//
// A peer that has no data or is installing a snapshot is not ready and is left unchanged.
func (r *Replica) readyToMerge(index uint64) bool {
	if r.installing() || !r.Initialized() {
		return false
	}
	// All peers had the entries before the PrepareMerge when it was proposed. The entry at index
	// itself may be missing here, or may be an uncommitted entry from a later leader (Raft, figure
	// 8).
	r.node.CommitTo(index - 1)
	return r.applied.Index >= index-1
}

// freeze ensures that the region, the merge source, has the epoch that follows its PrepareMerge,
// the entry at index. If this peer has not applied the entry yet, freeze bumps the epoch. It
// returns ErrCorrupt if the peer has applied the entry and the merge has since been rolled back.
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

// frozenEpoch returns a region's epoch after PrepareMerge. Both numbers increase, so that no
// previously proposed command takes effect.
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

// endMerged ends this peer, the merge source, whose keys now belong to the target. into is the
// merged target, and prepared is the position of the PrepareMerge. The merge request succeeds, and
// all other pending requests fail. Entries after PrepareMerge never take effect, so clients can
// retry pending writes on the target.
func (r *Replica) endMerged(prepared raftlog.Position, into *region.Region, w *Work) {
	r.merge.ended = true
	r.merge.requests.add(r.proposals.take(prepared))
	r.merge.requests.answerAll(nil, w)
	r.proposals.answerAll(&region.EpochNotMatchError{Current: []region.Region{*into}}, w)
	r.reads.failAll(&region.EpochNotMatchError{Current: []region.Region{*into}}, w)
	r.discardSnapshots(w)
	r.withdrawView(w) // the target may delete the keys in this turn

	// The peer's final view replaces any other view it has produced in this turn.
	w.Views = slices.DeleteFunc(w.Views, func(v View) bool { return v.Region.ID == r.id })
	w.Views = append(w.Views, View{Region: r.region, Peer: r.peer, Removed: true})
}

// Ended reports whether the region has been merged into its target, which now owns this peer's data
// and has written this peer's tombstone.
func (r *Replica) Ended() bool { return r.merge.ended }

// applyRollbackMerge cancels the merge whose PrepareMerge is identified by c, if the source is
// still frozen for that merge. c may be late or a duplicate.
//
// The source then resumes serving, even after a restart, with its Version incremented by one. The
// merge requests get an EpochNotMatchError with the new a.region.
func (a *applier) applyRollbackMerge(c *command.RollbackMerge) {
	if m := a.merging; m == nil || m.Prepared != (raftlog.Position{Index: c.Index, Term: c.Term}) {
		return
	}
	a.merging = nil
	a.region.Epoch.Version++
	a.replica.merge.requests.answerAll(&region.EpochNotMatchError{Current: []region.Region{a.region}}, a.w)
	PutRecord(a.batchFor(0), &Record{Peer: a.peer, Region: a.region, ConfState: a.conf})
}

// CommitMerge proposes that this region, the target, take over source. The source must be frozen
// for a merge into this region at its current epoch. CommitMerge does nothing if this region is
// itself frozen or is installing a snapshot, or if proposeOnce refuses. If the proposal fails, a
// later tick retries it.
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

// RollbackMerge proposes aborting a merge that can no longer be committed. This peer is the source.
// RollbackMerge does nothing if this peer isn't the leader or its last proposal is pending
// (proposeOnce).
func (r *Replica) RollbackMerge() {
	at := r.merging.Prepared
	r.proposeOnce(command.RollbackMerge{Index: at.Index, Term: at.Term})
}

// PassLeadership transfers leadership to another responsive voter, if this peer is the leader. If
// the transfer fails, a later call chooses again.
func (r *Replica) PassLeadership() {
	status := r.node.Status()
	// A transfer to a silent voter would block the region's writes for an election timeout.
	cannotLead := func(id uint64) bool { return id == r.peer.ID || !r.responds(id) }
	others := slices.DeleteFunc(status.ConfState.Voters, cannotLead)
	// A new leader waits for its first tick. Otherwise, if every peer wanted to give up leadership,
	// they would pass it around continuously.
	hasTicked := r.followers.ticks > 0
	if r.node.IsLeader() && hasTicked && status.Transferee == raft.None && len(others) > 0 {
		_ = r.node.TransferLeader(others[r.cfg.Rand.IntN(len(others))])
	}
}

// proposeOnce proposes a CommitMerge or a RollbackMerge if this peer is the leader and its last
// such proposal is not pending.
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
// all later entries wait for applyPostponed. Without Config.AsyncApply, raft returns no more
// entries until then.
func (r *Replica) postponeMerges(entries []raft.Entry) []raft.Entry {
	n := countBeforeMerge(entries)
	if n < len(entries) {
		r.merge.postponed = entries[n:]
		r.node.PauseApply(true)
	}
	return entries[:n]
}

// countBeforeMerge returns the number of entries before the first CommitMerge, or len(entries) if
// there is none.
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
		if r.merging == nil { // a request is still waiting here only if a snapshot ended the merge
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
		// entries[0] is a CommitMerge. Apply it along with the entries before the next CommitMerge.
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

// waitsForSource reports whether a CommitMerge can't be applied yet because the source's local peer
// is missing, has retired, or has not applied all entries before PrepareMerge. A CommitMerge that
// has no effect doesn't wait. If the result is true, r.merge.awaited identifies the source.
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
// take it over, or 0 if there is none.
func (r *Replica) AwaitedSource() uint64 { return r.merge.awaited }

// RequestSnapshot sets whether this peer needs a snapshot because this store no longer has the
// source of a merge the peer must apply. Only a follower can receive a snapshot, so a leader
// transfers its leadership.
func (r *Replica) RequestSnapshot(wanted bool) {
	r.merge.needsSnapshot = wanted
	r.node.RequestSnapshot(wanted)
	if wanted {
		r.PassLeadership()
	}
}

// Stuck reports whether this peer can't apply its log.
func (r *Replica) Stuck() bool { return r.retired != nil || r.merge.needsSnapshot }
