// Choosing the entries to show.

package logview

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

const (
	// MaxEntries limits the indexes that a running store is asked for at once.
	MaxEntries = 1000
	// lastRows is about how many indexes the zero Span selects, so that a table fits 24 rows.
	lastRows = 10
)

// Span is the indexes from From through To. The zero Span stands for the last entries of each log.
type Span struct{ From, To uint64 }

// ParseSpan parses a first and a last index. Without the last, the span is a single index. Without
// either, it is zero.
func ParseSpan(from, to string) (Span, error) {
	var bounds []uint64
	for _, text := range []string{from, to} {
		if text == "" {
			continue
		}
		index, err := strconv.ParseUint(text, 10, 64)
		if err != nil || index == 0 {
			return Span{}, fmt.Errorf("%.20q is not a log index: use a number from 1 up", text)
		}
		bounds = append(bounds, index)
	}
	if len(bounds) == 0 {
		return Span{}, nil
	}
	span := Span{From: bounds[0], To: bounds[len(bounds)-1]}
	if span.To < span.From {
		return Span{}, fmt.Errorf("the last index, %d, is before the first, %d", span.To, span.From)
	}
	return span, nil
}

// Indexes returns the indexes in the span at which any of the replicas has an entry, in ascending
// order. It stops after limit of them, and then reports that there are more.
func (s Span) Indexes(replicas []Replica, limit int) (indexes []uint64, more bool) {
	chosen := map[uint64]bool{}
	if s == (Span{}) {
		// The logs may end far apart, so each contributes its own last entries.
		for back := uint64(0); back < lastRows && len(chosen) < lastRows; back++ {
			for _, r := range replicas {
				if r.Log.GetLast() > r.Log.GetCompacted()+back {
					chosen[r.Log.Last-back] = true
				}
			}
		}
		return slices.Sorted(maps.Keys(chosen)), false
	}
	for _, r := range replicas {
		first := max(s.From, r.Log.GetCompacted()+1)
		for index := first; index <= min(s.To, r.Log.GetLast()) && index-first <= uint64(limit); index++ {
			chosen[index] = true
		}
	}
	indexes = slices.Sorted(maps.Keys(chosen))
	return indexes[:min(len(indexes), limit)], len(indexes) > limit
}
