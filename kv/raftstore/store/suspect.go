// Peers that may have been merged away while they hibernated. The store gives a peer up only after
// a long time without a leader (replica.Replica.Leaderless), and only ticks count that time.

package store

import "tinykv/kv/region"

// wakeSuspect lets a peer find out whether it still has a leader. It leaves a peer alone that has
// found out already, because each round of a StaleCheck reports all such peers.
func (s *Store) wakeSuspect(p *peer) {
	if !p.awake && !p.Leaderless() {
		s.wakeSoon(p)
	}
}

// wakeOverlapping wakes the peers that have keys of a refused message or snapshot. keys may be nil.
// They skip the backlog, because the sender's region is awake, and may need this store's vote.
func (s *Store) wakeOverlapping(keys *region.Range) {
	if keys == nil {
		return
	}
	for _, p := range s.index.overlapping(*keys) {
		s.wake(p)
	}
}
