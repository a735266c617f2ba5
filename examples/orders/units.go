// The "units" design. A unit is a database that knows nothing about the others. An order's unit is
// chosen when the order is created and becomes part of the order number. An order can therefore be
// created in any working unit, but every later call for it needs that same unit.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Units implements Service. It stores no records itself, so many instances may run side by side.
type Units struct {
	routes  *Routes
	timeout time.Duration // bounds a call to one unit

	mu        sync.Mutex   // guards the fields below
	condemned map[int]bool // units that failed their last probe (a test order; see Probe)
	credits   map[int]int  // per-unit state of the weighted round robin in choose
}

// NewUnits returns the service. routes must have at least one unit.
func NewUnits(routes *Routes, timeout time.Duration) *Units {
	routes.change(func(t *Table) { t.AccountUnits = cmp.Or(t.AccountUnits, len(t.Units)) })
	return &Units{
		routes:    routes,
		timeout:   timeout,
		condemned: map[int]bool{},
		credits:   map[int]int{},
	}
}

// numberFormat is the prefix of an order number: the format version and the unit.
const numberFormat = "1-%d-"

// Create implements Service. If an attempt fails, it tries another unit. The failed attempt may
// have taken effect, in which case the cart has two orders.
func (u *Units) Create(ctx context.Context, cart Cart) (number string, err error) {
	err = fmt.Errorf("no unit accepts new orders for merchant %q", cart.Merchant) // returned if no attempt is made
	tried := map[int]bool{}
	for range createAttempts {
		unit, found := u.choose(cart.Merchant, tried)
		if !found {
			break
		}
		tried[unit] = true
		number, err = u.createIn(ctx, unit, cart)
		if err == nil || errors.Is(err, ErrAmount) {
			break
		}
	}
	return number, err
}

func (u *Units) createIn(ctx context.Context, unit int, cart Cart) (number string, err error) {
	err = u.write(ctx, unit, func(r records) (err error) {
		number, err = r.create(fmt.Sprintf(numberFormat, unit), cart)
		return err
	})
	return number, err
}

// unitOf returns the unit encoded in an order number, or 0.
func unitOf(number string) (unit int) {
	_, _ = fmt.Sscanf(number, numberFormat, &unit)
	return unit
}

// Query implements Service.
func (u *Units) Query(ctx context.Context, number string) (order Order, err error) {
	err = u.read(ctx, unitOf(number), func(r records) error { return r.get("order/"+number, &order) })
	return order, err
}

// Change implements Service.
func (u *Units) Change(ctx context.Context, number string, to State) error {
	return u.write(ctx, unitOf(number), func(r records) error { return r.change(number, to) })
}

// inEachUnit calls f in one read transaction per unit, continuing even if a unit fails. The
// transactions run sequentially, so they don't share a snapshot. With a stale route table, it
// misses the units that were added later.
func (u *Units) inEachUnit(ctx context.Context, f func(records) error) error {
	var errs []error
	for i := range u.routes.Table().Units {
		errs = append(errs, u.read(ctx, i+1, f))
	}
	return errors.Join(errs...)
}

// Orders implements Service.
func (u *Units) Orders(ctx context.Context) (all []Order, err error) {
	err = u.inEachUnit(ctx, func(r records) error {
		orders, err := list[Order](r, "order/")
		all = append(all, orders...)
		return err
	})
	return all, err
}

// Sum implements Service. It can be wrong while transfers are running: it may miss money in flight
// between two units, or count it twice.
func (u *Units) Sum(ctx context.Context) (total int64, err error) {
	err = u.inEachUnit(ctx, func(r records) error {
		cents, err := r.sum()
		total += cents
		return err
	})
	return total, err
}
