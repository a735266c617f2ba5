// The randomized test for this stage. It runs random scripts on a few nodes. After each call to a
// node, the harness checks the node's state and output against a model of the functions' contracts.

package stage2ca_test

import (
	"testing"

	"tinykv/internal/explain"
	h "tinykv/labs/tests/raftharness"
)

// Snapshots that are lost, delayed, duplicated or unavailable, for both old and new members.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "2ca", Extra: 1,
		Rules: []explain.Rule{sends, oneAtATime, goesOn, onlyForward, replaces, answers, compacts, own, together},
		// Listing an event several times makes it more likely.
		Events: []h.Event{
			h.Compact, h.Compact, h.Compact, h.Compact, h.SlowDisk, h.SlowDisk, h.Reconfigure, h.Reconfigure,
			h.Unreachable, h.Snapshot, h.Snapshot, h.Snapshot,
		},
	}.Run(t)
}
