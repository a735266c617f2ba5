// Background work: syncs, asynchronous apply, and snapshot streaming and installation.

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
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// Job is a simstore.Job or a simstore.Stream that the test can hold. A store may crash between any
// two steps of a job. Each step of a stream carries one chunk, and a job's last step also reports
// its result.
type Job struct {
	Store  *Store
	Effect store.Effect // store.SyncData, store.SyncLog, store.Apply, store.Stream or store.Install
	Held   bool         // Run does not advance it
	Steps  int          // the number of steps taken so far

	step func() (ended bool) // takes the next step
}

// Jobs returns the store's running jobs that were started by effects of kind E.
func Jobs[E store.Effect](s *Store) []*Job {
	return slices.DeleteFunc(slices.Clone(s.Jobs), func(j *Job) bool { return !simstore.Is[E](j.Effect) })
}

func (s *Store) addJob(e store.Effect, step func() (ended bool)) {
	held := s.HoldJobs != nil && s.HoldJobs(e)
	s.Jobs = append(s.Jobs, &Job{Store: s, Effect: e, Held: held, step: step})
}

// startJob adds a job for any background work except a stream, and records when it starts and ends.
func (s *Store) startJob(j *simstore.Job) {
	if discard, ok := j.Effect.(store.Discard); ok { // runs now: no event reports its end, so no test waits for it
		s.Cluster.Logf("store %d deletes snapshot file %s", s.ID, discard.File)
		j.Step()
		return
	}
	work := describeJob(j.Effect)
	s.Cluster.Logf("store %d starts %s", s.ID, work)
	s.addJob(j.Effect, func() bool {
		if !j.Step() {
			return false
		}
		s.Cluster.Logf("store %d ends %s: %s", s.ID, work, formatResult(j.Err))
		j.Report()
		return true
	})
}

// Step advances a job and reports whether it has ended. Jobs end when their store crashes.
func (j *Job) Step() (ended bool) {
	if !slices.Contains(j.Store.Jobs, j) {
		return true
	}
	j.Steps++
	if !j.step() {
		return false
	}
	j.Store.Jobs = slices.DeleteFunc(j.Store.Jobs, func(o *Job) bool { return o == j })
	return true
}

// Finish runs a job to completion.
func (j *Job) Finish() {
	for !j.Step() {
	}
}

var errDisconnected = errors.New("the connection broke")

// startStream adds a job that sends a snapshot. Network sees each chunk as a MsgSnap message, and
// the stream fails if the chunk is not delivered.
func (s *Store) startStream(stream *simstore.Stream) {
	c := s.Cluster
	header := &stream.Effect.Header
	to := c.Store(header.To.StoreID)
	c.Logf("store %d starts sending a snapshot at %s to store %d", s.ID, FormatPosition(header.Position), to.ID)
	stream.Open(to.Store, c.ChunkBytes)
	start := to.starts // restarting the receiver changes to.starts and breaks the connection

	// carryChunk transfers one chunk. After the last one, it returns the event for the receiver.
	carryChunk := func() (*store.SnapshotReceived, error) {
		chunk, err := stream.NextChunk()
		if err != nil {
			return nil, err
		}
		if !to.Running() || to.starts != start || !c.connects(header) {
			return nil, errDisconnected
		}
		return stream.Accept(slices.Clone(chunk))
	}
	s.addJob(stream.Effect, func() bool {
		received, err := carryChunk()
		switch {
		case err != nil:
			c.Logf("store %d fails to send the snapshot to store %d: %v", s.ID, to.ID, err)
			stream.End(false) // reports the failure to the sender
		case received != nil:
			c.Logf("store %d has received a snapshot as file %s", to.ID, received.File)
			to.Deliver(*received)
			stream.End(true)
		}
		return stream.Ended()
	})
}

// connects reports whether the network delivers a snapshot.
func (c *Cluster) connects(h *snapshot.Header) bool {
	m := replica.Message{RegionID: h.RegionID, From: h.From, To: h.To, Epoch: h.Region.Epoch,
		Raft: raft.Message{Type: raft.MsgSnap, From: h.From.ID, To: h.To.ID, Term: h.Term}}
	return !c.separates(&m) && (c.Network == nil || c.Network(&m) == Deliver)
}

// SnapshotHeader returns the header for a snapshot of region 1 at a position, sent between the
// bootstrapped peers on two stores. The sender is the leader in that position's term.
func (c *Cluster) SnapshotHeader(from, to uint64, at raftlog.Position) snapshot.Header {
	h := snapshot.Header{ClusterID: ClusterID, RegionID: 1, From: Peer(1, from), To: Peer(1, to), Region: c.Region(1),
		Position: at, Term: at.Term}
	for _, p := range h.Region.Peers {
		h.ConfState.Voters = append(h.ConfState.Voters, p.ID)
	}
	return h
}

// ReceiveSnapshot writes a snapshot with the given pairs to a file on the store, as if another
// store had sent it, and delivers store.SnapshotReceived. It returns the file name.
func (s *Store) ReceiveSnapshot(h snapshot.Header, pairs *engine.Batch) string {
	s.Cluster.T.Helper()
	s.Cluster.files++
	name := fmt.Sprint("test-", s.Cluster.files)
	s.writeSnapshotFile(name, h, pairs)
	s.Cluster.Logf("store %d has received a snapshot as file %s: region %d at %s for peer %v, term %d",
		s.ID, name, h.RegionID, FormatPosition(h.Position), h.To, h.Term)
	s.Deliver(store.SnapshotReceived{Header: h, File: name})
	return name
}

func (s *Store) writeSnapshotFile(name string, h snapshot.Header, pairs *engine.Batch) {
	c := s.Cluster
	c.T.Helper()

	// A snapshot.Source reads from an engine, so put the pairs into a temporary engine.
	e, err := NewDisk(0).Open()
	c.Must("opening an engine", err)
	c.Must("writing the pairs", e.Write(pairs, engine.Synced))
	snap, err := e.Snapshot()
	c.Must("taking a snapshot", err)
	defer snap.Close()

	file, err := s.Snapshots.Create(name)
	c.Must("creating the snapshot file", err)
	source := snapshot.NewSource(snap, h, 0)
	for {
		chunk, err := source.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		c.Must("reading the snapshot", err)
		_, err = file.Write(slices.Clone(chunk))
		c.Must("writing the snapshot file", err)
	}
	c.Must("committing the snapshot file", file.Commit())
}

// SnapshotFiles returns the names of the store's snapshot files.
func (s *Store) SnapshotFiles() []string {
	s.Cluster.T.Helper()
	names, err := s.Snapshots.List()
	s.Cluster.Must("listing the snapshot files", err)
	return names
}
