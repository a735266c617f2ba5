// Run, the entry point of the package, with the types and limits that all three kinds of request
// share.

package coprocessor

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/coprocessor/expr"
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/txn"
)

// The kinds of request, with the numbers that TiDB gives them.
const (
	Select   = 103 // a tipb.DAGRequest, answered by a tipb.SelectResponse
	Analyze  = 104 // a tipb.AnalyzeReq, answered as its type says
	Checksum = 105 // a tipb.ChecksumRequest, answered by a tipb.ChecksumResponse
)

const (
	// A client may accept its result in several responses, called pages. A page ends when it
	// reaches pageBytes or pageWork. Work is counted as in expr.Env.Work, and pageWork takes about
	// a second.
	pageBytes, pageWork = 4 << 20, 1 << 25
	// MaxResponseBytes is the size at which a request without pages fails. It is above the usual
	// size of a region.
	MaxResponseBytes = 256 << 20
	// maxWork is the work at which a request without pages fails. Much more work would be wasted:
	// TiDB gives up after a minute, and then sends the request again.
	maxWork = 16 * pageWork
	// executorBytes limits the memory of an executor that collects groups or sorted rows. At this
	// size, the executor passes on what it has collected, and starts again.
	executorBytes = 4 << 20
)

// ErrTooLarge refuses a request that accepts no pages, and needs more than one response may take.
var ErrTooLarge = errors.New("a region's result needs too much memory or work for one response: turn on " +
	"tidb_enable_paging and don't use a LIMIT below the page size, or split the table")

// Request is a computation over the pairs that a read sees in some ranges.
type Request struct {
	Kind     int64
	Plan     []byte
	Ranges   []region.Range // ranges of user keys; read from first to last, or from last to first by a descending scan
	Read     txn.Read
	PageRows uint64 // Select ends after about this many rows of its result; 0 for no pages

	Elapsed func() time.Duration // the time since the request began, for EXPLAIN ANALYZE; may be nil
}

// Result is the response to a request.
type Result struct {
	Data []byte

	// Rest is nil if Data is complete. Otherwise the page was full, and some keys were not read:
	// the keys from Rest on, or, if Descending is set, the keys before Rest.
	Rest       []byte
	Descending bool
}

// Run computes a request. An error of SQL, such as an overflow, is a part of the result.
// Errors: txn.KeyIsLockedError for the first lock in the way; ErrTooLarge, expr.ErrUnsupported,
// expr.ErrInvalid, table.ErrMalformed; any error from the snapshot.
func Run(snap engine.Snapshot, req Request) (Result, error) {
	if !ascend(req.Ranges) || req.Kind != Select {
		// Use no pages. Result.Rest is a single key, which can't say what is left of unsorted
		// ranges. And TiDB asks for a further page only after a Select.
		req.PageRows = 0
	}
	c := newCursor(snap, req)
	defer c.close() // c.next has already returned every error that affects the result
	var resp proto.Message
	var err error
	switch req.Kind {
	case Select:
		resp, err = runSelect(c, req)
	case Analyze:
		resp, err = runAnalyze(c, req)
	case Checksum:
		resp, err = runChecksum(c, req)
	default:
		err = fmt.Errorf("%w requests of type %d", expr.ErrUnsupported, req.Kind)
	}
	stoppedWithoutPages := c.rest != nil && req.PageRows == 0
	if err == nil && stoppedWithoutPages {
		err = ErrTooLarge
	}
	if err != nil {
		return Result{}, err
	}

	data, err := proto.Marshal(resp)
	if err != nil {
		return Result{}, err
	}
	if len(data) == 0 {
		// TiDB takes a response without data for the end of all responses, and would miss the other
		// regions. A message whose fields are all 0, such as the checksum of an empty region, has
		// no data. So add a field with an unknown number, which TiDB skips.
		data = protowire.AppendTag(data, protowire.MaxValidNumber, protowire.VarintType)
		data = protowire.AppendVarint(data, 0)
	}
	return Result{Data: data, Rest: c.rest, Descending: c.descending}, nil
}

// ascend reports whether each range ends before the next one begins.
func ascend(ranges []region.Range) bool {
	for i := 1; i < len(ranges); i++ {
		if end := ranges[i-1].End; len(end) == 0 || bytes.Compare(end, ranges[i].Start) > 0 {
			return false
		}
	}
	return true
}

func decodePlan(data []byte, plan proto.Message) error {
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(data, plan); err != nil {
		return fmt.Errorf("%w: %v", expr.ErrInvalid, err)
	}
	return nil
}

// BlacklistSQL returns SQL statements, one on each line. They tell TiDB which functions this
// package doesn't implement, so that TiDB evaluates these functions itself. The statements first
// delete the entries that an earlier run of them has inserted.
func BlacklistSQL() string {
	const reason = "TinyKV does not evaluate it"
	var rows []string
	for _, name := range expr.Blacklist() {
		// Blacklist the function only for the store type tikv. If it were blacklisted for all store
		// types, TiDB would no longer use it to choose the range of an index scan either.
		rows = append(rows, fmt.Sprintf("('%s', 'tikv', '%s')", name, reason))
	}
	return "DELETE FROM mysql.expr_pushdown_blacklist WHERE reason = '" + reason + "';\n" +
		"INSERT INTO mysql.expr_pushdown_blacklist (name, store_type, reason) VALUES " +
		strings.Join(rows, ", ") + ";\n" +
		"ADMIN RELOAD expr_pushdown_blacklist;\n"
}
