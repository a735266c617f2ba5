// One test for each mechanism in the "units" design.

package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/testcluster"
	"tinykv/kv/client"
)

// link is the connection to a unit's database. It counts transactions and lets a test inject
// faults.
type link struct {
	db           Database
	down         atomic.Bool
	calls        atomic.Int64
	before       func() error // if not nil, runs first and may fail the call
	beforeCommit func()       // if not nil, runs once, between a transaction's body and its commit
}

var errDown = errors.New("the unit is down")

func (l *link) Run(ctx context.Context, f func(*client.Txn) error) error {
	l.calls.Add(1)
	if l.down.Load() {
		return errDown
	}
	if l.before != nil {
		if err := l.before(); err != nil {
			return err
		}
	}
	return l.db.Run(ctx, func(txn *client.Txn) error {
		err := f(txn)
		if hook := l.beforeCommit; hook != nil {
			l.beforeCommit = nil
			hook()
		}
		return err
	})
}

// fixture is a service with three units of weight 10. Unit n uses links[n-1]. A test may ask for
// two more links: links[3] for a unit it adds and links[4] for cold storage.
//
// Each unit has its own key prefix, so all units share one store. Cold storage uses a second store
// because a moved unit keeps its prefix: in the same store, the copy would be the original.
type fixture struct {
	*Units
	store testcluster.Cluster
	links []*link
}

func newFixture(t *testing.T, links int) fixture {
	f := fixture{store: testcluster.Start(t, 1)}
	routes := &Routes{}
	for i := range links {
		f.links = append(f.links, &link{db: f.store.Client})
		if i < 3 {
			routes.Add(Route{DB: lossyDatabase{f.links[i]}, Weight: 10})
		} else if i == 4 {
			f.links[i].db = testcluster.Start(t, 1).Client
		}
	}
	f.Units = NewUnits(routes, testcluster.Timeout)
	return f
}

// calls returns each link's transaction count and resets the counts. A test that ignores the result
// only needs the reset.
func (f fixture) calls() (counts []int64) {
	for _, l := range f.links {
		counts = append(counts, l.calls.Swap(0))
	}
	return counts
}

// createFor creates n orders for a merchant and returns their numbers. In a new fixture, the orders
// go to units 1, 2, 3, 1, and so on.
func createFor(t *testing.T, s Service, merchant string, n int) (numbers []string) {
	for i := range n {
		number, err := s.Create(t.Context(), Cart{ID: fmt.Sprint(i), Merchant: merchant, Cents: 100})
		require.NoError(t, err)
		numbers = append(numbers, number)
	}
	return numbers
}

func create(t *testing.T, s Service, n int) []string { return createFor(t, s, "shop", n) }

// byUnit counts the orders in each unit.
func byUnit(numbers []string) map[int]int {
	counts := map[int]int{}
	for _, number := range numbers {
		counts[unitOf(number)]++
	}
	return counts
}

func stateOf(t *testing.T, s Service, number string) State {
	order, err := s.Query(t.Context(), number)
	require.NoError(t, err)
	return order.State
}

func sum(t *testing.T, s Service) int64 {
	cents, err := s.Sum(t.Context())
	require.NoError(t, err)
	return cents
}

func orderCount(t *testing.T, s Service) int {
	orders, err := s.Orders(t.Context())
	require.NoError(t, err)
	return len(orders)
}

func TestNumberNamesTheOnlyUnitThatIsAsked(t *testing.T) {
	f := newFixture(t, 3)
	numbers := create(t, f, 6)
	assert.Equal(t, map[int]int{1: 2, 2: 2, 3: 2}, byUnit(numbers), "one merchant is spread evenly")
	f.calls()
	// The second order is in unit 2. Paying and querying it must use only that unit's link.
	require.NoError(t, f.Change(t.Context(), numbers[1], Paid))
	assert.Equal(t, Paid, stateOf(t, f, numbers[1]))
	assert.Equal(t, []int64{0, 2, 0}, f.calls())
}

func TestNumbersAreUniqueAfterRestarts(t *testing.T) {
	f := newFixture(t, 3)
	create(t, f, 6)
	require.NoError(t, f.store.Restart(t.Context(), f.store.Stores()[0]))
	create(t, NewUnits(f.routes, testcluster.Timeout), 6)
	assert.Equal(t, 12, orderCount(t, f))
}

func TestFailedCreationIsTriedOnAnotherUnit(t *testing.T) {
	f := newFixture(t, 3)
	old := create(t, f, 3)
	f.links[0].down.Store(true)
	assert.NotContains(t, byUnit(create(t, f, 9)), 1)
	assert.ErrorIs(t, f.Change(t.Context(), old[0], Paid), errDown, "an order of that unit")
	assert.NoError(t, f.Change(t.Context(), old[1], Paid), "an order of another unit")
}

// Four units are down. A creation tries createAttempts (three) of them and gives up.
func TestCreationHasABoundedNumberOfAttempts(t *testing.T) {
	f := newFixture(t, 4)
	f.routes.Add(Route{DB: f.links[3], Weight: 10})
	for _, l := range f.links {
		l.down.Store(true)
	}
	_, err := f.Create(t.Context(), Cart{Cents: 1})
	assert.ErrorIs(t, err, errDown)
	assert.ElementsMatch(t, []int64{1, 1, 1, 0}, f.calls())
}

// The first attempt to create an order commits, but its reply is lost. The units design tries
// another unit and ends up with two orders. The cluster's second attempt finds the first order.
func TestLostReplyLeavesADuplicateOnlyWithUnits(t *testing.T) {
	f := newFixture(t, 3)
	cluster := Cluster{DB: lossyDatabase{f.store.Client}, Prefix: "cluster/"}
	for s, want := range map[Service]int{f.Units: 2, cluster: 1} {
		losesReply := context.WithValue(t.Context(), lostReplyKey{}, new(atomic.Bool))
		_, err := s.Create(losesReply, Cart{Cents: 1})
		require.NoError(t, err)
		assert.Equal(t, want, orderCount(t, s), "%T", s)
	}
}

func TestAfterAProbeNoCreationWaitsForADeadUnit(t *testing.T) {
	f := newFixture(t, 3)
	f.links[0].down.Store(true)
	f.Probe(t.Context())
	f.calls()
	create(t, f, 6)
	assert.Equal(t, []int64{0, 3, 3}, f.calls())
	f.links[0].down.Store(false)
	f.Probe(t.Context())
	assert.Equal(t, 2, byUnit(create(t, f, 6))[1], "orders of the unit after its recovery")
}

func TestCreationsContinueIfProbesCondemnAllUnits(t *testing.T) {
	f := newFixture(t, 3)
	cutOff, cut := context.WithCancel(t.Context())
	cut()
	f.Probe(cutOff)
	require.Equal(t, map[int]bool{1: true, 2: true, 3: true}, f.condemned)
	assert.Len(t, byUnit(create(t, f, 3)), 3)
}

func TestBlockedUnitServesOnlyItsOldOrders(t *testing.T) {
	f := newFixture(t, 3)
	old := create(t, f, 3)[0]
	f.routes.Edit(1, func(r *Route) { r.Blocked = true })
	assert.NotContains(t, byUnit(create(t, f, 6)), 1)
	assert.NoError(t, f.Change(t.Context(), old, Paid))
	f.routes.Edit(1, func(r *Route) { r.Blocked = false })
	assert.Contains(t, byUnit(create(t, f, 3)), 1, "the route table changes without a restart")
}

func TestImportantMerchantHasItsOwnPartition(t *testing.T) {
	f := newFixture(t, 3)
	f.routes.Edit(3, func(r *Route) { r.Partition = "airlines" })
	f.routes.Assign("airline", "airlines")
	assert.Equal(t, map[int]int{3: 4}, byUnit(createFor(t, f, "airline", 4)))
	assert.Equal(t, map[int]int{1: 2, 2: 2}, byUnit(create(t, f, 4)))
}

// Unit 3 is running a new release, so it gets a small weight. With weights 10, 10 and 1, it takes
// one in 21 orders. When it breaks, only that order's payment fails.
func TestBrokenReleaseHarmsOnlyItsShare(t *testing.T) {
	f := newFixture(t, 3)
	f.routes.Edit(3, func(r *Route) { r.Weight = 1 })
	numbers := create(t, f, 21)
	f.links[2].before = func() error { return errors.New("a bug of the new release") }
	failed := 0
	for _, number := range numbers {
		if f.Change(t.Context(), number, Paid) != nil {
			failed++
		}
	}
	assert.Equal(t, 1, failed, "of 21 payments")
}

func TestGrowthMovesNoOrder(t *testing.T) {
	f := newFixture(t, 4)
	old := create(t, f, 3)
	f.calls()
	assert.Equal(t, 4, f.routes.Add(Route{DB: f.links[3], Weight: 10}))
	assert.Equal(t, map[int]int{1: 2, 2: 2, 3: 2, 4: 2}, byUnit(create(t, f, 8)))
	for _, number := range old {
		stateOf(t, f, number)
	}
	assert.Equal(t, []int64{3, 3, 3, 2}, f.calls(), "the creations and the queries, and nothing else")
}

func TestInstanceStartedAfterGrowthFindsTheAccounts(t *testing.T) {
	f := newFixture(t, 4)
	require.NoError(t, f.Open(t.Context(), 3, 100))
	f.routes.Add(Route{DB: f.links[3], Weight: 10})
	require.NoError(t, NewUnits(f.routes, testcluster.Timeout).Open(t.Context(), 3, 100))
	assert.EqualValues(t, 100, sum(t, f), "the account is opened only once")
}

// Unit 1 moves to cold storage. The first attempt fails because cold storage goes down, and the
// second succeeds. After that, an old order can be refunded without the old database, and the unit
// receives no new orders.
func TestOrdersKeepTheirNumbersInColdStorage(t *testing.T) {
	f := newFixture(t, 5)
	number := create(t, f, 3)[0]
	require.NoError(t, f.Change(t.Context(), number, Paid))
	f.links[0].beforeCommit = func() { f.links[4].down.Store(true) } // while the move sets the fence
	require.ErrorIs(t, f.MoveToCold(t.Context(), 1, f.links[4]), errDown)
	f.links[4].down.Store(false)
	require.NoError(t, f.MoveToCold(t.Context(), 1, f.links[4]))
	f.links[0].down.Store(true)
	assert.NoError(t, f.Change(t.Context(), number, Refunded))
	assert.NotContains(t, byUnit(create(t, f, 4)), 1)
}

// A service with a stale route table pays an order in unit 1. The whole move happens just before
// that payment commits. The payment must fail, because it would reach the old database after the
// copy.
func TestMoveToColdStorageLosesNoPayment(t *testing.T) {
	f := newFixture(t, 5)
	number := create(t, f, 1)[0]
	stale := NewUnits(&Routes{table: f.routes.Table()}, testcluster.Timeout)
	f.links[0].beforeCommit = func() { require.NoError(t, f.MoveToCold(t.Context(), 1, f.links[4])) }
	assert.ErrorIs(t, stale.Change(t.Context(), number, Paid), errMoved, "a payment that began before the move")
	assert.Equal(t, Created, stateOf(t, f, number))
}

func TestRepeatedMoveToColdStorageUndoesNoPayment(t *testing.T) {
	f := newFixture(t, 5)
	number := create(t, f, 1)[0]
	stale := NewUnits(&Routes{table: f.routes.Table()}, testcluster.Timeout)
	require.NoError(t, f.MoveToCold(t.Context(), 1, f.links[4]))
	require.NoError(t, f.Change(t.Context(), number, Paid))
	require.NoError(t, stale.MoveToCold(t.Context(), 1, f.links[4]))
	assert.Equal(t, Paid, stateOf(t, f, number))
}

// With two live copies, an order could be paid in one and closed in the other.
func TestUnitCannotMoveToTwoDatabases(t *testing.T) {
	f := newFixture(t, 5)
	stale := NewUnits(&Routes{table: f.routes.Table()}, testcluster.Timeout)
	require.NoError(t, f.MoveToCold(t.Context(), 1, f.links[4]))
	assert.ErrorIs(t, stale.MoveToCold(t.Context(), 1, testcluster.Start(t, 1).Client), errMoved)
}

// The old database still has its fence, so the unit's orders would be unreachable there.
func TestUnitCannotMoveBack(t *testing.T) {
	f := newFixture(t, 5)
	number := create(t, f, 1)[0]
	require.NoError(t, f.MoveToCold(t.Context(), 1, f.links[4]))
	assert.ErrorIs(t, f.MoveToCold(t.Context(), 1, f.links[0]), errMoved)
	assert.NoError(t, f.Change(t.Context(), number, Paid))
}

// The service crashes while transferring 30 cents between two units, after 1, 2 or 3 of the
// transfer's transactions: the receiver check, the debit and the credit. Only a crash between the
// debit and the credit leaves the sum 30 cents short. In every case, Relay must leave the sum
// at 200.
func TestCrashWithinATransferLosesAndDoublesNothing(t *testing.T) {
	for steps, sumAfterCrash := range map[int]int64{1: 200, 2: 170, 3: 200} {
		f := newFixture(t, 3)
		require.NoError(t, f.Open(t.Context(), 0, 100))
		require.NoError(t, f.Open(t.Context(), 1, 100))
		left := steps
		crash := func() error {
			left--
			if left < 0 {
				return errors.New("the service has crashed")
			}
			return nil
		}
		f.links[0].before, f.links[1].before = crash, crash
		_ = f.Transfer(t.Context(), Transfer{ID: "t", From: 0, To: 1, Cents: 30})
		f.links[0].before, f.links[1].before = nil, nil
		assert.Equal(t, sumAfterCrash, sum(t, f), "after %d steps", steps)
		require.NoError(t, f.Relay(t.Context()))
		require.NoError(t, f.Relay(t.Context())) // a second relay doesn't credit anything twice
		assert.EqualValues(t, 200, sum(t, f), "after %d steps and the relay", steps)
	}
}
