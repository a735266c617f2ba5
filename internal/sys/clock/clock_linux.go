package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// Now reads a monotonic clock that keeps running while the machine sleeps. Only differences between
// readings are meaningful.
func Now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic("clock: this system has no clock for leases: " + err.Error())
	}
	return time.Duration(ts.Nano())
}
