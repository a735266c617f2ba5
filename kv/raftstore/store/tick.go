// Ticks: how the store turns the driver's clock into ticks for its peers.

package store

import (
	"time"

	"tinykv/raft"
)

// NextTick returns the time by which the driver must call Handle or Turn, on the clock those
// methods use.
func (s *Store) NextTick() time.Duration { return s.nextTick }

// tick gives the awake peers the ticks that are due at time now and queues them for a turn. A tick
// is due at s.nextTick and every TickInterval after that. On return, s.nextTick is later than now.
// A late call must neither shift that schedule nor extend a lease.
//
// After a long pause, the peers receive only the latest [maxTicks] ticks. A store that has ended
// delivers no ticks and need not advance s.nextTick.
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
		// Leases are measured from the tick's time, so use the time it was due rather than now.
		at := s.nextTick - time.Duration(n)*interval
		s.tickAwake(at)
	}
	s.enqueueAll()
}

// maxTicks returns a number of ticks after which every lease and election timeout has expired.
func maxTicks(cfg *raft.Config) int { return 2 * cfg.ElectionTicks }
