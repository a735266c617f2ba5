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

// apply applies the committed entries in their order, with one applier (newApplier). If entries is
// empty, apply does nothing. The effect of an entry and the answer for its client must be the same
// on every replica (R1), so both must depend only on the log.
//
// There are four kinds of entries:
//   - A configuration change. Pass it to applyConfChange.
//   - An entry without data. It has no effect. A new leader appends such an entry (Raft §8).
//   - An entry whose command (command.Decode) is a write. Pass the write to applyWrite.
//   - An entry with any other command. Pass the command to applyAdmin.
//
// Each entry has a result of the type error, which is the answer for the client that proposed the
// entry. nil means success. Pass each result to entryApplied, which answers the waiting proposals.
// A result that is not nil doesn't stop apply. applyWrite returns only a result. applyConfChange
// and applyAdmin return a result and a second value, err.
//
// A crash must neither lose an entry nor repeat an entry (R4). So the data is stored together with
// the applied position, which is the index and the term of the last applied entry:
//   - After each entry, set r.applied to the position of that entry, even if the entry changes no
//     data.
//   - Every batch of data must end with an operation that stores the applied position. For a batch
//     that becomes full, batchFor already adds this operation.
//   - After the last entry, you add this operation to the last batch, with finishBatch. Do so even
//     if no entry has changed any data.
//
// At the end r.inProgress.applied is the index of the last entry. Raft learns the applied index
// from that field.
//
// If an entry can't be applied, apply returns an error and applies no later entry. The store then
// stops, because a replica that skipped an entry would differ from the other replicas. The errors:
//   - The entry is not the next one: the error of checkNext.
//   - The command doesn't decode: an error that wraps both ErrCorrupt and the error of the decoder.
//   - applyConfChange or applyAdmin returns an err that is not nil: that err.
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
// Add all operations of c to one batch of data (batchFor, engine.Batch.Append). Never add only some
// of the operations.
//
// The region can change between the proposal of a write and this call. The write has no effect in
// two cases:
//  1. The Version in the write's epoch differs from the Version of a.region. The error is an
//     EpochNotMatchError with a.region. ConfVer doesn't matter: ConfVer is about the region's
//     stores, not about its keys.
//  2. checkBatch returns an error. applyWrite returns that error.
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
