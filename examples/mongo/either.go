// Filters that indexes serve in parts. Each clause of a $or finds its own candidates, possibly in
// an index of its own. So do the two kinds of values that a regular expression can match.

package main

import "go.mongodb.org/mongo-driver/v2/bson"

// alternatives is a list of filters, at least one of which every matching document satisfies. They
// are used only to find candidates.
type alternatives []filter

// addRegex narrows f if a regular expression matches only strings with a certain prefix. It also
// matches a stored regular expression that is equal to it, which can't be an id.
func (f *filter) addRegex(path string, re bson.Regex) {
	prefix := literalPrefix(re)
	if prefix == "" {
		return
	}
	next := []byte(prefix)
	next[len(next)-1]++ // UTF-8 has no byte 0xff, so this can't overflow
	texts := span{sortKey(prefix), sortKey(string(next))}
	if path == "_id" {
		f.span = f.intersect(texts)
		return
	}
	f.alternatives = append(f.alternatives, alternatives{
		{span: allValues, bounds: map[string][]span{path: {texts}}},
		{span: allValues, choices: map[string]bson.A{path: {re}}},
	})
}

// uniteCandidates sets a filter's candidates to those of its alternatives, unless they have too
// many: limit more than their allowance. Each alternative keeps its own for a later try.
func (r *request) uniteCandidates(c collection, f *filter, list alternatives, limit int) {
	var ids []string
	most := limit + list.allowance()
	for i := range list {
		r.findCandidates(c, &list[i], ascending, limit)
		ids = append(ids, list[i].candidates...)
		if !list[i].hasCandidates || len(ids) > most {
			return
		}
	}
	f.setCandidates(ids)
}

// allowance is the number of candidates that are in proportion to the request: a few for each
// alternative, and one for each value that it names.
func (list alternatives) allowance() (n int) {
	for _, f := range list {
		n += entriesPerSpan
		for _, values := range f.choices {
			n += len(values)
		}
		for _, inner := range f.alternatives {
			n += inner.allowance()
		}
	}
	return n
}
