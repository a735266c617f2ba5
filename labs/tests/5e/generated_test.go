// A test that runs generated scripts. Package storemodel checks each effect a store produces
// against a model of the committed logs.

package stage5e_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/store"
	m "tinykv/labs/tests/storemodel"
)

// Regions on different stores hibernate and wake up.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "5e",
		Rules: []explain.Rule{onlyIdle, members, unfinished, wakes, clock, failover, safety},
		// Listing an event several times makes it more likely.
		Events: []m.Event{m.Idle, m.Idle, m.Idle, m.Idle, m.Read, m.ReplicaRead, m.Transfer, m.Transfer, m.ChangePeer,
			m.ChangePeer, m.Split, m.Merge, m.Slow},
		Config: func(cfg *store.Config) { cfg.HibernateTicks = 4 },
	}.Run(t)
}
