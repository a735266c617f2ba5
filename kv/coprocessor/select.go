// Select: build the chain of executors and pull rows from the top until the data runs out or the
// response is full.

package coprocessor

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tinykv/kv/coprocessor/expr"
	"tinykv/kv/coprocessor/table"
	"tinykv/proto/tipb"
)

// maxExecutors bounds the length of the chain, and thus a request's memory use. TiDB's plans have
// at most five.
const maxExecutors = 16

// maxOverrun is the number of bytes by which a response may exceed its limit. A full response must
// still accept the rest of the current row and the rows held by the executors.
const maxOverrun = 48 << 20

// responseLimits determines when a response is full.
type responseLimits struct {
	rows        uint64
	bytes, work int
}

// runSelect runs req's plan on the cursor's pairs. A SQL error, such as an overflow, is returned in
// the response.
func runSelect(c *cursor, req Request) (*tipb.SelectResponse, error) {
	var plan tipb.DAGRequest
	if err := decodePlan(req.Plan, &plan); err != nil {
		return nil, err
	}
	zone, err := zoneOf(&plan)
	if err != nil {
		return nil, err
	}
	env := &expr.Env{Flags: plan.Flags, Zone: zone}
	limits := responseLimits{rows: req.PageRows, bytes: pageBytes, work: pageWork}
	if req.PageRows == 0 {
		limits = responseLimits{rows: math.MaxUint64, bytes: MaxResponseBytes, work: maxWork}
	}

	chain, err := build(c, env, plan.Executors, limits.work)
	if err != nil {
		return nil, err
	}
	top := chain[len(chain)-1]
	data, err := pull(top, plan.OutputOffsets, c, limits)
	if failure, ok := errors.AsType[*expr.Error](err); ok {
		c.rest = nil // the SQL error is the entire response
		return &tipb.SelectResponse{Error: errorToWire(failure)}, nil
	}

	resp := &tipb.SelectResponse{}
	if len(data) > 0 {
		resp.Chunks = []*tipb.Chunk{{RowsData: data}}
	}
	for _, warning := range env.Warnings {
		resp.Warnings = append(resp.Warnings, errorToWire(warning))
	}
	if plan.CollectExecutionSummaries {
		resp.ExecutionSummaries = summaries(chain, req.Elapsed)
	}
	return resp, err
}

// pull reads all rows from top and returns the given columns of each row in encoded form.
//
// When the response is full, pull stops the cursor but keeps reading from top. The executors may
// still hold rows for keys that the cursor has passed. The next page won't read those keys again,
// so their rows belong in this response.
func pull(top *stage, columns []uint32, c *cursor, limits responseLimits) (data []byte, err error) {
	if len(columns) > 0 && uint64(slices.Max(columns)) >= uint64(top.width) {
		return nil, fmt.Errorf("%w: output column %d of %d", expr.ErrInvalid, slices.Max(columns), top.width)
	}
	for {
		row, ok, err := top.next()
		if !ok {
			return data, err
		}
		for _, i := range columns {
			data = row[i].Append(data)
			if len(data) > limits.bytes+maxOverrun {
				return nil, fmt.Errorf("%w rows this large: select fewer columns", expr.ErrUnsupported)
			}
		}
		if len(data) >= limits.bytes || top.rows >= limits.rows {
			c.stop()
		}
	}
}

// A stage is one executor in a chain, together with its row width and row count.
type stage struct {
	executor
	width int    // the number of columns in its rows
	rows  uint64 // the number of rows returned so far
}

func (s *stage) next() (table.Row, bool, error) {
	row, ok, err := s.executor.next()
	if ok {
		s.rows++
	}
	return row, ok, err
}

// build returns a stage for each step of a plan. The scan stops the cursor once the total work done
// by all stages reaches the given amount.
func build(c *cursor, env *expr.Env, steps []*tipb.Executor, work int) ([]*stage, error) {
	if len(steps) == 0 || len(steps) > maxExecutors {
		return nil, fmt.Errorf("%w: it has %d executors", expr.ErrInvalid, len(steps))
	}
	top, err := newScan(&scan{cursor: c, env: env, workLimit: work}, steps[0])
	if err != nil {
		return nil, err
	}

	chain := []*stage{top}
	scanned := steps[0].GetTblScan().GetColumns() // nil once a step has replaced these columns
	for i, step := range steps[1:] {
		earlier := steps[:i+1] // step is steps[i+1]
		afterPartial := slices.ContainsFunc(earlier, isPartial)
		if afterPartial && step.GetTp() != tipb.ExecType_TypeProjection {
			return nil, fmt.Errorf("%w %v after a partial result", expr.ErrUnsupported, step.GetTp())
		}
		used := columnsUsed(step, scanned)
		if step.GetTp() != tipb.ExecType_TypeTopN && slices.ContainsFunc(used, isVirtual) {
			return nil, fmt.Errorf("%w %v on a virtual column", expr.ErrUnsupported, step.GetTp())
		}
		switch step.GetTp() {
		case tipb.ExecType_TypeSelection:
			top, err = newSelection(top, env, step.GetSelection())
		case tipb.ExecType_TypeProjection:
			top, err = newProjection(top, env, step.GetProjection())
			scanned = nil
		case tipb.ExecType_TypeAggregation, tipb.ExecType_TypeStreamAgg:
			top, err = newAggregation(top, env, step.GetAggregation())
			scanned = nil
		case tipb.ExecType_TypeTopN:
			if slices.ContainsFunc(used, mayBeVirtual) {
				top = passAll(top)
			} else {
				top, err = newTopN(top, env, step.GetTopN())
			}
		case tipb.ExecType_TypeLimit:
			top = newLimit(top, step.GetLimit())
		default:
			err = fmt.Errorf("%w the executor %v after a scan", expr.ErrUnsupported, step.GetTp())
		}
		if err != nil {
			return nil, err
		}
		chain = append(chain, top)
	}
	return chain, nil
}

// isPartial reports whether a step may leave work to TiDB (invariant 2 in doc.go). The rows from
// such a step are not final, so a later step must not filter or count them.
func isPartial(step *tipb.Executor) bool {
	return step.GetAggregation() != nil || step.GetTopN() != nil || len(step.GetLimit().GetPartitionBy()) > 0
}

// summaries returns per-stage statistics for EXPLAIN ANALYZE. Stages are not timed individually, so
// each summary reports the time for the whole request.
func summaries(chain []*stage, elapsed func() time.Duration) (all []*tipb.ExecutorExecutionSummary) {
	var nanos uint64
	if elapsed != nil {
		nanos = uint64(elapsed())
	}
	for _, s := range chain {
		all = append(all, &tipb.ExecutorExecutionSummary{
			TimeProcessedNs: &nanos,
			NumProducedRows: &s.rows,
			NumIterations:   proto.Uint64(1),
		})
	}
	return all
}

func errorToWire(e *expr.Error) *tipb.Error { return &tipb.Error{Code: e.Code, Msg: []byte(e.Message)} }
