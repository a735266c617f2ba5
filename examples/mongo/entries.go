// Ordered entries, which let a query find documents by their values. A document has one entry for
// each of its rows in an index. A row is a sort key for each of the index's paths, concatenated. If
// a path has several values, the document has a row for every combination.
//
//	prefix row sortKey(_id)   →   sortKey(_id)
//
// The entries only have to yield a superset of a query's documents, because the filter is applied
// afterwards. So a long row is truncated, and a sparse or partial index has entries for all
// documents.

package main

import (
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/examples/internal/front"
)

const (
	// maxRowBytes is the room that the longest names and the longest id leave in a key.
	maxRowBytes = 240
	// maxRows bounds the entries that one document has in one index.
	maxRows = 1000
	// overflowRow is the only row of a document that would have more than maxRows. Such a document
	// is a candidate for every query.
	overflowRow = "\x00"
)

// multikeyRow is an additional row of the documents that have several values for the index's path
// at position. Like overflowRow, it sorts before all rows of values.
func multikeyRow(position int) string { return "\x01" + front.OrderedInt(int64(position)) }

// paths returns the paths that make up a row. A compound index's final _id is left out, because
// the id follows the row anyway.
func (x index) paths() (paths []string) {
	for i, e := range x.key {
		if e.Key != "_id" || i == 0 || i < len(x.key)-1 {
			paths = append(paths, e.Key)
		}
	}
	return paths
}

// keysAt returns the distinct sort keys by which a filter can find a document at a path, or by
// which a sort can order it. There is at least one. An array is represented by its elements.
func keysAt(doc bson.D, path string) []string {
	parts := strings.Split(path, ".")
	values, _ := indexedAt(doc, parts)
	keys := sortKeys(values)
	for _, value := range (fieldIndex{}).valuesAt(doc, parts) {
		elements, isArray := value.(bson.A)
		if !isArray {
			elements = bson.A{unwrap(value)}
		}
		keys = append(keys, sortKeys(elements)...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// rows returns a document's rows in the index.
func (x index) rows(doc bson.D) []string {
	rows := []string{""}
	var multikey []string
	for position, path := range x.paths() {
		keys := keysAt(doc, path)
		if len(rows)*len(keys) > maxRows {
			return []string{overflowRow}
		}
		if len(keys) > 1 {
			multikey = append(multikey, multikeyRow(position))
		}
		rows = combine(rows, keys)
	}
	return append(rows, multikey...)
}

// combine returns each row followed by each of the keys, truncated to maxRowBytes.
func combine(rows, keys []string) (longer []string) {
	for _, row := range rows {
		for _, key := range keys {
			longer = append(longer, row+truncate(key, maxRowBytes-len(row)))
		}
	}
	return longer
}

func truncate(s string, bytes int) string { return s[:min(len(s), bytes)] }

// orderedKeys returns the keys of a document's ordered entries in an index. A nil document has
// none.
func (c collection) orderedKeys(x index, doc bson.D) map[string]bool {
	if doc == nil || x.unsupported != nil {
		return nil
	}
	keys := map[string]bool{}
	prefix, id := c.orderedPrefix(x.id), sortKey(idOf(doc))
	for _, row := range x.rows(doc) {
		keys[prefix+row+id] = true
	}
	return keys
}

// reorder writes the ordered entries that differ between two versions of a document.
func (r *request) reorder(c collection, indexes []index, rev revision) {
	// One index at a time, because all the keys may far exceed a transaction.
	for i := 0; i < len(indexes) && r.err == nil; i++ {
		before, after := c.orderedKeys(indexes[i], rev.old), c.orderedKeys(indexes[i], rev.changed)
		for key := range before {
			if after[key] {
				delete(after, key)
			} else {
				r.set(key, nil)
			}
		}
		for key := range after {
			r.set(key, []byte(sortKey(idOf(rev.changed))))
		}
	}
}
