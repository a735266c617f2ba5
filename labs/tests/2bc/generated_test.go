// The randomized test for this stage. It runs random scripts on a cluster of stores and checks each
// of a store's effects against a model of the committed logs.

package stage2bc_test

import (
	"testing"

	"tinykv/internal/explain"
	m "tinykv/labs/tests/storemodel"
)

// Reads and leases while leaders change, stores stall, and regions split.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "2bc",
		Rules: []explain.Rule{
			newest, confirmed, appliedFirst, oneAnswer, refusals, leaseEnds, ownTerm, revokedFirst, viewRule,
			readerRule, linearizable,
		},
		// Listing an event several times makes it more likely.
		Events: []m.Event{
			m.Read, m.Read, m.Read, m.Read, m.Cancel, m.Transfer, m.Transfer, m.Slow, m.Split, m.Snapshot, m.ChangePeer,
		},
	}.Run(t)
}
