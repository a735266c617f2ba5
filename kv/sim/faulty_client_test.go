// Buggy clients that run transactions incorrectly.

package sim

import (
	"context"
	"errors"

	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
)

// faultyClient modifies what a transaction sends or receives.
type faultyClient struct {
	percolator.Cluster
	read    func(*txn.Read)            // modifies the options of a BatchGet; may be nil
	pairs   func([]txn.Pair)           // modifies the result of a BatchGet; may be nil
	request func(*txn.PrewriteRequest) // modifies a prewrite; may be nil

	commits bool // the client reports the primary as committed without sending a commit
	keeps   bool // the client doesn't resolve other clients' locks

	anomalies []string // the anomalies the bug may cause
}

func (f *faultyClient) BatchGet(ctx context.Context, keys [][]byte, read txn.Read) ([]txn.Pair, error) {
	if f.read != nil {
		f.read(&read)
	}
	pairs, err := f.Cluster.BatchGet(ctx, keys, read)
	if f.pairs != nil {
		f.pairs(pairs)
	}
	return pairs, err
}

func (f *faultyClient) Prewrite(ctx context.Context, req txn.PrewriteRequest) (percolator.Prewritten, error) {
	if f.request != nil {
		f.request(&req)
	}
	return f.Cluster.Prewrite(ctx, req)
}

func (f *faultyClient) CommitPrimary(ctx context.Context, keys [][]byte, startTS, commitTS uint64) ([][]byte, error) {
	if f.commits {
		return nil, nil
	}
	return f.Cluster.CommitPrimary(ctx, keys, startTS, commitTS)
}

func (f *faultyClient) Resolve(ctx context.Context, keys [][]byte, startTS, commitTS uint64) error {
	if f.keeps {
		return nil
	}
	return f.Cluster.Resolve(ctx, keys, startTS, commitTS)
}

// transactionBugs configures a run with many transactions.
var transactionBugs = Options{Transactors: 4, Clients: 1, NoFaults: true}

// second is the difference between two timestamps that are one second apart.
const second = 1000 << 18

// ignoreConflicts makes a prewrite look as if a pessimistic lock had protected the keys.
func ignoreConflicts(req *txn.PrewriteRequest) { req.ForUpdateTS = req.StartTS }

// readLocked returns the values stored in locks as if they were committed.
func readLocked(pairs []txn.Pair) {
	for i, pair := range pairs {
		var locked *txn.KeyIsLockedError
		if errors.As(pair.Err, &locked) && len(locked.Lock.ShortValue) > 0 {
			pairs[i] = txn.Pair{Key: pair.Key, Value: locked.Lock.ShortValue}
		}
	}
}
