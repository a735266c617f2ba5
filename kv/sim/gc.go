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

// recordCollection records the safe point for each key whose versions a batch collects.
func (m *model) recordCollection(b *engine.Batch) {
	var safePoint uint64
	for op := range b.Ops() {
		if op.RaisesSafePoint() {
			m.c.cover("garbage collected")
			safePoint = ^binary.BigEndian.Uint64(op.Key[len(op.Key)-8:])
		}
	}
	for op := range b.Ops() {
		if op.CF != engine.Write || op.Kind != engine.OpDelete {
			continue
		}
		key, _ := mvcc.KeyOf(op.CF, op.Key)
		if safePoint == 0 {
			m.c.fail("safe-point", "a write deletes a version of %q, but has no safe point", key)
		}
		m.collected[string(key)] = max(m.collected[string(key)], safePoint)
	}
}

// safePointIn returns the highest safe point to which a key of a range was collected.
func (m *model) safePointIn(keys region.Range) (safePoint uint64) {
	for key, collected := range m.collected {
		if keys.Contains([]byte(key)) {
			safePoint = max(safePoint, collected)
		}
	}
	return safePoint
}

// checkSafePoint checks that the store knows of every collection in the replica's data, however it
// has got that data.
func (r *replicaState) checkSafePoint(want uint64) {
	if want == 0 {
		return
	}
	snap, err := r.p.Data.Uncounted()
	if err != nil {
		r.fail("disk", "%v", err)
	}
	defer snap.Close()
	if got, err := engine.SafePoint(snap); err != nil || got < want {
		r.fail("safe-point", "its data is collected up to %d, but the store has the safe point %d (error: %v)",
			want, got, err)
	}
}
