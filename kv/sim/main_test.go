package sim_test

import (
	"os"
	"runtime/debug"
	"testing"
)

// TestMain makes Go's garbage collector run less often. A simulation allocates a lot but retains
// little, so this costs little memory and cuts the run time by a third.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}
