// The loop with a scripted state machine: which effects it carries out, and in what order.

package raftstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/transport"
	"tinykv/kv/region"
)

// script is a fake core. Each call to Turn returns the next element of turns; the last element must
// contain store.Stopped. calls records the loop's calls to the core, the log, the transport and the
// data engine.
type script struct {
	turns    [][]store.Effect
	calls    []string
	onEvent  func(e store.Event) [][]store.Effect // returns additional turns; may be nil
	logError error                                // the error returned by the next log write
}

func (s *script) record(format string, args ...any) {
	s.calls = append(s.calls, fmt.Sprintf(format, args...))
}

func (s *script) Handle(_ time.Duration, e store.Event) {
	if s.onEvent != nil {
		s.turns = append(s.turns, s.onEvent(e)...)
	}
}

func (s *script) Turn(time.Duration) []store.Effect {
	if len(s.turns) == 0 {
		return nil
	}
	turn := s.turns[0]
	s.turns = s.turns[1:]
	s.record("turn")
	return turn
}

func (s *script) Done(time.Duration) { s.record("done") }

func (s *script) Fail(err error) {
	s.record("fail")
	s.turns = [][]store.Effect{{store.Stopped{Err: err}}}
}

func (s *script) NextTick() time.Duration { return time.Hour }
func (s *script) Stats() store.Stats      { return store.Stats{} }

// scriptLog is a raft log and transport that records calls.
type scriptLog struct {
	raftlog.Log
	*script
}

func (l scriptLog) Write(_ *raftlog.Batch, d engine.Durability) error {
	l.record("write log, %d", d)
	return l.logError
}

func (l scriptLog) Send(messages []replica.Message) {
	var to []uint64
	for i := range messages {
		to = append(to, messages[i].To.StoreID)
	}
	l.record("send to %v", to)
}

func (l scriptLog) SendSnapshot(context.Context, uint64, transport.Source) error { return nil }

// scriptData is an engine that records calls.
type scriptData struct {
	engine.Engine
	*script
}

func (d scriptData) Write(b *engine.Batch, durability engine.Durability) error {
	d.record("write data, %d", durability)
	return d.Engine.Write(b, durability)
}

func (d scriptData) Snapshot() (engine.Snapshot, error) {
	d.record("snapshot")
	return d.Engine.Snapshot()
}

// runScript runs the loop until it stops, then returns the store and the error passed to
// Options.Failed. If requests is not nil, runScript calls it while the loop is running.
func runScript(t *testing.T, s *script, requests func(t *testing.T, r *RaftStore)) (r *RaftStore, failure error) {
	t.Helper()
	virtualtime.Test(t, func(t *testing.T) {
		e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 1)), mem.Options{}))
		require.NoError(t, err)
		log := scriptLog{script: s}
		begun := time.Now()
		r = newRaftStore(Options{
			Log: log, Data: scriptData{e, s}, Clock: func() time.Duration { return time.Since(begun) },
			Failed: func(err error) { failure = err },
		}.withDefaults())
		r.transport = log
		go newLoop(r, s).run()
		if requests != nil {
			requests(t, r)
		}
		<-r.stopped
		r.background.stop()
		assert.NoError(t, e.Close()) // waits for open snapshots
	})
	return r, failure
}

func messagesTo(stores ...uint64) (messages []replica.Message) {
	for _, id := range stores {
		messages = append(messages, replica.Message{To: region.Peer{ID: 10 + id, StoreID: id}})
	}
	return messages
}

// fullTurn returns the effects of a typical turn, with messages before and after the log write.
func fullTurn() []store.Effect {
	return []store.Effect{
		store.Send{Messages: messagesTo(2, 3)},
		store.WriteLog{Batch: &raftlog.Batch{}, Durability: engine.Synced},
		store.Send{Messages: messagesTo(3, 3, 2)},
		store.WriteData{Batch: put("k", "v")},
		store.Publish{Views: []replica.View{{Region: firstRegion(3)}}},
	}
}

func TestEffectsAreCarriedOutInOrder(t *testing.T) {
	s := &script{turns: [][]store.Effect{fullTurn(), {store.Stopped{}}}}
	r, failure := runScript(t, s, nil)
	// The number after a write is its durability: 0 is engine.Buffered, and 1 is engine.Synced.
	assert.Equal(t, []string{
		"turn", "send to [2 3]", "write log, 1", "send to [3 3 2]", "write data, 0", "done", "turn",
	}, s.calls)
	assert.Len(t, r.Views(), 1)
	assert.NoError(t, failure)
}

func TestFailedWriteSkipsTheRestOfTheTurn(t *testing.T) {
	s := &script{turns: [][]store.Effect{fullTurn(), fullTurn()}, logError: errors.New("no space left on device")}
	_, failure := runScript(t, s, nil)
	assert.Equal(t, []string{"turn", "send to [2 3]", "write log, 1", "fail", "turn"}, s.calls)
	assert.ErrorIs(t, failure, s.logError)
}

// Three reads are waiting, and one of them is cancelled. The core then answers all three in one
// effect. The loop must take a single engine snapshot. runScript checks that the snapshot is
// eventually closed even though one caller has left.
func TestConfirmedReadsShareASnapshot(t *testing.T) {
	var reads []uint64
	s := &script{}
	s.onEvent = func(e store.Event) [][]store.Effect {
		switch e := e.(type) {
		case store.Read:
			reads = append(reads, e.ID)
		case store.Cancel: // cancels the third read, after which all are answered
			var answers []replica.Answer
			for _, id := range reads {
				answers = append(answers, replica.Answer{ID: id, Read: true, Term: 7})
			}
			return [][]store.Effect{
				{store.Publish{Views: []replica.View{{Region: firstRegion(3)}}}},
				{store.Answer{Answers: answers}},
				{store.Stopped{}},
			}
		}
		return nil
	}
	runScript(t, s, func(t *testing.T, r *RaftStore) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 2 {
			go func() {
				snap, err := r.Snapshot(t.Context(), (&node{id: 1}).rc())
				if assert.NoError(t, err) {
					assert.Equal(t, uint64(7), snap.(*regionSnapshot).Term())
					snap.Close()
				}
			}()
		}
		go func() {
			_, err := r.Snapshot(ctx, (&node{id: 1}).rc())
			assert.ErrorIs(t, err, context.Canceled)
		}()
		synctest.Wait()
		cancel()
	})
	assert.Equal(t, []string{"turn", "done", "turn", "snapshot", "done", "turn"}, s.calls)
}

func TestStoppedStoreSendsClientsToOtherStores(t *testing.T) {
	runScript(t, &script{turns: [][]store.Effect{{store.Stopped{}}}}, func(t *testing.T, r *RaftStore) {
		<-r.stopped
		_, err := r.Snapshot(t.Context(), (&node{id: 1}).rc())
		assert.True(t, isNotLeader(err), "%v", err)
		err = r.Write(t.Context(), (&node{id: 1}).rc(), put("k", "v"))
		assert.True(t, isNotLeader(err), "%v", err)
	})
}
