// A test that runs generated scripts. After each call to a node, package raftharness compares
// everything the node exposes with a model of the contracts.

package stage5b_test

import (
	"testing"

	"tinykv/internal/explain"
	h "tinykv/labs/tests/raftharness"
)

// Writes that complete late, one by one, or never.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "5b", Extra: 1,
		Rules: []explain.Rule{once, promises, counts, commits, replaced, safety},
		// Listing an event several times makes it more likely.
		Events: []h.Event{
			h.SlowDisk, h.SlowDisk, h.SlowDisk, h.SlowDisk, h.SlowDisk, h.SlowDisk, h.Reconfigure, h.Transfer,
			h.Compact, h.Read,
		},
	}.Run(t)
}
