// Applying committed entries. The results are batches for the data store, and answers for the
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
	writes := writeApplier{appliedState: &r.appliedState, data: &w.Data}
	return applier{writeApplier: writes, replica: r, w: w}
}

// apply applies the committed entries in their order. It adds the changes of the data and the
// answers for the clients to w. An entry's changes and its answer must be the same on every
// replica, so they must depend only on the log (R1 in doc.go).
//
// If entries is empty, do nothing. Otherwise call newApplier once, and use that applier for all
// entries. applyConfChange, applyWrite, applyAdmin and finishBatch are its methods.
//
// An entry can end in two ways:
//   - The entry is applied, and has a result: the answer for the client that proposed it. A result
//     has the type error, and nil means success. apply goes on even if the result is not nil.
//   - The entry can't be applied. apply returns an error at once, and applies no later entry. The
//     store then stops, because a replica that skipped an entry would differ from the others.
//
// For each entry, first check that it is the next one after r.applied (checkNext). If it isn't,
// return the error of checkNext. Then handle the entry with the first case that fits:
//  1. The entry is a configuration change. Pass the entry to applyConfChange, which returns
//     (result, err). If err is not nil, return err.
//  2. The entry has no data. It has no effect, and its result is nil. A new leader appends such an
//     entry (Raft §8).
//  3. The entry's data doesn't decode as a command (command.Decode). Return an error that wraps
//     both ErrCorrupt and the error of the decoder.
//  4. The command is a write. Pass the write to applyWrite, which checks it and returns the result.
//  5. The command is of any other kind. Pass the command to applyAdmin, which returns
//     (result, err). If err is not nil, return err.
//
// Before you go on to the next entry, set r.applied to the position (index and term) of this entry,
// even if it has changed no data. Then pass its result to entryApplied, which answers the waiting
// proposals.
//
// After the last entry, take two steps:
//  1. Call finishBatch, even if no entry has changed any data. finishBatch stores r.applied
//     together with the data, so that a crash neither loses nor repeats an entry (R4).
//  2. Set r.inProgress.applied to the index of the last entry. Raft learns the applied index from
//     that field.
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
		r.applied = raftlog.Position{Index: e.Index, Term: e.Term}
		r.proposals.entryApplied(e.Index, e.Term, result, w)
	}
	a.finishBatch(a.batchFor(0))
	r.inProgress.applied = r.applied.Index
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
		return a.applySplit(&c), nil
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

// applyWrite applies the committed write c. The returned error is the answer for the client, and
// nil means success.
//
// The region can change between the proposal of a write and this call, so the write is checked
// again. The first case that fits applies:
//  1. c.Epoch.Version differs from a.region.Epoch.Version. The write has no effect, and the error
//     is an EpochNotMatchError with a.region. Don't compare ConfVer: a change of the members
//     doesn't change which keys the region has.
//  2. checkBatch returns an error. The write has no effect, and applyWrite returns that error.
//  3. Otherwise add all operations of c to one batch of data (batchFor, engine.Batch.Append), and
//     return nil. Never add only some of the operations.
func (a *writeApplier) applyWrite(c *command.Write) error {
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
