// The functions under test.

package txncluster

import (
	"tinykv/kv/engine"
	"tinykv/kv/txn"
)

// Functions holds the functions from package txn that a simulation may observe or replace with
// buggy ones.
type Functions struct {
	BatchGet            func(engine.Snapshot, [][]byte, txn.Read) ([]txn.Pair, error)
	Scan                func(engine.Snapshot, txn.ScanOptions, txn.Read) ([]txn.Pair, error)
	Prewrite            func(engine.Snapshot, txn.PrewriteRequest) (txn.Prewritten, *engine.Batch, error)
	Commit              func(_ engine.Snapshot, keys [][]byte, startTS, commitTS uint64) (*engine.Batch, error)
	Rollback            func(_ engine.Snapshot, keys [][]byte, startTS uint64) (*engine.Batch, error)
	CheckStatus         func(engine.Snapshot, txn.StatusRequest) (txn.Status, *engine.Batch, error)
	CheckSecondaryLocks func(engine.Snapshot, [][]byte, uint64) (txn.SecondaryStatus, *engine.Batch, error)
	LockKeys            func(engine.Snapshot, txn.LockRequest) ([]txn.LockedKey, *engine.Batch, error)
	Resolve             func(_ engine.Snapshot, keys [][]byte, ended map[uint64]uint64) (*engine.Batch, error)
	ResolveKeys         func(_ engine.Snapshot, keys [][]byte, startTS, commitTS uint64) (*engine.Batch, error)
	CollectGarbage      func(_ engine.Snapshot, keys [][]byte, safePoint uint64) (*engine.Batch, bool, error)
}

// Reference returns the functions from package txn.
func Reference() Functions {
	return Functions{
		BatchGet:            txn.BatchGet,
		Scan:                txn.Scan,
		Prewrite:            txn.Prewrite,
		Commit:              txn.Commit,
		Rollback:            txn.Rollback,
		CheckStatus:         txn.CheckStatus,
		CheckSecondaryLocks: txn.CheckSecondaryLocks,
		LockKeys:            txn.LockKeys,
		Resolve:             txn.Resolve,
		ResolveKeys:         txn.ResolveKeys,
		CollectGarbage:      txn.CollectGarbage,
	}
}
