// Ticks.

package store

import (
	"time"

	"tinykv/raft"
)

// NextTick returns the time, on the clock of Handle and Turn, by which the driver must call Handle
// or Turn.
func (s *Store) NextTick() time.Duration { return s.nextTick }

// tick gives every awake peer all ticks with a due time <= now, where now is the present time.
// Ticks are due at s.nextTick, s.nextTick+TickInterval, s.nextTick+2*TickInterval, and so on. A
// peer gets the oldest tick first. Each tick carries the time at which that tick was due.
// Afterwards s.nextTick is the first due time > now, and the awake peers are queued for a turn.
//
// After a long pause the peers get only the last maxTicks ticks. Every lease and every timeout ends
// within maxTicks ticks.
//
// If now < s.nextTick, or if the store has ended, nothing happens.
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
