package rafttest_test

import (
	"fmt"
	"testing"

	"tinykv/internal/prerequisite"
	"tinykv/raft/rafttest"
)

// In a partial network, random links stay cut after the other faults have ended. A leader must
// still be elected and serve clients, as long as some node has two-way links to a quorum whose logs
// aren't ahead of its own.
func TestPartialNetworks(t *testing.T) {
	prerequisite.Long(t, "make sim")
	for nodes := 3; nodes <= 7; nodes++ {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			rafttest.RunSeeds(t, rafttest.Scenario{
				Seeds:     100,
				MustCover: []string{"progress in a partial network", "no electable node"},
				Options:   rafttest.Options{Nodes: nodes, Ticks: 100, PartialNetwork: true},
			})
		})
	}
}
