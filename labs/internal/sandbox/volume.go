// The limit on a test's output. Code that prints in an endless loop spends much of its time waiting
// for the grader to read, which doesn't count against the time limit.

package sandbox

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"time"
)

// What a test may print for each second of its time limit. That leaves room for a debug line about
// every message in the longest simulation.
const (
	linesPerSecond = 100_000
	bytesPerSecond = 25 << 20
)

// volume is an io.Writer that measures a test's output. It is safe for concurrent use.
type volume struct{ lines, bytes atomic.Int64 }

// Write never fails.
func (v *volume) Write(p []byte) (int, error) {
	v.lines.Add(int64(bytes.Count(p, []byte("\n"))))
	v.bytes.Add(int64(len(p)))
	return len(p), nil
}

// excess describes the limit that a test with this time limit has exceeded, or returns "".
func (v *volume) excess(timeLimit time.Duration) string {
	seconds := int64(timeLimit.Seconds())
	switch {
	case v.lines.Load() > seconds*linesPerSecond:
		return fmt.Sprintf("%d lines", seconds*linesPerSecond)
	case v.bytes.Load() > seconds*bytesPerSecond:
		return fmt.Sprintf("%d MiB", seconds*bytesPerSecond>>20)
	}
	return ""
}
