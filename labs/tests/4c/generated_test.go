// Generated commands, and all orders of two transactions.

package stage4c_test

import (
	"testing"

	"tinykv/labs/tests/explain"
	"tinykv/labs/tests/smallworld"
	"tinykv/labs/tests/smallworld/percolatorworld"
	"tinykv/labs/tests/txnmodel"
)

func TestGeneratedCommands(t *testing.T) {
	explain.Generate(t, "4c", 400, func(c *explain.Case) {
		txnmodel.Run(c, txnmodel.Rules{
			Scan:     likeGet,
			Rollback: gone,
			Status:   primary,
			Resolve:  others,
			Reported: reported,
		})
	})
}

func TestSmallWorlds(t *testing.T) { smallworld.Check(t, "4c", isolated, percolatorworld.Worlds()...) }
