// Generated scripts. Each effect of a store is compared with a model of the committed logs.

package stage2cb_test

import (
	"testing"

	"tinykv/kv/raftstore/store"
	"tinykv/labs/tests/explain"
	m "tinykv/labs/tests/storemodel"
)

// Compactions among slow syncs, crashes, lagging stores and repeated commands.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage:  "2cb",
		Rules:  []explain.Rule{logStart, length, durable, sharedSync, syncCoverage, together},
		Events: []m.Event{m.Write, m.Write, m.Write, m.Slow, m.Slow, m.Transfer, m.Repeat, m.ReplacePeer},
		Config: func(cfg *store.Config) {
			cfg.Limits.CompactEntries = 3
			cfg.Limits.MaxLagEntries = 3
		},
	}.Run(t)
}
