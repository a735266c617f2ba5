// The randomized test for this stage. It runs random scripts on a cluster of stores and checks each
// of a store's effects against a model of the committed logs.

package stage2bb_test

import (
	"testing"

	"tinykv/internal/explain"
	m "tinykv/labs/tests/storemodel"
)

// Writes that are rejected, overwritten, cancelled, repeated, or overtaken by a split or a
// snapshot.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "2bb",
		Rules: []explain.Rule{admitted, leads, fits, bounded, acknowledged, lost, waits, once, again, together},
		// Listing an event several times makes it more likely.
		Events: []m.Event{
			m.Write, m.Write, m.Write, m.Cancel, m.Transfer, m.Split, m.ChangePeer, m.Snapshot, m.Repeat, m.Slow,
		},
	}.Run(t)
}
