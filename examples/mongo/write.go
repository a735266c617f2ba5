// Write commands. A command is a list of statements. A failed statement changes nothing and is
// reported in writeErrors.

package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

// statements returns the documents in the named command field, and the command's "ordered" field.
// It finishes by calling r.check, which rejects all unread fields, so the caller must read its
// other fields first.
func (r *request) statements(name string) (docs []bson.D, ordered bool, _ error) {
	for _, item := range required[bson.A](r.arguments, name) {
		doc, isDoc := item.(bson.D)
		if !isDoc {
			r.fail(typeMismatch.errorf("the field '%s' must contain documents", name))
		}
		docs = append(docs, doc)
	}
	return docs, optional(r.arguments, "ordered", true), r.check()
}

// runStatements calls run for each of n statements and returns the writeErrors field if any fail.
// If ordered is true, it stops at the first failure. An error other than a commandError comes from
// the cluster and fails the whole command.
func runStatements(n int, ordered bool, run func(i int) error) (bson.D, error) {
	var failures bson.A
	for i := range n {
		err := run(i)
		if err == nil {
			continue
		}
		var failure *commandError
		if !errors.As(err, &failure) {
			return nil, err
		}
		report := document("index", i, "code", failure.code, "errmsg", failure.message)
		failures = append(failures, append(report, failure.details...))
		if ordered {
			break
		}
	}
	if failures == nil {
		return nil, nil
	}
	return document("writeErrors", failures), nil
}

func insert(r *request) (bson.D, error) {
	c := r.collection(r.name)
	docs, ordered, err := r.statements("documents")
	if err != nil {
		return nil, err
	}
	for i := range docs {
		docs[i] = withID(docs[i], missing{})
	}
	put, err := r.prepareInserts(c, docs...)
	if err != nil {
		return nil, err
	}
	n := 0
	failures, err := runStatements(len(docs), ordered, func(i int) error {
		err := put(i)
		if err == nil {
			n++
		}
		return err
	})
	return append(document("n", n), failures...), err
}

// prepareInserts reads in one batch which of the documents' ids and unique values are taken. It
// returns a function that inserts document i. If another transaction inserts the same id or value
// concurrently, one of the two fails with a conflict.
func (r *request) prepareInserts(c collection, docs ...bson.D) (put func(i int) error, _ error) {
	indexes, err := r.beginPut(c)
	if err != nil {
		return nil, err
	}
	pairs := make([]client.Pair, len(docs))
	entries := make([][]entry, len(docs)) // the first entry of each document is its own key
	invalid := make([]error, len(docs))
	held := 0
	for i, doc := range docs {
		if pairs[i], invalid[i] = c.encode(doc); invalid[i] == nil {
			entries[i], invalid[i] = c.entries(indexes, doc, held)
			if errors.Is(invalid[i], client.ErrTxnTooLarge) {
				return nil, invalid[i]
			}
			held += len(entries[i])
			own := entry{string(pairs[i].Key), &idIndex, doc[:1], sortKey(idOf(doc))}
			entries[i] = slices.Insert(entries[i], 0, own)
		}
	}
	owned, err := r.readOwners(slices.Concat(entries...))
	return func(i int) error {
		if invalid[i] != nil {
			return invalid[i]
		}
		if err := owned.claim(c, entries[i]); err != nil {
			return err
		}
		return cmp.Or(r.txn.Set(pairs[i].Key, pairs[i].Value), r.setEntries(entries[i][1:]),
			r.reorder(c, indexes, nil, docs[i]))
	}, err
}

// selectDocuments returns up to limit documents that match f. If order is nil, they are sorted by
// _id.
func (r *request) selectDocuments(c collection, f filter, order bson.D, limit int64) ([]stored, error) {
	selected := &cursor{collection: c, filter: f, order: order, limit: limit}
	for selected.limit > 0 { // a call to fill may stop at maxBatchBytes; the last call sets the limit to 0
		if err := r.fill(selected, limit); err != nil {
			return nil, err
		}
	}
	return selected.ready, nil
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
func (r *request) update(c collection, docs []stored, f filter, u update, upsert bool) (result updated, err error) {
	if len(docs) == 0 && upsert {
		doc, err := u.upsert(f)
		if err != nil {
			return updated{}, err
		}
		put, err := r.prepareInserts(c, doc)
		if err != nil {
			return updated{}, err
		}
		return updated{matched: 1, last: doc, inserted: true}, put(0)
	}

	// Compute all the new documents before the first write so that an invalid update changes
	// nothing.
	var changed []client.Pair
	var oldDocs, newDocs []bson.D
	changedBytes := 0
	for _, old := range docs {
		const inserts = false
		doc, err := u.apply(old.doc, inserts)
		if err != nil {
			return updated{}, err
		}
		result.last = doc
		after, err := c.encode(doc)
		if err != nil {
			return updated{}, err
		}
		if before, _ := c.encode(old.doc); !bytes.Equal(before.Value, after.Value) || u.rewrites(old.doc) {
			changed = append(changed, after)
			oldDocs, newDocs = append(oldDocs, old.doc), append(newDocs, doc)
			changedBytes += len(after.Value)
		}
		// Set has the same limit, but the front could run out of memory before the first Set.
		if changedBytes > maxChangedBytes {
			return updated{}, fmt.Errorf("%w: update fewer documents at a time", client.ErrTxnTooLarge)
		}
	}
	if len(changed) > 0 {
		indexes, err := r.beginPut(c)
		if err != nil {
			return updated{}, err
		}
		if err := r.reindex(c, indexes, oldDocs, newDocs); err != nil {
			return updated{}, err
		}
		for i, old := range oldDocs {
			if err := r.reorder(c, indexes, old, newDocs[i]); err != nil {
				return updated{}, err
			}
		}
	}
	for _, pair := range changed {
		if err := r.txn.Set(pair.Key, pair.Value); err != nil {
			return updated{}, err
		}
	}
	result.matched = len(docs)
	result.modified = len(changed)
	return result, nil
}

func (a *arguments) update(name string) update {
	u, err := compileUpdate(required[bson.D](a, name))
	a.fail(err)
	return u
}

// updateCommand runs the "update" command. Each statement has a filter q and an update u.
func updateCommand(r *request) (bson.D, error) {
	c := r.collection(r.name)
	statements, ordered, err := r.statements("updates")
	if err != nil {
		return nil, err
	}
	matched := 0
	modified := 0
	upserted := bson.A{}
	failures, err := runStatements(len(statements), ordered, func(i int) error {
		args := newArguments(statements[i])
		f := args.filter(required[bson.D](args, "q"))
		u := args.update("u")
		upsert := optional(args, "upsert", false)
		multi := optional(args, "multi", false)
		if multi && u.replacement != nil {
			args.fail(failedToParse.errorf("a replacement can't be used with multi"))
		}
		if err := args.check(); err != nil {
			return err
		}
		docs, err := r.selectDocuments(c, f, nil, oneOrAll(multi))
		if err != nil {
			return err
		}
		result, err := r.update(c, docs, f, u, upsert)
		if err != nil {
			return err
		}
		matched += result.matched
		modified += result.modified
		if result.inserted {
			upserted = append(upserted, document("index", i, "_id", idOf(result.last)))
		}
		return nil
	})
	reply := document("n", matched, "nModified", modified)
	if len(upserted) > 0 {
		reply = withField(reply, "upserted", upserted)
	}
	return append(reply, failures...), err
}

// deleteCommand runs the "delete" command. Each statement has a filter q and a limit: 1 deletes the
// first matching document, and 0 deletes all of them.
func deleteCommand(r *request) (bson.D, error) {
	c := r.collection(r.name)
	statements, ordered, err := r.statements("deletes")
	if err != nil {
		return nil, err
	}
	n := 0
	failures, err := runStatements(len(statements), ordered, func(i int) error {
		args := newArguments(statements[i])
		f := args.filter(required[bson.D](args, "q"))
		limit := args.count("limit", 2) // the fallback is invalid, so a missing limit is rejected
		if limit > 1 {
			args.fail(failedToParse.errorf("the limit of a delete must be 0 or 1"))
		}
		if err := args.check(); err != nil {
			return err
		}
		docs, err := r.selectDocuments(c, f, nil, oneOrAll(limit == 0))
		if err != nil {
			return err
		}
		n += len(docs)
		return r.delete(c, docs)
	})
	return append(document("n", n), failures...), err
}

func (r *request) delete(c collection, docs []stored) error {
	for _, found := range docs {
		indexes, err := r.beginWrite(c)
		if err != nil {
			return err
		}
		if err := r.reindex(c, indexes, []bson.D{found.doc}, nil); err != nil {
			return err
		}
		if err := cmp.Or(r.reorder(c, indexes, found.doc, nil), r.txn.Delete(c.key(idOf(found.doc)))); err != nil {
			return err
		}
	}
	return nil
}

// findAndModify updates or removes the first matching document. The reply's "value" field holds the
// document as it was before the change, or after it if the command's "new" field is true.
func findAndModify(r *request) (bson.D, error) {
	c := r.collection(r.name)
	f := r.filter(optional(r.arguments, "query", bson.D{}))
	order := r.order()
	project := r.projection("fields")
	remove := optional(r.arguments, "remove", false)
	returnNew := optional(r.arguments, "new", false)
	upsert := optional(r.arguments, "upsert", false)
	var u update
	if !remove {
		u = r.arguments.update("update")
	} else if returnNew || upsert {
		r.fail(failedToParse.errorf("remove can't be combined with new or upsert"))
	}
	if err := r.check(); err != nil {
		return nil, err
	}

	docs, err := r.selectDocuments(c, f, order, 1)
	if err != nil {
		return nil, err
	}
	var value any
	if len(docs) > 0 {
		value = project(docs[0].doc)
	}
	if remove {
		return document("lastErrorObject", document("n", len(docs)), "value", value), r.delete(c, docs)
	}
	result, err := r.update(c, docs, f, u, upsert)
	outcome := document("n", result.matched, "updatedExisting", len(docs) > 0)
	if result.inserted {
		outcome = withField(outcome, "upserted", idOf(result.last))
	}
	if returnNew && result.last != nil {
		value = project(result.last)
	}
	return document("lastErrorObject", outcome, "value", value), err
}
