// Aggregate functions. A store computes partial results, and TiDB merges the results from all
// regions: it adds up the counts and sums and, for AVG, divides at the end.

package expr

import (
	"bytes"
	"fmt"

	"github.com/cockroachdb/apd/v3"

	"tinykv/kv/coprocessor/table"
	"tinykv/proto/tipb"
)

// Aggregate is a compiled aggregate function.
type Aggregate struct {
	kind tipb.ExprType
	arg  Expr
}

// Partial is the result of an aggregate function over the rows seen so far in one group. The zero
// value is the result for no rows.
type Partial struct {
	count int64 // the number of arguments added, excluding the NULLs that Add skips
	value datum // the sum, the minimum, the maximum, or the first argument
}

// CompileAggregate is like Compile, but for an aggregate function.
func (env *Env) CompileAggregate(node *tipb.Expr, width int) (Aggregate, error) {
	a := Aggregate{kind: node.GetTp()}
	f, known := aggregates[a.kind]
	countsSeveral := a.kind == tipb.ExprType_Count && len(node.GetChildren()) > 1 // COUNT(a, b)
	switch {
	case !known:
		return a, notEvaluated(fmt.Sprintf("aggregate function number %d", a.kind))
	case !f.evaluated:
		return a, notEvaluated("the aggregate function " + f.name)
	case countsSeveral && !node.GetHasDistinct():
		args, err := env.CompileAll(node.GetChildren(), width)
		a.arg = Expr{env: env, Eval: nullIfAnyIs(args)}
		return a, err
	case node.GetHasDistinct() || len(node.GetChildren()) != 1:
		return a, fmt.Errorf("%w %s with DISTINCT or with %d arguments",
			ErrUnsupported, f.name, len(node.GetChildren()))
	}
	arg, err := env.Compile(node.GetChildren()[0], width)
	if err != nil {
		return a, err
	}

	// SUM and AVG add decimals or reals, depending on their result type.
	switch {
	case a.kind != tipb.ExprType_Sum && a.kind != tipb.ExprType_Avg:
		a.arg = arg
	case node.GetFieldType().GetTp() == table.TypeDecimal:
		a.arg = arg.as(decimals)
	default:
		a.arg = arg.as(reals)
	}
	return a, nil
}

// nullIfAnyIs returns an evaluator that yields NULL if any of args is NULL, and 1 otherwise. It
// serves as the single argument to COUNT(a, b), which counts the rows in which neither a nor b is
// NULL. TiDB turns COUNT(DISTINCT a, b) into such a call if a is a unique key.
func nullIfAnyIs(args []Expr) evaluator {
	return func(row table.Row) (datum, error) {
		for i := range args {
			if d, err := args[i].Eval(row); err != nil || d.Kind == table.Null {
				return null, err
			}
		}
		return boolean(true), nil
	}
}

// Argument returns the function's argument for a row. Errors come from Expr.Eval.
func (a *Aggregate) Argument(row table.Row) (table.Datum, error) { return a.arg.Eval(row) }

// Merges reports whether Add accepts different arguments for the same Partial. It is false only for
// MIN and MAX over a type we don't know how to order.
func (a *Aggregate) Merges() bool {
	compares := a.kind == tipb.ExprType_Min || a.kind == tipb.ExprType_Max
	return !compares || a.arg.Ordered()
}

// Add adds an argument to p and returns the number of bytes by which p grew. Error: *Error.
func (a *Aggregate) Add(p *Partial, d table.Datum) (grown int, err error) {
	// Aggregate functions skip NULL. The exception is First, the value in the group's first row.
	if d.Kind == table.Null && a.kind != tipb.ExprType_First {
		return 0, nil
	}
	p.count++
	sums := a.kind == tipb.ExprType_Sum || a.kind == tipb.ExprType_Avg
	switch {
	case a.kind == tipb.ExprType_Count: // only p.count is needed
	case sums && d.Kind == table.Float:
		p.value = table.NewFloat(p.value.Float() + d.Float())
	case sums: // d is a decimal
		if p.count == 1 {
			p.value = table.NewDecimal(new(apd.Decimal))
		}
		if _, err = exact.Add(p.value.Decimal, p.value.Decimal, d.Decimal); err == nil {
			_, err = fitDecimal(p.value.Decimal, p.value, "+", d)
		}
	case p.count == 1,
		a.kind == tipb.ExprType_Min && a.arg.Compare(d, p.value) < 0,
		a.kind == tipb.ExprType_Max && a.arg.Compare(d, p.value) > 0:
		// d is the first value, or a new minimum or maximum.
		grown = len(d.Bytes) - len(p.value.Bytes)
		d.Bytes = bytes.Clone(d.Bytes)
		p.value = d
	}
	return grown, err
}

// AppendResult appends the partial result to a row: two columns for AVG and one otherwise.
func (a *Aggregate) AppendResult(row table.Row, p Partial) table.Row {
	switch a.kind {
	case tipb.ExprType_Count:
		return append(row, table.NewInt(p.count))
	case tipb.ExprType_Avg:
		return append(row, table.NewInt(p.count), p.value)
	}
	return append(row, p.value)
}
