// Tests that run plans on an in-memory table. The file begins with helpers that store the table and
// build plans as TiDB would send them.

package coprocessor

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/coprocessor/expr"
	"tinykv/kv/coprocessor/table"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/region"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/tipb"
)

// readTS is the timestamp used for all reads. The records are written by a transaction that starts
// at 10 and commits at 11.
const readTS = 20

// The positions of the table's columns.
const idColumn, nColumn, sColumn = 0, 1, 2

// Scan directions for scanStep.
const forward, backward = false, true

const (
	tableID     = 7
	typeVarchar = 15 // MySQL's type code
)

// record is a row of the table: (id BIGINT PRIMARY KEY, n BIGINT, s VARCHAR).
type record struct {
	id, n int64
	s     []byte
}

var columns = []*tipb.ColumnInfo{
	{ColumnId: 1, Tp: table.TypeLongLong, PkHandle: true},
	{ColumnId: 2, Tp: table.TypeLongLong},
	{ColumnId: 3, Tp: typeVarchar},
}

// sortable encodes an integer in key format: big-endian, with the sign bit flipped.
func sortable(i int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(i)^(1<<63)) }

// keyOf returns the key of the row with the given id.
func keyOf(id int64) []byte {
	return slices.Concat([]byte("t"), sortable(tableID), []byte("_r"), sortable(id))
}

// value returns the stored row: column ID 2, n, column ID 3, and s. The id is in the key.
func (r record) value() (b []byte) {
	for _, d := range []table.Datum{table.NewInt(2), table.NewInt(r.n), table.NewInt(3), table.NewString(r.s)} {
		b = d.Append(b)
	}
	return b
}

// snapshotOf returns a snapshot in which the records are committed before readTS. Each function in
// more fills an additional batch, for example with a lock.
func snapshotOf(t testing.TB, records []record, more ...func(*engine.Batch)) engine.Snapshot {
	t.Helper()
	e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
	require.NoError(t, err)
	for _, r := range records {
		more = append(more, func(b *engine.Batch) {
			key := mvcc.NewKey(keyOf(r.id))
			mvcc.PutValue(b, key, 10, r.value())
			mvcc.PutWrite(b, key, 11, mvcc.Write{Kind: mvcc.KindPut, StartTS: 10})
		})
	}
	for _, f := range more {
		var b engine.Batch
		f(&b)
		require.NoError(t, e.Write(&b, engine.Synced))
	}
	snap, err := e.Snapshot()
	require.NoError(t, err)
	t.Cleanup(func() { snap.Close() })
	return snap
}

// sequence returns count records with ids 0, 1, 2 and so on. Column n is id % 10. Column s is
// unique to each record: it holds the encoded id followed by zero bytes, as many as padding
// specifies.
func sequence(count, padding int) (records []record) {
	for id := range int64(count) {
		s := append(sortable(id), make([]byte, padding)...)
		records = append(records, record{id: id, n: id % 10, s: s})
	}
	return records
}

// column returns an expression that reads the column at position i.
func column(i int64) *tipb.Expr {
	return &tipb.Expr{Tp: tipb.ExprType_ColumnRef, Val: sortable(i), FieldType: &tipb.FieldType{Tp: columns[i].Tp}}
}

// function returns a function call with the expression a and the constant b as arguments. sig is
// the function's signature, which is its number in TiDB's protocol.
func function(sig int32, a *tipb.Expr, b int64) *tipb.Expr {
	return &tipb.Expr{
		Tp:       tipb.ExprType_ScalarFunc,
		Sig:      sig,
		Children: []*tipb.Expr{a, {Tp: tipb.ExprType_Int64, Val: sortable(b)}},
	}
}

const greater, plus = 120, 203 // the signatures of integer > and +

func scanStep(descending bool) *tipb.Executor {
	return &tipb.Executor{TblScan: &tipb.TableScan{Columns: columns, Desc: descending}}
}

func where(condition *tipb.Expr) *tipb.Executor {
	return &tipb.Executor{
		Tp:        tipb.ExecType_TypeSelection,
		Selection: &tipb.Selection{Conditions: []*tipb.Expr{condition}},
	}
}

// first returns a LIMIT n step.
func first(n int) *tipb.Executor {
	return &tipb.Executor{Tp: tipb.ExecType_TypeLimit, Limit: &tipb.Limit{Limit: uint64(n)}}
}

// largest returns an ORDER BY <by> DESC LIMIT <n> step.
func largest(n int, by *tipb.Expr) *tipb.Executor {
	return &tipb.Executor{
		Tp:   tipb.ExecType_TypeTopN,
		TopN: &tipb.TopN{Limit: uint64(n), OrderBy: []*tipb.ByItem{{Expr: by, Desc: true}}},
	}
}

// grouped returns a SELECT <f>(<of>), <by> GROUP BY <by> step.
func grouped(f tipb.ExprType, of *tipb.Expr, by ...*tipb.Expr) *tipb.Executor {
	return &tipb.Executor{Tp: tipb.ExecType_TypeAggregation, Aggregation: &tipb.Aggregation{
		GroupBy: by, AggFunc: []*tipb.Expr{{Tp: f, Children: []*tipb.Expr{of}}},
	}}
}

// request returns a request that runs a plan over all keys at readTS.
func request(t testing.TB, kind int64, plan proto.Message) Request {
	data, err := proto.Marshal(plan)
	require.NoError(t, err)
	return Request{Kind: kind, Plan: data, Read: txn.Read{TS: readTS}, Ranges: []region.Range{{}}}
}

// selecting returns a request that runs the steps and outputs the first width columns of the last
// step.
func selecting(t testing.TB, width int, steps ...*tipb.Executor) Request {
	offsets := []uint32{0, 1, 2}
	return request(t, Select, &tipb.DAGRequest{
		Executors:                 steps,
		OutputOffsets:             offsets[:width],
		CollectExecutionSummaries: true,
	})
}

// run runs a request that must succeed and decodes the response into resp.
func run(t *testing.T, snap engine.Snapshot, req Request, resp proto.Message) Result {
	t.Helper()
	result, err := Run(snap, req)
	require.NoError(t, err)
	require.NoError(t, proto.Unmarshal(result.Data, resp))
	return result
}

// decodeRows decodes a chunk's data into rows of width integers.
func decodeRows(t *testing.T, data []byte, width int) (rows [][]int64) {
	t.Helper()
	for len(data) > 0 {
		row := make([]int64, width)
		for i := range row {
			d, rest, err := table.Decode(data)
			require.NoError(t, err)
			row[i] = d.Int()
			data = rest
		}
		rows = append(rows, row)
	}
	return rows
}

// pages runs req and keeps requesting pages until the result is complete, as TiDB does. It returns
// the rows from all pages, each as width integers, and the size of each response in bytes.
func pages(t *testing.T, snap engine.Snapshot, req Request, width int) (rows [][]int64, sizes []int) {
	t.Helper()
	for {
		var resp tipb.SelectResponse
		result := run(t, snap, req, &resp)
		require.Nil(t, resp.Error)
		sizes = append(sizes, len(result.Data))
		for _, chunk := range resp.Chunks {
			rows = append(rows, decodeRows(t, chunk.RowsData, width)...)
		}
		if result.Rest == nil {
			return rows, sizes
		}

		// Request the unread parts of the ranges.
		rest := region.Range{Start: result.Rest}
		if result.Descending {
			rest = region.Range{End: result.Rest}
		}
		ranges := req.Ranges
		req.Ranges = nil
		for _, r := range ranges {
			if r.Overlaps(rest) {
				req.Ranges = append(req.Ranges, r.Intersect(rest))
			}
		}
	}
}

// The test runs random plans over random ranges with random page sizes. It combines the pages as
// TiDB would and compares the result with rows computed directly from the records.
func TestPagesOfGeneratedPlansAddUpToTheResult(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var records []record
	for id := range int64(60) { // even ids below 120, so that a range can also end between two rows
		records = append(records, record{id: 2 * id, n: random.Int64N(8)})
	}
	snap := snapshotOf(t, records)
	for i := range 1000 {
		descending := random.IntN(2) == 0
		threshold := random.Int64N(8) - 1 // the plan has WHERE n > threshold
		n := random.IntN(20)              // the LIMIT, if the plan has one

		// Choose ascending ranges and collect the rows in them that satisfy the condition.
		var ranges []region.Range
		var want [][]int64
		for start := random.Int64N(20); start < 120; start += random.Int64N(10) {
			end := start + 1 + random.Int64N(50)
			ranges = append(ranges, region.Range{Start: keyOf(start), End: keyOf(end)})
			for _, r := range records {
				inRange := start <= r.id && r.id < end
				if inRange && r.n > threshold {
					want = append(want, []int64{r.id, r.n})
				}
			}
			start = end
		}
		if descending {
			slices.Reverse(want)
		}

		// Build one of four plans. Each returns rows in which element 0 is id and element 1 is n.
		steps := []*tipb.Executor{scanStep(descending), where(function(greater, column(nColumn), threshold))}
		finish := func(rows [][]int64) [][]int64 { return rows } // what TiDB does with the rows from all pages
		switch i % 4 {
		case 1: // LIMIT
			steps = append(steps, first(n))
			finish = func(rows [][]int64) [][]int64 { return rows[:min(n, len(rows))] }
		case 2: // ORDER BY n DESC with LIMIT
			steps = append(steps, largest(n, column(nColumn)))
			finish = func(rows [][]int64) [][]int64 {
				slices.SortStableFunc(rows, func(a, b []int64) int { return cmp.Compare(b[1], a[1]) })
				return rows[:min(n, len(rows))]
			}
		case 3: // SELECT MAX(id), n GROUP BY n
			steps = append(steps, grouped(tipb.ExprType_Max, column(idColumn), column(nColumn)))
			finish = func(rows [][]int64) [][]int64 {
				// Sort by n, largest id first, and keep the first row for each n.
				slices.SortFunc(rows, func(a, b []int64) int {
					return cmp.Or(cmp.Compare(a[1], b[1]), cmp.Compare(b[0], a[0]))
				})
				return slices.CompactFunc(rows, func(a, b []int64) bool { return a[1] == b[1] })
			}
		}

		req := selecting(t, 2, steps...)
		req.Ranges = ranges
		req.PageRows = uint64(random.IntN(12))
		got, sizes := pages(t, snap, req, 2)
		if len(sizes) == 1 { // with a single page, TiDB has nothing left to do
			require.Len(t, got, len(finish(slices.Clone(want))), "plan %d returns more than it has to", i)
		}
		if i%4 == 0 && req.PageRows > 0 { // this plan only filters, so each page has at most PageRows rows
			require.GreaterOrEqual(t, len(sizes), len(want)/int(req.PageRows), "the pages of plan %d", i)
		}
		require.Equal(t, fmt.Sprint(finish(want)), fmt.Sprint(finish(got)), "plan %d", i)
	}
}

func TestCountReturnsOneRowHoweverSmallThePage(t *testing.T) {
	req := selecting(t, 1, scanStep(forward), grouped(tipb.ExprType_Count, column(idColumn)))
	req.PageRows = 1
	rows, _ := pages(t, snapshotOf(t, sequence(3000, 0)), req, 1)
	assert.Equal(t, [][]int64{{3000}}, rows)
}

func TestSummariesCountTheRowsOfEachExecutor(t *testing.T) {
	var resp tipb.SelectResponse
	req := selecting(t, 1, scanStep(forward), where(function(greater, column(nColumn), 7)), first(3))
	run(t, snapshotOf(t, sequence(100, 0)), req, &resp)
	var rows []uint64
	for _, s := range resp.ExecutionSummaries {
		rows = append(rows, s.GetNumProducedRows())
	}
	// The first three rows with n > 7 have ids 8, 9 and 18, so the scan reads 19 rows.
	assert.Equal(t, []uint64{19, 3, 3}, rows)
}

// watched is a snapshot that measures live memory on every 16th call to Get.
type watched struct {
	engine.Snapshot
	values int    // counts calls to Get
	most   uint64 // the peak measurement, in bytes
}

func liveBytes() uint64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

func (w *watched) Get(cf engine.CF, key []byte) ([]byte, error) {
	w.values++
	if w.values%16 == 0 {
		w.most = max(w.most, liveBytes())
	}
	return w.Snapshot.Get(cf, key)
}

// The table is eight times the size of executorBytes. Executors that collect rows must emit them
// early, and a plain scan must return the table in pages.
func TestMemoryDoesNotGrowWithTheTable(t *testing.T) {
	const rows, rowBytes = 512, 64 << 10 // 32 MiB
	snap := snapshotOf(t, sequence(rows, rowBytes))
	for name, step := range map[string]*tipb.Executor{
		"a group for each row":    grouped(tipb.ExprType_Count, column(idColumn), column(sColumn)),
		"a large value per group": grouped(tipb.ExprType_Max, column(sColumn), column(idColumn)),
		"top N with a large N":    largest(1<<30, column(sColumn)),
	} {
		w := &watched{Snapshot: snap}
		before := liveBytes()
		req := selecting(t, 0, scanStep(forward), step) // no output columns, to keep the response small
		var resp tipb.SelectResponse
		run(t, w, req, &resp)
		assert.EqualValues(t, rows, resp.ExecutionSummaries[1].GetNumProducedRows(), name)
		assert.NotZero(t, w.most, name)
		assert.Less(t, w.most, before+3*executorBytes, name)
	}

	req := selecting(t, 3, scanStep(backward))
	req.PageRows = 1 << 20 // more rows than the table has, so only pageBytes ends a page
	got, sizes := pages(t, snap, req, 3)
	assert.Len(t, got, rows)
	assert.Less(t, slices.Max(sizes), pageBytes+2*rowBytes, "the largest page")
}

// costlyCount returns a table with the given number of rows and a request that counts them. The
// request's conditions are always true and cost the given amount of work (see expr.Env.Work) per
// row.
func costlyCount(t *testing.T, rows, work int) (engine.Snapshot, Request) {
	const isNull = 3116 // the signature of IS NULL for strings
	const rowBytes = 1 << 20
	const workOfCondition = rowBytes / 16 // a condition reads the row's string, at 16 bytes per unit of work
	stringIsNull := &tipb.Expr{Tp: tipb.ExprType_ScalarFunc, Sig: isNull, Children: []*tipb.Expr{column(sColumn)}}
	alwaysTrue := function(greater, stringIsNull, -1) // IS NULL returns 0 or 1
	conditions := slices.Repeat([]*tipb.Expr{alwaysTrue}, work/workOfCondition)
	selection := &tipb.Executor{Tp: tipb.ExecType_TypeSelection, Selection: &tipb.Selection{Conditions: conditions}}
	req := selecting(t, 1, scanStep(forward), selection, grouped(tipb.ExprType_Count, column(idColumn)))
	return snapshotOf(t, sequence(rows, rowBytes)), req
}

// Each row costs half of pageWork. The scan checks the work done before the conditions run on the
// current row, so it notices the limit at the third row, which becomes the last on the page.
func TestPageEndsByTheWorkDone(t *testing.T) {
	snap, req := costlyCount(t, 9, pageWork/2)
	req.PageRows = 1000
	counts, _ := pages(t, snap, req, 1)
	assert.Equal(t, [][]int64{{3}, {3}, {3}}, counts)
}

func TestTooMuchWorkWithoutPagesIsRefused(t *testing.T) {
	_, err := Run(costlyCount(t, 4, maxWork/2))
	assert.ErrorIs(t, err, ErrTooLarge)
}

// A transaction with start timestamp 15 is deleting row 5 and still holds its lock. A scan that
// stops after rows 0 to 4 succeeds, but a full scan fails.
func TestOnlyALockThatTheScanReachesBlocksIt(t *testing.T) {
	snap := snapshotOf(t, sequence(10, 0), func(b *engine.Batch) {
		mvcc.PutLock(b, mvcc.NewKey(keyOf(5)), mvcc.Lock{Kind: mvcc.KindDelete, Primary: keyOf(5), StartTS: 15})
	})
	rows, _ := pages(t, snap, selecting(t, 1, scanStep(forward), first(5)), 1)
	assert.Len(t, rows, 5)

	req := selecting(t, 1, scanStep(forward))
	_, err := Run(snap, req)
	var locked *txn.KeyIsLockedError
	require.ErrorAs(t, err, &locked)
	assert.Equal(t, keyOf(5), locked.Key)

	req.Read.Committed = []uint64{15}
	rows, _ = pages(t, snap, req, 1)
	assert.Len(t, rows, 9, "once the client knows that the delete is committed")
}

func TestLockBlocksAScanInAnyRowOfAnyRange(t *testing.T) {
	const rows = 8
	for id := range int64(rows) {
		snap := snapshotOf(t, sequence(rows, 0), func(b *engine.Batch) {
			mvcc.PutLock(b, mvcc.NewKey(keyOf(id)), mvcc.Lock{Kind: mvcc.KindDelete, Primary: keyOf(id), StartTS: 15})
		})
		for _, descending := range []bool{false, true} {
			req := selecting(t, 1, scanStep(descending))
			req.Ranges = []region.Range{
				{Start: keyOf(0), End: keyOf(rows / 2)},
				{Start: keyOf(rows / 2), End: keyOf(rows)},
			}
			_, err := Run(snap, req)
			assert.ErrorAs(t, err, new(*txn.KeyIsLockedError), "a lock on row %d, descending: %v", id, descending)
		}
	}
}

// The store can't compare strings in an unknown collation, so MAX returns both distinct strings and
// top N returns all three rows.
func TestMaxInAnUnknownCollationLeavesTheChoiceToTiDB(t *testing.T) {
	snap := snapshotOf(t, []record{{id: 1, s: []byte("a")}, {id: 2, s: []byte("B")}, {id: 3, s: []byte("a")}})
	caseless := column(sColumn)
	caseless.FieldType.Collate = -2048 // the ID of a collation we don't implement
	rows, _ := pages(t, snap, selecting(t, 1, scanStep(forward), grouped(tipb.ExprType_Max, caseless)), 1)
	assert.Len(t, rows, 2, "MAX")
	rows, _ = pages(t, snap, selecting(t, 1, scanStep(forward), largest(1, caseless)), 1)
	assert.Len(t, rows, 3, "top N")
}

func TestOverflowIsAnErrorOfSQLWithoutRows(t *testing.T) {
	var resp tipb.SelectResponse
	const codeOutOfRange = 1690 // MySQL's error code
	// The sum overflows an int64 starting at id 5, after five rows have satisfied the condition.
	req := selecting(t, 1, scanStep(forward), where(function(plus, column(idColumn), 1<<63-5)))
	run(t, snapshotOf(t, sequence(10, 0)), req, &resp)
	assert.EqualValues(t, codeOutOfRange, resp.Error.GetCode())
	assert.Empty(t, resp.Chunks)
}

func TestRangesInAnyOrderAreReadWithoutPages(t *testing.T) {
	req := selecting(t, 1, scanStep(forward))
	req.PageRows = 1
	req.Ranges = []region.Range{
		{Start: keyOf(5), End: keyOf(7)},
		{Start: keyOf(9), End: keyOf(3)}, // empty
		{End: keyOf(1)},
	}
	rows, sizes := pages(t, snapshotOf(t, sequence(10, 0)), req, 1)
	assert.Equal(t, [][]int64{{5}, {6}, {0}}, rows)
	assert.Len(t, sizes, 1)
}

func TestBadRequestsAreRefused(t *testing.T) {
	const md5, bitXor = 4504, 3010 // TiDB's numbers for two functions we don't implement
	count := grouped(tipb.ExprType_Count, column(idColumn))
	// Each map key is a substring of the error that its request must cause.
	for want, req := range map[string]Request{
		"requests of type 7":   {Kind: 7},
		"0 executors":          selecting(t, 1),
		"the function md5":     selecting(t, 1, scanStep(forward), where(function(md5, column(idColumn), 0))),
		"function bit_xor":     selecting(t, 1, scanStep(forward), grouped(bitXor, column(idColumn))),
		"after a partial":      selecting(t, 1, scanStep(forward), count, first(1)),
		"output column 1 of 1": selecting(t, 2, scanStep(forward), count),
		"index entry key":      selecting(t, 0, &tipb.Executor{Tp: tipb.ExecType_TypeIndexScan}),
		"Mars/Olympus":         request(t, Select, &tipb.DAGRequest{TimeZoneName: "Mars/Olympus"}),
	} {
		_, err := Run(snapshotOf(t, sequence(1, 0)), req)
		assert.ErrorContains(t, err, want)
	}
}

func TestChecksumHashesKeysWithTheirOldPrefix(t *testing.T) {
	const prefixSize = 9 // "t" and the table ID
	records := sequence(3, 0)
	want := &tipb.ChecksumResponse{TotalKvs: 3}
	for _, r := range records {
		pair := slices.Concat([]byte("old"), keyOf(r.id)[prefixSize:], r.value())
		want.Checksum ^= crc64.Checksum(pair, crc64.MakeTable(crc64.ECMA))
		want.TotalBytes += uint64(len(pair))
	}
	var got tipb.ChecksumResponse
	rule := &tipb.ChecksumRewriteRule{OldPrefix: []byte("old"), NewPrefix: keyOf(0)[:prefixSize]}
	run(t, snapshotOf(t, records), request(t, Checksum, &tipb.ChecksumRequest{Rule: rule}), &got)
	assert.True(t, proto.Equal(want, &got), "want %v, got %v", want, &got)
}

// TiDB stops reading at the first response that has no data.
func TestEmptyRegionHasAResponseWithData(t *testing.T) {
	for _, req := range []Request{
		request(t, Checksum, &tipb.ChecksumRequest{}),
		analyzing(t, tipb.AnalyzeType_TypeIndex, 1, 1),
		analyzing(t, tipb.AnalyzeType_TypeFullSampling, 1, 1),
	} {
		result, err := Run(snapshotOf(t, nil), req)
		require.NoError(t, err)
		assert.NotEmpty(t, result.Data)
	}
}

// analyzing returns an Analyze request that keeps size samples. If size is 0, it samples each row
// with probability rate. The request also asks for statistics on the column group (n, id).
func analyzing(t testing.TB, tp tipb.AnalyzeType, size int64, rate float64) Request {
	return request(t, Analyze, &tipb.AnalyzeReq{
		Tp: tp, IdxReq: &tipb.AnalyzeIndexReq{NumColumns: 1, CmsketchDepth: 2, CmsketchWidth: 8},
		ColReq: &tipb.AnalyzeColumnsReq{
			ColumnsInfo: columns, SampleSize: size, SampleRate: rate, SketchSize: 256, BucketSize: 8,
			ColumnGroups: []*tipb.AnalyzeColumnGroup{{ColumnOffsets: []int64{1, 0}}},
		},
	})
}

func TestAnalyzeSamplesEvenlyAndEstimatesDistinctValues(t *testing.T) {
	const rows = 4000
	snap := snapshotOf(t, sequence(rows, 0))
	// Both requests ask for a tenth of the rows: the first by size, the second by rate.
	for _, req := range []Request{
		analyzing(t, tipb.AnalyzeType_TypeFullSampling, 400, 0),
		analyzing(t, tipb.AnalyzeType_TypeFullSampling, 0, 0.1),
	} {
		var resp tipb.AnalyzeColumnsResp
		run(t, snap, req, &resp)
		got := resp.RowCollector
		assert.EqualValues(t, rows, got.Count)
		assert.InEpsilon(t, 400, len(got.Samples), 0.15, "samples")
		var sum int64
		for _, sample := range got.Samples {
			id, _, err := table.Decode(sample.Row[idColumn])
			require.NoError(t, err)
			sum += id.Int()
		}
		assert.InEpsilon(t, rows/2, sum/int64(len(got.Samples)), 0.1, "the mean id of the samples")

		// Check the distinct value counts for id, n, s, and the group (n, id). A sketch keeps one
		// in Mask+1 hashes, and no more than the request's SketchSize.
		for i, want := range []int{rows, 10, rows, rows} {
			sketch := got.FmSketch[i]
			assert.LessOrEqual(t, len(sketch.Hashset), 256)
			assert.InEpsilon(t, want, int(sketch.Mask+1)*len(sketch.Hashset), 0.2, "distinct values of column %d", i)
		}
	}
}

// With version 1 statistics, TiDB takes the table's row count from this histogram.
func TestHistogramOfTheIntegerHandleCountsEachRowOnce(t *testing.T) {
	const rows = 100
	var resp tipb.AnalyzeColumnsResp
	run(t, snapshotOf(t, sequence(rows, 0)), analyzing(t, tipb.AnalyzeType_TypeColumn, 10, 0), &resp)
	buckets := resp.GetPkHist().GetBuckets()
	require.NotEmpty(t, buckets)
	assert.EqualValues(t, rows, buckets[len(buckets)-1].Count, "the rows up to the last bound")
}

// The values are sorted random bytes, so a value's position in the slice is the number of values
// before it. The test compares this with the bucket counts.
func TestHistogramCountsTheValuesUpToEachBound(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 200 {
		values := make([]byte, 1+random.IntN(500))
		size := 2 + random.IntN(20)
		for i := range values {
			values[i] = byte(random.IntN(1 + random.IntN(256))) // small values are more frequent
		}
		slices.Sort(values)
		h := newHistogram(int64(size))
		for i := range values {
			h.add(values[i : i+1])
		}
		require.LessOrEqual(t, len(h.Buckets), size)
		distinct := slices.Compact(slices.Clone(values))
		require.EqualValues(t, len(distinct), h.Ndv)
		require.EqualValues(t, len(values), h.countBefore(len(h.Buckets)))
		for i, b := range h.Buckets {
			require.EqualValues(t, bytes.Index(values, b.LowerBound), h.countBefore(i))
			require.EqualValues(t, bytes.LastIndex(values, b.UpperBound)+1, b.Count)
			require.EqualValues(t, bytes.Count(values, b.UpperBound), b.Repeats)
		}
	}
}

// FuzzRun runs arbitrary plans on a table with one arbitrary pair. Run must not panic and may fail
// only with ErrInvalid, ErrUnsupported or ErrMalformed.
func FuzzRun(f *testing.F) {
	project := &tipb.Executor{
		Tp:         tipb.ExecType_TypeProjection,
		Projection: &tipb.Projection{Exprs: []*tipb.Expr{function(plus, column(nColumn), 1)}},
	}
	for _, req := range []Request{
		selecting(f, 2, scanStep(forward), where(function(greater, column(nColumn), 0)), largest(1, column(sColumn))),
		selecting(f, 2, scanStep(backward), grouped(tipb.ExprType_Avg, column(sColumn), column(nColumn))),
		selecting(f, 1, scanStep(backward), project, first(2)),
		analyzing(f, tipb.AnalyzeType_TypeFullSampling, 1, 0),
		analyzing(f, tipb.AnalyzeType_TypeMixed, 1, 0),
		request(f, Checksum, &tipb.ChecksumRequest{Rule: &tipb.ChecksumRewriteRule{NewPrefix: []byte("t")}}),
	} {
		f.Add(byte(req.Kind-Select), req.Plan, keyOf(9), record{id: 9, n: 9, s: []byte("1e3")}.value())
	}
	f.Fuzz(func(t *testing.T, kind byte, plan, key, value []byte) {
		snap := snapshotOf(t, sequence(3, 0), func(b *engine.Batch) {
			stored := mvcc.NewKey(key[:min(len(key), 100)])
			mvcc.PutValue(b, stored, 12, value)
			mvcc.PutWrite(b, stored, 13, mvcc.Write{Kind: mvcc.KindPut, StartTS: 12})
		})
		_, err := Run(snap, Request{
			Kind:   Select + int64(kind%3), // Select, Analyze or Checksum
			Plan:   plan,
			Ranges: []region.Range{{}},
			Read:   txn.Read{TS: readTS},
		})
		if err != nil {
			require.Regexp(t, fmt.Sprintf("%v|%v|%v", expr.ErrInvalid, expr.ErrUnsupported, table.ErrMalformed),
				err.Error())
		}
	})
}
