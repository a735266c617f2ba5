// Garbage collection: a client that collects up to a very recent safe point, and the check that
// replicas know of it.

package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// collectTicks is the longest time between two collections.
const collectTicks = 60

// runCollector collects garbage until the clients have to finish. The safe point overtakes running
// transactions, and some stores never hear of it from the scheduler.
func (t *transactor) runCollector() {
	ctx := context.Background()
	for !t.stopped && !t.c.finishing {
		t.dead = false
		t.deadline = t.c.now + collectTicks*tick + txnTime
		upTo, err := t.Timestamp(ctx)
		t.wait(1 + time.Duration(t.rnd.Int64N(int64(2*tick))))
		if err == nil {
			if safePoint, err := percolator.SafePoint(ctx, t, t.scanLocks, upTo); err == nil {
				t.collect(safePoint)
			}
		}
		t.wait(1 + time.Duration(t.rnd.Int64N(int64(collectTicks*tick))))
	}
}

func (t *transactor) collect(safePoint uint64) {
	for _, p := range t.c.processes {
		if p.Running() && t.rnd.IntN(2) == 0 {
			p.timestamps.SetSafePoint(safePoint)
		}
	}
	// The next collection does the rest.
	_, _ = t.send(t.c.keyspace.allTxnKeys(), func(keys [][]byte, _ region.Region) *txnCommand {
		return &txnCommand{
			what: "collect the garbage of",
			run: func(snap engine.Snapshot, _ *attempt) (any, *engine.Batch, error) {
				batch, _, err := txn.CollectGarbage(snap, keys, safePoint)
				return nil, batch, err
			},
		}
	}, ignore)
}

// scanLocks is a percolator.LockScanner that returns all locks at once.
func (t *transactor) scanLocks(
	_ context.Context, _ []byte, maxTS uint64,
) (locks []*txn.KeyIsLockedError, next []byte, more bool, err error) {
	_, err = t.send(t.c.keyspace.allTxnKeys(), func(keys [][]byte, _ region.Region) *txnCommand {
		return &txnCommand{what: "find locks of", access: txn.ScanningLocks(maxTS), reads: true,
			run: func(snap engine.Snapshot, _ *attempt) (any, *engine.Batch, error) {
				found, err := txn.ScanLocks(snap, nil, nil, maxTS, 0) // the locks of the whole store
				return slices.DeleteFunc(found, func(l *txn.KeyIsLockedError) bool {
					return !slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, l.Key) })
				}), nil, err
			}}
	}, func(_ [][]byte, found any) { locks = append(locks, found.([]*txn.KeyIsLockedError)...) })
	return locks, nil, false, err
}

// collection is the deletion of a key's old versions.
type collection struct {
	key       []byte // encoded
	safePoint uint64
	write     int // see regionmodel.State.LastWrite
}

// recordCollection records the safe point for each key whose versions a write collects.
func (c *Cluster) recordCollection(b *engine.Batch, after *regionmodel.State) {
	var safePoint uint64
	for op := range b.Ops() {
		if op.RaisesSafePoint() {
			c.cover("garbage collected")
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

// safePointOf returns the highest safe point to which a key of a state was collected.
func (m *model) safePointOf(s *regionmodel.State) (safePoint uint64) {
	for _, collected := range m.collections {
		if collected.write <= s.LastWrite && s.Range.Contains(collected.key) {
			safePoint = max(safePoint, collected.safePoint)
		}
	}
	return safePoint
}

// checkSafePoint checks that the store knows of every collection in the replica's data, however it
// has got that data.
func (r *replicaState) checkSafePoint(s *regionmodel.State) {
	want := r.p.c.model.safePointOf(s)
	if want == 0 {
		return
	}
	snap := r.p.dataSnapshot()
	defer snap.Close()
	if got, err := engine.SafePoint(snap); err != nil || got < want {
		r.fail("safe-point", "its data is collected up to %d, but the store has the safe point %d (error: %v)",
			want, got, err)
	}
}
