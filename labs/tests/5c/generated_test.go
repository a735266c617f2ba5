// Tests that run generated scripts and compare the results with a model. Package raftharness checks
// each call to a Raft node, and package storemodel checks each of a store's effects. Listing an
// event several times in a script makes it more likely.

package stage5c_test

import (
	"testing"

	"tinykv/internal/explain"
	h "tinykv/labs/tests/raftharness"
	m "tinykv/labs/tests/storemodel"
)

// Read indexes on all nodes, with delayed responses, restarts and new leaders.
func TestGeneratedCalls(t *testing.T) {
	h.Script{
		Stage: "5c", Extra: 1, Leases: true,
		Rules:  []explain.Rule{oneAnswer, later, fresh},
		Events: []h.Event{h.Read, h.Read, h.Read, h.Read, h.Read, h.Read, h.SlowDisk, h.Transfer, h.Reconfigure},
	}.Run(t)
}

// Reads on all replicas while leaders change and entries are waiting to be applied.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "5c",
		Rules: []explain.Rule{oneAnswer, refusals, lease, fresh},
		Events: []m.Event{
			m.ReplicaRead, m.ReplicaRead, m.ReplicaRead, m.ReplicaRead, m.ReplicaRead, m.Write, m.Read, m.Slow, m.Slow,
			m.Transfer, m.Snapshot, m.ChangePeer, m.Split,
		},
	}.Run(t)
}
