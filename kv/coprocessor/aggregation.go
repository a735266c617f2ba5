// Aggregation: a hash table that maps GROUP BY values to the functions' partial results.
//
// Groups are distinguished by their bytes. If a collation treats 'a' and 'A' as equal, we return
// two groups and TiDB merges them.
//
// Groups are returned in order of first appearance, so sorted input produces sorted output. This
// executor therefore also handles StreamAgg, TiDB's aggregation over sorted rows.

package coprocessor

import (
	"tinykv/kv/coprocessor/expr"
	"tinykv/kv/coprocessor/table"
	"tinykv/proto/tipb"
)

// partialBytes is the estimated size of an expr.Partial that holds a decimal. The same estimate is
// used for a hash table entry.
const partialBytes = 128

// aggregation is the executor for GROUP BY. It returns one row per group: the functions' partial
// results, followed by the groupBy values.
type aggregation struct {
	input     executor
	groupBy   []expr.Expr
	functions []expr.Aggregate
	ready     []*group // groups that fill has built but next hasn't returned yet
}

// group summarizes the input rows that have the same groupBy values.
type group struct {
	values   table.Row      // the groupBy values
	partials []expr.Partial // one per function
}

func newAggregation(input *stage, env *expr.Env, plan *tipb.Aggregation) (*stage, error) {
	groupBy, err := env.CompileAll(plan.GetGroupBy(), input.width)
	if err != nil {
		return nil, err
	}
	a := &aggregation{input: input, groupBy: groupBy}
	var results table.Row
	for _, node := range plan.GetAggFunc() {
		f, err := env.CompileAggregate(node, input.width)
		if err != nil {
			return nil, err
		}
		a.functions = append(a.functions, f)
		results = f.AppendResult(results, expr.Partial{}) // only to count the columns
	}
	return &stage{executor: a, width: len(results) + len(groupBy)}, nil
}

func (a *aggregation) next() (table.Row, bool, error) {
	if len(a.ready) == 0 {
		if err := a.fill(); err != nil {
			return nil, false, err
		}
	}
	if len(a.ready) == 0 { // the input is exhausted
		return nil, false, nil
	}
	var row table.Row
	g := a.ready[0]
	for i := range a.functions {
		row = a.functions[i].AppendResult(row, g.partials[i])
	}
	a.ready = a.ready[1:]
	return append(row, g.values...), true, nil
}

// fill reads rows and adds them to groups in a.ready until the input is exhausted or the groups
// take up executorBytes. A later call may build the same group again, in which case TiDB merges the
// two.
func (a *aggregation) fill() error {
	groups := map[string]*group{}
	args := make(table.Row, len(a.functions))
	var values table.Row
	var key []byte
	for size := 0; size < executorBytes; {
		row, ok, err := a.input.next()
		if !ok {
			return err
		}
		if values, err = expr.EvalAll(values[:0], a.groupBy, row); err != nil {
			return err
		}
		// Build the row's group key.
		key = key[:0]
		for _, d := range values {
			key = d.Append(key)
		}
		for i := range a.functions {
			if args[i], err = a.functions[i].Argument(row); err != nil {
				return err
			}
			if !a.functions[i].Merges() {
				// This is MIN or MAX over a type we don't know how to order. Each value gets its
				// own group, and TiDB picks the smallest or largest.
				key = args[i].Append(key)
			}
		}

		// Find or create the group, and add the row to it.
		g := groups[string(key)]
		if g == nil {
			kept, keptSize := values.Clone()
			g = &group{values: kept, partials: make([]expr.Partial, len(a.functions))}
			groups[string(key)] = g
			a.ready = append(a.ready, g)
			size += len(key) + keptSize + partialBytes*(1+len(a.functions))
		}
		for i := range a.functions {
			grown, err := a.functions[i].Add(&g.partials[i], args[i])
			if err != nil {
				return err
			}
			size += grown
		}
	}
	return nil
}
