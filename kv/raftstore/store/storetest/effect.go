// Carrying out effects.

package storetest

import (
	"bytes"
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
)

// carryOut carries out one effect. It returns the error of a disk.
func (s *Store) carryOut(e store.Effect) error {
	s.Cluster.T.Helper()
	switch e := e.(type) {
	case store.Publish:
		for _, v := range e.Views {
			s.Views[v.Region.ID] = v
			s.Cluster.log(func() string { return fmt.Sprintf("store %d publishes %s", s.ID, formatView(&v)) })
		}
	case store.Send:
		for i := range e.Messages {
			s.Cluster.send(copyMessage(&e.Messages[i]))
		}
	case store.WriteLog:
		return s.writeLog(e)
	case store.WriteData:
		s.Cluster.log(func() string {
			return fmt.Sprintf("store %d writes data, unsynced: %s", s.ID, FormatBatch(e.Batch))
		})
		return s.Data.Write(e.Batch, engine.Buffered)
	case store.Answer:
		for i := range e.Answers {
			s.answer(&e.Answers[i])
		}
	case store.SyncData, store.Stream, store.Install, store.Apply, store.SyncLog:
		s.startJob(e)
	case store.Discard:
		s.Cluster.Logf("store %d deletes snapshot file %s", s.ID, e.File)
		_ = s.Snapshots.Remove(e.File)
	case store.Stopped:
		s.stopped(e.Err)
	}
	return nil
}

func (s *Store) writeLog(e store.WriteLog) error {
	if s.Cluster.options.Quiet {
		return s.Log.Write(e.Batch, e.Durability)
	}
	before := s.logStates()
	if err := s.Log.Write(e.Batch, e.Durability); err != nil {
		return err
	}
	how := map[engine.Durability]string{engine.Buffered: "unsynced", engine.Synced: "synced"}[e.Durability]
	s.Cluster.Logf("store %d writes its log, %s: %s", s.ID, how, formatChanges(before, s.logStates()))
	return nil
}

func (s *Store) stopped(err error) {
	s.Cluster.T.Helper()
	s.Stopped, s.Err = true, err
	if err == nil {
		s.Cluster.Logf("store %d stops", s.ID)
		return
	}
	s.Cluster.Logf("store %d stops with an error: %v", s.ID, err)
	if !s.MayFail {
		s.Cluster.interrupt(fmt.Sprintf("Store %d stopped", s.ID), "a running store", err.Error())
	}
}

// answer gives an answer to its request. A read that succeeds reads its keys now.
func (s *Store) answer(a *replica.Answer) {
	s.Cluster.T.Helper()
	r := s.Cluster.requests[a.ID]
	if r == nil {
		s.Cluster.Fail("every answer belongs to a request",
			"store %d answers request %d, which does not exist", s.ID, a.ID)
	}
	s.Cluster.Logf("store %d answers %s: %s", s.ID, r.Name, formatResult(a.Err))
	if r.answer != nil {
		s.Cluster.Fail("one answer to "+r.Name, "two answers: %s, then %s",
			formatResult(r.answer.Err), formatResult(a.Err))
	}
	if r.Store != s || r.start != s.starts {
		s.Cluster.Fail("a store answers the requests that it got since its start", "store %d answers %s", s.ID, r.Name)
	}
	given := *a
	r.answer = &given
	for _, key := range r.keys {
		if a.Err == nil {
			r.Values = append(r.Values, s.Get(key))
		}
	}
}

// copyMessage returns a message that shares no memory with the sender's.
func copyMessage(m *replica.Message) replica.Message {
	c := *m
	c.Raft.Entries = slices.Clone(m.Raft.Entries)
	for i := range c.Raft.Entries {
		c.Raft.Entries[i].Data = bytes.Clone(c.Raft.Entries[i].Data)
	}
	return c
}
