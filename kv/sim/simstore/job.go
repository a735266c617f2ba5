// Background work on the store's own disks: syncs, asynchronous apply, and snapshot files.

package simstore

import (
	"errors"
	"fmt"
	"io"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
)

// Job is background work started by an effect. It advances in steps, and a store may crash between
// any two of them:
//
//	SyncData, SyncLog, Discard   one step
//	Apply                        one step per batch
//	Install                      one step per batch, and one for the final sync
type Job struct {
	Effect store.Effect // the effect that started the job
	Err    error        // the error from the last step

	step   func() (done bool, err error)
	report func()
}

// Step takes the next step and reports whether the work has finished or failed. Once it has, the
// driver must call Report.
func (j *Job) Step() (done bool) {
	done, j.Err = j.step()
	return done || j.Err != nil
}

// Report tells the store the result. Between the last Step and Report, the job's writes are on
// disk, but the core doesn't know that yet.
func (j *Job) Report() { j.report() }

// newJob returns a job whose Report delivers the success event. If the job failed, Report reports a
// disk failure instead. The caller sets the job's step function.
func (s *Store) newJob(e store.Effect, success store.Event) *Job {
	j := &Job{Effect: e}
	j.report = func() {
		if j.Err != nil {
			s.FailLater(j.Err)
			return
		}
		s.env.Receive(success)
	}
	return j
}

// syncDataJob starts the sync immediately, so it covers only the writes made so far. The job's only
// step finishes the sync.
func (s *Store) syncDataJob(e store.SyncData) *Job {
	j := s.newJob(e, store.DataSynced(e))
	finish := s.Data.startSync()
	j.step = func() (bool, error) { return true, finish() }
	return j
}

// syncLogJob returns a job that syncs the log by writing an empty batch with engine.Synced.
func (s *Store) syncLogJob(e store.SyncLog) *Job {
	j := s.newJob(e, store.LogSynced{})
	sync := store.WriteLog{Batch: new(raftlog.Batch), Durability: engine.Synced}
	j.step = func() (bool, error) { return true, s.writeLog(sync) }
	return j
}

// applyJob returns a job that writes one batch per step. The job doesn't compute its batches until
// its first step, as late as a real store's thread might. So if a bug modifies the entries in a
// later turn, the job writes the modified entries, which a test can detect.
func (s *Store) applyJob(e store.Apply) *Job {
	j := s.newJob(e, store.Applied{})
	var batches []*engine.Batch
	j.step = func() (done bool, err error) {
		if batches == nil {
			batches, err = e.Job.Batches()
		}
		if err != nil {
			return true, err
		}
		if len(batches) == 0 {
			return true, nil
		}
		next := batches[0]
		batches = batches[1:]
		return len(batches) == 0, s.writeData(next, j)
	}
	return j
}

// installBytes is the batch size for installing a snapshot. It is small enough that a test's few
// pairs need several batches.
const installBytes = 200

// installJob returns a job that installs a received snapshot. Its first step opens the file. Each
// step writes one batch, and the last step syncs the data. An error reaches the core in
// InstallEnded, not as a disk failure.
func (s *Store) installJob(e store.Install) *Job {
	j := &Job{Effect: e}
	var file io.ReadCloser
	var installer *snapshot.Installer
	j.step = func() (done bool, err error) {
		if installer == nil {
			if file, err = s.Snapshots.Open(e.File); err != nil {
				return true, fmt.Errorf("snapshot file %s: %w", e.File, err)
			}
			installer = snapshot.NewInstaller(file, e.Header, e.Records, installBytes)
		}
		batch, err := installer.Next()
		if errors.Is(err, io.EOF) {
			return true, s.syncData()
		}
		if err != nil {
			return true, err
		}
		return false, s.writeData(batch, j)
	}
	j.report = func() {
		if file != nil {
			_ = file.Close()
		}
		s.env.Receive(store.InstallEnded{RegionID: e.RegionID, File: e.File, Err: j.Err})
	}
	return j
}

func (s *Store) discardJob(e store.Discard) *Job {
	return &Job{
		Effect: e,
		step:   func() (bool, error) { return true, s.Snapshots.Remove(e.File) },
		report: func() {}, // no event reports that a Discard finished
	}
}
