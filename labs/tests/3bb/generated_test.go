// A test that runs generated scripts. Package storemodel checks each effect a store produces
// against a model of the committed logs.

package stage3bb_test

import (
	"testing"

	"tinykv/internal/explain"
	m "tinykv/labs/tests/storemodel"
)

// Splits that race with requests, membership changes, snapshots and crashes.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "3bb",
		Rules: []explain.Rule{
			possible, covered, oneWins, atomic, rerouted, leaseEnds, sameStores, ownLog, leadsAtOnce, together,
		},
		// Listing an event several times makes it more likely.
		Events: []m.Event{
			m.Split, m.Split, m.Split, m.Split, m.ChangePeer, m.ReplacePeer, m.ReplacePeer, m.CatchUp, m.CatchUp,
			m.Repeat, m.Snapshot, m.Slow, m.Read, m.FirstMessages, m.Overtake, m.Overtake,
		},
	}.Run(t)
}
