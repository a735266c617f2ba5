// Reads that also return when a value was committed.

package percolator

import (
	"context"

	"tinykv/kv/txn"
)

// GetCommitted returns key's value in the snapshot and the value's commit timestamp, which is 0 if
// there is no value. A locked key is read as of its lock, if that is later than the snapshot.
// Errors come from BatchGet.
func (t *Transaction) GetCommitted(ctx context.Context, key []byte) (value []byte, commitTS uint64, err error) {
	if t.failed != nil {
		return nil, 0, t.failed
	}
	// Snapshot.BatchGet resolves locks but returns only values.
	reader := &commitTSReader{Cluster: t.Cluster}
	snapshot := Snapshot{Cluster: reader, TS: max(t.TS, t.changes[string(key)].lockedAt)}
	values, err := snapshot.BatchGet(ctx, [][]byte{key})
	return values[string(key)], reader.commitTS, err
}

// commitTSReader wraps a Cluster for a single-key read. Its BatchGet also asks the store for the
// value's commit timestamp and saves it in commitTS.
type commitTSReader struct {
	Cluster
	commitTS uint64
}

// BatchGet implements Cluster.
func (r *commitTSReader) BatchGet(ctx context.Context, keys [][]byte, read txn.Read) ([]txn.Pair, error) {
	read.NeedCommitTS = true
	pairs, err := r.Cluster.BatchGet(ctx, keys, read)
	if len(pairs) > 0 {
		r.commitTS = pairs[0].CommitTS
	}
	return pairs, err
}
