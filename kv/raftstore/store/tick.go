// Ticks: how the store turns the driver's clock into ticks for its peers.

package store

import (
	"time"

	"tinykv/raft"
)

// NextTick returns the time, on the clock of Handle and Turn, by which the driver must call Handle
// or Turn.
func (s *Store) NextTick() time.Duration { return s.nextTick }

// tick gives the peers the ticks that have become due. The argument now is the present time. Ticks
// are due at s.nextTick, s.nextTick+TickInterval, s.nextTick+2*TickInterval, and so on.
//
// Only the peers in s.awake get ticks. The other peers hibernate (stage 5e).
//
// If now < s.nextTick, or if the store has ended, nothing happens. Otherwise:
//  1. Find the ticks with a due time <= now. The function maxTicks returns a limit n. If more than
//     n ticks are due, keep only the newest n. That is safe, because after n ticks every lease and
//     every timeout has expired.
//  2. Give these ticks to each awake peer, the oldest tick first. Pass the due time of each tick to
//     Replica.Tick, not the time now.
//  3. s.nextTick becomes the first due time > now.
//  4. Queue the awake peers for a turn (enqueueAll).
//
// Example: nextTick is 100, TickInterval is 10, and now is 125. Each awake peer gets ticks with the
// times 100, 110 and 120, and nextTick becomes 130.
func (s *Store) tick(now time.Duration) {
	if now < s.nextTick || s.ended() {
		return
	}
	interval := s.cfg.TickInterval
	due := int64((now-s.nextTick)/interval) + 1
	s.nextTick += time.Duration(due) * interval
	for n := min(due, int64(maxTicks(&s.cfg.Raft))); n > 0; n-- {
		at := s.nextTick - time.Duration(n)*interval
		for _, p := range s.awake {
			p.Tick(at)
		}
	}
	s.enqueueAll()
}

// maxTicks returns a number of ticks after which every lease and election timeout has expired.
func maxTicks(cfg *raft.Config) int { return 2 * cfg.ElectionTicks }
