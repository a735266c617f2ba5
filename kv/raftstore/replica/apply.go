// Applying committed entries: batches for the data store, each with the applied position, and answers for the proposers.

package replica

import (
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/raft"
)

// applier is one call of apply.
type applier struct {
	*Replica
	w     *Work
	batch *engine.Batch // the current batch, without the applied position yet; nil before the first operation
}

// apply applies committed entries in order (applyEntry). Afterwards
//
//   - the applied position is the position of the last entry, even if that entry changes nothing. inProgress.applied is its
//     index, which Done reports to raft;
//   - every batch holds, next to its operations, the position that it applies up to (R4), so a crash neither loses nor repeats an
//     entry. There is a batch with the position even if no entry has an operation;
//   - every proposal whose outcome is known has its answer (proposalQueue.entryApplied).
//
// Without entries nothing changes. On an error, the remaining entries are not applied, and the store must stop. Errors:
// ErrCorrupt if an entry can't be applied, which no correct leader proposes; those of the log.
func (r *Replica) apply(entries []raft.Entry, w *Work) error {
	if len(entries) == 0 {
		return nil
	}
	a := applier{Replica: r, w: w}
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

// applyEntry applies one entry. Its caller then advances the applied position and answers the proposer. What applyEntry does
// depends on the entry:
//
//   - a configuration change: applyConfChange;
//   - without data: nothing. A new leader appends such an entry to open its term (Raft §8);
//   - a command.Write: applyWrite;
//   - a command.Split: applySplit;
//   - a command.CompactLog: applyCompactLog;
//   - any other command: applyAdmin.
//
// result is the answer for the proposer, and the same on every replica. err stops the store: ErrCorrupt if the entry does not
// follow the applied position, or if its command does not decode (wrapping the error of command.Decode); the errors of
// applyConfChange, applyCompactLog and applyAdmin.
func (a *applier) applyEntry(e *raft.Entry) (result, err error) {
	switch {
	case e.Index != a.applied.Index+1:
		return nil, fmt.Errorf("%w: applied up to %d", ErrCorrupt, a.applied.Index)
	case e.Type == raft.EntryConfChange:
		return a.applyConfChange(e)
	case len(e.Data) == 0:
		return nil, nil
	}
	c, err := command.Decode(e.Data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	switch c := c.(type) {
	case command.Write:
		return a.applyWrite(&c), nil
	case command.Split:
		return a.applySplit(&c), nil
	case command.CompactLog:
		return nil, a.applyCompactLog(&c, e.Index)
	}
	return a.applyAdmin(c, e)
}

// applyAdmin applies a command of a merge or of a consistency check. result is the answer for the proposer. err comes from
// applyCommitMerge, and stops the store.
func (a *applier) applyAdmin(c command.Command, e *raft.Entry) (result, err error) {
	switch c := c.(type) {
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

// applyWrite adds the operations of a write to the current batch, without copying keys or values (engine.Batch.Append). A write
// that no longer fits the region changes nothing, on any replica (R1), and the returned error is its result: EpochNotMatchError,
// with the current region, if it was proposed at another Version; otherwise the error of checkBatch. ConfVer is not compared: it
// says who holds the region, not what is in it.
func (a *applier) applyWrite(c *command.Write) error {
	if c.Epoch.Version != a.region.Epoch.Version {
		return &region.EpochNotMatchError{Current: []region.Region{a.region}}
	}
	if err := checkBatch(c.Batch, &a.region); err != nil {
		return err
	}
	a.batchFor(c.Batch.Size()).Append(c.Batch)
	return nil
}

// batchFor returns the batch that has room for operations of this size (dataBatches.batchFor). It stores the result in a.batch.
// If that replaces another batch, the old batch ends with the position of the last entry that it holds (finishBatch).
func (a *applier) batchFor(size int) *engine.Batch {
	b := a.w.Data.batchFor(size)
	if a.batch != nil && a.batch != b {
		a.finishBatch(a.batch)
	}
	a.batch = b
	return b
}

// finishBatch adds the applied position to a batch.
func (a *applier) finishBatch(b *engine.Batch) { PutApplied(b, a.id, a.applied) }
