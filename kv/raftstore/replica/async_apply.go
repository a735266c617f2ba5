// Asynchronous apply (Config.AsyncApply): another thread decodes client writes and writes them to
// the data engine.
//
//	raft ──► queue ──┬─► writes: StartApply ──► ApplyTask, in the background ──► finishApply ──┐
//	                 └─► other entries: applyQueued ──► Replica.apply, in the loop ────────────┤
//	                                                                                           ▼
//	                                                                               applied position, answers
//
// Two rules ensure that the rest of the replica works the same with or without this optimization:
//
//   - The applied position covers a task's entries only once they are in the data engine. Reads,
//     leases, views and log compaction all depend on that position, so they wait for the task.
//   - Any entry that may change the region is applied by the loop, and only while the peer has no
//     task. So the region doesn't change during a task, and the task needs only a copy of the
//     applied state.

package replica

import (
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// applyQueue holds the committed entries that raft has returned but that haven't been applied yet.
type applyQueue struct {
	task    *ApplyTask   // the task with the oldest entries; nil if there is none
	entries []raft.Entry // these follow the entries in task and Replica.merge.postponed
	bytes   uint64       // total size of the Data in entries
}

// push appends entries to the queue.
func (q *applyQueue) push(entries []raft.Entry) {
	q.entries = append(q.entries, entries...)
	for i := range entries {
		q.bytes += uint64(len(entries[i].Data))
	}
}

// pop removes and returns the first n entries.
func (q *applyQueue) pop(n int) []raft.Entry {
	first := q.entries[:n:n]
	q.entries = q.entries[n:]
	if len(q.entries) == 0 {
		q.entries = nil // an idle region keeps no entries in memory
	}
	for i := range first {
		q.bytes -= uint64(len(first[i].Data))
	}
	return first
}

// isWrite reports whether an entry holds a command.Write.
func isWrite(e *raft.Entry) bool { return e.Type == raft.EntryNormal && command.IsWrite(e.Data) }

// ApplyTask holds consecutive writes to one region. Between StartApply and End it is owned by the
// background thread.
type ApplyTask struct {
	state   appliedState // a copy from before the first entry; used only by the background thread
	entries []raft.Entry

	results []error // the answer for each entry's proposer; set by ApplyJob.Batches
	ended   bool    // the writes are in the data engine; used only by the loop

	fullBatchBytes int // see Limits
}

// End reports that the task's writes are in the data engine. The peer acts on this in its next
// turn.
func (t *ApplyTask) End() { t.ended = true }

// Applying reports whether the background thread may still write this peer's data, that is, whether
// the peer has an unfinished task. The store doesn't destroy such a peer.
func (r *Replica) Applying() bool { return r.queue.task != nil && !r.queue.task.ended }

// HasApplyBacklog reports whether committed entries are waiting only for the background thread.
func (r *Replica) HasApplyBacklog() bool {
	return r.queue.task != nil || (len(r.queue.entries) > 0 && r.merge.postponed == nil)
}

// countForTask returns how many entries at the head of r.queue.entries a new task can take now.
// Entries are applied in log order ([applyQueue]), and a task never changes the region ([isWrite]).
// A region that is being merged into another (r.merging) isn't given a task.
func (r *Replica) countForTask() int {
	// The merge target may delete this peer's applied position in any turn, and a running task
	// would write it back.
	if r.queue.task != nil || r.merge.postponed != nil || r.merging != nil {
		return 0
	}
	if i := slices.IndexFunc(r.queue.entries, func(e raft.Entry) bool { return !isWrite(&e) }); i >= 0 {
		return i
	}
	return len(r.queue.entries)
}

// nextIsForLoop reports whether the loop must apply the entry at the head of the queue now: all
// earlier entries have been applied, and no task may take this one.
func (r *Replica) nextIsForLoop() bool {
	return len(r.queue.entries) > 0 && r.queue.task == nil && r.merge.postponed == nil && r.countForTask() == 0
}

// CanStartApply reports whether StartApply would return a task.
func (r *Replica) CanStartApply() bool { return r.countForTask() > 0 }

// StartApply returns a new task with the entries that a task may take now, or nil if there are
// none.
func (r *Replica) StartApply() *ApplyTask {
	n := r.countForTask()
	if n == 0 {
		return nil
	}
	r.queue.task = &ApplyTask{state: r.appliedState, entries: r.queue.pop(n)}
	r.queue.task.fullBatchBytes = r.cfg.Limits.FullBatchBytes
	return r.queue.task
}

// finishApply runs first in each turn. If the peer's task has ended, the task is removed, and its
// entries count as applied for the peer, raft and the proposers. raft learns of this from
// r.inProgress.applied, which finishApply sets. Everything else is the same as after
// [Replica.apply].
func (r *Replica) finishApply(w *Work) {
	t := r.queue.task
	if t == nil || !t.ended {
		return
	}
	for i := range t.entries {
		e := &t.entries[i]
		r.applied = raftlog.Position{Index: e.Index, Term: e.Term}
		r.proposals.entryApplied(e.Index, e.Term, t.results[i], w)
	}
	r.inProgress.applied = r.applied.Index
	r.queue.task = nil
}

// applyQueued applies queued entries as long as nextIsForLoop is true. It also bounds the queue:
// while the queue is full, it tells raft to stop returning committed entries. Those entries wait in
// the log, and a leader soon refuses proposals (raft.Config.MaxUncommittedBytes).
func (r *Replica) applyQueued(w *Work) error {
	if !r.cfg.AsyncApply {
		return nil
	}
	for r.nextIsForLoop() {
		entries := r.postponeMerges(r.queue.pop(1))
		if err := r.apply(entries, w); err != nil {
			return err
		}
		if err := r.applyPostponed(w); err != nil {
			return err
		}
	}
	r.node.PauseApply(r.installing() || r.queue.bytes >= r.cfg.Limits.MaxApplyQueueBytes)
	return nil
}

// ApplyJob holds tasks from several regions. The tasks share data engine batches.
type ApplyJob struct {
	Tasks []*ApplyTask
	data  dataBatches // its memory is reused for the next job
}

// Batches decodes and checks the entries and returns the batches for the data engine, which are
// valid until the next call. It doesn't access any Replica, so it may run in another goroutine. It
// may fail with ErrCorrupt.
func (j *ApplyJob) Batches() ([]*engine.Batch, error) {
	j.data.reset()
	for _, t := range j.Tasks {
		if err := t.apply(&j.data); err != nil {
			return nil, fmt.Errorf("region %d: %w", t.state.id, err)
		}
	}
	return j.data.Batches(), nil
}

// apply adds the task's writes and applied position to data and sets t.results.
func (t *ApplyTask) apply(data *dataBatches) error {
	data.fullBytes = t.fullBatchBytes
	a := writeApplier{appliedState: &t.state, data: data}
	t.results = make([]error, len(t.entries))
	for i := range t.entries {
		e := &t.entries[i]
		write, err := t.decodeNext(e)
		if err != nil {
			return fmt.Errorf("applying entry %d of term %d: %w", e.Index, e.Term, err)
		}
		t.results[i] = a.applyWrite(&write)
		a.applied = raftlog.Position{Index: e.Index, Term: e.Term}
	}
	a.finishBatch(a.batchFor(0))
	return nil
}

// decodeNext returns the write in e, which must be the next entry. It may fail with ErrCorrupt.
func (t *ApplyTask) decodeNext(e *raft.Entry) (command.Write, error) {
	if err := t.state.checkNext(e); err != nil {
		return command.Write{}, err
	}
	c, err := command.Decode(e.Data)
	if err != nil {
		return command.Write{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	write, ok := c.(command.Write)
	if !ok {
		return command.Write{}, fmt.Errorf("%w: a task contains a %T", ErrCorrupt, c)
	}
	return write, nil
}
