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

// startApply starts a job with the tasks of the waiting peers, unless a job is running or there is
// no task. It returns this turn's effects with an Apply for s.applying.job among them.
//
// Each region's entries must reach the engine in log order. In a turn that writes no data, the job
// doesn't wait for the log write, which comes before any data write in effects.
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
		// A WriteData can hold earlier entries of a task's region.
		return append(effects, Apply{Job: &q.job})
	}
	return slices.Insert(effects, 0, Effect(Apply{Job: &q.job}))
}

// applied handles the end of the running job. Everything in [asyncApply] that has waited for the
// job continues, once and in its order, without waiting for a tick.
//
// See [replica.ApplyTask.End], [Store.enqueue] and [Store.receiveSnapshot].
func (s *Store) applied() {
	q := &s.applying
	for i, p := range q.running {
		q.job.Tasks[i].End()
		s.enqueue(p)
	}
	q.running, q.job.Tasks = nil, nil
	// The snapshots come last, because a running job would delay them again.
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

// delaySnapshot reports whether the received snapshot e must wait for a running job. If so, it
// keeps e in s.applying. A snapshot can delete the data of any region, because that region may have
// been merged into the snapshot's region.
func (s *Store) delaySnapshot(e *SnapshotReceived) bool {
	q := &s.applying
	if len(q.running) == 0 {
		return false
	}
	q.snapshots = append(q.snapshots, *e)
	return true
}
