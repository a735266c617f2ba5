// Run, the package's entry point, and the types and limits shared by all three kinds of request.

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

// The kinds of request, numbered as in TiDB.
const (
	Select   = 103 // takes a tipb.DAGRequest, returns a tipb.SelectResponse
	Analyze  = 104 // takes a tipb.AnalyzeReq, whose type determines the response
	Checksum = 105 // takes a tipb.ChecksumRequest, returns a tipb.ChecksumResponse
)

const (
	// A client may accept its result in several responses, called pages. A page ends when it
	// reaches pageBytes or pageWork. Work is measured as in expr.Env.Work, and pageWork corresponds
	// to about a second.
	pageBytes, pageWork = 4 << 20, 1 << 25
	// MaxResponseBytes is the size at which an unpaged request fails. It is larger than a typical
	// region.
	MaxResponseBytes = 256 << 20
	// maxWork is the amount of work at which an unpaged request fails. Doing much more would be
	// wasteful, because TiDB gives up after a minute and resends the request.
	maxWork = 16 * pageWork
	// executorBytes limits the memory used by an executor that collects groups or sorted rows. At
	// this size, the executor emits what it has collected and starts over.
	executorBytes = 4 << 20
)

// ErrTooLarge is returned for a request that doesn't accept pages and exceeds the limits of a
// single response.
var ErrTooLarge = errors.New("a region's result needs too much memory or work for one response: turn on " +
	"tidb_enable_paging and don't use a LIMIT below the page size, or split the table")

// Request is a computation over the pairs that a read sees in a set of ranges. PageRows is ignored
// unless the ranges are ascending and disjoint.
type Request struct {
	Kind     int64
	Plan     []byte
	Ranges   []region.Range // user key ranges, read from first to last, or from last to first in a descending scan
	Read     txn.Read
	PageRows uint64 // Select stops after about this many result rows; 0 means no paging

	Elapsed func() time.Duration // the time since the request began, for EXPLAIN ANALYZE; may be nil
}

// Result is the response to a request.
type Result struct {
	Data []byte

	// Rest is nil if Data is complete. Otherwise the page filled up and some keys were not read:
	// those from Rest onward or, if Descending is set, those before Rest.
	Rest       []byte
	Descending bool
}

// Run executes a request. A SQL error, such as an overflow, is part of the result. Errors:
// txn.KeyIsLockedError for the first lock that blocks the read; ErrTooLarge, expr.ErrUnsupported,
// expr.ErrInvalid, table.ErrMalformed; any error from the snapshot.
func Run(snap engine.Snapshot, req Request) (Result, error) {
	if !ascend(req.Ranges) || req.Kind != Select {
		// Disable paging. Result.Rest is a single key, so it can't describe what remains of
		// unsorted ranges. Also, TiDB asks for another page only after a Select.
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
		// TiDB treats a response with no data as the end of all responses and would miss the other
		// regions. A message whose fields are all 0, such as the checksum of an empty region,
		// encodes to no data. So add a field with an unknown number, which TiDB skips.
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

// BlacklistSQL returns SQL statements, one per line, that tell TiDB which functions this package
// doesn't implement, so that TiDB evaluates them itself. The statements first delete any entries
// inserted by an earlier run.
func BlacklistSQL() string {
	const reason = "TinyKV does not evaluate it"
	var rows []string
	for _, name := range expr.Blacklist() {
		// Blacklist the function only for the tikv store type. If it were blacklisted for all store
		// types, TiDB would also stop using it to choose the range of an index scan.
		rows = append(rows, fmt.Sprintf("('%s', 'tikv', '%s')", name, reason))
	}
	return "DELETE FROM mysql.expr_pushdown_blacklist WHERE reason = '" + reason + "';\n" +
		"INSERT INTO mysql.expr_pushdown_blacklist (name, store_type, reason) VALUES " +
		strings.Join(rows, ", ") + ";\n" +
		"ADMIN RELOAD expr_pushdown_blacklist;\n"
}
