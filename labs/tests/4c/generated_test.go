// Generated commands, and all interleavings of two transactions.

package stage4c_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/smallworld"
	"tinykv/labs/tests/smallworld/percolatorworld"
	"tinykv/labs/tests/txnmodel"
)

// Package txnmodel runs random commands and compares each result with a model of the contracts.
func TestGeneratedCommands(t *testing.T) {
	explain.Generate(t, "4c", 400, func(c *explain.Case) {
		txnmodel.Run(c, txnmodel.Rules{Scan: likeGet, Rollback: gone, Status: primary, Resolve: others,
			Reported: reported, Others: []explain.Rule{goesOn, stays}})
	})
}

// Package smallworld tries all interleavings of two transactions and checks snapshot isolation.
func TestSmallWorlds(t *testing.T) {
	smallworld.Check(t, "4c", smallworld.Rules{Other: isolated}, percolatorworld.Worlds()...)
}
