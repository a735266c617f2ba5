// Generated commands, and all interleavings of two transactions.

package stage4b_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/smallworld"
	"tinykv/labs/tests/smallworld/percolatorworld"
	"tinykv/labs/tests/txnmodel"
)

// Package txnmodel runs random commands and compares each result with a model of the contracts.
func TestGeneratedCommands(t *testing.T) {
	explain.Generate(t, "4b", 400, func(c *explain.Case) {
		txnmodel.Run(c, txnmodel.Rules{Get: waits, Prewrite: conflicts, Commit: visible, Reported: reported,
			Late: stays, Insert: insert, AllOrNone: allOrNone, Others: []explain.Rule{passes, again, notBelow}})
	})
}

// Package smallworld tries all interleavings of two transactions and checks snapshot isolation.
func TestSmallWorlds(t *testing.T) {
	smallworld.Check(t, "4b", smallworld.Rules{LostUpdate: conflicts, Other: isolated}, percolatorworld.Worlds()...)
}
