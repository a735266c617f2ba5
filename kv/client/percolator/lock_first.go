// A transaction that locks keys first and takes its snapshot afterwards.
//
// It sees the latest values of the locked keys, so only a snapshot taken after locking can be
// consistent with them. Even that snapshot is inconsistent if a lock expires and another
// transaction writes the key. The commit then fails, but until it does, the transaction must not
// see a state that never existed.

package percolator

import (
	"bytes"
	"context"
	"maps"
	"sync/atomic"

	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// LockFirst locks keys and returns the snapshot that the transaction must read from now on; see
// [Transaction.Over]. The transaction must not have done anything yet.
//
// If the snapshot doesn't match the values of the locked keys, LockFirst or the snapshot's reads
// return a WriteConflictError. Other errors come from LockKeys and the cluster.
func (t *Transaction) LockFirst(ctx context.Context, keys [][]byte) (Snapshot, error) {
	if err := t.LockKeys(ctx, keys...); err != nil {
		return Snapshot{}, err
	}
	keys = t.Keys() // the snapshot keeps these copies, so the caller may reuse its own
	for key, c := range t.changes {
		c.unused = true
		t.changes[key] = c
	}
	ts, err := t.Cluster.Timestamp(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	t.readTS = ts
	reader := &checkingReader{Cluster: t.Cluster, startTS: t.TS, readTS: ts, keys: keys, locked: maps.Clone(t.changes)}

	// Lock expiry is based on the scheduler's timestamps. If no lock could have expired by ts, the
	// transaction held them all at that moment, so their values are mutually consistent. The check
	// is then needed only before reading other keys, which many transactions never do.
	if expired(mvcc.Lock{StartTS: t.TS, TTL: uint64(lockTTL.Milliseconds())}, ts) {
		err = reader.check(ctx)
	}
	return Snapshot{Cluster: reader, TS: ts}, err
}

// Over returns a view for a single read: the transaction's changes on top of a snapshot.
func (t *Transaction) Over(snapshot Snapshot) *Transaction {
	return &Transaction{Snapshot: snapshot, changes: t.changes, failed: t.failed}
}

// checkingReader wraps a Cluster. Before its first read, it compares the values of the locked keys
// with the snapshot at readTS.
type checkingReader struct {
	Cluster
	startTS, readTS uint64
	keys            [][]byte
	locked          map[string]Change // what LockKeys read
	agrees          atomic.Bool       // the check has succeeded
}

// BatchGet implements Cluster.
func (r *checkingReader) BatchGet(ctx context.Context, keys [][]byte, read txn.Read) ([]txn.Pair, error) {
	if err := r.check(ctx); err != nil {
		return nil, err
	}
	return r.Cluster.BatchGet(ctx, keys, read)
}

// Scan implements Cluster.
func (r *checkingReader) Scan(ctx context.Context, options txn.ScanOptions, read txn.Read) (Page, error) {
	if err := r.check(ctx); err != nil {
		return Page{}, err
	}
	return r.Cluster.Scan(ctx, options, read)
}

// check returns a WriteConflictError unless the snapshot has the values that LockKeys read.
//
// Checking the locks' age can't replace this read. If they expire later, a fast commit can still
// commit below readTS unless the store has served a read at readTS.
func (r *checkingReader) check(ctx context.Context) error {
	if r.agrees.Load() {
		return nil
	}
	values, err := Snapshot{Cluster: r.Cluster, TS: r.readTS}.BatchGet(ctx, r.keys)
	if err != nil {
		return err
	}
	for _, key := range r.keys {
		value, found := values[string(key)]
		if c := r.locked[string(key)]; found != c.Found || !bytes.Equal(value, c.Value) {
			return &txn.WriteConflictError{StartTS: r.startTS, Key: bytes.Clone(key), Reason: txn.PessimisticRetry}
		}
	}
	r.agrees.Store(true)
	return nil
}
