package sim_test

import (
	"os"
	"runtime/debug"
	"testing"
)

// A run allocates much and keeps little, so garbage collection may wait. That saves a third of the
// time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}
