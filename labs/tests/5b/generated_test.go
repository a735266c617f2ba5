// Generated scripts. After each call, all that a node shows is compared with a model of the
// contracts.

package stage5b_test

import (
	"testing"

	"tinykv/labs/tests/explain"
	h "tinykv/labs/tests/raftharness"
)

// Writes that end late, one by one, or never.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "5b", Spares: 1,
		Rules: []explain.Rule{once, promises, counts, commits, replaced, safety},
		Events: []h.Event{
			h.SlowDisk, h.SlowDisk, h.SlowDisk, h.SlowDisk, h.SlowDisk, h.SlowDisk, h.Reconfigure, h.Transfer,
			h.Compact, h.Read,
		},
	}.Run(t)
}
