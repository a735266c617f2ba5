// Ticks.

package store

import (
	"time"

	"tinykv/raft"
)

// NextTick returns the time, on the clock of Handle and Turn, by which the driver must call Handle or Turn.
func (s *Store) NextTick() time.Duration { return s.nextTick }

// tick gives every awake peer the ticks that are due at now: one at nextTick, and one after each TickInterval since then, each with the
// time at which it was due. Afterwards nextTick is the next due time, and these peers are queued. Before nextTick, and once the
// store has ended, nothing happens.
//
// After a long pause, all but the last maxTicks are skipped: every lease and timeout ends within maxTicks ticks.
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
