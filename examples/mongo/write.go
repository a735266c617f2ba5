// Write commands. A command is a list of statements. A failed statement changes nothing and is
// reported in writeErrors.

package main

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

// statements returns the documents in the named command field, and the command's "ordered" field.
// It finishes by calling r.check, which rejects all unread fields, so the caller must read its
// other fields first.
func (r *request) statements(name string) (docs []bson.D, ordered bool) {
	for _, item := range required[bson.A](r.arguments, name) {
		doc, isDoc := item.(bson.D)
		if !isDoc {
			r.fail(typeMismatch.errorf("the field '%s' must contain documents", name))
		}
		docs = append(docs, doc)
	}
	ordered = optional(r.arguments, "ordered", true)
	r.check()
	return docs, ordered
}

// runStatements calls run for each of n statements and returns the writeErrors field if any fail.
// If ordered is true, it stops at the first failure.
func (r *request) runStatements(n int, ordered bool, run func(i int)) bson.D {
	var failures bson.A
	for i := 0; i < n && r.err == nil && !(ordered && failures != nil); i++ {
		run(i)
		if err := r.takeFailure(); err != nil {
			failure := translate(err)
			report := document("index", i, "code", failure.code, "errmsg", failure.message)
			failures = append(failures, append(report, failure.details...))
		}
	}
	if failures == nil {
		return nil
	}
	return document("writeErrors", failures)
}

func insert(r *request) bson.D {
	c := r.collection(r.name)
	docs, ordered := r.statements("documents")
	for i := range docs {
		docs[i] = withID(docs[i], missing{})
	}
	put := r.prepareInserts(c, docs...)
	n := 0
	failures := r.runStatements(len(docs), ordered, func(i int) {
		if put(i); r.err == nil {
			n++
		}
	})
	return append(document("n", n), failures...)
}

// prepareInserts reads in one batch which of the documents' ids and unique values are taken. It
// returns a function that inserts document i. If another transaction inserts the same id or value
// concurrently, one of the two fails with a conflict.
func (r *request) prepareInserts(c collection, docs ...bson.D) (put func(i int)) {
	indexes := r.beginPut(c)
	values := make([][]byte, len(docs))
	entries := make([][]entry, len(docs)) // the first entry of each document is its own key
	invalid := make([]error, len(docs))
	held := 0
	for i, doc := range docs {
		if values[i], invalid[i] = encode(doc); invalid[i] == nil && r.err == nil {
			own := entry{c.key(idOf(doc)), &idIndex, doc[:1], sortKey(idOf(doc))}
			entries[i] = append([]entry{own}, r.entries(indexes, doc, held)...)
			held += len(entries[i])
			invalid[i] = r.takeFailure()
		}
	}
	owned := r.readOwners(slices.Concat(entries...))
	return func(i int) {
		if r.fail(invalid[i]); r.err != nil {
			return
		}
		r.fail(owned.claim(c, entries[i]))
		r.set(entries[i][0].key, values[i])
		for _, e := range entries[i][1:] {
			r.set(e.key, []byte(e.owner))
		}
		r.reorder(c, indexes, revision{changed: docs[i]})
	}
}

// selectDocuments returns up to limit documents that match f. If order is nil, they are sorted by
// _id.
func (r *request) selectDocuments(c collection, f filter, order bson.D, limit int64) []stored {
	selected := &cursor{collection: c, filter: f, order: order, limit: limit}
	for selected.limit > 0 && r.err == nil { // fill stops at maxBatchBytes, and sets the limit to 0 at the end
		r.fill(selected, limit)
	}
	return selected.ready
}

// oneOrAll returns the limit for a statement that affects either one matching document or all of
// them.
func oneOrAll(all bool) int64 {
	if all {
		return math.MaxInt64
	}
	return 1
}

// maxChangedBytes is the cluster's limit on the size of a transaction.
const maxChangedBytes = 100 << 20

// updated is the result of an update.
type updated struct {
	matched, modified int
	last              bson.D // the last matched document or the inserted one, after the update
	inserted          bool
}

// update applies u to docs, the documents that match f. If there are none and upsert is true, it
// inserts a document instead.
func (r *request) update(c collection, docs []stored, f filter, u update, upsert bool) (result updated) {
	if len(docs) == 0 && upsert && r.err == nil {
		if result.last, r.err = u.upsert(f); r.err == nil {
			r.prepareInserts(c, result.last)(0)
		}
		return updated{matched: 1, last: result.last, inserted: true}
	}

	// Compute all the new documents before the first write so that an invalid update changes
	// nothing.
	var revisions []revision
	var values [][]byte
	changedBytes := 0
	for _, old := range docs {
		const inserts = false
		doc, rewrites, err := u.apply(old.doc, inserts)
		if r.fail(err); r.err != nil {
			return updated{}
		}
		result.last = doc
		after, err := encode(doc)
		r.fail(err)
		if before, _ := encode(old.doc); !bytes.Equal(before, after) || rewrites {
			revisions, values = append(revisions, revision{old.doc, doc}), append(values, after)
			changedBytes += len(after)
		}
		// Set has the same limit, but the front could run out of memory before the first Set.
		if changedBytes > maxChangedBytes {
			r.fail(fmt.Errorf("%w: update fewer documents at a time", client.ErrTxnTooLarge))
		}
	}
	if len(revisions) > 0 {
		r.reindex(c, r.beginPut(c), revisions)
	}
	for i, rev := range revisions {
		r.set(c.key(idOf(rev.changed)), values[i])
	}
	result.matched, result.modified = len(docs), len(revisions)
	return result
}

// updateCommand runs the "update" command. Each statement has a filter q and an update u.
func updateCommand(r *request) bson.D {
	c := r.collection(r.name)
	statements, ordered := r.statements("updates")
	matched := 0
	modified := 0
	upserted := bson.A{}
	failures := r.runStatements(len(statements), ordered, func(i int) {
		args := newArguments(statements[i])
		f := args.filter(required[bson.D](args, "q"))
		u := args.update(required[bson.D](args, "u"))
		upsert := optional(args, "upsert", false)
		multi := optional(args, "multi", false)
		if multi && u.replacement != nil {
			args.fail(failedToParse.errorf("a replacement can't be used with multi"))
		}
		r.fail(args.check())
		result := r.update(c, r.selectDocuments(c, f, nil, oneOrAll(multi)), f, u, upsert)
		if r.err != nil {
			return
		}
		matched += result.matched
		modified += result.modified
		if result.inserted {
			upserted = append(upserted, document("index", i, "_id", idOf(result.last)))
		}
	})
	reply := document("n", matched, "nModified", modified)
	if len(upserted) > 0 {
		reply = append(reply, document("upserted", upserted)...)
	}
	return append(reply, failures...)
}

// deleteCommand runs the "delete" command. Each statement has a filter q and a limit: 1 deletes the
// first matching document, and 0 deletes all of them.
func deleteCommand(r *request) bson.D {
	c := r.collection(r.name)
	statements, ordered := r.statements("deletes")
	n := 0
	failures := r.runStatements(len(statements), ordered, func(i int) {
		args := newArguments(statements[i])
		f := args.filter(required[bson.D](args, "q"))
		limit := args.count("limit", 2) // the fallback is invalid, so a missing limit is rejected
		if limit > 1 {
			args.fail(failedToParse.errorf("the limit of a delete must be 0 or 1"))
		}
		r.fail(args.check())
		docs := r.selectDocuments(c, f, nil, oneOrAll(limit == 0))
		n += len(docs)
		r.delete(c, docs...)
	})
	return append(document("n", n), failures...)
}

func (r *request) delete(c collection, docs ...stored) {
	for _, found := range docs {
		r.reindex(c, r.beginWrite(c), []revision{{old: found.doc}})
		r.set(c.key(idOf(found.doc)), nil)
	}
}

// findAndModify updates or removes the first matching document. The reply's "value" field holds the
// document as it was before the change, or after it if the command's "new" field is true.
func findAndModify(r *request) bson.D {
	c := r.collection(r.name)
	f := r.filter(optional(r.arguments, "query", bson.D{}))
	order := r.order()
	project := r.projection("fields")
	remove := optional(r.arguments, "remove", false)
	returnNew := optional(r.arguments, "new", false)
	upsert := optional(r.arguments, "upsert", false)
	var u update
	if !remove {
		u = r.arguments.update(required[bson.D](r.arguments, "update"))
	} else if returnNew || upsert {
		r.fail(failedToParse.errorf("remove can't be combined with new or upsert"))
	}
	r.check()

	docs := r.selectDocuments(c, f, order, 1)
	var value any
	if len(docs) > 0 {
		value = project(docs[0].doc)
	}
	if remove {
		r.delete(c, docs...)
		return document("lastErrorObject", document("n", len(docs)), "value", value)
	}
	result := r.update(c, docs, f, u, upsert)
	outcome := document("n", result.matched, "updatedExisting", len(docs) > 0)
	if result.inserted && r.err == nil {
		outcome = append(outcome, document("upserted", idOf(result.last))...)
	}
	if returnNew && result.last != nil {
		value = project(result.last)
	}
	return document("lastErrorObject", outcome, "value", value)
}
