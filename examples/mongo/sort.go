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

// sorted yields a cursor's documents in its order. It may omit those beyond the cursor's limit.
func (r *request) sorted(c *cursor) iter.Seq2[stored, error] {
	return func(yield func(stored, error) bool) {
		all, known, err := r.sortByIndex(c)
		if err == nil && !known {
			all, err = sortAll(r.matching(c.collection, &c.filter, ascending), c.order)
		}
		if err != nil {
			yield(stored{}, err)
			return
		}
		for _, found := range all {
			if !yield(found.stored, nil) {
				return
			}
		}
	}
}

// keyed is a document with its sort key for each path in a sort order.
type keyed struct {
	stored
	keys []string
}

// sortAll reads all documents from source and sorts them. Ties keep their order.
func sortAll(source iter.Seq2[stored, error], order bson.D) (all []keyed, _ error) {
	bytes := 0
	for found, err := range source {
		if err != nil {
			return nil, err
		}
		bytes += found.bytes
		if bytes > maxSortBytes {
			return nil, exceededMemoryLimit.errorf(
				"a sort is limited to %d bytes of documents: narrow the filter", maxSortBytes)
		}
		keys, err := orderKeys(found.doc, order)
		if err != nil {
			return nil, err
		}
		all = append(all, keyed{found, keys})
	}
	slices.SortStableFunc(all, func(a, b keyed) int { return compareKeys(a.keys, b.keys, order) })
	return all, nil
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
func orderKeys(doc bson.D, order bson.D) (result []string, _ error) {
	arrays := 0
	for _, e := range order {
		keys, inArray := leafKeys(doc, strings.Split(e.Key, "."))
		if inArray {
			arrays++
		}
		if e.Value == 1 {
			result = append(result, slices.Min(keys))
		} else {
			result = append(result, slices.Max(keys))
		}
	}
	if arrays > 1 {
		return nil, badValue.errorf("can't sort by several fields that are in arrays")
	}
	return result, nil
}

// leafKeys returns the sort keys at a path (at least one) and whether the path encounters an array.
func leafKeys(value any, path []string) (keys []string, inArray bool) {
	array, isArray := value.(bson.A)
	doc, _ := value.(bson.D)
	switch {
	case !isArray && len(path) == 0:
		return []string{sortKey(value)}, false
	case !isArray:
		return leafKeys(field(doc, path[0]), path[1:])
	case len(array) == 0 && len(path) == 0:
		return []string{emptyArrayKey}, true
	case len(array) == 0:
		return []string{sortKey(nil)}, true
	}

	// If the path ends at this array, each element contributes a key. Otherwise, the path continues
	// into each element, and a non-document element is treated as an empty document.
	for _, element := range array {
		inner := []string{sortKey(element)}
		if len(path) > 0 {
			doc, _ := element.(bson.D)
			inner, _ = leafKeys(doc, path)
		}
		keys = append(keys, inner...)
	}
	return keys, true
}
