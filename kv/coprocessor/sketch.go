// Compact summaries of large numbers of values: a sample, the number of distinct values, their
// frequencies, and a histogram.

package coprocessor

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/twmb/murmur3"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/coprocessor/expr"
	"tinykv/kv/coprocessor/table"
	"tinykv/proto/tipb"
)

// Bounds on what a plan may ask for. TiDB's defaults are 10,000 hashes, 256 buckets, and 10,240
// counters per column.
const (
	maxHashes   = 1 << 14
	maxBuckets  = 1 << 10
	maxCounters = 4 << 20
)

// sampler picks rows at random. If size is positive, it keeps that many rows, and every row is
// equally likely to be among them (Vitter, "Random sampling with a reservoir", 1985, algorithm R).
// Otherwise it keeps each row with the probability given by rate.
type sampler struct {
	size    int64
	rate    float64
	random  *rand.Rand
	seen    int64 // the number of calls to offer
	samples []*tipb.RowSample
	bytes   int // the size of the samples
}

// offer presents one more row to the sampler. If the sampler keeps the row, it makes a copy.
func (s *sampler) offer(row [][]byte) {
	s.seen++
	i := int64(len(s.samples)) // the position of the new sample
	switch {
	case s.size <= 0: // sampling by rate
		if s.random.Float64() >= s.rate {
			return
		}
		s.samples = append(s.samples, nil)
	case i < s.size: // the reservoir has room
		s.samples = append(s.samples, nil)
	default: // the row may replace a sample
		i = s.random.Int64N(s.seen)
		if i >= s.size {
			return
		}
	}

	// TiDB merges the samples from all regions by keeping those with the largest weights.
	sample := &tipb.RowSample{Weight: s.random.Int64()}
	for _, value := range row {
		sample.Row = append(sample.Row, bytes.Clone(value))
	}
	s.bytes += proto.Size(sample) - proto.Size(s.samples[i])
	s.samples[i] = sample
}

// counter counts encoded values and estimates how many of them are distinct.
//
// For the estimate, it keeps a value's hash only if hash&mask is 0. Whenever there are too many
// hashes, it adds one bit to mask, which drops about half of them. There are therefore about
// len(hashes)*(mask+1) distinct values (Flajolet, "On adaptive sampling", 1990).
type counter struct {
	nulls, values, bytes int64 // values and bytes exclude NULLs
	mask                 uint64
	hashes               map[uint64]bool
}

// add counts a value and reports whether it is non-NULL. size limits the number of hashes.
func (c *counter) add(value []byte, size int64) bool {
	if len(value) == 1 && value[0] == byte(table.FlagNull) {
		c.nulls++
		return false
	}
	c.values++
	c.bytes += int64(max(0, len(value)-1)) // exclude the first byte, which is the datum's flag
	if c.hashes == nil {
		c.hashes = map[uint64]bool{}
	}
	if hash := murmur3.Sum64(value); hash&c.mask == 0 {
		c.hashes[hash] = true
	}
	if int64(len(c.hashes)) > min(size, maxHashes) {
		c.mask = c.mask<<1 | 1
		maps.DeleteFunc(c.hashes, func(hash uint64, _ bool) bool { return hash&c.mask != 0 })
	}
	return true
}

func (c *counter) distinct() *tipb.FMSketch {
	return &tipb.FMSketch{Mask: c.mask, Hashset: slices.Sorted(maps.Keys(c.hashes))}
}

func (c *counter) collector() *tipb.SampleCollector {
	return &tipb.SampleCollector{NullCount: c.nulls, Count: c.values, TotalSize: c.bytes, FmSketch: c.distinct()}
}

// countMin is a count-min sketch, which estimates how often each value occurs (Cormode and
// Muthukrishnan, "An improved data stream summary", 2005). It has several rows of counters. Each
// value increments one counter per row, chosen by a hash. TiDB looks up values in the sketch, so
// the hash function must match TiDB's.
type countMin struct{ *tipb.CMSketch }

// newCountMins returns n sketches, each with depth rows of width counters. If depth or width is not
// positive, the sketches have a nil CMSketch and don't count anything.
func newCountMins(n int, depth, width int32) ([]countMin, error) {
	sketches := make([]countMin, n)
	if depth <= 0 || width <= 0 {
		return sketches, nil
	}
	const minRowCost = 64 // a shorter row counts as this many counters, because each row has overhead
	countersPerSketch := int64(depth) * int64(max(width, minRowCost))
	if countersPerSketch > maxCounters/int64(max(n, 1)) {
		return nil, fmt.Errorf("%w %d sketches of %d by %d counters: analyze fewer columns",
			expr.ErrUnsupported, n, depth, width)
	}
	for i := range sketches {
		sketches[i].CMSketch = &tipb.CMSketch{}
		for range depth {
			sketches[i].Rows = append(sketches[i].Rows, &tipb.CMSketchRow{Counters: make([]uint32, width)})
		}
	}
	return sketches, nil
}

func (s countMin) add(value []byte) {
	h1, h2 := murmur3.Sum128(value)
	for i, row := range s.GetRows() {
		at := (h1 + h2*uint64(i)) % uint64(len(row.Counters))
		row.Counters[at]++
	}
}

// histogram divides values into buckets that each hold about the same number of values. The values
// must arrive in sorted order, and their count is not known in advance. When the buckets run out,
// neighbours are therefore merged in pairs, and from then on a bucket may hold twice as many
// values.
//
// In a tipb.Bucket, Count is the number of values in that bucket and all earlier ones. Repeats is
// the number of times UpperBound occurs. Ndv is the number of distinct values.
type histogram struct {
	*tipb.Histogram
	size  int   // the maximum number of buckets
	depth int64 // a bucket with this many values doesn't accept a new one
}

func newHistogram(size int64) *histogram {
	return &histogram{Histogram: &tipb.Histogram{}, size: int(max(2, min(size, maxBuckets))), depth: 1}
}

// add counts a value, which must not be less than the previous one. The histogram may retain the
// slice.
func (h *histogram) add(value []byte) {
	n := len(h.Buckets)
	if n > 0 && bytes.Equal(h.Buckets[n-1].UpperBound, value) { // equal values stay together
		h.Buckets[n-1].Count++
		h.Buckets[n-1].Repeats++
		return
	}
	if n == h.size && h.lastIsFull() {
		h.mergeNeighbours()
	}
	if n == 0 || h.lastIsFull() {
		h.Buckets = append(h.Buckets, &tipb.Bucket{
			LowerBound: value,
			Count:      h.countBefore(len(h.Buckets)),
			Ndv:        new(int64),
		})
	}
	last := h.Buckets[len(h.Buckets)-1]
	last.UpperBound = value
	last.Repeats = 1
	last.Count++
	*last.Ndv++
	h.Ndv++
}

// countBefore returns the number of values in the buckets before bucket i.
func (h *histogram) countBefore(i int) int64 {
	if i == 0 {
		return 0
	}
	return h.Buckets[i-1].Count
}

func (h *histogram) lastIsFull() bool {
	n := len(h.Buckets)
	return h.countBefore(n)-h.countBefore(n-1) >= h.depth
}

// mergeNeighbours halves the number of buckets. The second bucket in each pair absorbs the first;
// its Count already includes the first bucket's values.
func (h *histogram) mergeNeighbours() {
	var merged []*tipb.Bucket
	for pair := range slices.Chunk(h.Buckets, 2) {
		if len(pair) == 2 {
			pair[1].LowerBound = pair[0].LowerBound
			*pair[1].Ndv += *pair[0].Ndv
		}
		merged = append(merged, pair[len(pair)-1])
	}
	h.Buckets = merged
	h.depth *= 2
}
