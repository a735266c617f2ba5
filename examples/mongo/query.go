// How a filter finds its documents. If it names their ids, or their values in a unique index, it
// reads just those documents. The same holds if an index has few ordered entries for it.
//
// Otherwise a scan is the better plan if the filter selects much of the collection, and an index if
// it doesn't. The front keeps no statistics that could tell, so it starts to scan, and tries the
// indexes again with a higher limit whenever the scan has doubled in length. The total cost is
// within a constant factor of the better plan's, plus a lookup for each clause of a $or.

package main

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// Documents are read by id in batches. These double in size as long as they are small.
const (
	firstLookups, maxLookups = 4, 128
	smallLookupBytes         = 1 << 20
)

const (
	// firstEntries is the number of entries that a query reads from an index before it scans.
	firstEntries = 256
	// scannedPerEntry is the number of documents that a query must have scanned for each entry that
	// a later try may read. It keeps the indexes from slowing down a query that they can't help.
	scannedPerEntry = 2
)

// stored is a document and its BSON size.
type stored struct {
	doc   bson.D
	bytes int
	keys  []string // set by a sort: its sort key for each path in the order
}

// matching yields the documents that match a filter, in the order of their ids. It stores any
// candidates that it finds in f, so that a cursor's next batch doesn't search for them again.
func (r *request) matching(c collection, f *filter, d direction) iter.Seq[stored] {
	return func(yield func(stored) bool) {
		r.read(c, f, d, func(value []byte) bool {
			doc, _, err := cutDocument(value)
			if r.fail(err); r.err != nil {
				return false
			}
			wanted := f.hasInRange(sortKey(idOf(doc))) && f.matches(doc)
			return !wanted || yield(stored{doc: doc, bytes: len(value)})
		})
	}
}

// read yields a superset of the documents that match a filter, in the order of their ids.
func (r *request) read(c collection, f *filter, d direction, yield func(value []byte) bool) {
	rest := f.span // the ids that are still to be read

	// tryIndexes yields the documents that it can find without a scan. It reports whether the scan
	// must go on.
	tryIndexes := func(limit int) bool {
		switch first := r.findCandidates(c, f, d, limit); {
		case f.hasCandidates:
			r.lookUp(c, f.candidates, rest, d, yield)
			return false
		case first.last != nil && limit == firstEntries:
			// A query with a small limit may need no more than these documents.
			var head span
			head, rest = rest.cutAfter(string(first.last.Value), d)
			return r.lookUp(c, first.ids, head, d, yield)
		}
		return true
	}
	if rest.isEmpty() || !tryIndexes(firstEntries) || rest.isEmpty() {
		return
	}
	scanned, limit := 0, 2*firstEntries
	for pair := range r.all(rest.idKeys(string(c)), d) {
		if !yield(pair.Value) {
			return
		}
		if scanned++; scanned == scannedPerEntry*limit {
			_, rest = rest.cutAfter(string(pair.Key[len(c):]), d)
			if !tryIndexes(limit) {
				return
			}
			limit *= 2
		}
	}
}

// idKeys returns the keys that consist of prefix and an id in the span. It may hold a few more if a
// bound is too long to be a key in the cluster.
func (s span) idKeys(prefix string) span {
	return s.widen(maxIDBytes + 1).under(prefix) // the key after the longest id is one byte longer
}

// hasInRange reports whether a stored document could have this sort key as its id, and lies in the
// filter's range.
func (f filter) hasInRange(id string) bool {
	return len(id) <= maxIDBytes && f.contains(id)
}

// setCandidates records that only documents whose ids have these sort keys can match.
func (f *filter) setCandidates(ids []string) {
	ids = slices.DeleteFunc(ids, not(f.hasInRange))
	slices.Sort(ids)
	f.candidates, f.hasCandidates = slices.Compact(ids), true
}

// findCandidates sets a filter's candidates, unless that takes more than limit ordered entries from
// every index. In that case, if first.last is not nil, first has all candidates up to that entry's
// id in direction d.
func (r *request) findCandidates(c collection, f *filter, d direction, limit int) (first hits) {
	if f.hasCandidates || len(f.choices)+len(f.bounds)+len(f.alternatives) == 0 {
		return hits{}
	}
	if ids, named := f.choices["_id"]; named {
		f.setCandidates(sortKeys(ids))
		return hits{}
	}
	for _, x := range r.currentIndexes(c) {
		// One batch reads any number of unique entries. Ordered ones need a scan for each value.
		if entries, covers := x.entriesFor(*f); covers {
			f.setCandidates(slices.Collect(maps.Values(r.readOwners(entries)))) // drops the empty owners
			return hits{}
		}
	}
	for _, x := range r.currentIndexes(c) {
		p := r.planFor(c, x, *f, limit/entriesPerSpan)
		if p == nil {
			continue
		}
		switch h := r.readPlan(*p, d, limit); {
		case h.complete:
			f.setCandidates(h.ids)
			return hits{}
		case p.byID:
			first = h
		}
	}
	for _, list := range f.alternatives {
		if r.uniteCandidates(c, f, list, limit); f.hasCandidates {
			return hits{}
		}
	}
	return first
}

// entriesFor returns entries of a unique index. If covers is true, every document that matches the
// filter owns one of them.
func (x index) entriesFor(f filter) (entries []entry, covers bool) {
	if !x.unique || !x.isReady() || field(x.spec, "partialFilterExpression") != (missing{}) {
		return nil, false
	}
	// An array has entries only for its elements, and a sparse index has none for a missing field.
	mayLackEntry := func(value any) bool { return value == nil || is[bson.A](value) }
	values := []bson.D{{}}
	for _, e := range x.key {
		choices, named := f.choices[e.Key]
		named = named && !slices.ContainsFunc(strings.Split(e.Key, "."), isSpecial) // "a.0" has two meanings
		if !named || slices.ContainsFunc(choices, mayLackEntry) || (len(values) > 1 && len(choices) > 1) {
			return nil, false
		}
		values = extend(values, e.Key, choices)
	}
	for _, value := range values {
		entries = append(entries, entry{key: x.entryKey(value)})
	}
	return entries, true
}

// lookUp yields the documents whose ids are among the sorted candidates and lie within a span. It
// returns false if yield has.
func (r *request) lookUp(c collection, candidates []string, within span, d direction, yield func([]byte) bool) bool {
	start, _ := slices.BinarySearch(candidates, within.start)
	end, _ := slices.BinarySearch(candidates, within.end)
	for size := firstLookups; start < end; {
		var keys []string
		for len(keys) < size && start < end {
			if d == ascending {
				keys = append(keys, string(c)+candidates[start])
				start++
			} else {
				end--
				keys = append(keys, string(c)+candidates[end])
			}
		}
		bytes := 0
		for _, value := range r.get(keys...) {
			bytes += len(value)
			if value != nil && !yield(value) {
				return false
			}
		}
		if bytes < smallLookupBytes {
			size = min(2*size, maxLookups)
		}
	}
	return true
}
