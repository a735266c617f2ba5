// The executors that handle one row at a time: scan, selection, projection and limit.

package coprocessor

import (
	"fmt"

	"tinykv/kv/coprocessor/expr"
	"tinykv/kv/coprocessor/table"
	"tinykv/proto/tipb"
)

// An executor is an iterator over rows.
type executor interface {
	// next returns the next row, which is valid until the next call. ok is false after an error and
	// on every call after the last row.
	next() (row table.Row, ok bool, err error)
}

// scan returns the rows of a table or the entries of an index.
type scan struct {
	cursor    *cursor
	decode    func(key, value []byte) (table.Row, error)
	env       *expr.Env
	workLimit int // the scan stops the cursor when env.Work reaches this limit
}

// newScan returns the stage for the first step of a plan. The caller must have set every field of s
// except decode. newScan sets decode and the cursor's direction.
func newScan(s *scan, step *tipb.Executor) (*stage, error) {
	switch step.GetTp() {
	case tipb.ExecType_TypeTableScan:
		plan := step.GetTblScan()
		columns, err := columnsOf(plan.GetColumns())
		decoder := &table.RowDecoder{Columns: columns, PrimaryKey: plan.GetPrimaryColumnIds()}
		s.decode = decoder.Decode
		s.cursor.descending = plan.GetDesc()
		return &stage{executor: s, width: len(columns)}, err
	case tipb.ExecType_TypeIndexScan:
		plan := step.GetIdxScan()
		columns, err := columnsOf(plan.GetColumns())
		decoder := &table.IndexDecoder{Columns: columns}
		s.decode = decoder.Decode
		s.cursor.descending = plan.GetDesc()
		return &stage{executor: s, width: len(columns)}, err
	}
	return nil, fmt.Errorf("%w plans that begin with the executor %v", expr.ErrUnsupported, step.GetTp())
}

func (s *scan) next() (table.Row, bool, error) {
	pair, err := s.cursor.next()
	if pair == nil || err != nil {
		return nil, false, err
	}
	row, err := s.decode(pair.Key, pair.Value)
	s.env.Work += 1 + len(row) // one unit of work for the pair, plus one per column
	if s.env.Work >= s.workLimit {
		s.cursor.stop()
	}
	return row, err == nil, err
}

// columnsOf converts a plan's column descriptions to the type used by package table.
func columnsOf(infos []*tipb.ColumnInfo) (columns []table.Column, err error) {
	for _, info := range infos {
		c := table.Column{ID: info.GetColumnId(), Handle: info.GetPkHandle(), Type: table.Type{
			Code:      info.GetTp(),
			Unsigned:  info.GetFlag()&table.UnsignedFlag != 0,
			Collation: table.Collation(info.GetCollation()),
		}}
		if len(info.GetDefaultVal()) > 0 {
			if c.Default, _, err = table.Decode(info.GetDefaultVal()); err != nil {
				return nil, fmt.Errorf("default value of column %d: %w", c.ID, err)
			}
		}
		columns = append(columns, c)
	}
	return columns, nil
}

// selection returns the rows that satisfy all the conditions.
type selection struct {
	input      executor
	conditions []expr.Expr
}

func newSelection(input *stage, env *expr.Env, plan *tipb.Selection) (*stage, error) {
	conditions, err := env.CompileAll(plan.GetConditions(), input.width)
	return &stage{executor: &selection{input, conditions}, width: input.width}, err
}

func (s *selection) next() (table.Row, bool, error) {
	for {
		row, ok, err := s.input.next()
		if !ok {
			return nil, false, err
		}
		holds, err := expr.AllHold(s.conditions, row)
		if err != nil {
			return nil, false, err
		}
		if holds {
			return row, true, nil
		}
	}
}

// projection evaluates a list of expressions on each row.
type projection struct {
	input executor
	exprs []expr.Expr
	row   table.Row // the result buffer, overwritten by each call to next
}

func newProjection(input *stage, env *expr.Env, plan *tipb.Projection) (*stage, error) {
	exprs, err := env.CompileAll(plan.GetExprs(), input.width)
	return &stage{executor: &projection{input: input, exprs: exprs}, width: len(exprs)}, err
}

func (p *projection) next() (table.Row, bool, error) {
	row, ok, err := p.input.next()
	if !ok {
		return nil, false, err
	}
	p.row, err = expr.EvalAll(p.row[:0], p.exprs, row)
	return p.row, err == nil, err
}

// limit returns the first rows and doesn't read the rest.
type limit struct {
	input executor
	left  uint64 // how many more rows to return
}

func newLimit(input *stage, plan *tipb.Limit) *stage {
	if len(plan.GetPartitionBy()) > 0 { // a per-partition limit is left to TiDB
		return passAll(input)
	}
	return &stage{executor: &limit{input, plan.GetLimit()}, width: input.width}
}

func (l *limit) next() (table.Row, bool, error) {
	if l.left == 0 {
		return nil, false, nil
	}
	l.left--
	return l.input.next()
}

// passAll returns a stage that passes all rows through. It can replace a limit or a topN because
// TiDB repeats those steps anyway (invariant 2 in doc.go).
func passAll(input *stage) *stage { return &stage{executor: input, width: input.width} }
