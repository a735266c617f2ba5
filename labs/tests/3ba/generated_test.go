// A test that runs generated scripts. Package storemodel checks each effect a store produces
// against a model of the committed logs.

package stage3ba_test

import (
	"testing"

	"tinykv/internal/explain"
	m "tinykv/labs/tests/storemodel"
)

// Peers come and go on the same stores, with stale changes and late messages.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "3ba",
		Rules: []explain.Rule{
			possible, sameEverywhere, oneWins, created, neverReturns, nothingLeft, logGoesLast, answered, silentLearns,
			together,
		},
		// Listing an event several times makes it more likely.
		Events: []m.Event{
			m.ChangePeer, m.ChangePeer, m.ChangePeer, m.ChangePeer, m.ReplacePeer, m.ReplacePeer, m.ReplacePeer,
			m.Repeat, m.FirstMessages, m.Report, m.CatchUp, m.Snapshot, m.Slow, m.Idle, m.Split, m.Drain,
		},
	}.Run(t)
}
