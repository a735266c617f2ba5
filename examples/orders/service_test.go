// Tests of what both designs guarantee and of the comparison between them.

package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/testcluster"
)

var realTime = flag.Bool("real-time", false, "also run the comparison as make orders does")

// inBothDesigns runs a test on three units and again on the "cluster" design with a standalone
// store.
func inBothDesigns(t *testing.T, test func(t *testing.T, s Service)) {
	t.Run("units", func(t *testing.T) { test(t, newFixture(t, 3).Units) })
	t.Run("cluster", func(t *testing.T) { test(t, Cluster{DB: testcluster.Start(t, 1).Client}) })
}

func TestOrderGoesThroughItsStates(t *testing.T) {
	inBothDesigns(t, func(t *testing.T, s Service) {
		number := create(t, s, 1)[0]
		assert.ErrorIs(t, s.Change(t.Context(), number, Refunded), ErrState, "before the payment")
		for _, state := range []State{Paid, Paid, Refunded} { // the second payment is a retry
			require.NoError(t, s.Change(t.Context(), number, state))
			assert.Equal(t, state, stateOf(t, s, number))
		}
		assert.ErrorIs(t, s.Change(t.Context(), number, Paid), ErrState, "after the refund")
	})
}

// Each of ten orders is paid and closed concurrently. One call must fail with ErrState, and the
// order must be in the state set by the call that succeeded.
func TestOfARacingPaymentAndClosingOneWins(t *testing.T) {
	inBothDesigns(t, func(t *testing.T, s Service) {
		for _, number := range create(t, s, 10) {
			var payErr, closeErr error
			var both sync.WaitGroup
			both.Go(func() { payErr = s.Change(t.Context(), number, Paid) })
			both.Go(func() { closeErr = s.Change(t.Context(), number, Closed) })
			both.Wait()
			require.ErrorIs(t, errors.Join(payErr, closeErr), ErrState)
			winnerErr := closeErr
			if stateOf(t, s, number) == Paid {
				winnerErr = payErr
			}
			require.NoError(t, winnerErr)
		}
	})
}

func TestInvalidRequestsChangeNothing(t *testing.T) {
	inBothDesigns(t, func(t *testing.T, s Service) {
		ctx := t.Context()
		require.NoError(t, s.Open(ctx, 0, 100))
		require.NoError(t, s.Open(ctx, 1, 100))
		require.NoError(t, s.Open(ctx, 1, 500)) // has no effect: the account exists
		// With units, an order number is VERSION-UNIT-TIMESTAMP. The last three numbers refer to a
		// missing order in unit 1 and to the missing units 99 and -1.
		for _, number := range []string{"", "x", "1-1-5", "1-99-5", "1--1-5"} {
			assert.ErrorIs(t, s.Change(ctx, number, Paid), ErrNotFound, number)
		}
		_, err := s.Create(ctx, Cart{Cents: -1})
		assert.ErrorIs(t, err, ErrAmount)
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{ID: "a", From: 0, To: 1, Cents: 101}), ErrAmount)
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{ID: "b", From: 0, To: 1, Cents: -1}), ErrAmount)
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{ID: "c", From: 0, To: 2, Cents: 1}), ErrNotFound)
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{ID: "d", From: -5, To: 1, Cents: 1}), ErrNotFound)
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{ID: "\xff", From: 0, To: 1, Cents: 1}), ErrID)
		assert.EqualValues(t, 200, sum(t, s))
	})
}

func TestRepeatedTransferMovesMoneyOnce(t *testing.T) {
	inBothDesigns(t, func(t *testing.T, s Service) {
		ctx := t.Context()
		require.NoError(t, s.Open(ctx, 0, 100))
		require.NoError(t, s.Open(ctx, 1, 0))
		repeated := Transfer{ID: "a", From: 0, To: 1, Cents: 60}
		require.NoError(t, s.Transfer(ctx, repeated))
		require.NoError(t, s.Transfer(ctx, repeated))
		// Account 0 still has 40 of its 100 cents, so it was debited only once.
		assert.NoError(t, s.Transfer(ctx, Transfer{ID: "rest", From: 0, To: 1, Cents: 40}))
		assert.EqualValues(t, 100, sum(t, s))
	})
}

// With units, the three accounts are in different units. The sender has no money left, so a second
// credit would create money.
func TestTransferIDCannotBeReused(t *testing.T) {
	inBothDesigns(t, func(t *testing.T, s Service) {
		ctx := t.Context()
		for account := range 3 {
			require.NoError(t, s.Open(ctx, account, 100))
		}
		require.NoError(t, s.Transfer(ctx, Transfer{ID: "a", From: 0, To: 1, Cents: 100}))
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{ID: "a", From: 0, To: 2, Cents: 100}), ErrID, "another receiver")
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{ID: "a", From: 0, To: 1, Cents: 5}), ErrID, "another amount")
		assert.EqualValues(t, 300, sum(t, s))
	})
}

func TestTwoSendersMayChooseTheSameTransferID(t *testing.T) {
	inBothDesigns(t, func(t *testing.T, s Service) {
		ctx := t.Context()
		for account := range 3 {
			require.NoError(t, s.Open(ctx, account, 100))
		}
		require.NoError(t, s.Transfer(ctx, Transfer{ID: "a", From: 0, To: 2, Cents: 100}))
		require.NoError(t, s.Transfer(ctx, Transfer{ID: "a", From: 1, To: 2, Cents: 100}))
		assert.NoError(t, s.Transfer(ctx, Transfer{ID: "all", From: 2, To: 0, Cents: 300}), "both have arrived")
	})
}

func TestCartIDCannotBeReusedInTheCluster(t *testing.T) {
	s := Cluster{DB: testcluster.Start(t, 1).Client}
	_, err := s.Create(t.Context(), Cart{ID: "a", Cents: 1})
	require.NoError(t, err)
	_, err = s.Create(t.Context(), Cart{ID: "a", Cents: 500})
	assert.ErrorIs(t, err, ErrID)
}

// The test runs the whole fault schedule on both designs and checks the counts. None of them
// depends on timing: the callers have a very long timeout, and a call to a unit that is down fails
// immediately.
func TestCountsOfTheComparison(t *testing.T) {
	const (
		rate         = 8
		lossySeconds = 3 // the length of the schedule's lostReplies phase
	)
	f := newFixture(t, machineCount+2) // plus the unit added later and the cold storage
	cluster := testcluster.Start(t, machineCount)
	var dbs []Database
	for _, link := range f.links {
		dbs = append(dbs, link)
	}
	units := unitsDesign(dbs, testcluster.Timeout, func(_ context.Context, p phase) (func() error, error) {
		f.links[0].down.Store(p == hang || p == crash)
		return noEnd, nil
	})
	c := comparison{rate: rate, timeout: testcluster.Timeout, lockstep: true, progress: io.Discard}
	outcomes, err := c.run(t.Context(), units, clusterDesign(database{cluster.Cluster, cluster.Client}))
	require.NoError(t, err)
	var report bytes.Buffer
	printReport(&report, rate, outcomes)
	t.Log(&report)
	assertInvariants(t, outcomes)

	// While replies are being lost, every fourth payment and every fourth creation loses one. A
	// buyer whose payment returns an error checks out again. With units, that creates a second
	// order, which is also paid.
	inUnits, inCluster := outcomes[0], outcomes[1]
	lostPayments := lossySeconds * rate / 4
	assert.Equal(t, counts{payments: lostPayments}, inCluster.failed,
		"a patient caller of the cluster sees only the lost replies")
	assert.Zero(t, inUnits.failed.creations, "units keep creating orders")
	assert.Equal(t, lostPayments, inUnits.doublePayments)
	assert.GreaterOrEqual(t, inUnits.duplicates, 2*lostPayments, "one for each lost reply")

	// A query fails while its order's unit is down.
	failedQueries := map[phase]int{}
	for second, failed := range inUnits.seconds {
		failedQueries[schedule[second]] += failed.queries
	}
	assert.Positive(t, failedQueries[hang])
	assert.Positive(t, failedQueries[crash])
	assert.Zero(t, failedQueries[calm]+failedQueries[proberCut]+failedQueries[growth])
}

func TestComparisonInRealTime(t *testing.T) {
	if !*realTime {
		t.Skip("it takes 40 seconds: -real-time runs it")
	}
	cfg := config{program: testcluster.Program(t), rate: 20, timeout: 3 * time.Second}
	outcomes, err := run(t.Context(), cfg, io.Discard)
	require.NoError(t, err)
	assertInvariants(t, outcomes)
}

// assertInvariants checks that neither design lost or created money and that the cluster, whose
// outcome is outcomes[1], showed no anomalies.
func assertInvariants(t *testing.T, outcomes [2]outcome) {
	for _, o := range outcomes {
		assert.EqualValues(t, accountCount*openingBalance, o.cents)
	}
	assert.Zero(t, outcomes[1].duplicates, "duplicate orders in the cluster")
	assert.Zero(t, outcomes[1].doublePayments, "double payments in the cluster")
	assert.Zero(t, outcomes[1].failed.wrongSums, "wrong sums in the cluster")
}
