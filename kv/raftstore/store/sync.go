// Syncs of the data store. Peers request a sync so that they can truncate their logs; one sync
// serves all of them.

package store

// dataSync is the state of data syncs. At most one runs at a time.
//
//  1. A peer that needs a sync joins the list waiting.
//  2. The effect SyncData starts a sync. All waiting peers move to the list covered, each with its
//     applied index. Peers that come later wait for the next sync.
//  3. The event DataSynced ends the sync. The data of each covered peer is durable up to that
//     index. A peer that needs another sync begins again with step 1.
type dataSync struct {
	token   uint64 // identifies the last sync that has started; each sync has the next higher token
	wanted  uint64 // syncs must start until token reaches this value: see wantSyncAfter
	running bool
	covered []coveredPeer // the peers whose applied entries the running sync makes durable
	waiting []*peer       // the peers that wait for the next sync
}

// coveredPeer is a peer and its applied index when the sync started.
type coveredPeer struct {
	peer    *peer
	applied uint64
}

// requestDataSync makes a peer wait for the next sync if that would let it truncate its log
// (NeedsDataSync). syncWanted says that a peer is waiting already, or is covered by the running
// sync; such a peer is not added again.
func (s *Store) requestDataSync(p *peer) {
	if _, wants := p.NeedsDataSync(); wants && !p.syncWanted {
		p.syncWanted = true
		s.syncing.waiting = append(s.syncing.waiting, p)
	}
}

// startDataSync begins a sync of the data store, if one is needed. The argument effects is the list
// of the effects of this turn so far. s.syncing.waiting has the peers that wait for a sync.
//
// You may assume that the sync runs after the data writes of this turn.
//
// In two cases no sync begins, and startDataSync returns effects unchanged:
//   - A sync is already running.
//   - No peer waits, and changesNeedSync is false. That helper is for project 3, where the store
//     also needs a sync after it has destroyed a peer.
//
// Otherwise one sync begins, for all waiting peers:
//   - Increase s.syncing.token by one. The token is the number that identifies this sync.
//   - Set s.syncing.running to true, and count the sync in stats.DataSyncs.
//   - Move each peer from s.syncing.waiting to s.syncing.covered, together with its present applied
//     index (NeedsDataSync returns that index). Entries that the peer applies later are not part of
//     this sync.
//   - Append a SyncData effect with the new token to the list of effects, and return the longer
//     list.
func (s *Store) startDataSync(effects []Effect) []Effect {
	q := &s.syncing
	needed := len(q.waiting) > 0 || s.changesNeedSync()
	if q.running || !needed {
		return effects
	}
	q.running = true
	q.token++
	for _, p := range q.waiting {
		applied, _ := p.NeedsDataSync()
		q.covered = append(q.covered, coveredPeer{p, applied})
	}
	q.waiting = q.waiting[:0]
	s.stats.DataSyncs++
	return append(effects, SyncData{q.token})
}

// wantSyncAfter makes sure that another sync follows the one with this token.
func (s *Store) wantSyncAfter(token uint64) { s.syncing.wanted = max(s.syncing.wanted, token+1) }

// changesNeedSync reports whether a sync must start for a destroyed peer, or for a change of a
// range that delays a snapshot.
func (s *Store) changesNeedSync() bool { return s.syncing.wanted > s.syncing.token }

// dataSynced handles the end of the sync with this token. If token is not the token of the running
// sync, nothing changes.
//
// Otherwise that sync has ended. For each peer in s.syncing.covered, do all of this:
//   - Call Replica.DataSynced with the applied index that startDataSync has stored with the peer.
//   - Queue the peer for a turn ([Store.enqueue]), so that the peer can truncate its log.
//   - Set the peer's syncWanted to false, so that the peer can ask for another sync.
//
// Then empty s.syncing.covered, and set s.syncing.running to false.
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
}
