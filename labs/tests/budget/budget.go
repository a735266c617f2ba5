// Package budget checks an optimization's costs against its budgets. Costs are counts or virtual
// time, so they are the same on every machine.
package budget

import (
	"fmt"
	"math"
	"testing"
)

// Budget bounds a cost. Lower is better.
type Budget struct {
	What      string  // the cost and its unit, in at most 36 characters: "messages of one put"
	Max       float64 // the highest cost that earns the points
	Reference float64 // the reference solution's cost; make proof checks this number
	Limit     float64 // no implementation can do better; the handout explains why
	Advice    string  // how to lower the cost
}

// Check prints a cost for the grader's board and fails the test if the cost is over budget.
func (b Budget) Check(t testing.TB, cost float64) {
	t.Helper()
	cost = round(cost)
	fmt.Printf("figure %q: measured %g, budget %g, reference %g, limit %g\n", b.What, cost, b.Max, b.Reference, b.Limit)
	if cost > b.Max {
		t.Fatalf("Over budget by %g: %s: %g instead of at most %g.\n%s",
			round(cost-b.Max), b.What, cost, b.Max, b.Advice)
	}
}

// Count is like Check but takes an integer.
func (b Budget) Count(t testing.TB, cost int) {
	t.Helper()
	b.Check(t, float64(cost))
}

// round rounds to two decimal places.
func round(x float64) float64 { return math.Round(100*x) / 100 }
