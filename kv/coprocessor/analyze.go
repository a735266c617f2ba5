// Analyze: the statistics that TiDB's optimizer uses to estimate how many rows match a condition.
// TiDB merges the per-region results. The samplers, counters, sketches and histograms are in
// sketch.go.
//
// A handle is the part of a row's key that identifies the row. It is either an integer or a "common
// handle": the encoded columns of the primary key.
//
// Statistics determine which plan runs, but never what it returns, so they are allowed to be
// inexact. We ignore collations and treat two strings as different whenever their bytes differ.

package coprocessor

import (
	"fmt"
	"math/rand/v2"

	"github.com/twmb/murmur3"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/coprocessor/expr"
	"tinykv/kv/coprocessor/table"
	"tinykv/proto/tipb"
)

// runAnalyze computes the statistics that req's plan asks for.
func runAnalyze(c *cursor, req Request) (proto.Message, error) {
	var plan tipb.AnalyzeReq
	if err := decodePlan(req.Plan, &plan); err != nil {
		return nil, err
	}
	var seed uint64 // differs between regions
	if len(req.Ranges) > 0 {
		seed = murmur3.Sum64(req.Ranges[0].Start)
	}
	random := rand.New(rand.NewPCG(seed, req.Read.TS))
	switch plan.Tp {
	case tipb.AnalyzeType_TypeFullSampling:
		return sampleRows(c, plan.ColReq, random)
	case tipb.AnalyzeType_TypeIndex:
		return analyzeKeys(c, plan.IdxReq, table.IndexPrefixSize)
	case tipb.AnalyzeType_TypeCommonHandle:
		return analyzeKeys(c, plan.IdxReq, table.RowPrefixSize)
	case tipb.AnalyzeType_TypeColumn:
		return sampleColumns(c, plan.ColReq, random)
	case tipb.AnalyzeType_TypeMixed: // the columns, then the common handle in a second pass
		columns, err := sampleColumns(c, plan.ColReq, random)
		if err != nil {
			return nil, err
		}
		if c.rest != nil {
			// The samples were too large, so the cursor stopped early. Run will return ErrTooLarge.
			return &tipb.AnalyzeMixedResp{}, nil
		}
		again := newCursor(c.snap, req)
		defer again.close()
		keys, err := analyzeKeys(again, plan.IdxReq, table.RowPrefixSize)
		return &tipb.AnalyzeMixedResp{ColumnsResp: columns, IndexResp: keys}, err
	}
	return nil, fmt.Errorf("%w ANALYZE of type %v", expr.ErrUnsupported, plan.Tp)
}

// eachRow calls f with each row's key and encoded columns. The columns are valid only during that
// call to f.
func eachRow(c *cursor, plan *tipb.AnalyzeColumnsReq, f func(key []byte, columns [][]byte)) error {
	columns, err := columnsOf(plan.GetColumnsInfo())
	if err != nil {
		return err
	}
	decoder := table.RowDecoder{Columns: columns, PrimaryKey: plan.GetPrimaryColumnIds()}
	encoded := make([][]byte, len(columns))
	return c.each(func(key, value []byte) error {
		row, err := decoder.Decode(key, value)
		if err != nil {
			return err
		}
		for i, d := range row {
			encoded[i] = d.Append(encoded[i][:0])
		}
		f(key, encoded)
		return nil
	})
}

// sampleRows samples whole rows and counts the values in each column and each column group.
func sampleRows(c *cursor, plan *tipb.AnalyzeColumnsReq, random *rand.Rand) (*tipb.AnalyzeColumnsResp, error) {
	width := len(plan.GetColumnsInfo())
	for _, g := range plan.GetColumnGroups() {
		for _, i := range g.GetColumnOffsets() {
			if i < 0 || i >= int64(width) {
				return nil, fmt.Errorf("%w: column %d of %d", expr.ErrInvalid, i, width)
			}
		}
	}

	// counters holds one counter per column, followed by one per column group.
	counters := make([]counter, width+len(plan.GetColumnGroups()))
	sampler := sampler{size: plan.GetSampleSize(), rate: plan.GetSampleRate(), random: random}
	collector := &tipb.RowSampleCollector{}
	var joined []byte
	err := eachRow(c, plan, func(_ []byte, columns [][]byte) {
		collector.Count++
		for i, value := range columns {
			counters[i].add(value, plan.GetSketchSize())
		}
		for i, g := range plan.GetColumnGroups() {
			joined = joined[:0]
			for _, j := range g.GetColumnOffsets() {
				joined = append(joined, columns[j]...)
			}
			counters[width+i].add(joined, plan.GetSketchSize())
		}
		sampler.offer(columns)
		if sampler.bytes >= MaxResponseBytes {
			c.stop()
		}
	})

	collector.Samples = sampler.samples
	for _, counter := range counters {
		collector.NullCounts = append(collector.NullCounts, counter.nulls)
		collector.TotalSize = append(collector.TotalSize, counter.bytes)
		collector.FmSketch = append(collector.FmSketch, counter.distinct())
	}
	return &tipb.AnalyzeColumnsResp{RowCollector: collector}, err
}

// sampleColumns handles version 1 of TiDB's statistics, which samples each column separately. If
// the table has an integer handle, sampleColumns builds a histogram of it. For every other column,
// it collects samples and sketches.
func sampleColumns(c *cursor, plan *tipb.AnalyzeColumnsReq, random *rand.Rand) (*tipb.AnalyzeColumnsResp, error) {
	infos := plan.GetColumnsInfo()
	first := 0 // the first column that is not the integer handle
	if len(infos) > 0 && infos[0].GetPkHandle() {
		first = 1
	}
	counters := make([]counter, len(infos))
	samplers := make([]sampler, len(infos))
	sketches, err := newCountMins(len(infos), plan.GetCmsketchDepth(), plan.GetCmsketchWidth())
	if err != nil {
		return nil, err
	}
	for i := range samplers {
		samplers[i] = sampler{size: plan.GetSampleSize(), random: random}
	}
	handles := newHistogram(plan.GetBucketSize())

	err = eachRow(c, plan, func(key []byte, columns [][]byte) {
		if first > 0 { // column 0 is the integer handle
			handles.add(handleInKey(key, infos[0]))
		}
		size := 0
		for i := first; i < len(columns); i++ {
			notNull := counters[i].add(columns[i], plan.GetSketchSize())
			if notNull {
				samplers[i].offer(columns[i : i+1])
				sketches[i].add(columns[i])
			}
			size += samplers[i].bytes
		}
		if size >= MaxResponseBytes {
			c.stop()
		}
	})

	resp := &tipb.AnalyzeColumnsResp{PkHist: handles.Histogram}
	for i := first; i < len(infos); i++ {
		collector := counters[i].collector()
		collector.CmSketch = sketches[i].CMSketch
		for _, sample := range samplers[i].samples {
			collector.Samples = append(collector.Samples, sample.Row[0]) // each sample has one column
		}
		resp.Collectors = append(resp.Collectors, collector)
	}
	return resp, err
}

// handleInKey returns the integer handle in a row's key as an encoded datum: a flag byte followed
// by eight bytes. Such datums sort bytewise in numeric order.
func handleInKey(key []byte, column *tipb.ColumnInfo) []byte {
	datum := append([]byte{byte(table.FlagInt)}, key[table.RowPrefixSize:]...)
	if column.GetFlag()&table.UnsignedFlag != 0 {
		datum[0] = byte(table.FlagUint)
		// The key encodes every handle as a signed integer, which flips the top bit. An unsigned
		// datum doesn't flip that bit, so flip it back.
		datum[1] ^= 0x80
	}
	return datum
}

// analyzeKeys builds a histogram of the datums that follow the prefix in each key. These datums are
// the columns of an index or a common handle.
func analyzeKeys(c *cursor, plan *tipb.AnalyzeIndexReq, prefixSize int) (*tipb.AnalyzeIndexResp, error) {
	sketches, err := newCountMins(1, plan.GetCmsketchDepth(), plan.GetCmsketchWidth())
	if err != nil {
		return nil, err
	}
	var values counter
	h := newHistogram(plan.GetBucketSize())
	err = c.each(func(key, _ []byte) (err error) {
		key = key[min(prefixSize, len(key)):]
		rest := key // the bytes after the columns decoded so far
		for range plan.GetNumColumns() {
			if _, rest, err = table.Decode(rest); err != nil {
				return err
			}
			// A query may use only the leading columns, so count every prefix of the columns.
			firstColumns := key[:len(key)-len(rest)]
			sketches[0].add(firstColumns)
		}
		datums := key[:len(key)-len(rest)]
		h.add(datums)
		values.add(datums, plan.GetSketchSize())
		return nil
	})
	return &tipb.AnalyzeIndexResp{Hist: h.Histogram, Cms: sketches[0].CMSketch, Collector: values.collector()}, err
}
