// Peers that may have been merged away while hibernating. The store gives up on a peer only after a
// long time without a leader (replica.Replica.Leaderless), and that time advances only when the
// peer is ticked.

package store

import "tinykv/kv/region"

// wakeSuspect lets a peer find out whether it still has a leader. It skips a peer that has already
// found out, because every StaleCheck round reports all such peers.
func (s *Store) wakeSuspect(p *peer) {
	if p.activity != awake && !p.Leaderless() {
		s.wakeSoon(p)
	}
}

// wakeOverlapping wakes the peers whose keys overlap a refused message or snapshot. keys may be
// nil.
//
// The sender's region may need this store now. After a missed split, a single peer is blocking it,
// so the first peer skips the backlog. After missed merges there may be thousands, which wait in
// line.
func (s *Store) wakeOverlapping(keys *region.Range) {
	if keys == nil {
		return
	}
	for i, p := range s.index.overlapping(*keys) {
		if i == 0 {
			s.wake(p)
		} else {
			s.wakeSuspect(p)
		}
	}
}
