// Asynchronous log writes (Config.AsyncLogWrites): the loop writes to the log without syncing, and
// another thread syncs it.
//
// A promise is a vote or an acknowledgement. It must not be sent before the log is durable, so a
// turn's promises have to wait:
//
//	1. effect WriteLog, not synced    the promises wait in logSync.next
//	2. effect SyncLog starts a sync   they wait in logSync.covered
//	3. event LogSynced                raft learns that the write is durable, and the next turn sends them
//
// Only one sync runs at a time, and it covers only what was written before it started. Raft doesn't
// apply an entry until it is durable locally, so the data engine is never ahead of the durable log.
// The log may still sync in the loop for its own reasons, such as a full segment.

package store

import (
	"cmp"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
)

// logSync tracks background log syncs.
type logSync struct {
	covered  *afterSync        // what is waiting for the running sync; nil if none is running
	next     *afterSync        // what is waiting for the next sync; nil if none is needed
	started  time.Duration     // the value of Store.nextTick when the running sync started
	released []replica.Message // durable promises to send in the next turn
}

// afterSync holds what is waiting for one sync.
type afterSync struct {
	promises []replica.Message
	readies  []peerReady
}

// peerReady identifies a peer's Ready.
type peerReady struct {
	peer   *peer
	number uint64
}

// delayPromises moves a turn's sync to the background and holds back everything that depends on it.
// If a turn doesn't need its own sync, its promises wait for the pending sync from earlier turns,
// because they may acknowledge those turns' entries again.
func (s *Store) delayPromises(w *replica.Work) {
	if !s.cfg.AsyncLogWrites {
		return
	}
	if s.syncHangs() {
		// Stop sending heartbeats and appends so that the other stores elect new leaders. Otherwise
		// this store's leaders would stay in place until a write blocks the loop.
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

// mustSyncInLoop reports whether a turn must wait for its sync. This is rare and happens for one of
// two reasons:
//
//   - Effects other than promises depend on the sync: the records of new regions, a snapshot
//     installation, a view with a new term, or the commit of a membership change.
//   - The running sync is hung. The loop must then block too, or writes would pile up in memory.
func (s *Store) mustSyncInLoop(w *replica.Work) bool {
	return len(w.Created) > 0 || len(w.Installs) > 0 || w.CommitsChange ||
		slices.ContainsFunc(s.turn.processed, (*peer).TermChanged) || s.syncHangs()
}

// syncHangs reports whether the running sync has taken at least an election timeout.
func (s *Store) syncHangs() bool {
	return s.logSync.covered != nil &&
		s.nextTick-s.logSync.started >= time.Duration(s.cfg.Raft.ElectionTicks)*s.cfg.TickInterval
}

// startLogSync adds a SyncLog to a turn's effects if one is needed and none is running. The SyncLog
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

// logSynced handles the completion of the running sync.
func (s *Store) logSynced() {
	q := &s.logSync
	for _, rd := range q.covered.readies {
		rd.peer.Persisted(rd.number)
		s.enqueueReady(rd.peer)
	}
	q.released = q.covered.promises
	q.covered = nil
}

// releasePromises adds newly durable promises to a turn, except those from destroyed peers, whose
// logs may be gone.
func (s *Store) releasePromises(w *replica.Work) {
	for _, m := range s.logSync.released {
		if p := s.peer(m.RegionID); p != nil && p.Peer() == m.From {
			w.Immediate = append(w.Immediate, m)
		}
	}
	s.logSync.released = nil
}
