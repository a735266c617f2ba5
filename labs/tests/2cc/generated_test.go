// A test that runs generated scripts. Package storemodel checks each effect a store produces
// against a model of the committed logs.

package stage2cc_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/store"
	m "tinykv/labs/tests/storemodel"
)

// Late, repeated, overlapping or interrupted snapshots.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "2cc",
		Rules: []explain.Rule{
			headerMatchesData, snapshotsAreClosed, streamIsReported, streamIsComplete, acceptedByOneWrite,
			oneInstallation, installingServesNothing, onlyRegionChanges, logContinues, crashIsSafe, writesAreAnswered,
			clusterKeepsWrites,
		},

		// Listing an event several times makes it more likely.
		Events: []m.Event{
			m.Write, m.Snapshot, m.Snapshot, m.Snapshot, m.Slow, m.Slow, m.ReplacePeer, m.Split, m.Merge, m.Read,
		},
		// The logs are short, so a follower that misses a few entries needs a snapshot.
		Config: func(cfg *store.Config) {
			cfg.Limits.CompactEntries = 3
			cfg.Limits.MaxLagEntries = 3
		},
	}.Run(t)
}
