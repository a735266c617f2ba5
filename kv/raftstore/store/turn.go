// One turn of the loop: the work of all queued peers becomes effects.

package store

import (
	"errors"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// errTurnTwice is the panic value when a driver calls Turn twice without Done or Fail in between.
var errTurnTwice = errors.New("store: Turn called again before Done")

// turn is the state of the current turn.
type turn struct {
	work      replica.Work
	processed []*peer             // the peers whose Ready is in work
	created   []replica.NewRegion // the regions created by its splits; they start after the turn
	running   bool                // the driver is carrying out the effects
	refused   []string            // files of snapshots refused since the last turn
}

func (t *turn) discard(file string) { t.refused = append(t.refused, file) }

// Turn collects the work of all queued peers and returns it as effects to be carried out in order,
// or nil if there is nothing to do. If there are effects, Done or Fail must be called before the
// next Turn, which panics otherwise.
func (s *Store) Turn(now time.Duration) []Effect {
	if s.turn.running {
		panic(errTurnTwice)
	}
	s.tick(now)

	// A Ready may have no effects. The driver then has nothing to do, so Turn finishes that round
	// itself, which may requeue peers. It repeats until there are effects or no peer has work.
	for round := range maxRoundsWithoutEffects {
		effects := s.gather()
		if s.ended() {
			effects = s.finalEffects()
		}
		if len(effects) > 0 {
			s.turn.running = true
			s.stats.Turns++
			return effects
		}
		if len(s.turn.processed) == 0 {
			return nil
		}
		if round == 0 {
			// Done usually advances merges, but a single-peer region's ticks have no effects, so
			// the driver doesn't call Done for them.
			s.advanceMerges()
		}
		s.finishAndResetTurn() // the peers' Readys had no effects
	}
	panic("store: the turn never ends: a peer has no effects but keeps being requeued")
}

// maxRoundsWithoutEffects bounds the loop in Turn. The bound is far higher than a correct store
// needs, because a Ready without effects leads to only a few more Readys.
const maxRoundsWithoutEffects = 10_000

// Done reports that all of the last Turn's effects have been carried out and that the background
// effects have been started.
func (s *Store) Done(now time.Duration) {
	s.turn.running = false
	s.advanceMerges()
	s.finishAndResetTurn()
	s.runCreated()
	s.tick(now)
}

// finishAndResetTurn also clears the turn's work so that no later turn repeats it.
func (s *Store) finishAndResetTurn() {
	s.finishTurn()
	s.turn.processed = s.turn.processed[:0]
	s.turn.work.Reset()
	s.forgetDestroyed()
}

// finishTurn runs after all of a turn's effects have been carried out. Each peer in
// s.turn.processed is told once that its work is done. If a peer then has new work, the next turn
// does it without waiting for a tick. The caller clears s.turn.processed and s.turn.work.
//
// See [replica.Replica.Done] and [Store.enqueue].
func (s *Store) finishTurn() {
	for _, p := range s.turn.processed {
		p.Done()
		// A durable write can commit entries, and no message would queue the peer to handle them.
		if p.HasReady() {
			s.enqueue(p)
		}
	}
}

// gather collects one turn's work and returns its effects. It has five phases:
//
//  1. takePending: work that has accumulated since the last turn and doesn't need a Ready.
//  2. endPeers: removed peers are ended. This comes before any Ready, because a split must know
//     which peers are gone, and a peer being ended must not make any more promises.
//  3. takeReadies: each queued peer persists and applies.
//  4. updateRegions: the store records new and changed regions. This comes after all Readys,
//     because a region created by a split may already have a peer without data. The new region must
//     inherit any vote that peer cast in this turn.
//  5. checkAnswers: the answers are corrected. This comes last, because only then does the store
//     know which regions exist after this turn.
//
// Whether promises wait for a background sync depends on all of the work, so the effects are built
// last.
func (s *Store) gather() []Effect {
	if s.ended() {
		return nil
	}
	w := &s.turn.work
	s.takePending(w)
	refused := len(w.Answers) // answers before this index don't come from a Ready and don't need checking
	queue := s.queue
	s.queue = nil
	remaining := s.endPeers(queue, w)
	err := s.takeReadies(remaining, w)
	if err == nil {
		err = s.updateRegions(w)
	}
	if err != nil {
		s.fail(err)
		s.abortTurn()
		return nil
	}
	s.queue = append(queue[:0], s.queue...) // reuses the old queue's memory
	s.checkAnswers(w.Answers[refused:])
	s.delayPromises(w)
	list := s.effects(w)
	list = insertChecksums(list, w.Checksums)
	list = s.startLogSync(list)
	return s.startApply(list)
}

// takePending adds the answers to refused requests, the files of refused snapshots, the store's
// split notices and heartbeats, and the promises that have become durable.
func (s *Store) takePending(w *replica.Work) {
	w.Answers, s.answers = s.answers, nil
	w.Discards, s.turn.refused = s.turn.refused, nil
	w.Immediate = append(w.Immediate, s.splitNotices...)
	s.splitNotices = nil
	s.pace() // peers waiting since earlier turns wake up first
	s.checkFollowerStores(w)
	s.tickRemotes(w)
	s.releasePromises(w)
}

// endPeers ends the queued peers that must be destroyed or dropped (endPeer) and returns the rest.
func (s *Store) endPeers(queue []*peer, w *replica.Work) []*peer {
	return slices.DeleteFunc(queue, func(p *peer) bool {
		if s.peer(p.RegionID()) != p {
			return true // the peer has already ended
		}
		return s.endPeer(p, w)
	})
}

// takeReadies takes each peer's Ready. Peers with a snapshot go first: the snapshot was checked
// against the ranges as they were before this turn, and the peers it replaces must no longer change
// their ranges.
func (s *Store) takeReadies(queue []*peer, w *replica.Work) error {
	// Move the peers with a snapshot to the front of the queue.
	first := 0
	for i, p := range queue {
		if p.HasSnapshot() {
			queue[first], queue[i] = p, queue[first]
			first++
		}
	}
	for _, p := range queue {
		if s.peer(p.RegionID()) != p {
			continue // its region was merged in this turn
		}
		if err := s.takeReady(p, w); err != nil {
			return err
		}
	}
	return nil
}

// takeReady takes a peer's Ready. The order of the steps matters:
//   - A leader decides whether to hibernate before the Ready, because the Ready contains its last
//     append. A follower decides after the Ready, which may apply its last entries.
//   - If the peer is a merge target, the source is ended right after the Ready (removeMerged). The
//     source must not produce another Ready once its data belongs to the target.
func (s *Store) takeReady(p *peer, w *replica.Work) error {
	p.queued, p.ticked = false, false
	if p.activity == awake && p.CanHibernate() {
		s.hibernateLeader(p)
	}
	answered := len(w.Answers)
	if err := p.Ready(w); err != nil {
		return err
	}
	s.followLeader(p)
	s.index.update(p)
	for i := answered; i < len(w.Answers); i++ {
		w.Answers[i].RegionID = p.RegionID()
	}
	s.removeMerged(p, w)
	s.turn.processed = append(s.turn.processed, p)
	s.requestApply(p)
	s.requestDataSync(p)
	return nil
}

// updateRegions records how the Readys changed the regions on this store, and creates and removes
// logs. If the store has released keys, it requests a data sync immediately, because another region
// is usually waiting for them (checkDurable).
func (s *Store) updateRegions(w *replica.Work) error {
	for _, in := range w.Installs {
		sl := s.slot(in.RegionID)
		if sl.state == uninitialized {
			s.setState(sl, normal)
		}
		s.rememberOrigin(sl, in.Header.Origin)
	}
	for _, keys := range w.Released {
		s.rangeChanged(keys)
		s.wantSyncAfter(s.syncing.token)
	}
	s.gcLogs(w)
	return s.addCreated(w)
}

// checkAnswers corrects the peers' answers to reflect what other peers did in the same turn.
func (s *Store) checkAnswers(answers []replica.Answer) {
	for i := range answers {
		a := &answers[i]
		a.Err = s.nameNeighbours(a.Err, 0) // 0 because the client's Version is unknown here
		if a.Read && a.Err == nil && s.peer(a.RegionID) == nil {
			// The region was merged in this turn. The turn's writes come before the answer and may
			// change or delete the keys.
			a.Err = &region.NotFoundError{RegionID: a.RegionID}
			a.Term = 0
		}
	}
}

// insertChecksums inserts each checksum right after the write for its batch.
func insertChecksums(list []Effect, checksums []replica.Checksum) []Effect {
	for _, c := range checksums {
		write := slices.Index(list, Effect(WriteData{c.After}))
		list = slices.Insert(list, write+1, Effect(Checksum(c)))
	}
	return list
}

// effects returns the effects for w, the work of all regions in this turn. The driver carries them
// out in order and may crash between any two; [replica.Work] describes the dependencies.
//
// An empty field in w produces no effect. All regions share one WriteLog. Background effects come
// last. s.stats counts log writes and data writes. The caller inserts the effects for w.Checksums.
//
// See [Store.send], [Store.countLogWrite] and [Store.background].
func (s *Store) effects(w *replica.Work) []Effect {
	var list []Effect
	if len(w.Revoked) > 0 {
		list = append(list, Publish{w.Revoked})
	}
	list = s.send(list, w.Immediate)
	if w.Log.Len() > 0 {
		list = append(list, WriteLog{&w.Log, w.Durability})
		s.countLogWrite(w.Durability)
	}
	// Votes and acknowledgements are promises about the log's contents, so they are sent after the
	// log is written. The data doesn't need a sync: after a crash, the store reapplies the log.
	list = s.send(list, w.Deferred)
	for _, b := range w.Data.Batches() {
		list = append(list, WriteData{b})
		s.stats.DataWrites++
	}
	if len(w.Answers) > 0 {
		list = append(list, Answer{w.Answers})
	}
	if len(w.Views) > 0 {
		list = append(list, Publish{w.Views})
	}
	return s.background(list, w)
}

// send appends a Send effect to list, unless there are no messages, and counts the messages.
func (s *Store) send(list []Effect, messages []replica.Message) []Effect {
	if len(messages) == 0 {
		return list
	}
	s.stats.MessagesSent += uint64(len(messages))
	return append(list, Send{messages})
}

// countLogWrite counts one log write in s.stats, along with its sync, if any.
func (s *Store) countLogWrite(d engine.Durability) {
	s.stats.LogWrites++
	if d == engine.Synced {
		s.stats.LogSyncs++
	}
}

// background appends the effects that run in the background. A store that has ended doesn't start
// any.
func (s *Store) background(list []Effect, w *replica.Work) []Effect {
	if s.ended() {
		return list
	}
	list = s.startDataSync(list)
	if slices.ContainsFunc(list, is[SyncData]) {
		s.stats.DataSyncs++
	}
	for _, stream := range w.Streams {
		stream.Header.Origin = s.originOf(stream.Header.RegionID)
		list = append(list, Stream(stream))
		s.stats.SnapshotsSent++
	}
	for _, in := range w.Installs {
		list = append(list, Install(in))
		s.stats.SnapshotsTaken++
	}
	for _, file := range w.Discards {
		list = append(list, Discard{file})
	}
	return list
}

// abortTurn drops the effects of a turn that won't be fully carried out, and keeps its answers for
// the next turn. Successful answers become unknownOutcome, because the driver may not have written
// the data. The engine snapshots for the turn's streams are closed, since those streams will never
// start.
func (s *Store) abortTurn() {
	for i := range s.turn.work.Streams {
		_ = s.turn.work.Streams[i].Source.Close()
	}
	for _, a := range s.turn.work.Answers {
		if a.Err == nil {
			a.Err = s.unknownOutcome(a.Read)
			a.Term = 0
		}
		s.answers = append(s.answers, a)
	}
	s.turn.work.Reset()
	s.turn.processed = s.turn.processed[:0]
	s.turn.running = false
}

// unknownOutcome returns the error for a request whose effects may not have been carried out.
func (s *Store) unknownOutcome(read bool) error {
	if read {
		return &region.BusyError{Reason: s.reason()}
	}
	return &region.UndeterminedError{Reason: s.reason()}
}

// reason describes why the store has ended, for use in request errors.
func (s *Store) reason() string {
	if s.err != nil {
		return "the store has failed: " + s.err.Error()
	}
	return "the store is stopping"
}

// finalEffects returns the effects for a store that has ended: it revokes all leases, answers all
// pending requests, and returns Stopped once. After that, it only answers requests that arrived too
// late.
func (s *Store) finalEffects() []Effect {
	w := &s.turn.work
	w.Reset()
	for _, p := range s.peers {
		p.FailPending(s.reason(), w)
		p.RevokeLease(w)
	}
	s.shared.Outgoing.Release()
	s.peers = nil
	s.queue = nil
	s.slots = slots{}
	s.turn.created = nil
	w.Answers = append(s.answers, w.Answers...)
	s.answers = nil
	list := s.effects(w)
	if !s.stopped {
		s.stopped = true
		list = append(list, Stopped{s.err})
	}
	return list
}
