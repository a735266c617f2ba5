// The design "units": isolated databases. An order's number names its unit, which is chosen when
// the order is created. So a creation can use any unit that works, and everything else must wait
// for one.

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Units implements Service. It has no data, so many may run side by side.
type Units struct {
	routes       *Routes
	timeout      time.Duration // bounds a call to one unit
	accountUnits int           // accounts live in the units from 1 to this one: they can't follow growth without moving

	mu        sync.Mutex   // guards all below
	condemned map[int]bool // units that have failed their last probe
	credits   map[int]int  // see choose
}

// NewUnits returns the service. routes must have a unit.
func NewUnits(routes *Routes, timeout time.Duration) *Units {
	return &Units{
		routes:       routes,
		timeout:      timeout,
		accountUnits: len(routes.Table().Units),
		condemned:    map[int]bool{},
		credits:      map[int]int{},
	}
}

// numberFormat begins an order's number: the version of the format, and the unit.
const numberFormat = "1-%d-"

// Create implements Service. After a failure it tries another unit. The failed unit may have the
// order, too.
func (u *Units) Create(ctx context.Context, cart Cart) (number string, err error) {
	err = fmt.Errorf("no unit takes new orders of merchant %q", cart.Merchant)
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

// unitOf returns the unit that an order's number names, or 0.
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

// inEachUnit reads each unit, at different instants.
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

// Sum implements Service. It misses money that is on its way between two units, or counts it twice.
func (u *Units) Sum(ctx context.Context) (total int64, err error) {
	err = u.inEachUnit(ctx, func(r records) error {
		cents, err := r.sum()
		total += cents
		return err
	})
	return total, err
}
