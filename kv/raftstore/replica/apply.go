// Applying committed entries. The results are batches for the data engine, and answers for the
// clients that proposed the entries. Each batch also stores the applied position. doc.go has the
// rules R1 and R4.

package replica

import (
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/raft"
)

// writeApplier applies writes to an applied state, and collects their operations in batches. It
// needs no Replica, so it also works in another goroutine (ApplyJob).
type writeApplier struct {
	*appliedState
	data  *dataBatches
	batch *engine.Batch // the current batch, which finishBatch has not ended yet; nil at first
}

// applier applies entries of all kinds, for one call of apply. Entries that are not writes also
// concern the Raft peer, its waiting requests, and the store.
type applier struct {
	writeApplier
	replica *Replica
	w       *Work
}

// newApplier returns an applier that changes the applied state of r, and adds its effects to w.
func (r *Replica) newApplier(w *Work) applier {
	w.Data.fullBytes = r.cfg.Limits.FullBatchBytes
	writes := writeApplier{appliedState: &r.appliedState, data: &w.Data}
	return applier{writeApplier: writes, replica: r, w: w}
}

// apply applies committed entries in order, and adds their data and their proposers' answers to w.
// Both depend only on the log (R1 in doc.go). A normal entry without data has no effect.
//
// A crash between any two batches neither loses nor repeats an entry (R4). Afterwards r.applied is
// at the last entry. Without entries, nothing is written.
//
// An entry that is refused counts as applied, and its proposer gets the reason. apply returns an
// error only for an entry that can't be applied, and the store then stops. If a command doesn't
// decode, the error wraps ErrCorrupt and the decoder's error.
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
		// The position rises only now: a batch that this entry found full ends at the entry before.
		r.applied = raftlog.Position{Index: e.Index, Term: e.Term}
		r.proposals.entryApplied(e.Index, e.Term, result, w)
	}
	a.finishBatch(a.batchFor(0))
	return nil
}

// applyEntry adds the effect of the entry e to the data. result is the answer for the proposer, and
// err stops the store.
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

// applyAdmin applies a command that is not a write. result is the answer for the proposer, and err
// stops the store.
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

// applyWrite adds all operations of the committed write c to one batch, or none of them. It returns
// the answer for the client.
//
// The region can have changed since c was proposed. Unless c.Epoch proves that c was proposed for
// the current range, the answer is an EpochNotMatchError with a.region. That holds for a later
// epoch as for an earlier one. Otherwise the write succeeds unless [checkBatch] refuses it.
//
// See [writeApplier.batchFor].
func (a *writeApplier) applyWrite(c *command.Write) error {
	// ConfVer doesn't matter: a membership change leaves the region its keys.
	if c.Epoch.Version != a.region.Epoch.Version {
		return &region.EpochNotMatchError{Current: []region.Region{a.region}}
	}
	if err := checkBatch(c.Batch, &a.region); err != nil {
		return err
	}
	a.batchFor(c.Batch.Size()).Append(c.Batch)
	return nil
}

// batchFor returns a batch that has room for operations of this size (dataBatches.batchFor), and
// stores that batch in a.batch. If a.batch was another batch before, batchFor first ends the old
// batch with finishBatch. So the old batch gets the position of the last entry that it holds. With
// a size of 0, batchFor only makes sure that there is a batch.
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
