// Transfers between units. No transaction spans two units, so a transfer takes three transactions:
//
//	the sender's unit     debit the account and put the transfer in the outbox
//	the receiver's unit   credit the account, unless this transfer was already credited
//	the sender's unit     remove the transfer from the outbox
//
// The outbox consists of a unit's records under "outbox/". It lists the transfers that have been
// debited but may not have been credited yet.

package main

import (
	"context"
	"errors"
)

// home returns the unit that holds an account. Units are numbered from 1.
func (u *Units) home(account int) int { return 1 + account%u.routes.Table().AccountUnits }

// Open implements Service.
func (u *Units) Open(ctx context.Context, account int, cents int64) error {
	return u.write(ctx, u.home(account), func(r records) error { return r.open(account, cents) })
}

// Transfer implements Service. When it returns, the money may still be in flight.
func (u *Units) Transfer(ctx context.Context, t Transfer) error {
	// Check that the receiver exists. Otherwise the credit could fail after the debit, which would
	// then have to be undone. Accounts are never closed, so the check stays valid.
	err := u.read(ctx, u.home(t.To), func(r records) error { return r.get(accountKey(t.To), new(int64)) })
	if err != nil {
		return err
	}
	err = u.write(ctx, u.home(t.From), func(r records) error {
		if err := r.debit(t); err != nil {
			return err
		}
		return r.put("outbox/"+t.key(), t)
	})
	if err != nil {
		return err
	}
	_ = u.deliver(ctx, t) // on error, the transfer stays in the outbox for Relay
	return nil
}

// deliver runs the second and third transactions of a transfer. It is idempotent.
func (u *Units) deliver(ctx context.Context, t Transfer) error {
	if err := u.write(ctx, u.home(t.To), func(r records) error { return r.credit(t) }); err != nil {
		return err
	}
	return u.write(ctx, u.home(t.From), func(r records) error {
		return r.txn.Delete([]byte(r.prefix + "outbox/" + t.key()))
	})
}

// Relay delivers transfers left in the outboxes by crashes and failures. It must be called
// periodically.
func (u *Units) Relay(ctx context.Context) error {
	var pending []Transfer
	readErr := u.inEachUnit(ctx, func(r records) error {
		transfers, err := list[Transfer](r, "outbox/")
		pending = append(pending, transfers...)
		return err
	})
	errs := []error{readErr} // a unit that is down doesn't delay other units' transfers
	for _, t := range pending {
		errs = append(errs, u.deliver(ctx, t))
	}
	return errors.Join(errs...)
}
