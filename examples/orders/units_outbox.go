// Transfers between units. No transaction spans two units, so a transfer is three:
//
//	the sender's unit     debit the account, and put the transfer into the outbox
//	the receiver's unit   credit the account, unless that was done before
//	the sender's unit     remove the transfer from the outbox

package main

import (
	"context"
	"errors"
)

func (u *Units) home(account int) int { return 1 + account%u.accountUnits }

// Open implements Service.
func (u *Units) Open(ctx context.Context, account int, cents int64) error {
	return u.write(ctx, u.home(account), func(r records) error { return r.open(account, cents) })
}

// Transfer implements Service. When it returns, the money may still be on its way.
func (u *Units) Transfer(ctx context.Context, t Transfer) error {
	// Without this check a transfer to a missing account would have to be compensated. Accounts are
	// never closed.
	err := u.read(ctx, u.home(t.To), func(r records) error { return r.get(accountKey(t.To), new(int64)) })
	if err != nil {
		return err
	}
	err = u.write(ctx, u.home(t.From), func(r records) error {
		if err := r.debit(t); err != nil {
			return err
		}
		return r.put("outbox/"+t.ID, t)
	})
	if err != nil {
		return err
	}
	_ = u.deliver(ctx, t) // if it fails, Relay does it
	return nil
}

func (u *Units) deliver(ctx context.Context, t Transfer) error {
	if err := u.write(ctx, u.home(t.To), func(r records) error { return r.credit(t) }); err != nil {
		return err
	}
	return u.write(ctx, u.home(t.From), func(r records) error {
		return r.txn.Delete([]byte(r.prefix + "outbox/" + t.ID))
	})
}

// Relay delivers what crashes and failures have left in the outboxes. It must be called again and
// again.
func (u *Units) Relay(ctx context.Context) error {
	var pending []Transfer
	readErr := u.inEachUnit(ctx, func(r records) error {
		transfers, err := list[Transfer](r, "outbox/")
		pending = append(pending, transfers...)
		return err
	})
	errs := []error{readErr} // a unit that is down doesn't delay the transfers of the others
	for _, t := range pending {
		errs = append(errs, u.deliver(ctx, t))
	}
	return errors.Join(errs...)
}
