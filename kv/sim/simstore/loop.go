// The loop that runs a store.Store (the core), split into steps that the driver calls one at a
// time. A turn consists of Turn, one Step per effect, and EndTurn.

package simstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
)

// Deliver adds events to the inbox. The next turn handles them.
func (s *Store) Deliver(events ...store.Event) { s.Inbox = append(s.Inbox, events...) }

// HandleInbox handles all events in the inbox. A driver may call it between two effects.
func (s *Store) HandleInbox() { s.handle(len(s.Inbox)) }

// handle handles the n oldest events.
func (s *Store) handle(n int) {
	now := s.env.Now()
	s.call(func() {
		for _, e := range s.Inbox[:n] {
			s.wrapped.Handle(now, e)
		}
	})
	s.Inbox = slices.Delete(s.Inbox, 0, n)
}

// call runs f, using s.Call if a test has set it.
func (s *Store) call(f func()) {
	if s.Call == nil {
		f()
		return
	}
	s.Call(f)
}

// Turn handles at most maxEvents events and starts a turn, but doesn't carry out any effects. It
// reports whether the turn has Effects. If so, the driver must call Step for each one and then call
// EndTurn.
func (s *Store) Turn(maxEvents int) bool {
	if s.pendingErr != nil && s.diskErr == nil {
		s.fail(s.pendingErr)
	}
	s.handle(min(len(s.Inbox), maxEvents))
	s.call(func() { s.Effects = s.wrapped.Turn(s.env.Now()) })
	s.inTurn = len(s.Effects) > 0
	return s.inTurn
}

// InTurn reports whether a turn is in progress. EndTurn, a disk failure or a crash ends the turn.
func (s *Store) InTurn() bool { return s.inTurn }

// Step carries out the first effect in Effects. If a disk fails, the turn ends there.
func (s *Store) Step() {
	e := s.Effects[0]
	s.Effects = s.Effects[1:]
	if err := s.carryOut(e); err != nil {
		s.fail(err)
	}
}

// EndTurn tells the core that all effects have been carried out.
func (s *Store) EndTurn() {
	s.call(func() { s.wrapped.Done(s.env.Now()) })
	s.inTurn = false
}

// TearWrite carries out the next effect without syncing, if it is a write. A driver calls TearWrite
// right before Crash to simulate a crash in the middle of the write: the disk may then keep or lose
// the write.
func (s *Store) TearWrite() {
	if len(s.Effects) == 0 {
		return
	}
	next := s.Effects[0]
	if w, ok := next.(store.WriteLog); ok {
		_ = s.carryOut(store.WriteLog{Batch: w.Batch, Durability: engine.Buffered})
	} else if Is[store.WriteData](next) {
		_ = s.carryOut(next)
	}
}

// carryOut carries out one effect and returns any disk error.
func (s *Store) carryOut(e store.Effect) error {
	switch e := e.(type) {
	case store.Publish:
		s.env.Publish(e.Views)
	case store.Send:
		for i := range e.Messages {
			s.env.Send(&e.Messages[i])
		}
	case store.WriteLog:
		return s.writeLog(e)
	case store.WriteData:
		return s.writeData(e.Batch, nil /* job */)
	case store.Checksum:
		return s.checksum(e)
	case store.Answer:
		return s.answer(e.Answers)
	case store.Apply:
		s.env.StartJob(s.applyJob(e))
	case store.SyncLog:
		s.env.StartJob(s.syncLogJob(e))
	case store.SyncData:
		s.env.StartJob(s.syncDataJob(e))
	case store.Install:
		s.env.StartJob(s.installJob(e))
	case store.Discard:
		s.env.StartJob(s.discardJob(e))
	case store.Stream:
		s.env.StartStream(&Stream{Effect: e, from: s, crashes: s.crashes})
	case store.Stopped:
		s.env.Stopped(e.Err)
	default:
		panic(fmt.Sprintf("simstore: unknown effect %T", e))
	}
	return nil
}

func (s *Store) writeLog(w store.WriteLog) error {
	err := s.Log.Write(w.Batch, w.Durability)
	s.env.WroteLog(w, err)
	return err
}

func (s *Store) writeData(b *engine.Batch, job *Job) error {
	if err := s.Data.Write(b, engine.Buffered); err != nil {
		return err
	}
	s.env.WroteData(b, job)
	return nil
}

func (s *Store) checksum(e store.Checksum) error {
	data, err := s.Data.Uncounted()
	if err != nil {
		return err
	}
	defer data.Close()
	sum, err := replica.ChecksumOf(context.Background(), data, e.Range)
	if err != nil {
		return err
	}
	s.env.Checksum(e, sum)
	return nil
}

// answer forwards the answers. All successful reads share one engine snapshot.
func (s *Store) answer(answers []replica.Answer) (err error) {
	var data engine.Snapshot
	if slices.ContainsFunc(answers, isSuccessfulRead) {
		if data, err = s.Data.Uncounted(); err != nil {
			return err
		}
		defer data.Close()
	}
	for i := range answers {
		s.env.Answer(&answers[i], data)
	}
	return nil
}

func isSuccessfulRead(a replica.Answer) bool { return a.Read && a.Err == nil }

// fail tells the core that a disk has failed and skips the rest of the turn.
func (s *Store) fail(err error) {
	s.env.DiskFailed(err)
	s.diskErr = err
	s.Effects = nil
	s.inTurn = false
	s.wrapped.Fail(err)
}

// FailLater reports a disk failure detected outside the loop. The core learns of it before its next
// turn.
func (s *Store) FailLater(err error) { s.pendingErr = err }

// Failed reports whether the core has learned that a disk has failed.
func (s *Store) Failed() bool { return s.diskErr != nil }

// Failing reports whether a disk has failed, even if the core doesn't know yet.
func (s *Store) Failing() bool { return s.diskErr != nil || s.pendingErr != nil }

// Name returns the kind of an effect, such as "WriteLog".
func Name(e store.Effect) string { return strings.TrimPrefix(fmt.Sprintf("%T", e), "store.") }

// Is reports whether an effect is of kind E.
func Is[E store.Effect](e store.Effect) bool {
	_, ok := e.(E)
	return ok
}
