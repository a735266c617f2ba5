// The route table, unit selection for new orders, and probes: test orders that detect which units
// are working.

package main

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// Route describes a unit.
type Route struct {
	DB        Database
	Weight    int    // its share of new orders; kept small while the unit tries out a new software release
	Partition string // its group of units; it takes new orders only from that group's merchants
	Blocked   bool   // an operator has suspended new orders
	Full      bool   // it no longer takes new orders
}

// Table is the route table.
type Table struct {
	Units      []Route           // unit n is at index n-1. Units are never removed: their orders keep their numbers.
	Partitions map[string]string // each merchant's partition (a group of units); "" if it isn't listed
	// Accounts live in units 1 to AccountUnits, which the first NewUnits sets. Units added later
	// get no accounts, because existing accounts would have to move.
	AccountUnits int
}

// Routes holds a Table that may change while in use.
type Routes struct {
	mu    sync.Mutex
	table Table
}

// Table returns the current table, which must not be modified.
func (r *Routes) Table() Table {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.table
}

// change applies f to a copy of the table and makes the copy current. Callers of Table may still be
// reading the old one.
func (r *Routes) change(f func(*Table)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := r.table
	next.Units = slices.Clone(r.table.Units)
	next.Partitions = map[string]string{}
	maps.Copy(next.Partitions, r.table.Partitions)
	f(&next)
	r.table = next
}

// Add adds a unit and returns its id. Growth requires nothing else: no orders move.
func (r *Routes) Add(route Route) (unit int) {
	r.change(func(t *Table) {
		t.Units = append(t.Units, route)
		unit = len(t.Units)
	})
	return unit
}

// Edit changes the route of an existing unit.
func (r *Routes) Edit(unit int, edit func(*Route)) {
	r.change(func(t *Table) { edit(&t.Units[unit-1]) })
}

// Assign sends a merchant's new orders to the units in a partition.
func (r *Routes) Assign(merchant, partition string) {
	r.change(func(t *Table) { t.Partitions[merchant] = partition })
}

func (r Route) takesOrders() bool { return r.Weight > 0 && !r.Blocked && !r.Full }

// choose returns the unit for a merchant's new order. It skips the units in tried and prefers those
// that passed their last probe.
//
// It uses smooth weighted round robin. Each candidate gains credits equal to its weight. The one
// with the most credits is chosen and loses the sum of all candidates' weights. As a result, even a
// short burst from one merchant is spread by weight.
func (u *Units) choose(merchant string, tried map[int]bool) (unit int, found bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	table := u.routes.Table()
	var healthy, condemned []int
	for i, route := range table.Units {
		switch id := i + 1; {
		case !route.takesOrders() || route.Partition != table.Partitions[merchant] || tried[id]: // not a candidate
		case u.condemned[id]:
			condemned = append(condemned, id)
		default:
			healthy = append(healthy, id)
		}
	}
	candidates := healthy
	if len(healthy) == 0 { // if every probe failed, the prober itself may be at fault
		candidates = condemned
	}
	if len(candidates) == 0 {
		return 0, false
	}

	total := 0
	for _, id := range candidates {
		u.credits[id] += table.Units[id-1].Weight
		total += table.Units[id-1].Weight
	}
	unit = slices.MaxFunc(candidates, func(a, b int) int { return u.credits[a] - u.credits[b] })
	u.credits[unit] -= total
	return unit, true
}

// probeMerchant owns the orders that probes place.
const probeMerchant = "probe"

// Probe places a real order in each unit that takes orders. Until the next probe, new orders avoid
// the units that failed or were too slow.
func (u *Units) Probe(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for i, route := range u.routes.Table().Units {
		if route.takesOrders() {
			probes.Go(func() {
				_, err := u.createIn(ctx, i+1, Cart{Merchant: probeMerchant, Cents: 1})
				u.mu.Lock()
				defer u.mu.Unlock()
				u.condemned[i+1] = err != nil
			})
		}
	}
}
