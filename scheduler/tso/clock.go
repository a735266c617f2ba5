// Clock: the time that an Oracle follows.

package tso

// slewDivisor says how much slower a Clock runs while it is ahead of the wall clock: by 1 %. A
// restart of the scheduler sets the Clock up to three seconds ahead. At this rate the wall clock
// catches up after five minutes, so many restarts don't push the Clock further and further ahead.
const slewDivisor = 100

// Clock is a wall clock that never goes back and never stands still. Locks expire and garbage is
// collected by the physical part of timestamps. So that part must advance with elapsed time, also
// after the wall clock has jumped back, or after timestamps were moved ahead of it.
//
// All times are in milliseconds. The argument wall is the wall clock, and counts from 1970. The
// argument elapsed is a monotonic clock with any origin. The zero value is ready. A Clock is not
// safe for concurrent use.
type Clock struct {
	set   int64 // the time to which the Clock was last set
	setAt int64 // the monotonic clock at that moment
}

// Now returns the later of two times. One is the wall clock. The other is the time to which the
// Clock was last set, plus 99 % of the time since then. If the wall clock is later, Now sets the
// Clock to it. A wall clock after MaxPhysical is ignored.
func (c *Clock) Now(wall, elapsed int64) int64 {
	since := elapsed - c.setAt
	now := c.set + since - since/slewDivisor
	if wall < now || wall > MaxPhysical {
		return now
	}
	c.set, c.setAt = wall, elapsed
	return wall
}

// Advance sets the Clock to a time, unless the Clock has passed that time already.
func (c *Clock) Advance(to, elapsed int64) { c.Now(to, elapsed) }
