// Generated scripts. After each call, all that a node shows is compared with a model of the
// contracts.

package stage2ca_test

import (
	"testing"

	"tinykv/labs/tests/explain"
	h "tinykv/labs/tests/raftharness"
)

// Snapshots that are lost, late, repeated or unavailable, for members old and new.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "2ca", Spares: 1,
		Rules: []explain.Rule{sends, oneAtATime, goesOn, onlyForward, replaces, answers, compacts, own, together},
		Events: []h.Event{
			h.Compact, h.Compact, h.Compact, h.Compact, h.SlowDisk, h.SlowDisk, h.Reconfigure, h.Reconfigure,
			h.Unreachable, h.Snapshot, h.Snapshot, h.Snapshot,
		},
	}.Run(t)
}
