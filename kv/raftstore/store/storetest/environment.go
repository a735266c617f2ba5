// A store's environment, which records steps and connects the store to the cluster.

package storetest

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/sim/simstore"
)

// environment implements simstore.Environment.
type environment struct{ s *Store }

func (env environment) Now() time.Duration { return env.s.clock }

func (env environment) Receive(e store.Event) { env.s.Deliver(e) }

// Publish records each view as a step, except for the first view of each region that the store
// found at startup. The startup step already describes those regions.
func (env environment) Publish(views []replica.View) {
	s := env.s
	for _, v := range views {
		_, published := s.Views[v.Region.ID]
		_, foundAtStart := s.startStates[v.Region.ID]
		s.Views[v.Region.ID] = v
		if foundAtStart && !published {
			continue
		}
		s.Cluster.log(func() string { return fmt.Sprintf("store %d publishes %s", s.ID, formatView(&v)) })
	}
}

func (env environment) Send(m *replica.Message) { env.s.Cluster.send(copyMessage(m)) }

// Answer attaches an answer to its request. A successful read fetches its keys at this point. It
// uses Store.Get, which works even if the store has not marked the answer as a read.
func (env environment) Answer(a *replica.Answer, _ engine.Snapshot) {
	s := env.s
	c := env.s.Cluster
	c.T.Helper()
	r := c.requests[a.ID]
	if r == nil {
		c.Fail("every answer belongs to a request", "store %d answers request %d, which does not exist", s.ID, a.ID)
	}
	c.Logf("store %d answers %s: %s", s.ID, r.Name, formatResult(a.Err))
	if r.answer != nil {
		c.interrupt("A request is answered twice", "one answer to "+r.Name,
			fmt.Sprintf("two answers: %s, then %s", formatResult(r.answer.Err), formatResult(a.Err)))
	}
	if r.Store != s || r.start != s.starts { // the request went to another store or predates a restart
		c.Fail("a store answers the requests it has received since it started", "store %d answers %s", s.ID, r.Name)
	}
	r.answer = new(*a)
	if a.Err != nil {
		return
	}
	for _, key := range r.keys {
		r.Values = append(r.Values, s.Get(key))
	}
}

func (env environment) Checksum(e store.Checksum, sum uint64) {
	s := env.s
	s.Checksums[e.RegionID] = sum
	s.Cluster.Logf("store %d computes the checksum of region %d at %d: %x", s.ID, e.RegionID, e.Index, sum)
}

func (env environment) StartJob(j *simstore.Job) { env.s.startJob(j) }

func (env environment) StartStream(stream *simstore.Stream) { env.s.startStream(stream) }

func (env environment) WroteLog(w store.WriteLog, err error) {
	s := env.s
	if err != nil || s.Cluster.options.Quiet {
		return
	}
	how := "unsynced"
	if w.Durability == engine.Synced {
		how = "synced"
	}
	before := s.loggedStates
	s.loggedStates = s.logStates()
	s.Cluster.Logf("store %d writes its log, %s: %s", s.ID, how, formatChanges(before, s.loggedStates))
}

func (env environment) WroteData(b *engine.Batch, job *simstore.Job) {
	var does string // what the store does, as the verb of the recorded step
	switch {
	case job == nil:
		does = "writes data, unsynced:"
	case simstore.Is[store.Install](job.Effect):
		does = "installs"
	default:
		does = "writes data in the background:"
	}
	env.s.Cluster.log(func() string { return fmt.Sprintf("store %d %s %s", env.s.ID, does, FormatBatch(b)) })
}

func (env environment) DiskFailed(err error) {
	env.s.Cluster.Logf("store %d learns that a disk has failed: %v", env.s.ID, err)
}

func (env environment) Stopped(err error) {
	s := env.s
	c := env.s.Cluster
	c.T.Helper()
	s.Stopped = true
	s.Err = err
	if err == nil {
		c.Logf("store %d stops", s.ID)
		return
	}
	c.Logf("store %d stops with an error: %v", s.ID, err)
	if !s.MayFail {
		c.interrupt(fmt.Sprintf("Store %d stopped", s.ID), "a running store", err.Error())
	}
}

// copyMessage returns a copy of m that shares no memory with the sender's.
func copyMessage(m *replica.Message) replica.Message {
	c := *m
	c.Raft.Entries = slices.Clone(m.Raft.Entries)
	for i := range c.Raft.Entries {
		c.Raft.Entries[i].Data = bytes.Clone(c.Raft.Entries[i].Data)
	}
	return c
}
