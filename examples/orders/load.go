// The load applied to both designs, and what is counted.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"tinykv/kv/client"
)

const (
	accountCount   = 30
	openingBalance = 10_000
)

// load calls a service the way buyers, merchants and an auditor would.
type load struct {
	service Service
	timeout time.Duration // bounds one call
	rate    int           // buyers per second

	mu      sync.Mutex     // guards the fields below
	numbers map[int]string // each buyer's order number; buyers are numbered as they arrive
	seconds []counts       // the failures in each second of the schedule
}

// counts tallies the failed calls that began in a given second.
type counts struct{ creations, queries, payments, transfers, wrongSums int }

// keepReply is a name for false as the "lose" argument to load.call.
const keepReply = false

// call runs f, a call to the service, and reports whether it succeeded. On failure, it increments
// *failures. If lose is true, the first transaction that f commits reports ErrUndetermined, as if
// its reply had been lost.
func (l *load) call(ctx context.Context, failures *int, lose bool, f func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	if lose {
		ctx = context.WithValue(ctx, lostReplyKey{}, new(atomic.Bool))
	}
	err := f(ctx)
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		*failures++
	}
	return err == nil
}

func (l *load) number(buyer int) (string, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	number, found := l.numbers[buyer]
	return number, found
}

// cartOf returns a buyer's cart, which is the same at every checkout. The buyers are spread across
// seven merchants.
func cartOf(buyer int) Cart {
	return Cart{ID: fmt.Sprint(buyer), Merchant: fmt.Sprint("shop", buyer%7), Cents: int64(100 + buyer)}
}

// step concurrently makes the calls that accompany a buyer's arrival. The buyer creates an order,
// the buyer from two seconds earlier pays, and a merchant queries an even older order. For every
// fifth buyer, there is also a transfer. If lossy is true, the creation and the payment in every
// fourth step each lose a reply.
func (l *load) step(ctx context.Context, buyer int, lossy bool) {
	failed := &l.seconds[buyer/l.rate]
	random := rand.New(rand.NewPCG(1, uint64(buyer)))
	lose := lossy && buyer%4 == 0
	payer := buyer - 2*l.rate           // negative in the first two seconds
	older := random.IntN(max(payer, 1)) // a buyer before payer
	from := random.IntN(accountCount)
	to := random.IntN(accountCount)

	var calls sync.WaitGroup
	defer calls.Wait()
	calls.Go(func() {
		if number, ok := l.create(ctx, failed, buyer, lose); ok {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.numbers[buyer] = number
		}
	})
	if number, found := l.number(payer); found {
		calls.Go(func() { l.pay(ctx, failed, payer, number, lose) })
	}
	if number, found := l.number(older); found && payer > 0 {
		calls.Go(func() {
			l.call(ctx, &failed.queries, keepReply, func(ctx context.Context) error {
				_, err := l.service.Query(ctx, number)
				return err
			})
		})
	}
	if buyer%5 == 0 {
		t := Transfer{ID: fmt.Sprint(buyer), From: from, To: to, Cents: 1 + random.Int64N(50)}
		l.call(ctx, &failed.transfers, keepReply, func(ctx context.Context) error { return l.service.Transfer(ctx, t) })
	}
}

func (l *load) create(ctx context.Context, failed *counts, buyer int, lose bool) (number string, ok bool) {
	ok = l.call(ctx, &failed.creations, lose, func(ctx context.Context) (err error) {
		number, err = l.service.Create(ctx, cartOf(buyer))
		return err
	})
	return number, ok
}

// pay pays for an order. A buyer who sees an error goes back to the cart and checks out once more.
func (l *load) pay(ctx context.Context, failed *counts, buyer int, number string, lose bool) {
	pay := func(ctx context.Context) error { return l.service.Change(ctx, number, Paid) }
	if l.call(ctx, &failed.payments, lose, pay) {
		return
	}
	var ok bool
	if number, ok = l.create(ctx, failed, buyer, keepReply); ok {
		l.call(ctx, &failed.payments, keepReply, pay) // pay now uses the new number
	}
}

// audit adds up the balances while transfers are running. An audit that can't complete is not
// counted.
func (l *load) audit(ctx context.Context, second int) {
	l.call(ctx, &l.seconds[second].wrongSums, keepReply, func(ctx context.Context) error {
		if cents, err := l.service.Sum(ctx); err == nil && cents != accountCount*openingBalance {
			return errors.New("the sum is wrong")
		}
		return nil
	})
}

// outcome is the result for one design after the whole schedule.
type outcome struct {
	seconds        []counts
	failed         counts // total over all seconds
	duplicates     int    // orders beyond the first for a cart
	doublePayments int    // paid orders beyond the first paid one for a cart
	cents          int64  // the sum of all balances at the end
}

// outcome adds up the failures and reads the service's final state.
func (l *load) outcome(ctx context.Context) (outcome, error) {
	o := outcome{seconds: l.seconds}
	for _, c := range l.seconds {
		o.failed.creations += c.creations
		o.failed.queries += c.queries
		o.failed.payments += c.payments
		o.failed.transfers += c.transfers
		o.failed.wrongSums += c.wrongSums
	}

	orders, err := l.service.Orders(ctx)
	if err != nil {
		return o, err
	}
	created, paid := map[Cart]int{}, map[Cart]int{}
	for _, order := range orders {
		if order.Cart.Merchant == probeMerchant {
			continue
		}
		created[order.Cart]++
		if order.State == Paid {
			paid[order.Cart]++
		}
	}
	for cart := range created {
		o.duplicates += created[cart] - 1
		o.doublePayments += max(paid[cart]-1, 0)
	}
	o.cents, err = l.service.Sum(ctx)
	return o, err
}

// lostReplyKey marks the context of a call that must lose one reply. Its value is an *atomic.Bool
// that is set to true once the reply has been lost.
type lostReplyKey struct{}

// lossyDatabase simulates lost replies. The first transaction that succeeds under a context with
// lostReplyKey returns ErrUndetermined even though it committed.
type lossyDatabase struct{ Database }

func (db lossyDatabase) Run(ctx context.Context, f func(*client.Txn) error) error {
	err := db.Database.Run(ctx, f)
	lost, _ := ctx.Value(lostReplyKey{}).(*atomic.Bool)
	if err != nil || lost == nil {
		return err
	}
	if lostBefore := lost.Swap(true); lostBefore {
		return nil
	}
	return client.ErrUndetermined
}
