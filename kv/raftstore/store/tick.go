// Ticks: how the store turns the driver's clock into ticks for its peers.

package store

import (
	"time"

	"tinykv/raft"
)

// NextTick returns the time, on the clock of Handle and Turn, by which the driver must call Handle
// or Turn.
func (s *Store) NextTick() time.Duration { return s.nextTick }

// tick gives the awake peers the ticks that are due at the time now, and queues them for a
// turn. A tick is due at s.nextTick, and then every TickInterval. Afterwards s.nextTick is later
// than now. A late call must neither shift that schedule nor lengthen a lease.
//
// After a long pause the peers get only the newest [maxTicks] ticks. A store that has ended gives
// no ticks.
//
// See [Store.tickAwake] and [Store.enqueueAll].
func (s *Store) tick(now time.Duration) {
	if now < s.nextTick || s.ended() {
		return
	}
	interval := s.cfg.TickInterval
	due := int64((now-s.nextTick)/interval) + 1
	s.nextTick += time.Duration(due) * interval
	for n := min(due, int64(maxTicks(&s.cfg.Raft))); n > 0; n-- {
		// Leases count from the time of a tick, so it must be the due time, and not now.
		at := s.nextTick - time.Duration(n)*interval
		s.tickAwake(at)
	}
	s.enqueueAll()
}

// maxTicks returns a number of ticks after which every lease and election timeout has expired.
func maxTicks(cfg *raft.Config) int { return 2 * cfg.ElectionTicks }
