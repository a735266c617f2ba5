// The randomized test for this stage. It runs random scripts on a cluster of stores and checks each
// of a store's effects against a model of the committed logs.

package stage2cb_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/store"
	m "tinykv/labs/tests/storemodel"
)

// Compactions mixed with slow syncs, crashes, lagging stores and repeated commands. The limits are
// tiny so that short scripts trigger compactions. Listing an event several times makes it more
// likely.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage:  "2cb",
		Rules:  []explain.Rule{logStart, length, durable, sharedSync, syncCoverage, restarts, together},
		Events: []m.Event{m.Write, m.Write, m.Write, m.Slow, m.Slow, m.Transfer, m.Repeat, m.ReplacePeer},
		Config: func(cfg *store.Config) {
			cfg.Limits.CompactEntries = 3
			cfg.Limits.MaxLagEntries = 3
		},
	}.Run(t)
}
