// Peers that may have been merged away while they hibernated. The store gives a peer up only after
// a long time without a leader (replica.Replica.Leaderless), and only ticks count that time.

package store

import "tinykv/kv/raftstore/replica"

// wakeSuspect lets a peer find out whether it still has a leader. It leaves a peer alone that has
// found out already, because each round of a StaleCheck reports all such peers.
func (s *Store) wakeSuspect(p *peer) {
	if !p.awake && !p.Leaderless() {
		s.wake(p)
	}
}

// wakeOverlapping wakes the peers that have keys of the region of a refused message.
func (s *Store) wakeOverlapping(msg *replica.Message) {
	if msg.Range == nil {
		return
	}
	for _, p := range s.index.overlapping(*msg.Range) {
		s.wakeSuspect(p)
	}
}
