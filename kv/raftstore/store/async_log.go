// Asynchronous log writes (Config.AsyncLogWrites): the loop writes the log without a sync, and
// another thread syncs it.
//
// A promise is a vote or an acknowledgement, which must not be sent before the log is durable. So
// the promises of a turn wait:
//
//	1. effect WriteLog, not synced    the promises wait in logSync.next
//	2. effect SyncLog starts a sync   they wait in logSync.covered
//	3. event LogSynced                raft learns that the write is durable, and the next turn sends them
//
// One sync runs at a time, and covers only what was written before it started. Raft applies no
// entry before it is durable here, so the data engine is never ahead of the durable log. The log
// may still sync in the loop for its own reasons, such as a full segment.

package store

import (
	"cmp"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
)

// logSync is the state of the log's syncs in the background.
type logSync struct {
	covered  *afterSync        // what waits for the running sync; nil if none runs
	next     *afterSync        // what waits for the next sync; nil if none is needed
	started  time.Duration     // the value of Store.nextTick when the running sync started
	released []replica.Message // promises that are durable, for the next turn
}

// afterSync is what waits for one sync.
type afterSync struct {
	promises []replica.Message
	readies  []peerReady
}

// peerReady names a Ready of a peer.
type peerReady struct {
	peer   *peer
	number uint64
}

// delayPromises moves a turn's sync to the background, and holds back everything that depends on
// it. If a turn needs no sync of its own, its promises wait for the pending sync of earlier turns,
// because they may acknowledge the entries of those turns again.
func (s *Store) delayPromises(w *replica.Work) {
	if !s.cfg.AsyncLogWrites {
		return
	}
	if s.syncHangs() {
		// Send no heartbeats or appends, so that the other stores elect new leaders. Without this
		// step, the store would keep its leaderships until a write makes the loop hang.
		w.Immediate = nil
	}
	q := &s.logSync
	if w.Durability == engine.Synced {
		if s.mustSyncInLoop(w) {
			return
		}
		w.Durability = engine.Buffered
		if q.next == nil {
			q.next = new(afterSync)
		}
	}
	after := cmp.Or(q.next, q.covered) // the last pending sync
	if after == nil {
		return
	}
	after.promises = append(after.promises, w.Deferred...)
	w.Deferred = nil
	for _, p := range s.turn.processed {
		if number := p.DelayPersisted(); number > 0 {
			after.readies = append(after.readies, peerReady{p, number})
		}
	}
}

// mustSyncInLoop reports whether a turn must wait for its sync. That is rare, and has one of two
// reasons:
//
//   - Effects other than promises depend on the sync: the records of new regions, the installation
//     of a snapshot, a view with a new term, or the commit of a membership change.
//   - The running sync hangs. Then the loop must hang, too, or writes would pile up in memory.
func (s *Store) mustSyncInLoop(w *replica.Work) bool {
	return len(w.Created) > 0 || len(w.Installs) > 0 || w.CommitsChange ||
		slices.ContainsFunc(s.turn.processed, (*peer).TermChanged) || s.syncHangs()
}

// syncHangs reports whether the running sync has taken an election timeout.
func (s *Store) syncHangs() bool {
	return s.logSync.covered != nil &&
		s.nextTick-s.logSync.started >= time.Duration(s.cfg.Raft.ElectionTicks)*s.cfg.TickInterval
}

// startLogSync adds a SyncLog to the effects of a turn if one is needed and none is running. It
// follows the turn's WriteLog, or comes first if there is none.
func (s *Store) startLogSync(list []Effect) []Effect {
	q := &s.logSync
	if q.covered != nil || q.next == nil {
		return list
	}
	q.covered = q.next
	q.next = nil
	q.started = s.nextTick
	s.stats.LogSyncs++
	write := slices.IndexFunc(list, is[WriteLog]) // -1 if there is none
	return slices.Insert(list, write+1, Effect(SyncLog{}))
}

// logSynced handles the end of the running sync.
func (s *Store) logSynced() {
	q := &s.logSync
	for _, rd := range q.covered.readies {
		rd.peer.Persisted(rd.number)
		s.enqueueReady(rd.peer)
	}
	q.released = q.covered.promises
	q.covered = nil
}

// releasePromises adds the promises that have become durable to a turn, except the promises of
// destroyed peers: their logs may be gone.
func (s *Store) releasePromises(w *replica.Work) {
	for _, m := range s.logSync.released {
		if p := s.peer(m.RegionID); p != nil && p.Peer() == m.From {
			w.Immediate = append(w.Immediate, m)
		}
	}
	s.logSync.released = nil
}
