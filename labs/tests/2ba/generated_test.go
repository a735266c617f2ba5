// The randomized test for this stage. It runs random scripts on a cluster of stores and checks each
// of a store's effects against a model of the committed logs.

package stage2ba_test

import (
	"testing"

	"tinykv/internal/explain"
	m "tinykv/labs/tests/storemodel"
)

// Crashes between any two effects, with voters, learners and snapshots.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage:  "2ba",
		Rules:  []explain.Rule{replaced, promises, restarts, counted, ordered, concluded, addressed, together},
		Events: []m.Event{m.Write, m.Transfer, m.ChangePeer, m.ReplacePeer, m.Snapshot, m.Split, m.Read},
	}.Run(t)
}
