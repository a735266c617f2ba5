// Generated scripts. Each effect of a store is compared with a model of the committed logs.

package stage2bb_test

import (
	"testing"

	"tinykv/labs/tests/explain"
	m "tinykv/labs/tests/storemodel"
)

// Writes that are refused, overwritten, cancelled, repeated, or overtaken by a split or a snapshot.
func TestGeneratedEffects(t *testing.T) {
	m.Script{
		Stage: "2bb",
		Rules: []explain.Rule{admitted, leads, fits, bounded, acknowledged, lost, waits, once, together},
		Events: []m.Event{
			m.Write, m.Write, m.Write, m.Cancel, m.Transfer, m.Split, m.ChangePeer, m.Snapshot, m.Repeat, m.Slow,
		},
	}.Run(t)
}
