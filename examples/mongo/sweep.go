// Background work: deleting the documents that a TTL index has expired, and continuing builds whose
// command has ended. Every front does it, in ordinary transactions, so at worst two of them
// conflict and one retries.

package main

import (
	"context"
	"errors"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// sweepInterval is how often a front looks at each collection. MongoDB does so once per minute.
const sweepInterval = 10 * time.Second

// sweepPositions holds the key at which a sweep continues in each span of entries, by the span's
// start. Starting over would mean passing over all the entries that the sweep has deleted.
type sweepPositions map[string]string

// Sweep implements front.Server. It frees what drivers have abandoned, and takes one step in each
// collection that is due, so a backlog in one collection doesn't hold up the others.
func (s *server) Sweep(ctx context.Context) (more bool, err error) {
	s.expire(time.Now())
	if time.Since(s.listed) >= sweepInterval {
		var collections []collection
		collections, err = s.allCollections(ctx)
		s.listed = time.Now()
		for _, c := range collections {
			if s.due[c] == nil {
				s.due[c] = sweepPositions{}
			}
		}
	}
	for c, positions := range s.due {
		more, stepErr := s.sweepCollection(ctx, c, positions)
		if err = errors.Join(err, stepErr); !more {
			delete(s.due, c)
		}
	}
	return len(s.due) > 0, err
}

// sweepCollection takes one step for each of a collection's indexes, and reports whether more are
// due.
func (s *server) sweepCollection(ctx context.Context, c collection, positions sweepPositions) (more bool, err error) {
	var indexes []index
	err = s.step(ctx, func(r *request, _ int) { indexes = r.currentIndexes(c) })
	for _, x := range indexes {
		if x.isBuilding() && s.buildStep(ctx, &x) == nil { // the writes that it blocks report a failure
			more = true
		}
		if !x.expires || !x.isReady() {
			continue
		}
		prefix := c.orderedPrefix(x.id)
		for _, start := range []string{prefix + overflowRow, prefix + string(rankDate)} {
			var next string
			entries := span{max(start, positions[start]), start + afterAll}
			stepErr := s.step(ctx, func(r *request, size int) { next = r.deleteExpired(x, entries, size) })
			positions[start], err = next, errors.Join(err, stepErr)
			more = more || next != ""
		}
	}
	return more && err == nil, err
}

// deleteExpired reads up to size entries of a TTL index, and deletes their documents if they have
// expired. It returns the key at which to continue, or "" if no entries are left.
func (r *request) deleteExpired(x index, entries span, size int) (next string) {
	c := x.collection
	// The dates come from wall clocks, and the cluster's timestamps can be far ahead of those.
	cutoff := bson.DateTime(time.Now().UnixMilli() - 1000*x.ttlSeconds)
	entries.end = min(entries.end, c.orderedPrefix(x.id)+sortKey(cutoff))
	var ids []string
	for i, pair := range r.scan(entries, ascending, size) {
		if ids = append(ids, string(pair.Value)); i == size-1 {
			next = string(pair.Key) + "\x00"
		}
	}
	expired := r.filter(document(x.key[0].Key, document("$lt", cutoff)))
	expired.setCandidates(ids)
	for found := range r.matching(c, &expired, ascending) {
		if x.partial.matches(found.doc) {
			r.delete(c, found)
		}
	}
	return next
}

// allCollections returns the collections of all databases.
func (s *server) allCollections(ctx context.Context) (all []collection, _ error) {
	err := s.step(ctx, func(r *request, _ int) { all = r.collections(r.names(keyPrefix)...) })
	return all, err
}
