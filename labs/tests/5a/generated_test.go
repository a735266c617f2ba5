// A test that runs generated scripts. After each call to a node, package raftharness compares
// everything the node exposes with a model of the contracts.

package stage5a_test

import (
	"testing"

	"tinykv/internal/explain"
	h "tinykv/labs/tests/raftharness"
)

// Batches and windows with lost, delayed and duplicated messages.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "5a", Extra: 1,
		Rules: []explain.Rule{noDelay, forwards, acks, window, recovers, safety},
		// Listing an event several times makes it more likely.
		Events: []h.Event{h.SlowDisk, h.SlowDisk, h.Unreachable, h.Reconfigure, h.Read},
	}.Run(t)
}
