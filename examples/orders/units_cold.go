// Running transactions in a unit, and moving a unit to cold storage.
//
// During and after a move, a service with a stale route table still writes to the old database, and
// those writes would be lost. To prevent this, the move first sets a fence key in the old database.
// Every transaction reads that key and fails if it is set. A transaction that writes also locks the
// key, so it conflicts with a move that sets the key concurrently.

package main

import (
	"context"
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
		_, fenced, err := txn.Get(ctx, fenceKey(unit, txn.StartTS()))
		switch {
		case err != nil:
			return err
		case fenced:
			return errMoved
		}
		return f(records{ctx, txn, unitPrefix(unit)})
	})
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
// orders keep their numbers but are unavailable during the copy. If it fails, call it again.
func (u *Units) MoveToCold(ctx context.Context, unit int, cold Database) error {
	hot := u.routes.Table().Units[unit-1].DB
	if hot == cold {
		return nil
	}

	// Stop sending new orders to the unit, and set the fence. After that, its records can't change.
	u.routes.Edit(unit, func(r *Route) { r.Full = true })
	var fence []client.Pair
	for n := range uint64(fenceKeys) {
		fence = append(fence, client.Pair{Key: fenceKey(unit, n)})
	}
	if err := setAll(ctx, hot, fence); err != nil {
		return err
	}

	// Copy the records, then switch the route.
	var pairs []client.Pair
	err := hot.Run(ctx, func(txn *client.Txn) (err error) {
		pairs, err = txn.Scan(ctx, below(unitPrefix(unit)), math.MaxInt)
		return err
	})
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(pairs, copyBatch) {
		if err := setAll(ctx, cold, batch); err != nil {
			return err
		}
	}
	u.routes.Edit(unit, func(r *Route) { r.DB = cold })
	return nil
}

// setAll writes pairs in one transaction.
func setAll(ctx context.Context, db Database, pairs []client.Pair) error {
	return db.Run(ctx, func(txn *client.Txn) error {
		for _, pair := range pairs {
			if err := txn.Set(pair.Key, pair.Value); err != nil {
				return err
			}
		}
		return nil
	})
}
