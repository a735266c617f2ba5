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

// BatchGet returns the values that keys have at s.TS. A key without a value is not in the map.
// BatchGet does not modify keys.
//
// It resolves the locks that it encounters, and reads only the blocked keys again. If ctx ends
// while it waits for a lock, the error wraps a [txn.KeyIsLockedError]. Any other error of the
// cluster, or of a single key, is returned.
func (s Snapshot) BatchGet(ctx context.Context, keys [][]byte) (map[string][]byte, error) {
	values := map[string][]byte{}
	read := txn.Read{TS: s.TS}
	for attempt := 0; len(keys) > 0; attempt++ {
		pairs, err := s.Cluster.BatchGet(ctx, keys, read)
		if err != nil {
			return nil, err
		}
		// A value at s.TS never changes, so only the blocked keys need another attempt. They go
		// into a new slice, because the first one belongs to the caller.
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
