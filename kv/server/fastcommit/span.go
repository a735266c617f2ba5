// The keys a read covers.

package fastcommit

import (
	"bytes"
	"slices"

	"tinykv/kv/region"
	"tinykv/kv/txn"
)

// Span is what a read covers: a set of keys, or a range if there are no keys. The zero value is the
// whole region.
type Span struct {
	Keys   [][]byte
	Bounds region.Range // keys as the client sends them, not encoded
}

// SpanOfScan returns the range of a scan in either direction.
func SpanOfScan(options txn.ScanOptions) Span {
	if options.Reverse {
		return Span{Bounds: region.Range{Start: options.End, End: options.Start}}
	}
	return Span{Bounds: region.Range{Start: options.Start, End: options.End}}
}

// SpanOfRanges returns the smallest span that contains the ranges.
func SpanOfRanges(ranges []region.Range) Span {
	if len(ranges) == 0 {
		return Span{}
	}
	all := ranges[0]
	for _, r := range ranges[1:] {
		if bytes.Compare(r.Start, all.Start) < 0 {
			all.Start = r.Start
		}
		if len(all.End) == 0 {
			continue // the span already has no upper bound
		}
		if len(r.End) == 0 || bytes.Compare(r.End, all.End) > 0 {
			all.End = r.End
		}
	}
	return Span{Bounds: all}
}

// overlaps reports whether the span contains any of the keys, which must be sorted.
func (s Span) overlaps(sorted [][]byte) bool {
	if len(s.Keys) == 0 {
		// If any key is in the range, so is the first key at or after its start.
		first, _ := slices.BinarySearchFunc(sorted, s.Bounds.Start, bytes.Compare)
		return first < len(sorted) && s.Bounds.Contains(sorted[first])
	}
	return slices.ContainsFunc(s.Keys, func(key []byte) bool {
		_, found := slices.BinarySearchFunc(sorted, key, bytes.Compare)
		return found
	})
}
