// TopN: ORDER BY with LIMIT n, without sorting everything. It collects up to 2n rows, sorts them
// and keeps the first n. From then on, it collects only rows that sort before the last row it kept.
// This takes about as many comparisons as a heap, and equal rows keep their order.

package coprocessor

import (
	"slices"

	"tinykv/kv/coprocessor/expr"
	"tinykv/kv/coprocessor/table"
	"tinykv/proto/tipb"
)

// topN is the executor that returns the first n rows, sorted by orderBy.
type topN struct {
	input      executor
	n          uint64
	orderBy    []expr.Expr
	descending []bool      // one per orderBy expression
	best       []candidate // after fill: the sorted rows not yet returned
}

// candidate is a row that may be among the first n.
type candidate struct {
	row  table.Row // the orderBy values, then the columns
	size int       // the memory used by row, in bytes
}

// newTopN returns the stage for a plan. If we don't know how to order an expression, or the plan
// has a per-partition limit, the stage passes all rows through and TiDB does the work.
func newTopN(input *stage, env *expr.Env, plan *tipb.TopN) (*stage, error) {
	t := &topN{input: input, n: plan.GetLimit()}
	for _, item := range plan.GetOrderBy() {
		e, err := env.Compile(item.GetExpr(), input.width)
		if err != nil {
			return nil, err
		}
		if !e.Ordered() {
			return passAll(input), nil
		}
		t.orderBy = append(t.orderBy, e)
		t.descending = append(t.descending, item.GetDesc())
	}
	if len(plan.GetPartitionBy()) > 0 {
		return passAll(input), nil
	}
	return &stage{executor: t, width: input.width}, nil
}

func (t *topN) next() (table.Row, bool, error) {
	if len(t.best) == 0 {
		if err := t.fill(); err != nil {
			return nil, false, err
		}
	}
	if len(t.best) == 0 { // the input is exhausted
		return nil, false, nil
	}
	row := t.best[0].row[len(t.orderBy):] // strip the orderBy values
	t.best = t.best[1:]
	return row, true, nil
}

// fill reads rows into t.best until the input is exhausted or the candidates take up executorBytes.
// In the latter case, a later call resumes reading, so topN may return more than n rows in total.
// TiDB sorts and limits them again.
func (t *topN) fill() error {
	if t.n == 0 {
		return nil
	}
	defer t.trim()
	var values table.Row
	var cutoff table.Row // the last row kept by trim; a new row must sort before it
	for size := 0; size < executorBytes; {
		row, ok, err := t.input.next()
		if !ok {
			return err
		}
		if values, err = expr.EvalAll(values[:0], t.orderBy, row); err != nil {
			return err
		}
		if cutoff != nil && t.compare(values, cutoff) >= 0 {
			continue
		}
		values = append(values, row...)
		kept, keptSize := values.Clone()
		t.best = append(t.best, candidate{kept, keptSize})
		size += keptSize
		if uint64(len(t.best))/2 >= t.n { // there are 2n candidates; 2*t.n could overflow
			size = t.trim()
			cutoff = t.best[t.n-1].row
		}
	}
	return nil
}

// trim sorts the candidates, keeps the first n, and returns their size.
func (t *topN) trim() (size int) {
	slices.SortStableFunc(t.best, func(a, b candidate) int { return t.compare(a.row, b.row) })
	keep := int(min(t.n, uint64(len(t.best))))
	t.best = slices.Delete(t.best, keep, len(t.best))
	for _, c := range t.best {
		size += c.size
	}
	return size
}

// compare compares two rows that begin with the orderBy values.
func (t *topN) compare(a, b table.Row) int {
	for i := range t.orderBy {
		order := t.orderBy[i].Compare(a[i], b[i])
		switch {
		case order != 0 && t.descending[i]:
			return -order
		case order != 0:
			return order
		}
	}
	return 0
}
