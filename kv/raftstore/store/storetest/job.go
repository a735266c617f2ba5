// Background work: syncs, asynchronous apply, streams and installations of snapshots.

package storetest

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/raft"
)

// Job is work that an effect started in the background. It advances in steps, and a store may crash
// between any two: a sync or an Apply has one step, a stream one per chunk, an installation one per
// batch and one for the final sync.
type Job struct {
	Store  *Store
	Effect store.Effect // store.SyncData, store.SyncLog, store.Apply, store.Stream or store.Install
	Held   bool         // Run does not advance it
	Steps  int          // done so far

	step func() (done bool, err error)
	end  func(err error)
}

// Jobs returns the running jobs of a store that effects of kind E started.
func Jobs[E store.Effect](s *Store) []*Job {
	return slices.DeleteFunc(slices.Clone(s.Jobs), func(j *Job) bool { return !Is[E](j.Effect) })
}

func (s *Store) startJob(e store.Effect) {
	j := &Job{Store: s, Effect: e, Held: s.HoldJobs != nil && s.HoldJobs(e)}
	switch e := e.(type) {
	case store.SyncData:
		s.Cluster.Logf("store %d starts to sync its data", s.ID)
		j.step = func() (bool, error) { return true, s.Data.Write(new(engine.Batch), engine.Synced) }
		j.end = func(err error) { s.jobEnded("the sync of its data", store.DataSynced(e), err) }
	case store.SyncLog:
		s.Cluster.Logf("store %d starts to sync its log", s.ID)
		j.step = func() (bool, error) { return true, s.Log.Write(new(raftlog.Batch), engine.Synced) }
		j.end = func(err error) { s.jobEnded("the sync of its log", store.LogSynced{}, err) }
	case store.Apply:
		s.Cluster.Logf("store %d starts an apply job with %s", s.ID, plural(len(e.Job.Tasks), "task"))
		j.step = func() (bool, error) { return true, s.apply(e.Job) }
		j.end = func(err error) { s.jobEnded("the apply job", store.Applied{}, err) }
	case store.Stream:
		s.Cluster.Logf("store %d starts to send a snapshot at %s to store %d",
			s.ID, FormatPosition(e.Header.Position), e.Header.To.StoreID)
		s.startStream(j, &e)
	case store.Install:
		s.Cluster.Logf("store %d starts to install the snapshot at %s from file %s",
			s.ID, FormatPosition(e.Header.Position), e.File)
		s.startInstall(j, &e)
	}
	s.Jobs = append(s.Jobs, j)
}

// Step advances a job and reports whether it has ended. Jobs end when their store crashes.
func (j *Job) Step() (ended bool) {
	if !slices.Contains(j.Store.Jobs, j) {
		return true
	}
	done, err := j.step()
	j.Steps++
	if !done && err == nil {
		return false
	}
	j.Store.Jobs = slices.DeleteFunc(j.Store.Jobs, func(o *Job) bool { return o == j })
	j.end(err)
	return true
}

// Finish advances a job to its end.
func (j *Job) Finish() {
	for !j.Step() {
	}
}

// jobEnded reports the end of a job to the store: its event, or its error.
func (s *Store) jobEnded(name string, e store.Event, err error) {
	s.Cluster.Logf("store %d ends %s: %s", s.ID, name, formatResult(err))
	if err != nil {
		s.Core.Fail(err)
		return
	}
	s.Deliver(e)
}

func (s *Store) apply(job *replica.ApplyJob) error {
	batches, err := job.Batches()
	if err != nil {
		return err
	}
	for _, b := range batches {
		s.Cluster.Logf("store %d writes data in the background: %s", s.ID, FormatBatch(b))
		if err := s.Data.Write(b, engine.Buffered); err != nil {
			return err
		}
	}
	return nil
}

var errDisconnected = errors.New("the connection broke")

// startStream prepares a job that sends a snapshot. Network sees each chunk as a message of type
// MsgSnap: unless the chunk is delivered, the stream fails.
func (s *Store) startStream(j *Job, e *store.Stream) {
	to := s.Cluster.Store(e.Header.To.StoreID)
	source := snapshot.NewSource(e.Source, e.Header, s.Cluster.ChunkBytes)
	receiver := snapshot.NewReceiver(to.Snapshots,
		snapshot.Expected{ClusterID: ClusterID, StoreID: to.ID, RegionID: e.Header.RegionID})
	start := to.starts
	j.step = func() (bool, error) {
		chunk, err := source.Next()
		if err != nil {
			return true, err
		}
		if to.Core == nil || to.starts != start || !s.Cluster.connects(&e.Header) {
			return true, errDisconnected
		}
		return receiver.Accept(slices.Clone(chunk))
	}
	j.end = func(err error) {
		_ = receiver.Close()
		_ = e.Source.Close()
		if err != nil {
			s.Cluster.Logf("store %d fails to send the snapshot to store %d: %v", s.ID, to.ID, err)
		} else {
			s.Cluster.Logf("store %d has received a snapshot as file %s", to.ID, receiver.Name())
			to.Deliver(store.SnapshotReceived{Header: receiver.Header(), File: receiver.Name()})
		}
		s.Deliver(store.StreamEnded{ID: e.ID, OK: err == nil})
	}
}

// connects reports whether the network delivers a snapshot.
func (c *Cluster) connects(h *snapshot.Header) bool {
	m := replica.Message{RegionID: h.RegionID, From: h.From, To: h.To, Epoch: h.Region.Epoch,
		Raft: raft.Message{Type: raft.MsgSnap, From: h.From.ID, To: h.To.ID, Term: h.Term}}
	return !c.separates(&m) && (c.Network == nil || c.Network(&m) == Deliver)
}

// installBytes is the batch size of installations: so small that the few pairs of a test need
// several batches.
const installBytes = 200

// startInstall prepares a job that installs a snapshot.
func (s *Store) startInstall(j *Job, e *store.Install) {
	var file io.ReadCloser
	var installer *snapshot.Installer
	j.step = func() (done bool, err error) {
		if installer == nil {
			if file, err = s.Snapshots.Open(e.File); err != nil {
				return true, fmt.Errorf("snapshot file %s: %w", e.File, err)
			}
			installer = snapshot.NewInstaller(file, e.Header, e.Records, installBytes)
		}
		b, err := installer.Next()
		if errors.Is(err, io.EOF) {
			return true, s.Data.Write(new(engine.Batch), engine.Synced)
		}
		if err != nil {
			return true, err
		}
		s.Cluster.Logf("store %d installs %s", s.ID, FormatBatch(b))
		return false, s.Data.Write(b, engine.Buffered)
	}
	j.end = func(err error) {
		if file != nil {
			_ = file.Close()
		}
		s.Cluster.Logf("store %d ends the installation: %s", s.ID, formatResult(err))
		s.Deliver(store.InstallEnded{RegionID: e.RegionID, File: e.File, Err: err})
	}
}

// SnapshotHeader returns the header of a snapshot of region 1 at a position, between the
// bootstrapped peers on two stores. The sender leads in the term of that position.
func (c *Cluster) SnapshotHeader(from, to uint64, at raftlog.Position) snapshot.Header {
	h := snapshot.Header{ClusterID: ClusterID, RegionID: 1, From: Peer(1, from), To: Peer(1, to), Region: c.Region(1),
		Position: at, Term: at.Term}
	for _, p := range h.Region.Peers {
		h.ConfState.Voters = append(h.ConfState.Voters, p.ID)
	}
	return h
}

// ReceiveSnapshot writes a snapshot with these pairs into a file of the store, as if another store
// had sent it, and delivers store.SnapshotReceived. It returns the name of the file.
func (s *Store) ReceiveSnapshot(h snapshot.Header, pairs *engine.Batch) string {
	s.Cluster.T.Helper()
	e, err := NewDisk(0).Open()
	s.Cluster.Must("opening an engine", err)
	s.Cluster.Must("writing the pairs", e.Write(pairs, engine.Synced))
	snap, err := e.Snapshot()
	s.Cluster.Must("taking a snapshot", err)
	defer snap.Close()
	s.Cluster.files++
	name := fmt.Sprint("test-", s.Cluster.files)
	file, err := s.Snapshots.Create(name)
	s.Cluster.Must("creating the snapshot file", err)
	for source := snapshot.NewSource(snap, h, 0); ; {
		chunk, err := source.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		s.Cluster.Must("reading the snapshot", err)
		_, err = file.Write(slices.Clone(chunk))
		s.Cluster.Must("writing the snapshot file", err)
	}
	s.Cluster.Must("committing the snapshot file", file.Commit())
	s.Cluster.Logf("store %d has received a snapshot as file %s: region %d at %s for peer %v, term %d",
		s.ID, name, h.RegionID,
		FormatPosition(h.Position), h.To, h.Term)
	s.Deliver(store.SnapshotReceived{Header: h, File: name})
	return name
}

// SnapshotFiles returns the names of the snapshot files that the store keeps.
func (s *Store) SnapshotFiles() []string {
	s.Cluster.T.Helper()
	names, err := s.Snapshots.List()
	s.Cluster.Must("listing the snapshot files", err)
	return names
}
