package virtualtime

import (
	"testing"
	"testing/synctest"
)

// Test is like synctest.Test: it runs f on a clock that jumps ahead whenever all of f's goroutines
// are blocked. Tests may call it in parallel.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	done := protectDetector()
	defer done()
	synctest.Test(t, f)
}
