// Generated scripts. After each call, all that a node shows is compared with a model of the
// contracts.

package stage2ab_test

import (
	"testing"

	"tinykv/labs/tests/explain"
	h "tinykv/labs/tests/raftharness"
)

// Replication among late and repeated messages, new leaders, restarts and slow disks.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "2ab",
		Rules: []explain.Rule{
			matching, conflicts, ackedPrefix, followerCommit, quorum, convergence, staleMessages, bounds, immutable,
			liveness, onePendingChange, rounds, safety,
		},
		Events: []h.Event{h.SlowDisk, h.SlowDisk, h.Unreachable, h.Compact, h.Read},
	}.Run(t)
}
