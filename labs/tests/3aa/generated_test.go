// A test that runs generated scripts. After each call to a node, package raftharness compares
// everything the node exposes with a model of the contracts.

package stage3aa_test

import (
	"testing"

	"tinykv/internal/explain"
	h "tinykv/labs/tests/raftharness"
)

// Transfers that overlap with each other and with proposals, reads and membership changes.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "3aa", Extra: 1, Leases: true,
		Rules: []explain.Rule{
			electsTarget, wholeLog, noProposals, timesOut, latestRequest, targets, forwards, obeysLeader, overrides,
			lease, successor, safety,
		},
		// Listing an event several times makes it more likely.
		Events: []h.Event{
			h.Transfer, h.Transfer, h.Transfer, h.Transfer, h.Transfer, h.Reconfigure, h.Reconfigure, h.Read,
			h.SlowDisk,
		},
	}.Run(t)
}
