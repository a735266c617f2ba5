// The store's part of asynchronous apply (Config.AsyncApply). The file of this name in package
// replica has the rules.
//
// A task has committed entries of one peer. A job is a set of tasks that the driver applies in the
// background. One job runs at a time. Entries that are committed meanwhile share the next job, so
// batches grow with the load.
//
//	peers wait ──► a turn returns the effect Apply: a job with a task of each peer ──► the job runs
//	           ──► event Applied ──► the next turn of each peer answers its clients
//
// Nothing may delete or replace data that the job may still write. So a peer is not destroyed
// during its task (Replica.Applying), and received snapshots wait for the end of the job
// (delaySnapshot).

package store

import (
	"slices"

	"tinykv/kv/raftstore/replica"
)

// asyncApply is the state of the jobs.
type asyncApply struct {
	job       replica.ApplyJob   // the driver owns the job while the job runs
	running   []*peer            // running[i] is the peer of job.Tasks[i]; empty if no job runs
	waiting   []*peer            // the peers that have entries for the next job; their applyWanted is true
	snapshots []SnapshotReceived // the snapshots that arrived during the running job, oldest first
}

// requestApply makes a peer wait for the next job if it has entries for a task.
func (s *Store) requestApply(p *peer) {
	if !p.applyWanted && p.CanStartApply() {
		p.applyWanted = true
		s.applying.waiting = append(s.applying.waiting, p)
	}
}

// takeWaiting returns the waiting peers that the store still has. No peer is waiting afterwards.
func (s *Store) takeWaiting() []*peer {
	waiting := s.applying.waiting
	s.applying.waiting = nil
	for _, p := range waiting {
		p.applyWanted = false
	}
	return slices.DeleteFunc(waiting, func(p *peer) bool { return s.peer(p.RegionID()) != p })
}

// startApply starts a job with the tasks of the waiting peers. The argument effects is the list of
// the effects of this turn. startApply returns that list, with one more effect if a job starts.
//
// If a job is already running (s.applying.running is not empty), return the list unchanged. The
// peers keep waiting. Otherwise:
//  1. Get the waiting peers from takeWaiting, and call Replica.StartApply for each of them.
//  2. For each peer that returns a task, add the task to s.applying.job, and add the peer to
//     s.applying.running.
//  3. If no peer has returned a task, return the list unchanged. Otherwise insert an Apply effect
//     for s.applying.job into the list, at the place described below.
//
// The driver carries out the effects in their order, so the place of Apply in the list matters:
//   - Usually the list has no WriteData. Then put Apply before every WriteLog, for example at the
//     start of the list. So the job doesn't wait for the sync of the log.
//   - If the list has a WriteData, put Apply after the last WriteData, even if the job must then
//     wait for a sync. The reason is that a WriteData can contain earlier entries of a task's
//     region, which must reach the engine first.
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
		return append(effects, Apply{&q.job})
	}
	return slices.Insert(effects, 0, Effect(Apply{&q.job}))
}

// applied handles the end of the running job. All work that has waited for the job must continue
// now, and not only at the next tick:
//   - End each task of the job (ApplyTask.End), and queue the task's peer for a turn (enqueue). The
//     peers are in s.applying.running.
//   - Record that no job is running: s.applying.running is empty, and s.applying.job has no tasks.
//   - Pass each delayed snapshot in s.applying.snapshots to receiveSnapshot exactly once, in the
//     order of that list. Do this last: while s.applying.running is not empty, receiveSnapshot
//     would delay the snapshot again. Afterwards the list is empty.
func (s *Store) applied() {
	q := &s.applying
	for i, p := range q.running {
		q.job.Tasks[i].End()
		s.enqueue(p)
	}
	q.running, q.job.Tasks = nil, nil
	for i := range q.snapshots {
		s.receiveSnapshot(&q.snapshots[i])
	}
	q.snapshots = nil
}

// dropDelayedSnapshot deletes a region's snapshot that waits for the running job, because a newer
// snapshot has come. The leader sends one snapshot after another as long as none is accepted, so a
// slow job would otherwise fill the disk.
func (s *Store) dropDelayedSnapshot(regionID uint64) {
	q := &s.applying
	at := slices.IndexFunc(q.snapshots, func(e SnapshotReceived) bool { return e.Header.RegionID == regionID })
	if len(q.running) > 0 && at >= 0 {
		s.turn.discard(q.snapshots[at].File)
		q.snapshots = slices.Delete(q.snapshots, at, at+1)
	}
}

// delaySnapshot reports whether the received snapshot e must wait for a running job.
//
// If no job is running (s.applying.running is empty), change nothing, and return false.
//
// Otherwise add e to s.applying.snapshots, and return true, even if the job has no task for the
// snapshot's region. The reason is that a snapshot also deletes other regions: the regions that
// were merged into the snapshot's region.
func (s *Store) delaySnapshot(e *SnapshotReceived) bool {
	q := &s.applying
	if len(q.running) == 0 {
		return false
	}
	q.snapshots = append(q.snapshots, *e)
	return true
}
