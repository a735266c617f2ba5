// Package clock provides the clock that determines when leases expire, both for region leaders and
// for the scheduler's leader.
//
// Go's monotonic clock stops while the machine sleeps. Meanwhile, the other machines elect a new
// leader. A lease measured with time.Now would still be valid after the machine wakes up, so its
// holder would serve stale data.
//
// On Linux, Now uses a clock that keeps running while the machine sleeps. On other systems, it uses
// Go's monotonic clock, so a machine that holds leases there must not sleep.
package clock
