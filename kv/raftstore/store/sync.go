// Syncing the data engine. Peers request a sync so that they can truncate their logs; one sync
// serves all of them.

package store

// dataSync tracks data syncs. At most one runs at a time. The SyncData effect starts it, and the
// DataSynced event completes it.
type dataSync struct {
	token   uint64 // identifies the last sync started; each sync increments the token
	wanted  uint64 // syncs must keep starting until token reaches this value: see wantSyncAfter
	running bool
	covered []coveredPeer // the peers whose applied entries the running sync makes durable
	waiting []*peer       // the peers waiting for the next sync
}

// coveredPeer is a peer and its applied index at the start of the sync.
type coveredPeer struct {
	peer    *peer
	applied uint64
}

// requestDataSync makes a peer wait for the next sync if that would let it truncate its log
// (NeedsDataSync). syncWanted marks a peer that is already waiting or is covered by the running
// sync; such a peer is not added again.
func (s *Store) requestDataSync(p *peer) {
	if _, wants := p.NeedsDataSync(); wants && !p.syncWanted {
		p.syncWanted = true
		s.syncing.waiting = append(s.syncing.waiting, p)
	}
}

// startDataSync appends a SyncData to effects if a peer is waiting for a sync or
// [Store.changesNeedSync] asks for one, unless a sync is already running. The sync follows this
// turn's data writes and serves all waiting peers.
//
// See [dataSync] and [replica.Replica.NeedsDataSync].
func (s *Store) startDataSync(effects []Effect) []Effect {
	q := &s.syncing
	needed := len(q.waiting) > 0 || s.changesNeedSync()
	if q.running || !needed {
		return effects
	}
	q.running = true
	q.token++
	for _, p := range q.waiting {
		// The sync isn't guaranteed to cover what the peer applies while it runs.
		applied, _ := p.NeedsDataSync()
		q.covered = append(q.covered, coveredPeer{peer: p, applied: applied})
	}
	q.waiting = q.waiting[:0]
	return append(effects, SyncData{Token: q.token})
}

// wantSyncAfter ensures that another sync follows the one with this token.
func (s *Store) wantSyncAfter(token uint64) { s.syncing.wanted = max(s.syncing.wanted, token+1) }

// changesNeedSync reports whether a sync must start for a destroyed peer or for a range change that
// is delaying a snapshot.
func (s *Store) changesNeedSync() bool { return s.syncing.wanted > s.syncing.token }

// dataSynced completes the running sync if its token matches. Each peer served by the sync learns
// how far its data is guaranteed to be durable, gets a turn, and can request another sync
// (peer.syncWanted).
//
// See [replica.Replica.DataSynced], [Store.enqueue] and [Store.requestDataSync].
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
