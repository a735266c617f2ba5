// Generated commands, and all orders of two transactions.

package stage4b_test

import (
	"testing"

	"tinykv/labs/tests/explain"
	"tinykv/labs/tests/smallworld"
	"tinykv/labs/tests/smallworld/percolatorworld"
	"tinykv/labs/tests/txnmodel"
)

func TestGeneratedCommands(t *testing.T) {
	explain.Generate(t, "4b", 400, func(c *explain.Case) {
		txnmodel.Run(c, txnmodel.Rules{Get: waits, Prewrite: conflicts, Commit: visible, Reported: reported,
			Late: stays, Insert: insert, AllOrNone: allOrNone})
	})
}

func TestSmallWorlds(t *testing.T) { smallworld.Check(t, "4b", isolated, percolatorworld.Worlds()...) }
