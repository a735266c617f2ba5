// Syncs of the data store. Peers request a sync so that they can truncate their logs; one sync serves all of them.

package store

import "slices"

// dataSync is the state of data syncs. At most one runs at a time.
//
//	waiting ──► turn: SyncData{token} ──► covered, with the applied index of each ──► DataSynced{token}: durable
//	   ▲                                                                                │
//	   └──── peers that need another sync, or came while one was running ◄──────────────┘
type dataSync struct {
	token   uint64
	running bool
	covered []coveredPeer // what the running sync makes durable
	waiting []*peer       // for the next sync
}

// coveredPeer is a peer and its applied index when the sync started.
type coveredPeer struct {
	peer    *peer
	applied uint64
}

// requestDataSync makes a peer wait for the next sync if that would let it truncate its log (NeedsDataSync). syncWanted says that
// a peer is waiting already, or is covered by the running sync; such a peer is not added again.
func (s *Store) requestDataSync(p *peer) {
	if _, wants := p.NeedsDataSync(); wants && !p.syncWanted {
		p.syncWanted = true
		s.syncing.waiting = append(s.syncing.waiting, p)
	}
}

// startDataSync appends a SyncData effect to list if no sync is running and one is needed: peers are waiting, or a destroyed
// peer is not covered by a sync yet (destroyedNeedSync). The sync gets the next token and is counted in stats.DataSyncs.
//
// The effect follows the data writes of this turn, so the sync covers what is applied now. Each waiting peer is covered up to
// the index that NeedsDataSync returns, and all of s.destroyed are covered. No peer is waiting afterwards. Entries applied
// while the sync runs are not covered.
func (s *Store) startDataSync(list []Effect) []Effect {
	q := &s.syncing
	if q.running || len(q.waiting) == 0 && !s.destroyedNeedSync() {
		return list
	}
	q.running = true
	q.token++
	for _, p := range q.waiting {
		applied, _ := p.NeedsDataSync()
		q.covered = append(q.covered, coveredPeer{p, applied})
	}
	q.waiting = q.waiting[:0]
	for i := range s.destroyed {
		s.destroyed[i].covered = true
	}
	s.stats.DataSyncs++
	return append(list, SyncData{q.token})
}

// destroyedNeedSync reports whether a sync must start for a destroyed peer, or for a split or merge that delays a snapshot.
func (s *Store) destroyedNeedSync() bool {
	return slices.ContainsFunc(s.destroyed, func(d destroyedPeer) bool { return !d.covered }) ||
		slices.ContainsFunc(s.unsynced, func(a unsyncedChange) bool { return a.wanted && a.token == s.syncing.token })
}

// dataSynced handles the end of a sync. A token other than the running sync's is ignored. Otherwise
//
//   - every covered peer knows what is durable (Replica.DataSynced), and its syncWanted is cleared, so that its next turn can
//     request another sync. It is queued (enqueue), so that the next turn truncates its log;
//   - covered destroyed peers are durable;
//   - no sync is running.
func (s *Store) dataSynced(token uint64) {
	q := &s.syncing
	if token != q.token {
		return
	}
	q.running = false
	for _, d := range q.covered {
		d.peer.syncWanted = false
		d.peer.DataSynced(d.applied)
		s.enqueue(d.peer)
	}
	q.covered = q.covered[:0]
	for i := range s.destroyed {
		s.destroyed[i].durable = s.destroyed[i].durable || s.destroyed[i].covered
	}
}
