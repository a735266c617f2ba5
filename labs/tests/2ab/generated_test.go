// The randomized test for this stage. It runs random scripts on a few nodes. After each call to a
// node, the harness checks the node's state and output against a model of the functions' contracts.

package stage2ab_test

import (
	"testing"

	"tinykv/internal/explain"
	h "tinykv/labs/tests/raftharness"
)

// Replication with delayed and duplicated messages, new leaders, restarts and slow disks.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "2ab",
		Rules: []explain.Rule{
			matching, conflicts, ackedPrefix, followerCommit, quorum, convergence, staleMessages, bounds, immutable,
			liveness, onePendingChange, rounds, safety,
		},
		// Listing an event several times makes it more likely.
		Events: []h.Event{h.SlowDisk, h.SlowDisk, h.Unreachable, h.Compact, h.Read},
	}.Run(t)
}
