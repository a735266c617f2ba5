// A test that runs generated scripts. After each call to a node, package raftharness compares
// everything the node exposes with a model of the contracts.

package stage3ab_test

import (
	"testing"

	"tinykv/internal/explain"
	h "tinykv/labs/tests/raftharness"
)

// Simple, joint and impossible changes during elections, transfers and reads.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "3ab", Extra: 1, Leases: true,
		Rules: []explain.Rule{
			arithmetic, whenApplied, oneAtATime, refused, both, leaves, follows, outside, frozen, safety,
		},
		// Listing an event several times makes it more likely.
		Events: []h.Event{
			h.Reconfigure, h.Reconfigure, h.Reconfigure, h.Reconfigure, h.Reconfigure, h.Reconfigure, h.SlowDisk,
			h.SlowDisk, h.Transfer, h.Read, h.Compact,
		},
	}.Run(t)
}
