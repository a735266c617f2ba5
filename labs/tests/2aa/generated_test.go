// The randomized test for this stage. It runs random scripts on a few nodes. After each call to a
// node, the harness checks the node's state and output against a model of the functions' contracts.

package stage2aa_test

import (
	"testing"

	"tinykv/internal/explain"
	h "tinykv/labs/tests/raftharness"
)

// Elections with delayed and duplicated messages, restarts and slow disks.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "2aa",
		Rules: []explain.Rule{
			terms, oneVote, upToDate, majority, oneLeader, timeouts, campaigns, preVote, stickiness, stepDown,
			newLeader, onlyVoters, liveness,
		},
		Events: []h.Event{h.SlowDisk, h.Transfer},
	}.Run(t)
}
