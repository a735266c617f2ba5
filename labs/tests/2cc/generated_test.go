// Generated scripts. Each effect of a store is compared with a model of the committed logs.

package stage2cc_test

import (
	"testing"

	"tinykv/kv/raftstore/store"
	"tinykv/labs/tests/explain"
	m "tinykv/labs/tests/storemodel"
)

// Snapshots that are late, repeated, overlapping or interrupted.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "2cc",
		Rules: []explain.Rule{
			headerMatchesData, snapshotsAreClosed, streamIsReported, streamIsComplete, acceptedByOneWrite,
			oneInstallation, installingServesNothing, onlyRegionChanges, logContinues, crashIsSafe, writesAreAnswered,
			clusterKeepsWrites,
		},
		Events: []m.Event{
			m.Write, m.Snapshot, m.Snapshot, m.Snapshot, m.Slow, m.Slow, m.ReplacePeer, m.Split, m.Merge, m.Read,
		},
		Config: func(cfg *store.Config) {
			cfg.Limits.CompactEntries = 3
			cfg.Limits.MaxLagEntries = 3
		},
	}.Run(t)
}
