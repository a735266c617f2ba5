// Peers that may have been merged away while they hibernated. The store gives a peer up only after
// a long time without a leader (replica.Replica.Leaderless), and only ticks count that time.

package store

import "tinykv/kv/region"

// wakeSuspect lets a peer find out whether it still has a leader. It leaves a peer alone that has
// found out already, because each round of a StaleCheck reports all such peers.
func (s *Store) wakeSuspect(p *peer) {
	if p.activity != awake && !p.Leaderless() {
		s.wakeSoon(p)
	}
}

// wakeOverlapping wakes the peers that have keys of a refused message or snapshot. keys may be nil.
//
// The sender's region may need this store now. After a missed split, one peer stands in its way, so
// the first peer skips the backlog. After missed merges there can be thousands, which take turns.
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
