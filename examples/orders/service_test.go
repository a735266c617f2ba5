// What both designs promise, and their comparison.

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

func inBothDesigns(t *testing.T, test func(t *testing.T, s Service)) {
	t.Run("units", func(t *testing.T) { test(t, newFixture(t, 3).Units) })
	t.Run("cluster", func(t *testing.T) { test(t, Cluster{DB: testcluster.Start(t, 1).Client}) })
}

func TestOrderGoesThroughItsStates(t *testing.T) {
	inBothDesigns(t, func(t *testing.T, s Service) {
		number := create(t, s, 1)[0]
		assert.ErrorIs(t, s.Change(t.Context(), number, Refunded), ErrState, "before the payment")
		for _, state := range []State{Paid, Paid, Refunded} {
			require.NoError(t, s.Change(t.Context(), number, state))
			assert.Equal(t, state, stateOf(t, s, number))
		}
		assert.ErrorIs(t, s.Change(t.Context(), number, Paid), ErrState, "after the refund")
	})
}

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
		for _, number := range []string{"", "x", "1-1-5", "1-99-5", "1--1-5"} {
			assert.ErrorIs(t, s.Change(ctx, number, Paid), ErrNotFound, number)
		}
		_, err := s.Create(ctx, Cart{Cents: -1})
		assert.ErrorIs(t, err, ErrAmount)
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{"a", 0, 1, 101}), ErrAmount)
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{"b", 0, 1, -1}), ErrAmount)
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{"c", 0, 2, 1}), ErrNotFound)
		assert.ErrorIs(t, s.Transfer(ctx, Transfer{"d", -5, 1, 1}), ErrNotFound)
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
		assert.NoError(t, s.Transfer(ctx, Transfer{ID: "rest", From: 0, To: 1, Cents: 40}))
		assert.EqualValues(t, 100, sum(t, s))
	})
}

// The callers are patient, and a unit that is down fails at once. So no count depends on time.
func TestCountsOfTheComparison(t *testing.T) {
	const rate, lossySeconds = 8, 3
	f := newFixture(t, machineCount+2)
	cluster := testcluster.Start(t, machineCount)
	var dbs []Database
	for _, link := range f.links {
		dbs = append(dbs, link)
	}
	units := unitsDesign(dbs, testcluster.Patience, func(_ context.Context, p phase) (func() error, error) {
		f.links[0].down.Store(p == hang || p == crash)
		return noEnd, nil
	})
	c := comparison{rate: rate, timeout: testcluster.Patience, lockstep: true, progress: io.Discard}
	outcomes, err := c.run(t.Context(), units, clusterDesign(database{cluster.Cluster, cluster.Client}))
	require.NoError(t, err)
	var report bytes.Buffer
	printReport(&report, rate, outcomes)
	t.Log(&report)
	assertInvariants(t, outcomes)

	lostPayments := lossySeconds * rate / 4
	assert.Equal(t, counts{payments: lostPayments}, outcomes[1].failed,
		"a patient caller of the cluster sees only the lost replies")
	assert.Zero(t, outcomes[0].failed.creations, "units keep creating orders")
	assert.Equal(t, lostPayments, outcomes[0].doublePayments)
	assert.GreaterOrEqual(t, outcomes[0].duplicates, 2*lostPayments, "one for each lost reply")
	failedQueries := map[phase]int{}
	for second, failed := range outcomes[0].seconds {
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

func assertInvariants(t *testing.T, outcomes [2]outcome) {
	for _, o := range outcomes {
		assert.EqualValues(t, accountCount*openingBalance, o.cents)
	}
	assert.Zero(t, outcomes[1].duplicates, "duplicate orders in the cluster")
	assert.Zero(t, outcomes[1].doublePayments, "double payments in the cluster")
	assert.Zero(t, outcomes[1].failed.wrongSums, "wrong sums in the cluster")
}
