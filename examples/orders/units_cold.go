// Running transactions in a unit, and moving a unit to cold storage.
//
// During and after a move, a service with a stale route table still writes to the old database, and
// those writes would be lost. To prevent this, the move first sets a fence key in the old database.
// Every transaction reads that key and fails if it is set. A transaction that writes also locks the
// key, so it conflicts with a move that sets the key concurrently.
//
// Such a service may also repeat the move. The fence therefore holds the id of the destination, so
// the unit can't move to a second one. And the copy never overwrites a record, because the
// destination's record may be newer.

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"

	"tinykv/kv/client"
)

const (
	// fenceKeys is the number of copies of the fence key per unit. With a single key, all write
	// transactions would conflict with each other. Instead, each transaction uses only the copy
	// selected by its start timestamp, and a move sets all copies.
	fenceKeys = 251
	// copyBatch is the number of records a move writes per transaction.
	copyBatch = 1000
)

var errMoved = errors.New("the unit is moving or has moved to cold storage: retry with the latest route table")

func unitPrefix(unit int) string { return fmt.Sprintf("orders/unit/%d/", unit) }
func fenceKey(unit int, n uint64) []byte {
	return fmt.Appendf(nil, "orders/fence/%d/%d", unit, n%fenceKeys)
}

// read runs f in a transaction on a unit. It returns errMoved if the unit's fence is set. If f
// modifies records, use Units.write instead.
func (u *Units) read(ctx context.Context, unit int, f func(records) error) error {
	units := u.routes.Table().Units
	if unit < 1 || unit > len(units) {
		return fmt.Errorf("%w: there is no unit %d", ErrNotFound, unit)
	}
	ctx, cancel := context.WithTimeout(ctx, u.timeout)
	defer cancel()
	return units[unit-1].DB.Run(ctx, func(txn *client.Txn) error {
		if err := checkFence(ctx, txn, unit); err != nil {
			return err
		}
		return f(records{ctx, txn, unitPrefix(unit)})
	})
}

// checkFence returns errMoved if a unit's fence is set.
func checkFence(ctx context.Context, txn *client.Txn, unit int) error {
	_, fenced, err := txn.Get(ctx, fenceKey(unit, txn.StartTS()))
	if err == nil && fenced {
		return errMoved
	}
	return err
}

// write is like read but also locks the fence key, so the transaction can't commit after the fence
// is set.
func (u *Units) write(ctx context.Context, unit int, f func(records) error) error {
	return u.read(ctx, unit, func(r records) error {
		if err := f(r); err != nil {
			return err
		}
		return r.txn.LockAtCommit(fenceKey(unit, r.txn.StartTS()))
	})
}

// MoveToCold moves a unit's records to another database, which may also hold other units. The
// orders keep their numbers but are unavailable during the copy. If it fails, call it again with
// the same database.
func (u *Units) MoveToCold(ctx context.Context, unit int, cold Database) error {
	hot := u.routes.Table().Units[unit-1].DB
	if hot == cold {
		return nil
	}
	destination, err := destinationID(ctx, cold, unit)
	if err != nil {
		return err
	}

	// Stop sending new orders to the unit, and set the fence. After that, its records can't change.
	u.routes.Edit(unit, func(r *Route) { r.Full = true })
	var fence []client.Pair
	for n := range uint64(fenceKeys) {
		fence = append(fence, client.Pair{Key: fenceKey(unit, n), Value: destination})
	}
	fenced, err := setMissing(ctx, hot, fence)
	if err != nil {
		return err
	}
	if !bytes.Equal(fenced[0], destination) { // an earlier move chose another database
		return errMoved
	}

	// Copy the records, then switch the route.
	var pairs []client.Pair
	err = hot.Run(ctx, func(txn *client.Txn) (err error) {
		pairs, err = txn.Scan(ctx, below(unitPrefix(unit)), math.MaxInt)
		return err
	})
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(pairs, copyBatch) {
		if _, err := setMissing(ctx, cold, batch); err != nil {
			return err
		}
	}
	u.routes.Edit(unit, func(r *Route) { r.DB = cold })
	return nil
}

// destinationID returns the random id of a database that a unit is about to move to. It returns
// errMoved if the unit has already left that database, because a fence is never removed.
func destinationID(ctx context.Context, db Database, unit int) ([]byte, error) {
	if err := db.Run(ctx, func(txn *client.Txn) error { return checkFence(ctx, txn, unit) }); err != nil {
		return nil, err
	}
	ids, err := setMissing(ctx, db, []client.Pair{{Key: []byte("orders/id"), Value: []byte(rand.Text())}})
	if err != nil {
		return nil, err
	}
	return ids[0], nil
}

// setMissing writes the pairs whose keys don't exist yet, in one transaction. It returns the value
// that each key has afterwards.
func setMissing(ctx context.Context, db Database, pairs []client.Pair) (values [][]byte, err error) {
	var keys [][]byte
	for _, pair := range pairs {
		keys = append(keys, pair.Key)
	}
	err = db.Run(ctx, func(txn *client.Txn) (err error) {
		if values, err = txn.BatchGet(ctx, keys); err != nil {
			return err
		}
		for i, pair := range pairs {
			if values[i] != nil {
				continue
			}
			values[i] = pair.Value
			if err := txn.Set(pair.Key, pair.Value); err != nil {
				return err
			}
		}
		return nil
	})
	return values, err
}
