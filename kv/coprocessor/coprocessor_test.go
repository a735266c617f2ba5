// Plans on a table in memory. The model of a generated plan is a few loops over a slice.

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

const readTS = 20

// record is a row of the table: (id BIGINT PRIMARY KEY, n BIGINT, s VARCHAR).
type record struct {
	id, n int64
	s     []byte
}

var columns = []*tipb.ColumnInfo{
	{ColumnId: 1, Tp: table.TypeLongLong, PkHandle: true}, {ColumnId: 2, Tp: table.TypeLongLong}, {ColumnId: 3, Tp: 15},
}

// sortable encodes an integer as keys have it: big-endian, with the sign bit flipped.
func sortable(i int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(i)^(1<<63)) }
func keyOf(id int64) []byte {
	return slices.Concat([]byte("t"), sortable(7), []byte("_r"), sortable(id))
}

func (r record) value() (b []byte) {
	for _, d := range []table.Datum{table.NewInt(2), table.NewInt(r.n), table.NewInt(3), table.NewString(r.s)} {
		b = d.Append(b)
	}
	return b
}

// snapshotOf commits the records before readTS. more may add to the batch.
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

// sequence returns n records whose n is id % 10, with distinct strings of some size.
func sequence(n, size int) (records []record) {
	for id := range int64(n) {
		records = append(records, record{id, id % 10, append(sortable(id), make([]byte, size)...)})
	}
	return records
}

func column(i int64) *tipb.Expr {
	return &tipb.Expr{Tp: tipb.ExprType_ColumnRef, Val: sortable(i), FieldType: &tipb.FieldType{Tp: columns[i].Tp}}
}

func function(sig int32, a *tipb.Expr, b int64) *tipb.Expr {
	return &tipb.Expr{
		Tp:       tipb.ExprType_ScalarFunc,
		Sig:      sig,
		Children: []*tipb.Expr{a, {Tp: tipb.ExprType_Int64, Val: sortable(b)}},
	}
}

const greater, plus = 120, 203 // signatures for integers

func scanStep(descending bool) *tipb.Executor {
	return &tipb.Executor{TblScan: &tipb.TableScan{Columns: columns, Desc: descending}}
}

func where(condition *tipb.Expr) *tipb.Executor {
	return &tipb.Executor{
		Tp:        tipb.ExecType_TypeSelection,
		Selection: &tipb.Selection{Conditions: []*tipb.Expr{condition}},
	}
}

func first(n int) *tipb.Executor {
	return &tipb.Executor{Tp: tipb.ExecType_TypeLimit, Limit: &tipb.Limit{Limit: uint64(n)}}
}

func largest(n int, by *tipb.Expr) *tipb.Executor {
	return &tipb.Executor{
		Tp:   tipb.ExecType_TypeTopN,
		TopN: &tipb.TopN{Limit: uint64(n), OrderBy: []*tipb.ByItem{{Expr: by, Desc: true}}},
	}
}

func grouped(f tipb.ExprType, of *tipb.Expr, by ...*tipb.Expr) *tipb.Executor {
	return &tipb.Executor{Tp: tipb.ExecType_TypeAggregation, Aggregation: &tipb.Aggregation{
		GroupBy: by, AggFunc: []*tipb.Expr{{Tp: f, Children: []*tipb.Expr{of}}},
	}}
}

func request(t testing.TB, kind int64, plan proto.Message) Request {
	data, err := proto.Marshal(plan)
	require.NoError(t, err)
	return Request{Kind: kind, Plan: data, Read: txn.Read{TS: readTS}, Ranges: []region.Range{{}}}
}

// selecting returns a request for the first columns of a plan.
func selecting(t testing.TB, width int, steps ...*tipb.Executor) Request {
	offsets := []uint32{0, 1, 2}
	return request(t, Select, &tipb.DAGRequest{
		Executors:                 steps,
		OutputOffsets:             offsets[:width],
		CollectExecutionSummaries: true,
	})
}

func run(t *testing.T, snap engine.Snapshot, req Request, resp proto.Message) Result {
	t.Helper()
	result, err := Run(snap, req)
	require.NoError(t, err)
	require.NoError(t, proto.Unmarshal(result.Data, resp))
	return result
}

// pages asks for the rest until there is none, as TiDB does. It returns the numbers in all rows,
// and the size of each response.
func pages(t *testing.T, snap engine.Snapshot, req Request, width int) (rows [][]int64, sizes []int) {
	t.Helper()
	for {
		var resp tipb.SelectResponse
		result := run(t, snap, req, &resp)
		require.Nil(t, resp.Error)
		sizes = append(sizes, len(result.Data))
		for _, chunk := range resp.Chunks {
			for b := chunk.RowsData; len(b) > 0; {
				row := make([]int64, width)
				for i := range row {
					d, rest, err := table.Decode(b)
					require.NoError(t, err)
					row[i] = d.Int()
					b = rest
				}
				rows = append(rows, row)
			}
		}
		if result.Rest == nil {
			return rows, sizes
		}

		// Ask for the parts of the ranges that were not read.
		rest := region.Range{Start: result.Rest}
		ranges := req.Ranges
		if result.Descending {
			rest = region.Range{End: result.Rest}
		}
		req.Ranges = nil
		for _, r := range ranges {
			if r.Overlaps(rest) {
				req.Ranges = append(req.Ranges, r.Intersect(rest))
			}
		}
	}
}

func TestPagesOfGeneratedPlansAddUpToTheResult(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var records []record
	for id := range int64(60) {
		records = append(records, record{id: 2 * id, n: random.Int64N(8)})
	}
	snap := snapshotOf(t, records)
	for i := range 1000 {
		descending := random.IntN(2) == 0
		least := random.Int64N(8) - 1
		n := random.IntN(20)
		var ranges []region.Range
		var want [][]int64
		for start := random.Int64N(20); start < 120; start += random.Int64N(10) {
			end := start + 1 + random.Int64N(50)
			ranges = append(ranges, region.Range{Start: keyOf(start), End: keyOf(end)})
			for _, r := range records {
				if start <= r.id && r.id < end && r.n > least {
					want = append(want, []int64{r.id, r.n})
				}
			}
			start = end
		}
		if descending {
			slices.Reverse(want)
		}
		steps := []*tipb.Executor{scanStep(descending), where(function(greater, column(1), least))}
		finish := func(rows [][]int64) [][]int64 { return rows } // what TiDB does with the rows of all pages
		switch i % 4 {
		case 1:
			steps = append(steps, first(n))
			finish = func(rows [][]int64) [][]int64 { return rows[:min(n, len(rows))] }
		case 2:
			steps = append(steps, largest(n, column(1)))
			finish = func(rows [][]int64) [][]int64 {
				slices.SortStableFunc(rows, func(a, b []int64) int { return cmp.Compare(b[1], a[1]) })
				return rows[:min(n, len(rows))]
			}
		case 3:
			steps = append(steps, grouped(tipb.ExprType_Max, column(0), column(1)))
			finish = func(rows [][]int64) [][]int64 {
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
		if len(sizes) == 1 { // with a single page, nothing is left for TiDB to do
			require.Len(t, got, len(finish(slices.Clone(want))), "plan %d returns more than it has to", i)
		}
		if i%4 == 0 && req.PageRows > 0 { // this plan only selects, so each page has at most PageRows rows
			require.GreaterOrEqual(t, len(sizes), len(want)/int(req.PageRows), "the pages of plan %d", i)
		}
		require.Equal(t, fmt.Sprint(finish(want)), fmt.Sprint(finish(got)), "plan %d", i)
	}
}

func TestCountReturnsOneRowHoweverSmallThePage(t *testing.T) {
	req := selecting(t, 1, scanStep(false), grouped(tipb.ExprType_Count, column(0)))
	req.PageRows = 1
	rows, _ := pages(t, snapshotOf(t, sequence(3000, 0)), req, 1)
	assert.Equal(t, [][]int64{{3000}}, rows)
}

func TestSummariesCountTheRowsOfEachExecutor(t *testing.T) {
	var resp tipb.SelectResponse
	req := selecting(t, 1, scanStep(false), where(function(greater, column(1), 7)), first(3))
	run(t, snapshotOf(t, sequence(100, 0)), req, &resp)
	var rows []uint64
	for _, s := range resp.ExecutionSummaries {
		rows = append(rows, s.GetNumProducedRows())
	}
	assert.Equal(t, []uint64{19, 3, 3}, rows)
}

// watched is a snapshot that notes the most live memory, at every 16th value that is read.
type watched struct {
	engine.Snapshot
	values int
	most   uint64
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

func TestMemoryDoesNotGrowWithTheTable(t *testing.T) {
	const rows, rowBytes = 512, 64 << 10 // 32 MiB
	snap := snapshotOf(t, sequence(rows, rowBytes))
	for name, step := range map[string]*tipb.Executor{
		"a group for each row":    grouped(tipb.ExprType_Count, column(0), column(2)),
		"a large value per group": grouped(tipb.ExprType_Max, column(2), column(0)),
		"top N with a large N":    largest(1<<30, column(2)),
	} {
		w := &watched{Snapshot: snap}
		before := liveBytes()
		req := selecting(t, 0, scanStep(false), step) // without columns, so that the response is small
		var resp tipb.SelectResponse
		run(t, w, req, &resp)
		assert.EqualValues(t, rows, resp.ExecutionSummaries[1].GetNumProducedRows(), name)
		assert.NotZero(t, w.most, name)
		assert.Less(t, w.most, before+3*executorBytes, name)
	}
	req := selecting(t, 3, scanStep(true))
	req.PageRows = 1 << 20
	got, sizes := pages(t, snap, req, 3)
	assert.Len(t, got, rows)
	assert.Less(t, slices.Max(sizes), pageBytes+2*rowBytes, "the largest page")
}

// costlyCount counts the rows that pass a condition, which takes the given work for each of them.
func costlyCount(t *testing.T, rows, work int) (engine.Snapshot, Request) {
	const isNull, rowBytes = 3116, 1 << 20
	const workOfCondition = rowBytes / 16 // it reads the string of the row
	stringIsNull := &tipb.Expr{Tp: tipb.ExprType_ScalarFunc, Sig: isNull, Children: []*tipb.Expr{column(2)}}
	alwaysTrue := function(greater, stringIsNull, -1)
	conditions := slices.Repeat([]*tipb.Expr{alwaysTrue}, work/workOfCondition)
	selection := &tipb.Executor{Tp: tipb.ExecType_TypeSelection, Selection: &tipb.Selection{Conditions: conditions}}
	req := selecting(t, 1, scanStep(false), selection, grouped(tipb.ExprType_Count, column(0)))
	return snapshotOf(t, sequence(rows, rowBytes)), req
}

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

func TestOnlyALockThatTheScanReachesBlocksIt(t *testing.T) {
	snap := snapshotOf(t, sequence(10, 0), func(b *engine.Batch) {
		mvcc.PutLock(b, mvcc.NewKey(keyOf(5)), mvcc.Lock{Kind: mvcc.KindDelete, Primary: keyOf(5), StartTS: 15})
	})
	rows, _ := pages(t, snap, selecting(t, 1, scanStep(false), first(5)), 1)
	assert.Len(t, rows, 5)

	req := selecting(t, 1, scanStep(false))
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

func TestMaxInAnUnknownCollationLeavesTheChoiceToTiDB(t *testing.T) {
	snap := snapshotOf(t, []record{{1, 0, []byte("a")}, {2, 0, []byte("B")}, {3, 0, []byte("a")}})
	caseless := column(2)
	caseless.FieldType.Collate = -2048
	rows, _ := pages(t, snap, selecting(t, 1, scanStep(false), grouped(tipb.ExprType_Max, caseless)), 1)
	assert.Len(t, rows, 2, "MAX")
	rows, _ = pages(t, snap, selecting(t, 1, scanStep(false), largest(1, caseless)), 1)
	assert.Len(t, rows, 3, "top N")
}

func TestOverflowIsAnErrorOfSQLWithoutRows(t *testing.T) {
	var resp tipb.SelectResponse
	req := selecting(t, 1, scanStep(false), where(function(plus, column(0), 1<<63-5)))
	run(t, snapshotOf(t, sequence(10, 0)), req, &resp)
	assert.EqualValues(t, 1690, resp.Error.GetCode())
	assert.Empty(t, resp.Chunks)
}

func TestRangesInAnyOrderAreReadWithoutPages(t *testing.T) {
	req := selecting(t, 1, scanStep(false))
	req.PageRows = 1
	req.Ranges = []region.Range{{Start: keyOf(5), End: keyOf(7)}, {Start: keyOf(9), End: keyOf(3)}, {End: keyOf(1)}}
	rows, sizes := pages(t, snapshotOf(t, sequence(10, 0)), req, 1)
	assert.Equal(t, [][]int64{{5}, {6}, {0}}, rows)
	assert.Len(t, sizes, 1)
}

func TestBadRequestsAreRefused(t *testing.T) {
	for want, req := range map[string]Request{
		"requests of type 7":   {Kind: 7},
		"0 executors":          selecting(t, 1),
		"the function md5":     selecting(t, 1, scanStep(false), where(function(4504, column(0), 0))),
		"function bit_xor":     selecting(t, 1, scanStep(false), grouped(3010, column(0))),
		"after a partial":      selecting(t, 1, scanStep(false), grouped(tipb.ExprType_Count, column(0)), first(1)),
		"output column 1 of 1": selecting(t, 2, scanStep(false), grouped(tipb.ExprType_Count, column(0))),
		"key of an index":      selecting(t, 0, &tipb.Executor{Tp: tipb.ExecType_TypeIndexScan}),
		"Mars/Olympus":         request(t, Select, &tipb.DAGRequest{TimeZoneName: "Mars/Olympus"}),
	} {
		_, err := Run(snapshotOf(t, sequence(1, 0)), req)
		assert.ErrorContains(t, err, want)
	}
}

func TestChecksumHashesKeysWithTheirOldPrefix(t *testing.T) {
	records := sequence(3, 0)
	want := &tipb.ChecksumResponse{TotalKvs: 3}
	for _, r := range records {
		pair := slices.Concat([]byte("old"), keyOf(r.id)[9:], r.value())
		want.Checksum ^= crc64.Checksum(pair, crc64.MakeTable(crc64.ECMA))
		want.TotalBytes += uint64(len(pair))
	}
	var got tipb.ChecksumResponse
	rule := &tipb.ChecksumRewriteRule{OldPrefix: []byte("old"), NewPrefix: keyOf(0)[:9]}
	run(t, snapshotOf(t, records), request(t, Checksum, &tipb.ChecksumRequest{Rule: rule}), &got)
	assert.True(t, proto.Equal(want, &got), "want %v, got %v", want, &got)
}

// TiDB stops reading at the first response without data.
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
			id, _, err := table.Decode(sample.Row[0])
			require.NoError(t, err)
			sum += id.Int()
		}
		assert.InEpsilon(t, rows/2, sum/int64(len(got.Samples)), 0.1, "the mean id of the samples")
		for i, want := range []int{rows, 10, rows, rows} {
			sketch := got.FmSketch[i]
			assert.LessOrEqual(t, len(sketch.Hashset), 256)
			assert.InEpsilon(t, want, int(sketch.Mask+1)*len(sketch.Hashset), 0.2, "distinct values of column %d", i)
		}
	}
}

func TestHistogramCountsTheValuesUpToEachBound(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 200 {
		values := make([]byte, 1+random.IntN(500))
		size := 2 + random.IntN(20)
		for i := range values {
			values[i] = byte(random.IntN(1 + random.IntN(256)))
		}
		slices.Sort(values)
		h := newHistogram(int64(size))
		for i := range values {
			h.add(values[i : i+1])
		}
		require.LessOrEqual(t, len(h.Buckets), size)
		require.EqualValues(t, len(slices.Compact(slices.Clone(values))), h.Ndv)
		require.EqualValues(t, len(values), h.countBefore(len(h.Buckets)))
		for i, b := range h.Buckets {
			require.EqualValues(t, bytes.Index(values, b.LowerBound), h.countBefore(i))
			require.EqualValues(t, bytes.LastIndex(values, b.UpperBound)+1, b.Count)
			require.EqualValues(t, bytes.Count(values, b.UpperBound), b.Repeats)
		}
	}
}

// Any plan on any row gives a result or an error of ours.
func FuzzRun(f *testing.F) {
	project := &tipb.Executor{
		Tp:         tipb.ExecType_TypeProjection,
		Projection: &tipb.Projection{Exprs: []*tipb.Expr{function(plus, column(1), 1)}},
	}
	for _, req := range []Request{
		selecting(f, 2, scanStep(false), where(function(greater, column(1), 0)), largest(1, column(2))),
		selecting(f, 2, scanStep(true), grouped(tipb.ExprType_Avg, column(2), column(1))),
		selecting(f, 1, scanStep(true), project, first(2)),
		analyzing(f, tipb.AnalyzeType_TypeFullSampling, 1, 0),
		analyzing(f, tipb.AnalyzeType_TypeMixed, 1, 0),
		request(f, Checksum, &tipb.ChecksumRequest{Rule: &tipb.ChecksumRewriteRule{NewPrefix: []byte("t")}}),
	} {
		f.Add(byte(req.Kind-Select), req.Plan, keyOf(9), record{9, 9, []byte("1e3")}.value())
	}
	f.Fuzz(func(t *testing.T, kind byte, plan, key, value []byte) {
		snap := snapshotOf(t, sequence(3, 0), func(b *engine.Batch) {
			stored := mvcc.NewKey(key[:min(len(key), 100)])
			mvcc.PutValue(b, stored, 12, value)
			mvcc.PutWrite(b, stored, 13, mvcc.Write{Kind: mvcc.KindPut, StartTS: 12})
		})
		_, err := Run(snap, Request{
			Kind:   Select + int64(kind%3),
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
