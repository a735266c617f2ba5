// Garbage collection. One client collects old versions up to a very recent safe point. A check then
// verifies that every store whose data has been collected also has that safe point.

package sim

import (
	"context"
	"encoding/binary"

	"tinykv/kv/client/percolator"
	"tinykv/kv/engine"
	"tinykv/kv/sim/regionmodel"
	"tinykv/kv/txn/mvcc"
)

// collectTicks is the maximum interval between collections.
const collectTicks = 60

// runCollector collects garbage until the clients have to finish. The safe point advances past
// running transactions, and some stores never learn of it from the scheduler.
func (t *transactor) runCollector() {
	ctx := context.Background()
	for !t.stopped && !t.c.finishing {
		t.dead = false // if the client died during the last collection, a new one takes its place
		t.deadline = t.c.now + collectTicks*tick + txnTime
		upTo, err := t.Timestamp(ctx)
		t.wait(t.upTo(2 * tick))
		if err == nil {
			if safePoint, err := percolator.SafePoint(ctx, t.direct, t.direct.ScanLocks, upTo); err == nil {
				t.collect(safePoint)
			}
		}
		t.wait(t.upTo(collectTicks * tick))
	}
}

// collect sends the safe point to about half the stores, as the scheduler would, and then collects
// garbage.
func (t *transactor) collect(safePoint uint64) {
	for _, p := range t.c.processes {
		if p.Running() && t.rnd.IntN(2) == 0 {
			p.timestamps.SetSafePoint(safePoint)
		}
	}
	_ = t.direct.CollectGarbage(safePoint) // the next collection does the rest
}

// collection is the deletion of a key's old versions.
type collection struct {
	key       []byte // encoded
	safePoint uint64
	write     int // the model's number for the write that deleted them (regionmodel.State.LastWrite)
}

// recordCollection records the safe point for each key whose versions a write collects.
func (c *Cluster) recordCollection(b *engine.Batch, after *regionmodel.State) {
	var safePoint uint64
	for op := range b.Ops() {
		if op.RaisesSafePoint() {
			c.cover("garbage collected")
			// The key ends with the safe point, with all bits inverted.
			safePoint = ^binary.BigEndian.Uint64(op.Key[len(op.Key)-8:])
		}
	}
	for op := range b.Ops() {
		if op.CF != engine.Write || op.Kind != engine.OpDelete {
			continue
		}
		key, _ := mvcc.KeyOf(op.CF, op.Key)
		if safePoint == 0 {
			c.fail("safe-point", "a write deletes a version of %q, but has no safe point", key)
		}
		c.model.collections = append(c.model.collections,
			collection{key: key, safePoint: safePoint, write: after.LastWrite})
	}
}

// safePointOf returns the highest safe point among the collections included in a region's state.
func (m *model) safePointOf(s *regionmodel.State) (safePoint uint64) {
	for _, collected := range m.collections {
		if collected.write <= s.LastWrite && s.Range.Contains(collected.key) {
			safePoint = max(safePoint, collected.safePoint)
		}
	}
	return safePoint
}

// checkSafePoint checks that the store's safe point covers every collection in the replica's data.
// This must hold even if the data came from a snapshot, a split or a merge.
func (r *replicaState) checkSafePoint(s *regionmodel.State) {
	want := r.p.c.model.safePointOf(s)
	if want == 0 {
		return
	}
	snap := r.p.dataSnapshot()
	defer snap.Close()
	if got, err := engine.SafePoint(snap); err != nil || got < want {
		r.fail("safe-point", "its data is garbage-collected up to %d, but the store's safe point is %d (error: %v)",
			want, got, err)
	}
}
