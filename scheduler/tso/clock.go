// Clock: the time that an Oracle follows.

package tso

// slewDivisor sets how much slower a Clock runs while it is ahead of the wall clock: 1%. Restarting
// the scheduler moves the Clock up to three seconds ahead. At this rate the wall clock catches up
// in five minutes, so repeated restarts don't push the Clock further and further ahead.
const slewDivisor = 100

// Clock is a wall clock that never goes backwards or stops. Lock expiry and garbage collection are
// based on the physical part of timestamps. That part must therefore advance as time elapses, even
// after the wall clock has jumped back or timestamps have been moved ahead of it.
//
// All times are in milliseconds. The wall argument is the wall clock time since 1970, and elapsed
// is a monotonic clock with an arbitrary origin. The zero value is ready to use. A Clock is not
// safe for concurrent use.
type Clock struct {
	set   int64 // the time to which the Clock was last set
	setAt int64 // the monotonic time at that moment
}

// Now returns the later of two times: the wall clock, and the time to which the Clock was last set
// plus 99% of the time elapsed since. If the wall clock is later, Now sets the Clock to it. A wall
// clock time beyond MaxPhysical is ignored.
func (c *Clock) Now(wall, elapsed int64) int64 {
	since := elapsed - c.setAt
	now := c.set + since - since/slewDivisor
	if wall < now || wall > MaxPhysical {
		return now
	}
	c.set, c.setAt = wall, elapsed
	return wall
}

// Advance sets the Clock to the given time, unless it is already past that time.
func (c *Clock) Advance(to, elapsed int64) { c.Now(to, elapsed) }
