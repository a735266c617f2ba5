// The service, and what both designs share: the records and the rules for changing them within one
// database.

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"tinykv/kv/client"
)

// Service is an order system. If a call returns an error other than ErrNotFound, ErrState,
// ErrAmount or ErrID, it may or may not have taken effect.
type Service interface {
	// Create returns an order number for a cart.
	Create(ctx context.Context, cart Cart) (number string, err error)
	// Query returns an order.
	Query(ctx context.Context, number string) (Order, error)
	// Change pays, closes or refunds an order. It is idempotent.
	Change(ctx context.Context, number string, to State) error

	// Open opens an account with the given balance, unless it already exists.
	Open(ctx context.Context, account int, cents int64) error
	// Transfer moves money. It is idempotent.
	Transfer(ctx context.Context, t Transfer) error

	// Orders and Sum are for audits. They return all orders and the sum of all balances,
	// respectively.
	Orders(ctx context.Context) ([]Order, error)
	Sum(ctx context.Context) (cents int64, err error)
}

// These errors mean that nothing has changed.
var (
	ErrNotFound = errors.New("no such order or account")
	ErrState    = errors.New("the order's state doesn't allow that")
	ErrAmount   = errors.New("the amount isn't positive, or exceeds the balance")
	ErrID       = errors.New("the id belongs to a different request, or isn't valid UTF-8")
)

// createAttempts is how many times each design tries to create an order.
const createAttempts = 3

// Cart is a purchase that a buyer wants to pay for. The merchant chooses its ID. A cart should get
// only one order: a second order is a duplicate.
type Cart struct {
	ID, Merchant string
	Cents        int64
}

// Order is a cart with a number.
type Order struct {
	Number string
	Cart   Cart
	State  State
}

// State of an order: Created ──► Paid ──► Refunded, or Created ──► Closed.
type State string

// The states.
const (
	Created  State = "created"
	Paid     State = "paid"
	Closed   State = "closed"
	Refunded State = "refunded"
)

// stateBefore maps each state to the only state an order can reach it from.
var stateBefore = map[State]State{Paid: Created, Closed: Created, Refunded: Paid}

// Transfer is a payment between two accounts. The sender chooses its ID.
type Transfer struct {
	ID       string
	From, To int
	Cents    int64
}

// key identifies a transfer. It includes the sender because a unit can't know which ids the senders
// in other units have used.
func (t Transfer) key() string { return fmt.Sprintf("%d/%s", t.From, t.ID) }

// Database runs transactions. client.Client implements it.
type Database interface {
	Run(ctx context.Context, f func(*client.Txn) error) error
}

// records are the pairs under a prefix, as seen by one transaction. Their values are JSON.
//
//	order/NUMBER     the order
//	payment/NUMBER   the cents that the buyer has paid
//	account/N        the balance
//	debit/FROM/ID    a transfer that has left its account
//	credit/FROM/ID   a transfer that has reached its account
type records struct {
	ctx    context.Context
	txn    *client.Txn
	prefix string
}

// get reads a record into value. It returns ErrNotFound if there is no such record.
func (r records) get(key string, value any) error {
	data, found, err := r.txn.Get(r.ctx, []byte(r.prefix+key))
	switch {
	case err != nil:
		return err
	case !found:
		return fmt.Errorf("%w: %s", ErrNotFound, key)
	}
	return json.Unmarshal(data, value)
}

func (r records) put(key string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return r.txn.Set([]byte(r.prefix+key), data)
}

// below returns the range of keys with the given prefix.
func below(prefix string) client.ScanOptions {
	return client.ScanOptions{Start: []byte(prefix), End: []byte(prefix + "\xff")}
}

// list returns all records of one kind, such as "order/".
func list[T any](r records, kind string) (values []T, _ error) {
	for pair, err := range r.txn.All(r.ctx, below(r.prefix+kind)) {
		var value T
		if err == nil {
			err = json.Unmarshal(pair.Value, &value)
		}
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

// create writes a new order and returns its number: numberPrefix followed by the transaction's
// start timestamp. The number is unique because a database never reuses a timestamp, even after a
// restart.
func (r records) create(numberPrefix string, cart Cart) (number string, _ error) {
	if cart.Cents <= 0 {
		return "", ErrAmount
	}
	number = fmt.Sprint(numberPrefix, r.txn.StartTS())
	return number, r.put("order/"+number, Order{number, cart, Created})
}

// change updates an order and its payment together.
func (r records) change(number string, to State) error {
	var order Order
	if err := r.get("order/"+number, &order); err != nil {
		return err
	}
	if order.State == to {
		return nil // the call is a retry
	}
	if order.State != stateBefore[to] {
		return fmt.Errorf("%w: order %s is %s and can't become %s", ErrState, number, order.State, to)
	}
	order.State = to
	var paid int64 // 0 once closed or refunded
	if to == Paid {
		paid = order.Cart.Cents
	}
	if err := r.put("payment/"+number, paid); err != nil {
		return err
	}
	return r.put("order/"+number, order)
}

func accountKey(account int) string { return fmt.Sprint("account/", account) }

func (r records) open(account int, cents int64) error {
	if err := r.get(accountKey(account), new(int64)); !errors.Is(err, ErrNotFound) {
		return err // nil if the account already exists
	}
	return r.put(accountKey(account), cents)
}

func (r records) debit(t Transfer) error {
	if t.Cents <= 0 {
		return ErrAmount
	}
	if !utf8.ValidString(t.ID) { // JSON would change the id
		return ErrID
	}
	return r.book("debit/", t, t.From, -t.Cents)
}

func (r records) credit(t Transfer) error { return r.book("credit/", t, t.To, t.Cents) }

// book adds cents, which may be negative, to an account's balance. It also saves t in a record of
// the given kind to mark the change as done. If that record already exists, book changes nothing.
func (r records) book(kind string, t Transfer, account int, cents int64) error {
	var booked Transfer
	err := r.get(kind+t.key(), &booked)
	if err == nil && booked != t {
		return ErrID
	}
	if !errors.Is(err, ErrNotFound) {
		return err // nil if the call is a retry
	}
	var balance int64
	if err := r.get(accountKey(account), &balance); err != nil {
		return err
	}
	if balance+cents < 0 {
		return ErrAmount
	}
	if err := r.put(kind+t.key(), t); err != nil {
		return err
	}
	return r.put(accountKey(account), balance+cents)
}

func (r records) sum() (cents int64, _ error) {
	balances, err := list[int64](r, "account/")
	for _, balance := range balances {
		cents += balance
	}
	return cents, err
}
