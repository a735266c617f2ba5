// The "cluster" design keeps all records in one replicated database, which handles placement,
// growth and failover.

package main

import (
	"context"
	"errors"
	"fmt"

	"tinykv/kv/client"
)

// Cluster implements Service.
type Cluster struct {
	DB     Database
	Prefix string // prepended to each of its keys
}

func (c Cluster) run(ctx context.Context, f func(records) error) error {
	return c.DB.Run(ctx, func(txn *client.Txn) error { return f(records{ctx, txn, c.Prefix}) })
}

// Create implements Service. The transaction that creates the order also writes a record mapping
// the cart to its new order. Create can therefore safely retry after a commit with an unknown
// outcome: if the first attempt took effect, the second finds its order.
func (c Cluster) Create(ctx context.Context, cart Cart) (number string, err error) {
	key := fmt.Sprintf("cart/%q/%s", cart.Merchant, cart.ID)
	for range createAttempts {
		err = c.run(ctx, func(r records) (err error) {
			var first Order
			err = r.get(key, &first)
			number = first.Number
			if err == nil && first.Cart.Cents != cart.Cents {
				return ErrID
			}
			if !errors.Is(err, ErrNotFound) {
				return err // nil if the cart already has an order
			}
			if number, err = r.create("", cart); err != nil { // the number needs no prefix here
				return err
			}
			return r.put(key, Order{number, cart, Created})
		})
		if !errors.Is(err, client.ErrUndetermined) {
			break
		}
	}
	return number, err
}

// Query implements Service.
func (c Cluster) Query(ctx context.Context, number string) (order Order, err error) {
	err = c.run(ctx, func(r records) error { return r.get("order/"+number, &order) })
	return order, err
}

// Change implements Service.
func (c Cluster) Change(ctx context.Context, number string, to State) error {
	return c.run(ctx, func(r records) error { return r.change(number, to) })
}

// Open implements Service.
func (c Cluster) Open(ctx context.Context, account int, cents int64) error {
	return c.run(ctx, func(r records) error { return r.open(account, cents) })
}

// Transfer implements Service.
func (c Cluster) Transfer(ctx context.Context, t Transfer) error {
	return c.run(ctx, func(r records) error {
		if err := r.debit(t); err != nil {
			return err
		}
		return r.credit(t)
	})
}

// Orders implements Service.
func (c Cluster) Orders(ctx context.Context) (orders []Order, err error) {
	err = c.run(ctx, func(r records) (err error) {
		orders, err = list[Order](r, "order/")
		return err
	})
	return orders, err
}

// Sum implements Service.
func (c Cluster) Sum(ctx context.Context) (cents int64, err error) {
	err = c.run(ctx, func(r records) (err error) {
		cents, err = r.sum()
		return err
	})
	return cents, err
}
