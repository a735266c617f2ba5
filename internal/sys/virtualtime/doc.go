// Package virtualtime runs tests on testing/synctest's fake clock, even under the race detector.
//
// In Go 1.26, all timers in such a test share one race detector context. If two threads fire timers
// at the same moment, they corrupt it, and the process crashes with a segmentation fault
// (https://go.dev/issue/78156). So when the detector is on, the process runs Go code on a single
// thread during such a test. The detector still finds races because it looks for unsynchronized
// accesses, which need not happen at the same time.
//
// Example:
//
//	virtualtime.Test(t, func(t *testing.T) {
//		time.Sleep(time.Hour) // returns immediately
//	})
package virtualtime
