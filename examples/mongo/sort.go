// Sorting by fields other than _id, which is done in memory.

package main

import (
	"iter"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
)

const maxSortBytes = 100 << 20

// order returns the paths in the command's "sort" field, each with 1 or -1. An empty result means
// the order in which documents are stored.
func (r *request) order() (order bson.D) {
	for _, e := range optional(r.arguments, "sort", bson.D{}) {
		n, whole := wholeNumber(e.Value)
		isDirection := whole && (n == 1 || n == -1)
		if !isDirection || slices.ContainsFunc(strings.Split(e.Key, "."), isSpecial) {
			r.fail(badValue.errorf("sort takes field names with 1 or -1: %.100s", e.Key))
		}
		order = append(order, bson.E{Key: e.Key, Value: int(n)})
	}
	return order
}

// isSpecial reports whether a path component is not a plain field name: it is empty, begins with $,
// or is an array index.
func isSpecial(part string) bool {
	_, isIndex := arrayIndex(part)
	return part == "" || part[0] == '$' || isIndex
}

// sorted returns a cursor's documents in its order. It may omit those beyond the cursor's limit.
func (r *request) sorted(c *cursor) []stored {
	if first, known := r.sortByIndex(c); known {
		return first
	}
	return r.sortAll(r.matching(c.collection, &c.filter, ascending), c.order)
}

// sortAll reads all documents from source and sorts them. Ties keep their order.
func (r *request) sortAll(source iter.Seq[stored], order bson.D) (all []stored) {
	bytes := 0
	for found := range source {
		if bytes += found.bytes; bytes > maxSortBytes {
			r.fail(exceededMemoryLimit.errorf(
				"a sort is limited to %d bytes of documents: narrow the filter", maxSortBytes))
			return nil
		}
		found.keys = r.orderKeys(found.doc, order)
		all = append(all, found)
	}
	slices.SortStableFunc(all, func(a, b stored) int { return compareKeys(a.keys, b.keys, order) })
	return all
}

// compareKeys compares the sort keys of two documents. The first path that differs determines the
// result.
func compareKeys(a, b []string, order bson.D) int {
	for i, path := range order {
		if a[i] != b[i] {
			direction := path.Value.(int)
			return direction * strings.Compare(a[i], b[i])
		}
	}
	return 0
}

// orderKeys returns a document's sort key for each path that order lists. If a path has several
// values because it encounters an array, an ascending sort uses the smallest and a descending sort
// uses the largest.
func (r *request) orderKeys(doc bson.D, order bson.D) (result []string) {
	arrays := 0
	for _, e := range order {
		values, inArray := indexedAt(doc, strings.Split(e.Key, "."))
		if inArray {
			arrays++
		}
		if e.Value == 1 {
			result = append(result, slices.Min(sortKeys(values)))
		} else {
			result = append(result, slices.Max(sortKeys(values)))
		}
	}
	if arrays > 1 {
		r.fail(badValue.errorf("can't sort by several fields that are in arrays"))
	}
	return result
}
