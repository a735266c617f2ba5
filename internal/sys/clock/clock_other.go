//go:build !linux

package clock

import "time"

var processStart = time.Now()

// Now reads Go's monotonic clock, which may stop while the machine sleeps. Only differences between
// readings are meaningful.
func Now() time.Duration { return time.Since(processStart) }
