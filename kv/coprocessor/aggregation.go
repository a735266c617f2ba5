// Aggregation: a hash table from the values of GROUP BY to the partial results of the functions.
//
// Groups are told apart by their bytes. If a collation says that 'a' and 'A' are equal, we return
// two groups and TiDB merges them. They leave in the order of their first rows. So sorted input
// gives sorted output, and this executor serves as StreamAgg, too.

package coprocessor

import (
	"tinykv/kv/coprocessor/expr"
	"tinykv/kv/coprocessor/table"
	"tinykv/proto/tipb"
)

// partialBytes is about the size of an expr.Partial with a decimal, and of an entry in the hash
// table.
const partialBytes = 128

type aggregation struct {
	input     executor
	groupBy   []expr.Expr
	functions []expr.Aggregate
	ready     []*group // not returned yet
}

type group struct {
	values   table.Row // the values of groupBy
	partials []expr.Partial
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
	if len(a.ready) == 0 { // the input has ended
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

// fill reads rows until the input ends or the groups take executorBytes.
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
		// Build the key of the row's group.
		key = key[:0]
		for _, d := range values {
			key = d.Append(key)
		}
		for i := range a.functions {
			if args[i], err = a.functions[i].Argument(row); err != nil {
				return err
			}
			if !a.functions[i].Merges() { // each value gets a group of its own, and TiDB picks the smallest or largest
				key = args[i].Append(key)
			}
		}

		g := groups[string(key)]
		if g == nil {
			kept, keptSize := values.Clone()
			g = &group{kept, make([]expr.Partial, len(a.functions))}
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
