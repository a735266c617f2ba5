// The store's side of asynchronous apply (Config.AsyncApply). The rules are in the file of the same
// name in package replica.
//
// A task holds committed entries from one peer. A job is a set of tasks that the driver applies in
// the background. Only one job runs at a time. Entries committed in the meantime share the next
// job, so batches grow with the load.
//
//	peers wait ──► a turn returns the effect Apply: a job with a task of each peer ──► the job runs
//	           ──► event Applied ──► each peer's next turn answers its clients
//
// Nothing may delete or replace data that the job might still write, so a peer is not destroyed
// during its task (Replica.Applying), and received snapshots wait for the job to finish
// (delaySnapshot).

package store

import (
	"slices"

	"tinykv/kv/raftstore/replica"
)

// asyncApply tracks the apply jobs.
type asyncApply struct {
	job       replica.ApplyJob   // owned by the driver while the job runs
	running   []*peer            // running[i] is the peer for job.Tasks[i]; empty if no job is running
	waiting   []*peer            // the peers with entries for the next job; they have applyWanted set
	snapshots []SnapshotReceived // the snapshots that arrived during the running job, oldest first
}

// requestApply makes a peer wait for the next job if it has entries for a task.
func (s *Store) requestApply(p *peer) {
	if !p.applyWanted && p.CanStartApply() {
		p.applyWanted = true
		s.applying.waiting = append(s.applying.waiting, p)
	}
}

// takeWaiting returns the waiting peers that are still on the store and clears the waiting list.
func (s *Store) takeWaiting() []*peer {
	waiting := s.applying.waiting
	s.applying.waiting = nil
	for _, p := range waiting {
		p.applyWanted = false
	}
	return slices.DeleteFunc(waiting, func(p *peer) bool { return s.peer(p.RegionID()) != p })
}

// startApply starts a job with the waiting peers' tasks, unless a job is already running or there
// are no tasks. It returns this turn's effects, including an Apply for s.applying.job.
//
// Each region's entries must reach the engine in log order. In a turn that doesn't write any data,
// the job doesn't wait for the log write, which precedes any data write in effects.
//
// See [Store.takeWaiting] and [replica.Replica.StartApply].
func (s *Store) startApply(effects []Effect) []Effect {
	q := &s.applying
	if len(q.running) > 0 {
		return effects
	}
	for _, p := range s.takeWaiting() {
		if task := p.StartApply(); task != nil {
			q.job.Tasks = append(q.job.Tasks, task)
			q.running = append(q.running, p)
		}
	}
	switch {
	case len(q.running) == 0:
		return effects
	case slices.ContainsFunc(effects, is[WriteData]):
		// A WriteData may hold earlier entries from a task's region.
		return append(effects, Apply{Job: &q.job})
	}
	return slices.Insert(effects, 0, Effect(Apply{Job: &q.job}))
}

// applied handles the completion of the running job. Everything in [asyncApply] that was waiting
// for the job resumes, once and in order, without waiting for a tick.
//
// See [replica.ApplyTask.End], [Store.enqueue] and [Store.receiveSnapshot].
func (s *Store) applied() {
	q := &s.applying
	for i, p := range q.running {
		q.job.Tasks[i].End()
		s.enqueue(p)
	}
	q.running, q.job.Tasks = nil, nil
	// Handle the snapshots last, because a running job would delay them again.
	for i := range q.snapshots {
		s.receiveSnapshot(&q.snapshots[i])
	}
	q.snapshots = nil
}

// dropDelayedSnapshot deletes a region's snapshot that is waiting for the running job, because a
// newer one has arrived. The leader keeps sending snapshots until one is accepted, so a slow job
// would otherwise fill the disk.
func (s *Store) dropDelayedSnapshot(regionID uint64) {
	q := &s.applying
	at := slices.IndexFunc(q.snapshots, func(e SnapshotReceived) bool { return e.Header.RegionID == regionID })
	if len(q.running) > 0 && at >= 0 {
		s.turn.discard(q.snapshots[at].File)
		q.snapshots = slices.Delete(q.snapshots, at, at+1)
	}
}

// delaySnapshot reports whether the received snapshot e must wait for a running job. If so, it
// saves e in s.applying. A snapshot can delete any region's data, because that region may have been
// merged into the snapshot's region.
func (s *Store) delaySnapshot(e *SnapshotReceived) bool {
	q := &s.applying
	if len(q.running) == 0 {
		return false
	}
	q.snapshots = append(q.snapshots, *e)
	return true
}
