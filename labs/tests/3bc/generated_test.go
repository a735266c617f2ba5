// A test that runs generated scripts. Package storemodel checks each effect a store produces
// against a model of the committed logs.

package stage3bc_test

import (
	"testing"

	"tinykv/internal/explain"
	m "tinykv/labs/tests/storemodel"
)

// Merges that race with requests, splits, membership changes, snapshots and crashes.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "3bc",
		Rules: []explain.Rule{possible, frozen, leaseEnds, stale, covered, atomic, decided, ends, together},
		// Listing an event several times makes it more likely.
		Events: []m.Event{
			m.Merge, m.Merge, m.Merge, m.Merge, m.Merge, m.Split, m.Split, m.ChangePeer, m.Transfer, m.CatchUp,
			m.Repeat, m.Snapshot, m.Slow, m.Read, m.MissPrepareMerge,
		},
	}.Run(t)
}
