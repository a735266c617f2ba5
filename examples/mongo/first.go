// The first documents of a sort, found through an index on the sort's first path. The query reads
// the index's first entries and sorts their documents in memory. That is the answer if no unread
// entry can belong to an earlier document. Otherwise, the query tries again with more entries.

package main

import (
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// A sort reads spareSortEntries more entries than it needs documents, and then sortEntryGrowth
// times as many, up to maxSortEntries. Beyond that, it sorts all matching documents.
const spareSortEntries, sortEntryGrowth, maxSortEntries = 16, 8, 4096

// sortPlan is a plan with one span, whose entries begin with row and continue with the first path
// of a sort.
type sortPlan struct {
	plan
	row      string
	pathEnds bool // the sort's first path is the last one in the index's rows
}

// sortByIndex returns documents that begin with the first c.skip+c.limit of a cursor, in its order.
// known is false if no index can find them cheaply.
func (r *request) sortByIndex(c *cursor) (first []stored, known bool) {
	if c.limit > maxSortEntries || c.skip > maxSortEntries {
		return nil, false
	}
	// If the filter selects few documents, it is cheaper to sort them all.
	if r.findCandidates(c.collection, &c.filter, ascending, firstEntries); c.filter.hasCandidates {
		return nil, false
	}
	p := r.planForSort(c)
	if p == nil {
		return nil, false
	}
	for limit := int(c.skip+c.limit) + spareSortEntries; limit <= maxSortEntries; limit *= sortEntryGrowth {
		if first, known = r.sortFirstEntries(c, *p, limit); known {
			return first, true
		}
	}
	return nil, false
}

// sortFirstEntries is one try of sortByIndex, with the plan's first limit entries.
func (r *request) sortFirstEntries(c *cursor, p sortPlan, limit int) (first []stored, known bool) {
	need, d := int(c.skip+c.limit), direction(c.order[0].Value == -1)
	h := r.readPlan(p.plan, d, limit)
	first = r.sortCandidates(c, h.ids)
	if h.complete || h.last == nil || len(first) < need {
		return first, h.complete
	}

	// Compare the point that the scan has reached with the value of the last document needed.
	value := first[need-1].keys[0]
	ties, reached := p.keys(p.row, startingWith(value)), string(h.last.Key)
	if reached < ties.start || reached >= ties.end {
		return first, (reached >= ties.end) == (d == ascending)
	}

	// The scan has stopped among that value's entries, and there may be any number of them. If
	// they are in the order of their ids, and so are ties, only the first of them are needed.
	tiesByID := len(c.order) == 1 || c.order[1].Key == "_id"
	if !tiesByID || !p.pathEnds || len(p.row+value) >= maxRowBytes {
		return nil, false
	}
	d = direction(len(c.order) > 1 && c.order[1] == bson.E{Key: "_id", Value: -1})
	tied := r.readPlan(plan{prefix: p.prefix, spans: []span{ties}}, d, limit)
	first = r.sortCandidates(c, slices.Concat(h.ids, tied.ids))
	if tied.complete || tied.last == nil || len(first) < need {
		return first, tied.complete && len(first) >= need
	}
	read, _ := allValues.cutAfter(string(tied.last.Value), d)
	return first, read.contains(sortKey(idOf(first[need-1].doc)))
}

// sortCandidates sorts the documents with the given ids that match a cursor's filter.
func (r *request) sortCandidates(c *cursor, ids []string) []stored {
	f := c.filter
	f.setCandidates(slices.Clone(ids))
	return r.sortAll(r.matching(c.collection, &f, ascending), c.order)
}

// planForSort returns the plan for a cursor's sort, or nil if no index has one. The filter must
// name one value for each path that precedes the sort's in the index. The more such paths an index
// has, the better it is.
func (r *request) planForSort(c *cursor) (p *sortPlan) {
	path, best := c.order[0].Key, -1
	for _, x := range r.currentIndexes(c.collection) {
		paths := x.paths()
		position := slices.Index(paths, path)
		if !x.isReady() || position <= best {
			continue
		}
		if rows, named := c.filter.rowsFor(paths[:position], 1); named == position && len(rows) == 1 {
			p = &sortPlan{plan{prefix: c.collection.orderedPrefix(x.id)}, rows[0], position == len(paths)-1}
			best = position
		}
	}
	if p == nil {
		return nil
	}
	bounds := c.filter.bounds[path]
	if len(bounds) > 0 && r.isMultikey(p.prefix, best) {
		bounds = nil // an array may match by one element and be sorted by another
	}
	p.spans = []span{p.keys(p.row, intersection(bounds))}
	return p
}
