package explain

import (
	"cmp"
	"iter"
	"maps"
	"slices"
)

// InOrder returns a table's cases in key order. A graded test stops at its first failure, so with
// Go's random map order, each run of a buggy solution could stop at a different case.
func InOrder[K cmp.Ordered, V any](table map[K]V) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, key := range slices.Sorted(maps.Keys(table)) {
			if !yield(key, table[key]) {
				return
			}
		}
	}
}
