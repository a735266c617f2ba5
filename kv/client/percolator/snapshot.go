// Reads at one timestamp. If a read meets the lock of another transaction, it resolves the lock
// (see resolve.go) and reads the key again.

package percolator

import (
	"context"
	"errors"

	"tinykv/kv/txn"
)

// Snapshot reads all keys as they were at the timestamp TS. It has no state that changes, so its
// methods may run concurrently.
type Snapshot struct {
	Cluster Cluster
	TS      uint64
}

// BatchGet returns the values that the given keys have at the timestamp s.TS. A key without a value
// is not in the map. BatchGet returns any error of the cluster.
//
// Make one txn.Read, whose TS is s.TS. Then repeat the steps below until no key is left to read.
// One repetition is an attempt. The first attempt has the number 0, and reads all keys.
//  1. Call s.Cluster.BatchGet with the keys and the txn.Read.
//  2. Look at Pair.Err of each pair. If it is nil, put the value into the map. If it is a
//     KeyIsLockedError, a lock blocks that key. If it is any other error, return it.
//  3. Call [resolve] with the locks that block keys, the txn.Read, and the number of the attempt.
//     resolve can add transactions to the list Resolved of the txn.Read. If resolve fails, return
//     its error. For example, it fails if ctx ends while a lock still blocks a key. The error then
//     wraps a KeyIsLockedError.
//  4. Begin the next attempt, with the same txn.Read and only the blocked keys.
func (s Snapshot) BatchGet(ctx context.Context, keys [][]byte) (map[string][]byte, error) {
	values := map[string][]byte{}
	read := txn.Read{TS: s.TS}
	for attempt := 0; len(keys) > 0; attempt++ {
		pairs, err := s.Cluster.BatchGet(ctx, keys, read)
		if err != nil {
			return nil, err
		}
		keys = nil
		var locks []*txn.KeyIsLockedError
		for _, pair := range pairs {
			var locked *txn.KeyIsLockedError
			switch {
			case errors.As(pair.Err, &locked):
				keys = append(keys, pair.Key)
				locks = append(locks, locked)
			case pair.Err != nil:
				return nil, pair.Err
			default:
				values[string(pair.Key)] = pair.Value
			}
		}
		if err := resolve(ctx, s.Cluster, attempt, &read, locks); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// Scan returns the next pairs of a range. Errors come from Cluster.Scan and from BatchGet.
func (s Snapshot) Scan(ctx context.Context, options txn.ScanOptions) (Page, error) {
	page, err := s.Cluster.Scan(ctx, options, txn.Read{TS: s.TS})
	if err != nil {
		return Page{}, err
	}
	var locked [][]byte
	for _, pair := range page.Pairs {
		if pair.Err != nil {
			locked = append(locked, pair.Key)
		}
	}
	if len(locked) == 0 {
		return page, nil
	}

	// Read the locked keys again, and replace their pairs. A key without a value is left out.
	values, err := s.BatchGet(ctx, locked)
	if err != nil {
		return page, err
	}
	stored := page.Pairs
	page.Pairs = nil
	for _, pair := range stored {
		value, found := values[string(pair.Key)]
		switch {
		case pair.Err == nil:
			page.Pairs = append(page.Pairs, pair)
		case found:
			page.Pairs = append(page.Pairs, txn.Pair{Key: pair.Key, Value: value})
		}
	}
	return page, nil
}
