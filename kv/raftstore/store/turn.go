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

// errTurnTwice is the panic of a driver that calls Turn twice without Done or Fail in between.
var errTurnTwice = errors.New("store: Turn called again before Done")

// turn is the state of the current turn.
type turn struct {
	work      replica.Work
	processed []*peer             // the peers whose Ready is in work
	created   []replica.NewRegion // the regions that its splits create; they run after the turn
	running   bool                // the driver is carrying out the effects
	refused   []string            // files of snapshots refused since the last turn
}

func (t *turn) discard(file string) { t.refused = append(t.refused, file) }

// Turn takes the work of all queued peers and returns it as effects, to be carried out in order;
// nil if there is nothing to do. If there are effects, Done or Fail must be called before the next
// Turn, which panics otherwise.
func (s *Store) Turn(now time.Duration) []Effect {
	if s.turn.running {
		panic(errTurnTwice)
	}
	s.tick(now)

	// A Ready may have no effects. The driver then has nothing to do, so Turn itself finishes that
	// round, which may queue peers again. It repeats until there are effects or no peer has work.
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
			// Usually Done advances the merges. But the ticks of a region with one peer have no
			// effects, so the driver doesn't call Done for them.
			s.advanceMerges()
		}
		s.finishAndResetTurn() // the Ready of the peers had no effects
	}
	panic("store: the turn never ends: a peer has no effects but keeps being requeued")
}

// maxRoundsWithoutEffects bounds the loop in Turn. The bound is far more than a correct store
// needs, because a Ready without effects leads to only a few further Readys.
const maxRoundsWithoutEffects = 10_000

// Done reports that all effects of the last Turn are carried out, and that the effects in the
// background are started.
func (s *Store) Done(now time.Duration) {
	s.turn.running = false
	s.advanceMerges()
	s.finishAndResetTurn()
	s.runCreated()
	s.tick(now)
}

// finishAndResetTurn also forgets the work of the turn, so that no later turn repeats that work.
func (s *Store) finishAndResetTurn() {
	s.finishTurn()
	s.turn.processed = s.turn.processed[:0]
	s.turn.work.Reset()
	s.forgetDestroyed()
}

// finishTurn runs when all effects of a turn are carried out. Each peer in s.turn.processed learns
// once that its work is done. If a peer then has new work, the next turn does that work, without a
// tick. The caller empties s.turn.processed and s.turn.work.
//
// See [replica.Replica.Done] and [Store.enqueue].
func (s *Store) finishTurn() {
	for _, p := range s.turn.processed {
		p.Done()
		// A durable write can commit entries, and no message would queue the peer for them.
		if p.HasReady() {
			s.enqueue(p)
		}
	}
}

// gather collects the work of one turn, and returns its effects. It has five phases:
//
//  1. takePending: the work that has come up since the last turn and needs no Ready.
//  2. endPeers: removed peers end. This comes before any Ready, because a split must know which
//     peers are gone, and a peer that ends must promise nothing more.
//  3. takeReadies: each queued peer persists and applies.
//  4. updateRegions: the store records new and changed regions. This comes after all Readys,
//     because a region that a split creates may already have a peer without data. The new region
//     must take over the vote that this peer may have cast in this turn.
//  5. checkAnswers: the answers are corrected. This comes last, because only then does the store
//     know which regions exist after this turn.
//
// Whether promises wait for a sync in the background depends on all of the work, so the effects
// come last.
func (s *Store) gather() []Effect {
	if s.ended() {
		return nil
	}
	w := &s.turn.work
	s.takePending(w)
	refused := len(w.Answers) // the answers before this index don't come from a Ready, and need no check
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
	s.queue = append(queue[:0], s.queue...) // reuses the memory of the old queue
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
	s.pace() // the peers that have waited since earlier turns wake up first
	s.checkFollowerStores(w)
	s.tickRemotes(w)
	s.releasePromises(w)
}

// endPeers ends the queued peers that must be destroyed or dropped (endPeer), and returns the
// others.
func (s *Store) endPeers(queue []*peer, w *replica.Work) []*peer {
	return slices.DeleteFunc(queue, func(p *peer) bool {
		if s.peer(p.RegionID()) != p {
			return true // the peer has ended already
		}
		return s.endPeer(p, w)
	})
}

// takeReadies takes the Ready of each peer. Peers with a snapshot come first: the snapshot was
// checked against the ranges before this turn, and the peers that it replaces must not change
// their ranges any more.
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

// takeReady takes the Ready of a peer. The order of the steps matters:
//   - A leader's decision to hibernate comes before the Ready, because the Ready has its last
//     append. A follower decides after the Ready, which may apply its last entries.
//   - If the peer is the target of a merge, the source ends right after the Ready (removeMerged).
//     The source must have no further Ready once its data belongs to the target.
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

// updateRegions records how the Readys have changed the regions of this store, and creates and
// removes logs. If the store has given up keys, it requests a sync of the data at once, because
// another region usually waits for these keys (checkDurable).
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

// checkAnswers corrects the answers of peers for what other peers have done in the same turn.
func (s *Store) checkAnswers(answers []replica.Answer) {
	for i := range answers {
		a := &answers[i]
		a.Err = s.nameNeighbours(a.Err, 0) // 0: the client's Version is not known here
		if a.Read && a.Err == nil && s.peer(a.RegionID) == nil {
			// The region was merged in this turn. The turn's writes come before the answer, and may
			// change or delete the keys.
			a.Err = &region.NotFoundError{RegionID: a.RegionID}
			a.Term = 0
		}
	}
}

// insertChecksums inserts each checksum right after the write of its batch.
func insertChecksums(list []Effect, checksums []replica.Checksum) []Effect {
	for _, c := range checksums {
		write := slices.Index(list, Effect(WriteData{c.After}))
		list = slices.Insert(list, write+1, Effect(Checksum(c)))
	}
	return list
}

// effects returns the effects for w, the work of all regions in this turn. The driver carries them
// out in order, and can crash between any two; [replica.Work] says what depends on what.
//
// An empty field of w gets no effect. All regions share one WriteLog. The background effects come
// last. s.stats counts the log writes and the data writes. The caller inserts the effects for
// w.Checksums.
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
	// Votes and acknowledgements promise what the log holds, so they leave after its write. The
	// data needs no sync: after a crash, the store applies the log again.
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

// countLogWrite counts one write of the log in s.stats, and its sync if it has one.
func (s *Store) countLogWrite(d engine.Durability) {
	s.stats.LogWrites++
	if d == engine.Synced {
		s.stats.LogSyncs++
	}
}

// background appends the effects that run in the background and end with an event. A store that has
// ended starts nothing.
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

// abortTurn drops the effects of a turn that will not be carried out completely, and keeps its
// answers for the next turn. Answers that report success become unknownOutcome: the driver may not
// have written the data. The engine snapshots of the turn's streams are closed, because these
// streams never start.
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

// unknownOutcome returns the error of a request whose effects may not have been carried out.
func (s *Store) unknownOutcome(read bool) error {
	if read {
		return &region.BusyError{Reason: s.reason()}
	}
	return &region.UndeterminedError{Reason: s.reason()}
}

// reason says why the store has ended, for the errors of requests.
func (s *Store) reason() string {
	if s.err != nil {
		return "the store has failed: " + s.err.Error()
	}
	return "the store is stopping"
}

// finalEffects returns the effects of a store that has ended: it revokes all leases, answers all
// pending requests, and returns Stopped, once. After that it only answers requests that arrived too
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
