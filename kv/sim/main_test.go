package sim_test

import (
	"os"
	"runtime/debug"
	"testing"
)

// TestMain makes Go's garbage collector run less often. A simulation allocates much and keeps
// little, so this costs little memory, and saves a third of the time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}
