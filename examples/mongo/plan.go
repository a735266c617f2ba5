// Which ordered entries a filter needs. An index serves a filter that names the values of its first
// paths, or bounds the path after those, or both.

package main

import (
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

// entriesPerSpan is the cost of starting another scan, expressed in entries read.
const entriesPerSpan = 16

// plan is the entries of an index that a query reads. Every matching document has one of them, or
// has the overflow row.
type plan struct {
	prefix string // of the index's ordered entries
	spans  []span // of keys
	byID   bool   // there is one span, and its entries are in the order of their ids
}

// keys returns the span of the entries that begin with row and continue with one of the values.
func (p plan) keys(row string, values span) span {
	return values.under(row).widen(maxRowBytes).under(p.prefix)
}

// planFor returns the plan for a filter, with at most maxSpans spans. It returns nil if the index
// doesn't narrow the search.
func (r *request) planFor(c collection, x index, f filter, maxSpans int) *plan {
	p := &plan{prefix: c.orderedPrefix(x.id)}
	paths := x.paths()
	rows, named := f.rowsFor(paths, maxSpans)
	if !x.isReady() {
		return nil
	}
	if named == len(paths) && len(rows) == 1 {
		p.spans, p.byID = []span{f.idKeys(p.prefix + rows[0])}, true
		return p
	}
	var bounds []span
	if named < len(paths) {
		bounds = f.bounds[paths[named]]
	}
	if named == 0 && len(bounds) == 0 {
		return nil
	}
	if len(bounds) > 1 && r.isMultikey(p.prefix, named) {
		bounds = bounds[:1] // different elements may satisfy the bounds: [0, 9] matches {$gt: 3, $lt: 5}
	}
	for _, row := range rows {
		p.spans = append(p.spans, p.keys(row, intersection(bounds)))
	}
	return p
}

// rowsFor returns up to most rows for the first n paths, whose values the filter names. Every
// matching document has a row that begins with one of them.
func (f filter) rowsFor(paths []string, most int) (rows []string, n int) {
	rows = []string{""}
	for _, path := range paths {
		choices, named := f.choices[path]
		// An array has entries only for its elements.
		if !named || len(rows)*len(choices) > most || slices.ContainsFunc(choices, is[bson.A]) {
			break
		}
		rows = combine(rows, sortKeys(choices))
		n++
	}
	return rows, n
}

// intersection returns the values that lie within all the bounds.
func intersection(bounds []span) span {
	values := allValues
	for _, bound := range bounds {
		values = values.intersect(bound)
	}
	return values
}

// isMultikey reports whether any document has several values for an index's path at position.
func (r *request) isMultikey(prefix string, position int) bool {
	return len(r.keys(startingWith(prefix+multikeyRow(position)), 1)) > 0
}

// hits is the result of reading a plan's entries.
type hits struct {
	ids      []string // sorted and distinct
	complete bool     // all entries were read
	// last is the entry at which reading stopped, if that was in the plan's last span.
	last *client.Pair
}

// readPlan reads up to limit of a plan's entries, beginning with those of the overflow row.
func (r *request) readPlan(p plan, d direction, limit int) hits {
	h := hits{complete: true}
	spans := append([]span{startingWith(p.prefix + overflowRow)}, p.spans...)
	for i := 0; i < len(spans) && h.complete; i++ {
		pairs := r.scan(spans[i], d, limit-len(h.ids))
		for _, pair := range pairs {
			h.ids = append(h.ids, string(pair.Value))
		}
		h.complete = len(h.ids) < limit
		if !h.complete && i > 0 && i == len(spans)-1 {
			h.last = &pairs[len(pairs)-1]
		}
	}
	slices.Sort(h.ids)
	h.ids = slices.Compact(h.ids)
	return h
}
