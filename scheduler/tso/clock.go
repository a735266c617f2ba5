// Clock: the time that an Oracle follows.

package tso

// slewDivisor says how much slower a Clock runs while it is ahead of the wall clock: by 1 %. A
// restart of the scheduler sets the Clock up to three seconds ahead. At this rate the wall clock
// catches up after five minutes, so the leads of many restarts don't add up.
const slewDivisor = 100

// Clock is a wall clock that never goes back and never stands still. Locks expire and garbage is
// collected by the physical part of timestamps. So that part must advance with elapsed time, also
// after the wall clock has jumped back, or after timestamps were moved ahead of it.
//
// All times are in milliseconds. wall counts from 1970. elapsed is a monotonic clock with any
// origin. The zero value is ready. A Clock is not safe for concurrent use.
type Clock struct {
	set   int64 // the time to which the Clock was last set
	setAt int64 // the value of elapsed at that moment
}

// Now returns the later of two times: wall, and the time to which the Clock was last set plus 99
// % of the time that has elapsed since. If wall is the later one, Now sets the Clock to wall. A
// wall after MaxPhysical is ignored.
func (c *Clock) Now(wall, elapsed int64) int64 {
	since := elapsed - c.setAt
	now := c.set + since - since/slewDivisor
	if wall < now || wall > MaxPhysical {
		return now
	}
	c.set, c.setAt = wall, elapsed
	return wall
}

// Advance sets the Clock to a time, unless it is there already.
func (c *Clock) Advance(to, elapsed int64) { c.Now(to, elapsed) }
