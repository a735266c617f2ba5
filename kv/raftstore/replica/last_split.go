// A split must not be lost along with the log that contains it.
//
// A split is committed once a majority has its entry. But peers that are missing the entry may
// never apply it: a later snapshot of the old region takes them past the split, and they delete the
// new regions' keys. So until a new region has committed an entry of its own, its keys are on a
// majority only because the peers that have the entry can still apply it. Such a peer must apply
// the entry even if no leader ever tells it about the commit. Three rules ensure this:
//
//  1. A peer acknowledges a split only if it will be able to apply it (early_append.go).
//  2. The region records its last split, and each snapshot names that split. A peer that has the
//     entry applies it before accepting the snapshot (mustSplitFirst).
//  3. Until every new region has committed an entry, the old region doesn't change its membership,
//     get merged away or split again (checkLastSplit). So none of its peers is destroyed, and no
//     later split replaces the recorded one.

package replica

import (
	"errors"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// NewRegionError means that a region can't change yet because a region split off from it hasn't
// committed an entry. That normally takes a few round trips. Clients see the error as a
// region.BusyError.
type NewRegionError struct {
	RegionID uint64
	Created  uint64 // the id of the new region
}

func (e *NewRegionError) Error() string {
	return fmt.Sprintf("region %d can't change until region %d, which was split from it, "+
		"has elected a leader and committed an entry", e.RegionID, e.Created)
}

// Unwrap returns the BusyError.
func (e *NewRegionError) Unwrap() error { return &region.BusyError{Reason: e.Error()} }

// applyAndRecordSplit calls applySplit for c, the command in entry e. If the split succeeds, the
// same batch records it as the region's last split.
func (a *applier) applyAndRecordSplit(c *command.Split, e *raft.Entry) error {
	if err := a.applySplit(c); err != nil {
		return err
	}
	a.lastSplit = &snapshot.Split{
		Position: raftlog.Position{Index: e.Index, Term: e.Term},
		ConfVer:  c.Epoch.ConfVer,
	}
	for i := range c.Regions {
		a.lastSplit.Regions = append(a.lastSplit.Regions, c.Regions[i].ID)
	}
	putLastSplit(a.batchFor(0), a.id, a.lastSplit)
	return nil
}

// mustSplitFirst reports whether this peer has the entry for a snapshot's last split but has not
// applied it yet. The snapshot proves that the entry is committed, so the peer then applies it
// without a leader. The argument may be nil. Any error comes from the log.
func (r *Replica) mustSplitFirst(split *snapshot.Split) (bool, error) {
	if split == nil {
		return false, nil
	}
	return r.CommitSplit(split.Position)
}

// CommitSplit tells this peer that its region has committed a split at the given position. It
// reports whether the peer has that entry and will apply it. If the index and term match, so do all
// earlier entries (Raft §5.3). Any error comes from the log.
func (r *Replica) CommitSplit(at raftlog.Position) (bool, error) {
	if at.Index <= r.applied.Index || at.Index > r.node.LastIndex() || r.Stuck() {
		return false, nil
	}
	term, err := r.node.TermOf(at.Index)
	if errors.Is(err, raft.ErrCompacted) {
		return false, nil // raft accepted another snapshot in this turn
	}
	if err != nil || term != at.Term {
		return false, err
	}
	r.node.CommitTo(at.Index)
	return true, nil
}

// splitOff returns the ids of the regions that checkLastSplit must ask about.
func (s *appliedState) splitOff() []uint64 {
	// ConfVer can have increased only if an earlier request passed the check. This matters because
	// stores that have joined since then know nothing about the new regions.
	if s.lastSplit == nil || s.lastSplit.ConfVer < s.region.Epoch.ConfVer {
		return nil
	}
	return s.lastSplit.Regions
}

// checkLastSplit returns a NewRegionError unless this store knows that every region from the last
// split has committed an entry. This peer must be the leader.
func (r *Replica) checkLastSplit() error {
	for _, id := range r.splitOff() {
		committed, known := r.cfg.HasCommitted(id)
		if !known {
			// This store missed the split, and the new region may have left it permanently. Every
			// majority includes a store that didn't miss the split.
			r.PassLeadership()
		}
		if !committed {
			return &NewRegionError{RegionID: r.id, Created: id}
		}
	}
	return nil
}

// readLastSplit returns a region's last split, or nil if there is none. Errors: ErrCorrupt, errors
// from the engine.
func readLastSplit(data engine.Snapshot, id uint64) (split *snapshot.Split, err error) {
	value, err := data.Get(engine.Meta, recordKey(splitPrefix, id))
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	if err == nil {
		split, err = decodeLastSplit(value)
	}
	if err != nil {
		return nil, fmt.Errorf("last split of region %d: %w", id, err)
	}
	return split, nil
}

func decodeLastSplit(value []byte) (*snapshot.Split, error) {
	d, err := unseal(value)
	if err != nil {
		return nil, err
	}
	split := snapshot.DecodeSplit(d)
	return split, checkComplete(d)
}

// putLastSplit adds a region's last split to a batch.
func putLastSplit(b *engine.Batch, id uint64, split *snapshot.Split) {
	value := split.Append([]byte{recordVersion})
	b.Take(engine.Op{Kind: engine.OpPut, CF: engine.Meta, Key: recordKey(splitPrefix, id), Value: seal(value)})
}
