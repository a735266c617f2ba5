// The compiler, which turns TiDB's expression tree into closures. Each node is a column, a
// constant, or a function call.

package expr

import (
	"fmt"

	"tinykv/kv/coprocessor/table"
	"tinykv/proto/tipb"
)

// Short names. An evaluator computes the value of an expression for a row.
type (
	datum     = table.Datum
	evaluator = func(table.Row) (datum, error)
)

// null is SQL's NULL.
var null datum

// Expr is a compiled expression.
type Expr struct {
	// Eval returns the value for a row. Errors: *Error; ErrInvalid, ErrUnsupported.
	Eval func(table.Row) (table.Datum, error)

	typ      table.Type
	field    *tipb.FieldType // TiDB's full description of the type, including details that typ omits
	env      *Env
	constant bool // Eval ignores the row
}

// Compile compiles an expression for rows with width columns. Errors: ErrUnsupported, ErrInvalid,
// table.ErrMalformed.
func (env *Env) Compile(node *tipb.Expr, width int) (Expr, error) {
	e := env.typed(node)
	var err error
	switch node.GetTp() {
	case tipb.ExprType_ColumnRef:
		e.Eval, err = env.column(node.GetVal(), width)
	case tipb.ExprType_ScalarFunc:
		e.Eval, err = e.function(node, width)
	default:
		e.constant = true
		e.Eval, err = constant(node)
	}
	return e, err
}

// CompileAll is like Compile but takes a list.
func (env *Env) CompileAll(nodes []*tipb.Expr, width int) (exprs []Expr, err error) {
	exprs = make([]Expr, len(nodes))
	for i, node := range nodes {
		if exprs[i], err = env.Compile(node, width); err != nil {
			return nil, err
		}
	}
	return exprs, nil
}

// EvalAll appends the value of each expression to values. Any errors come from Eval.
func EvalAll(values table.Row, exprs []Expr, row table.Row) (table.Row, error) {
	for i := range exprs {
		d, err := exprs[i].Eval(row)
		if err != nil {
			return nil, err
		}
		values = append(values, d)
	}
	return values, nil
}

// typed returns an expression with only its type set, taken from node.
func (env *Env) typed(node *tipb.Expr) Expr {
	f := node.GetFieldType()
	return Expr{env: env, field: f, typ: table.Type{
		Code: f.GetTp(), Unsigned: f.GetFlag()&table.UnsignedFlag != 0, Collation: table.Collation(f.GetCollate()),
	}}
}

// column returns an evaluator that reads one column of a row. encoded is the column's position.
func (env *Env) column(encoded []byte, width int) (evaluator, error) {
	position, _, err := table.DecodeBody(table.FlagInt, encoded)
	if err != nil || position.Bits >= uint64(width) {
		return nil, fmt.Errorf("%w: column %d of %d", ErrInvalid, position.Int(), width)
	}
	return func(row table.Row) (datum, error) {
		d := row[position.Bits]
		env.Work += 1 + len(d.Bytes)/bytesPerStep
		return d, nil
	}, nil
}

// constantFlags says how each kind of constant is encoded. A node holds a datum's body without the
// flag.
var constantFlags = map[tipb.ExprType]table.Flag{
	tipb.ExprType_Null:              table.FlagNull,
	tipb.ExprType_Int64:             table.FlagInt,
	tipb.ExprType_Uint64:            table.FlagUint,
	tipb.ExprType_Float32:           table.FlagFloat,
	tipb.ExprType_Float64:           table.FlagFloat,
	tipb.ExprType_MysqlDecimal:      table.FlagDecimal,
	tipb.ExprType_MysqlDuration:     table.FlagInt,
	tipb.ExprType_MysqlTime:         table.FlagUint,
	tipb.ExprType_MysqlEnum:         table.FlagUint,
	tipb.ExprType_TiDBVectorFloat32: table.FlagVector,
}

// constant decodes the constant in node and returns an evaluator for it.
func constant(node *tipb.Expr) (_ evaluator, err error) {
	var d datum
	flag, known := constantFlags[node.GetTp()]
	switch {
	case known:
		d, _, err = table.DecodeBody(flag, node.GetVal())
	case node.GetTp() == tipb.ExprType_String, node.GetTp() == tipb.ExprType_Bytes:
		d = table.NewString(node.GetVal())
	case node.GetTp() == tipb.ExprType_MysqlBit:
		d = table.NewUint(bigEndian(node.GetVal()))
	default:
		err = fmt.Errorf("%w expressions of kind %v", ErrUnsupported, node.GetTp())
	}
	return func(table.Row) (datum, error) { return d, nil }, err
}

// A call is a function call that is being compiled: its arguments are compiled, but its own Eval is
// not set yet. A builder, which is a func(*call) evaluator, creates the evaluator from it.
type call struct {
	Expr // the result type
	args []Expr
}

// function compiles the call in node. e carries the result type.
func (e Expr) function(node *tipb.Expr, width int) (evaluator, error) {
	s, known := signatureByNumber[node.GetSig()]
	if !known || s.build == nil {
		return nil, notEvaluated(nameOf(node.GetSig()))
	}
	args, err := e.env.CompileAll(node.GetChildren(), width)
	if err != nil {
		return nil, err
	}
	arityFits := len(args) == s.arity
	if s.arity == variadic {
		arityFits = len(args) > 0
	}
	if !arityFits {
		return nil, fmt.Errorf("%w: %s with %d arguments", ErrInvalid, s.name, len(args))
	}
	if s.collates && !e.typ.Collation.Known() {
		return nil, fmt.Errorf("%w the collation with id %d", ErrUnsupported, -e.typ.Collation)
	}

	// Convert the arguments. String comparisons operate on sort keys. LIKE also uses a collation,
	// but it needs the characters, so its signature doesn't use the texts class.
	for i := range args {
		args[i] = args[i].as(s.args)
		if s.collates && s.args == texts {
			args[i] = args[i].sortKeys(e.typ.Collation)
		}
	}
	return s.build(&call{e, args}), nil
}

// unary returns the builder for a one-argument function. The result is NULL if the argument is
// NULL; otherwise f computes it.
func unary(f func(c *call, a datum) (datum, error)) func(*call) evaluator {
	return func(c *call) evaluator {
		return func(row table.Row) (datum, error) {
			a, err := c.args[0].Eval(row)
			if err != nil || a.Kind == table.Null {
				return null, err
			}
			return f(c, a)
		}
	}
}

// binary returns the builder for a two-argument function. The result is NULL if either argument is
// NULL; otherwise f computes it. As in TiDB, the second argument is evaluated even if the first is
// NULL, because it may produce an error or a warning.
func binary(f func(c *call, a, b datum) (datum, error)) func(*call) evaluator {
	return func(c *call) evaluator {
		return func(row table.Row) (datum, error) {
			a, b, err := c.both(row)
			if err != nil || a.Kind == table.Null || b.Kind == table.Null {
				return null, err
			}
			return f(c, a, b)
		}
	}
}

// both evaluates c's first two arguments.
func (c *call) both(row table.Row) (a, b datum, err error) {
	a, err = c.args[0].Eval(row)
	if err != nil {
		return a, null, err
	}
	b, err = c.args[1].Eval(row)
	return a, b, err
}

// boolean returns a truth value as SQL represents it: the integer 1 or 0.
func boolean(b bool) datum {
	if b {
		return table.NewInt(1)
	}
	return table.NewInt(0)
}

func bigEndian(b []byte) (n uint64) {
	for _, c := range b {
		n = n<<8 | uint64(c)
	}
	return n
}
