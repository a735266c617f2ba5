// Reads at a single timestamp. If a read encounters another transaction's lock, it resolves the
// lock (see resolve.go) and reads the key again.

package percolator

import (
	"context"
	"errors"

	"tinykv/kv/txn"
)

// Snapshot reads all keys as of timestamp TS. It has no mutable state, so its methods may be called
// concurrently.
type Snapshot struct {
	Cluster Cluster
	TS      uint64
}

// BatchGet returns the values of keys at s.TS. Keys without a value are omitted from the map.
// BatchGet does not modify keys.
//
// It resolves the locks it encounters and rereads only the blocked keys. If ctx is done while it is
// waiting for a lock, the error wraps a [txn.KeyIsLockedError]. Any other error, from the cluster
// or for a single key, is returned.
func (s Snapshot) BatchGet(ctx context.Context, keys [][]byte) (map[string][]byte, error) {
	values := map[string][]byte{}
	read := txn.Read{TS: s.TS}
	for attempt := 0; len(keys) > 0; attempt++ {
		pairs, err := s.Cluster.BatchGet(ctx, keys, read)
		if err != nil {
			return nil, err
		}
		// A value at s.TS never changes, so only the blocked keys need another attempt. They go
		// into a new slice because the original belongs to the caller.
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

// Scan returns the next pairs in a range. Errors come from Cluster.Scan and BatchGet.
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

	// Reread the locked keys and replace their pairs. Keys without a value are omitted.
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
