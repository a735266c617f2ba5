// The loop, the only goroutine that calls the store's state machine.
//
//	take all queued events ──► Handle each ──► Turn ──► carry out the effects in order ──► Done ──► again, or wait

package raftstore

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/raft"
)

// statsInterval is how often the state machine's counters are copied for the metrics.
const statsInterval = 200 * time.Millisecond

// core is the part of store.Store that the loop calls.
type core interface {
	Handle(now time.Duration, e store.Event)
	Turn(now time.Duration) []store.Effect
	Done(now time.Duration)
	Fail(err error)
	NextTick() time.Duration
	Stats() store.Stats
}

// loop holds the state that only its goroutine uses.
type loop struct {
	*RaftStore
	core    core
	callers map[uint64]*caller // keyed by request, until the core answers it
	events  []queued           // the events most recently taken from the queue
	pending []queued           // the tail of l.events that the core has not seen yet
	ended   bool               // the core has returned the Stopped effect
	copied  time.Duration      // when copyStats last copied the counters
}

func newLoop(s *RaftStore, c core) *loop {
	return &loop{RaftStore: s, core: c, callers: map[uint64]*caller{}}
}

// run takes turns until the store stops.
func (l *loop) run() {
	defer close(l.stopped)
	timer := time.NewTimer(0)
	defer timer.Stop()
	markStarted := sync.OnceFunc(func() { close(l.started) })
	for !l.ended {
		if len(l.pending) == 0 {
			l.events = l.queue.take(l.events)
			l.pending = l.events
		}
		l.handleEvents()
		hadEffects := l.turn()
		l.copyStats()
		markStarted()
		if hadEffects || len(l.events) > 0 {
			continue // the effects may trigger another turn
		}

		// Nothing left to do. Sleep until an event arrives or a tick is due.
		timer.Reset(max(0, l.core.NextTick()-l.now()))
		select {
		case <-l.queue.wake:
		case <-timer.C:
		}
	}
	l.views.forgetLeaders()
	l.refuseRest()
}

// copyStats gives the metrics a copy of the core's counters at startup, at shutdown, and every
// statsInterval.
func (l *loop) copyStats() {
	now := l.now()
	first := l.metrics.core.Load() == nil
	if first || l.ended || now-l.copied >= statsInterval {
		l.copied = now
		stats := l.core.Stats()
		l.metrics.core.Store(&stats)
	}
}

// handleEvents passes the pending events to the core: all of them, or at most
// Options.MaxTurnEvents. It records the caller of each request.
func (l *loop) handleEvents() {
	events := l.pending
	if len(events) == 0 {
		return
	}
	if limit := l.opts.MaxTurnEvents; limit > 0 {
		events = events[:min(limit, len(events))]
	}
	l.pending = l.pending[len(events):]
	now := l.now()
	l.metrics.taken.Observe(float64(len(events)))
	for i := range events {
		e := &events[i]
		if e.failure != nil {
			l.core.Fail(e.failure)
			continue
		}
		if e.inspect != nil {
			e.inspect()
			continue
		}
		if e.caller != nil {
			id, _, _ := store.RequestOf(e.event)
			l.callers[id] = e.caller
		}
		l.core.Handle(now, e.event)
		if space, ok := e.event.(store.DiskSpace); ok && !space.HasRoom {
			l.purgeLog()
		}
	}
}

// purgeLog lets the raft log free the space used by compacted entries. The log frees a little on
// each write, but a full disk receives no client writes, so purgeLog writes an empty batch.
func (l *loop) purgeLog() {
	if l.ended {
		return
	}
	l.beginWait(turnEffects)
	defer l.endWait(turnEffects)
	if err := l.opts.Log.Write(&raftlog.Batch{}, engine.Buffered); err != nil {
		l.core.Fail(fmt.Errorf("purge the raft log: %w", err))
	}
}

// turn takes one turn and reports whether it had any effects.
func (l *loop) turn() bool {
	effects := l.core.Turn(l.now())
	if len(effects) == 0 {
		return false
	}
	l.metrics.turns.Inc()
	l.beginWait(turnEffects)
	defer l.endWait(turnEffects)
	for _, e := range effects {
		if err := l.carryOut(e); err != nil {
			l.core.Fail(err)
			return true
		}
	}
	if !l.ended {
		l.core.Done(l.now())
	}
	return true
}

// logTransfers logs each message that hands over a region's leadership, whoever asked for that. If
// the transfer fails, the leader has no lease for the rest of its term, and only this line says
// why.
func (l *loop) logTransfers(messages []replica.Message) {
	for i := range messages {
		if m := &messages[i]; m.Raft.Type == raft.MsgTimeoutNow {
			l.log.Info("telling a peer to campaign",
				"region", m.RegionID, "term", m.Raft.Term, "to_store", m.To.StoreID)
		}
	}
}

// carryOut carries out one effect or starts it in the background. It returns an error if an engine
// read or write fails.
func (l *loop) carryOut(e store.Effect) error {
	switch e := e.(type) {
	case store.Publish:
		l.views.publish(e.Views)
	case store.Send:
		l.metrics.sent.Add(float64(len(e.Messages)))
		l.logTransfers(e.Messages)
		l.transport.Send(e.Messages)
	case store.WriteLog:
		return l.writeLog(e)
	case store.WriteData:
		return l.writeData(e.Batch)
	case store.Checksum:
		return l.startChecksum(e)
	case store.Answer:
		return l.answer(e.Answers)
	case store.Apply:
		l.background.start(func() { l.reportEnd(store.Applied{}, l.apply(e)) })
	case store.SyncLog:
		l.background.start(func() { l.reportEnd(store.LogSynced{}, l.syncLog()) })
	case store.SyncData:
		l.background.start(func() { l.reportEnd(store.DataSynced(e), l.syncData()) })
	case store.Stream:
		l.background.start(func() { l.sendSnapshot(e) })
	case store.Install:
		l.background.start(func() { l.installSnapshot(e) })
	case store.Discard:
		l.background.start(func() { l.removeSnapshot(e.File) })
	case store.Stopped:
		l.ended = true
		if e.Err != nil {
			l.log.Error("the store has failed and won't acknowledge anything more", "err", e.Err)
			l.opts.Failed(e.Err)
		}
	default:
		panic(fmt.Sprintf("raftstore: unknown effect %T", e))
	}
	return nil
}

func (l *loop) writeLog(e store.WriteLog) error {
	l.beginWait(logWrite)
	defer l.endWait(logWrite)
	begun := time.Now()
	write := func() error { return l.opts.Log.Write(e.Batch, e.Durability) }
	if err := l.between(beforeWriteLog, write, afterWriteLog); err != nil {
		return fmt.Errorf("write the raft log: %w", err)
	}
	l.wroteLog(e.Durability, time.Since(begun))
	return nil
}

func (s *RaftStore) writeData(b *engine.Batch) error {
	begun := time.Now()
	size := b.Size()
	write := func() error { return s.opts.Data.Write(b, engine.Buffered) }
	if err := s.between(beforeWriteData, write, afterWriteData); err != nil {
		return fmt.Errorf("write the data: %w", err)
	}
	s.metrics.wroteData(size, time.Since(begun))
	return nil
}

// answer delivers answers to their callers. All successful reads share one engine snapshot, which
// is taken now. If that fails, no caller is answered.
func (l *loop) answer(answers []replica.Answer) error {
	shared, err := l.snapshotFor(answers)
	if err != nil {
		return fmt.Errorf("read the data: %w", err)
	}
	for _, a := range answers {
		c := l.callers[a.ID]
		if c == nil {
			panic(fmt.Sprintf("raftstore: request %d has no caller, or two answers", a.ID))
		}
		delete(l.callers, a.ID)
		c.answer(func() answer {
			l.metrics.answered(a.Err)
			got := answer{err: a.Err, term: a.Term}
			if c.reads && a.Err == nil {
				got.snapshot = shared.share()
			}
			return got
		})
	}
	if shared != nil {
		// Ignore any error. Returning it would trigger core.Fail, which would answer these callers
		// a second time.
		_ = shared.release()
	}
	return nil
}

// snapshotFor takes an engine snapshot if any of the answers needs one. The caller must release it.
func (l *loop) snapshotFor(answers []replica.Answer) (*sharedSnapshot, error) {
	if !slices.ContainsFunc(answers, func(a replica.Answer) bool { return a.Read && a.Err == nil }) {
		return nil, nil
	}
	snap, err := l.opts.Data.Snapshot()
	if err != nil {
		return nil, err
	}
	shared := &sharedSnapshot{Snapshot: snap}
	shared.readers.Add(1) // the loop itself counts as a reader until it has answered all callers
	return shared, nil
}

// refuseRest answers the requests that arrived after the last turn.
func (l *loop) refuseRest() {
	for _, e := range slices.Concat(l.pending, l.queue.close()) {
		if e.caller != nil {
			e.caller.answer(func() answer { return answer{err: stoppedError(e.event)} })
		}
	}
	if len(l.callers) > 0 {
		panic(fmt.Sprintf("raftstore: the core stopped with %d requests unanswered", len(l.callers)))
	}
}

// stoppedError is the answer from a stopped store. It is a NotLeaderError so that the client tries
// another store.
func stoppedError(e store.Event) error {
	_, regionID, _ := store.RequestOf(e)
	return &region.NotLeaderError{RegionID: regionID}
}
