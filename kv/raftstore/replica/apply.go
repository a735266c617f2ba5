// Applying committed entries. This produces batches for the data engine and answers for the clients
// that proposed the entries. Each batch also stores the applied position. See rules R1 and R4 in
// doc.go.

package replica

import (
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/raft"
)

// writeApplier applies writes to an applied state and collects their operations in batches. It
// doesn't need a Replica, so it can also run in another goroutine (ApplyJob).
type writeApplier struct {
	*appliedState
	data  *dataBatches
	batch *engine.Batch // the current batch, not yet ended by finishBatch; initially nil
}

// applier applies entries of all kinds during one call to apply. Entries other than writes also
// affect the Raft peer, its pending requests, and the store.
type applier struct {
	writeApplier
	replica *Replica
	w       *Work
}

// newApplier returns an applier that updates r's applied state and adds its effects to w.
func (r *Replica) newApplier(w *Work) applier {
	w.Data.fullBytes = r.cfg.Limits.FullBatchBytes
	writes := writeApplier{appliedState: &r.appliedState, data: &w.Data}
	return applier{writeApplier: writes, replica: r, w: w}
}

// apply applies committed entries in order and adds their data and the answers for their proposers
// to w. Both depend only on the log (R1 in doc.go). A normal entry without data has no effect.
//
// A crash between any two batches neither loses nor repeats an entry (R4). On return, r.applied is
// at the last entry. If there are no entries, nothing is written.
//
// A refused entry counts as applied, and its proposer is told why. apply returns an error only for
// an entry that can't be applied, which stops the store. If a command fails to decode, the error
// wraps ErrCorrupt and the decoder's error.
//
// See [Replica.newApplier], [appliedState.checkNext], [applier.applyConfChange],
// [applier.applyAdmin], [writeApplier.finishBatch] and [proposalQueue.entryApplied].
func (r *Replica) apply(entries []raft.Entry, w *Work) error {
	if len(entries) == 0 {
		return nil
	}
	a := r.newApplier(w)
	for i := range entries {
		e := &entries[i]
		result, err := a.applyEntry(e)
		if err != nil {
			return fmt.Errorf("applying entry %d of term %d: %w", e.Index, e.Term, err)
		}
		// Advance the position only now: a batch with no room for this entry ends at the previous
		// one.
		r.applied = raftlog.Position{Index: e.Index, Term: e.Term}
		r.proposals.entryApplied(e.Index, e.Term, result, w)
	}
	a.finishBatch(a.batchFor(0))
	return nil
}

// applyEntry adds the effect of e to the data. result is the answer for the proposer; a non-nil err
// stops the store.
func (a *applier) applyEntry(e *raft.Entry) (result, err error) {
	if err := a.checkNext(e); err != nil {
		return nil, err
	}
	switch {
	case e.Type == raft.EntryConfChange:
		return a.applyConfChange(e)
	case len(e.Data) == 0:
		return nil, nil
	}
	c, err := command.Decode(e.Data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if write, ok := c.(command.Write); ok {
		return a.applyWrite(&write), nil
	}
	return a.applyAdmin(c, e)
}

// applyAdmin applies a command other than a write. result is the answer for the proposer; a non-nil
// err stops the store.
func (a *applier) applyAdmin(c command.Command, e *raft.Entry) (result, err error) {
	switch c := c.(type) {
	case command.Split:
		return a.applyAndRecordSplit(&c, e), nil
	case command.CompactLog:
		return nil, a.replica.applyCompactLog(&c, e.Index)
	case command.PrepareMerge:
		return a.applyPrepareMerge(&c, raftlog.Position{Index: e.Index, Term: e.Term}), nil
	case command.CommitMerge:
		return a.applyCommitMerge(&c)
	case command.RollbackMerge:
		a.applyRollbackMerge(&c)
	case command.ComputeChecksum:
		return a.applyComputeChecksum(&c, e.Index), nil
	}
	return nil, nil
}

// applyWrite adds either all of the committed write c's operations to one batch, or none of them.
// It returns the answer for the client.
//
// The region may have changed since c was proposed. Unless c.Epoch proves that c was proposed for
// the current range, the answer is an EpochNotMatchError with a.region. This applies to both later
// and earlier epochs. Otherwise the write succeeds unless [checkBatch] refuses it.
//
// See [writeApplier.batchFor].
func (a *writeApplier) applyWrite(c *command.Write) error {
	// ConfVer doesn't matter: a membership change doesn't affect the region's keys.
	if c.Epoch.Version != a.region.Epoch.Version {
		return &region.EpochNotMatchError{Current: []region.Region{a.region}}
	}
	if err := checkBatch(c.Batch, &a.region); err != nil {
		return err
	}
	a.batchFor(c.Batch.Size()).Append(c.Batch)
	return nil
}

// batchFor returns a batch with room for operations of the given size (dataBatches.batchFor) and
// stores it in a.batch. If a.batch held a different batch, batchFor first ends that one with
// finishBatch, so that it records the position of its last entry. If size is 0, batchFor only
// ensures that a batch exists.
func (a *writeApplier) batchFor(size int) *engine.Batch {
	b := a.data.batchFor(size)
	if a.batch != nil && a.batch != b {
		a.finishBatch(a.batch)
	}
	a.batch = b
	return b
}

// finishBatch adds the applied position to a batch.
func (a *writeApplier) finishBatch(b *engine.Batch) { PutApplied(b, a.id, a.applied) }
