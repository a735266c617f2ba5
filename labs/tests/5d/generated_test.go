// A test that runs generated scripts. Package storemodel checks each effect a store produces
// against a model of the committed logs.

package stage5d_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/store"
	m "tinykv/labs/tests/storemodel"
)

// Jobs that finish late while regions split, merge, move and receive snapshots.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "5d",
		Rules: []explain.Rule{written, ordered, reported, exclusive, together},
		// Listing an event several times makes it more likely.
		Events: []m.Event{
			m.Write, m.Write, m.Slow, m.Slow, m.Slow, m.Merge, m.Merge, m.Split, m.ReplacePeer, m.Snapshot, m.Snapshot,
			m.Read, m.ReplicaRead, m.Report,
		},
		Config: func(cfg *store.Config) { cfg.AsyncApply = true },
	}.Run(t)
}
