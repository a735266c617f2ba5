// The randomized test for this stage. It runs random scripts on a few nodes. After each call to a
// node, the harness checks the node's state and output against a model of the functions' contracts.

package stage2ac_test

import (
	"testing"

	"tinykv/internal/explain"
	h "tinykv/labs/tests/raftharness"
)

// Inputs between Ready and Advance, writes that complete late, stale reports, and restarts.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "2ac", Extra: 1,
		Rules: []explain.Rule{
			asksOnly, once, hardState, mustSync, promises, inOrder, durable, immutable, restart, storageErrors,
			continues, together,
		},
		// Listing an event several times makes it more likely.
		Events: []h.Event{
			h.SlowDisk, h.SlowDisk, h.SlowDisk, h.SlowDisk, h.SlowDisk, h.Reconfigure, h.Reconfigure, h.Compact,
			h.Transfer, h.Read,
		},
	}.Run(t)
}
