// The catalog: each collection's list of indexes, and the commands that change a collection as a
// whole.

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// maxIndexes is MongoDB's limit for a collection, not counting the index on _id.
const maxIndexes = 63

// idIndex describes the index that every collection has. Its entries are the documents' own keys.
var idIndex = compileIndex(document("v", 2, "key", document("_id", int32(1)), "name", "_id_"))

// currentIndexes returns a collection's indexes, except idIndex. A request reads them only once,
// together with its guard's registration, so it must not write to several collections.
func (r *request) currentIndexes(c collection) (indexes []index) {
	if r.indexes != nil {
		return *r.indexes
	}
	values := r.get(c.indexesKey(), c.numberedKey(registrationTag, r.guard))
	for rest := values[0]; len(rest) > 0 && r.err == nil; {
		var record bson.D
		record, rest, r.err = cutDocument(rest)
		indexes = append(indexes, decodeIndex(c, record))
	}
	if r.err == nil { // otherwise nothing was read, and the next statement may still need the indexes
		r.indexes, r.registered = &indexes, values[1] != nil
	}
	return indexes
}

// decodeIndex parses a record from writeIndexes. Layout 1 stored a specification with two flags
// instead. Such an index counts as unbuilt.
func decodeIndex(c collection, record bson.D) (x index) {
	args := newArguments(record)
	if spec, isRecord := field(record, "spec").(bson.D); isRecord {
		x = compileIndex(spec)
		x.id, x.isNew = required[string](args, "id"), required[bool](args, "new")
		x.next = string(required[bson.Binary](args, "next").Data)
	} else {
		args.ignore("hasOrderedEntries", "buildFailed")
		x = compileIndex(args.left)
		x.id, x.next = "$"+x.name, allValues.start
	}
	x.collection = c
	return x
}

// writeIndexes replaces a collection's list of indexes.
func (r *request) writeIndexes(c collection, indexes []index) {
	var value []byte
	for _, x := range indexes {
		record, err := bson.Marshal(document("spec", x.spec, "id", x.id, "new", x.isNew, "next", []byte(x.next)))
		r.fail(err)
		value = append(value, record...)
	}
	r.set(c.indexesKey(), value)
}

// changeIndexes is like writeIndexes, for a change that concurrent writes must not miss. It gives
// the indexes from position unbuilt on a new id, so their builds start without any entries.
func (r *request) changeIndexes(c collection, indexes []index, unbuilt int) {
	for i := unbuilt; i < len(indexes); i++ {
		x := &indexes[i]
		x.collection, x.id = c, fmt.Sprintf("$%x.%d", r.txn.StartTS(), i)
		x.next = allValues.start
	}
	r.excludeWriters(c)
	r.writeIndexes(c, indexes)
}

// createIndexes runs the "createIndexes" command. It records the indexes, and builds them once that
// has committed.
//
// Libraries such as mongoose ignore this command's errors. So if a unique or TTL index is not
// supported, the command fails but still records the index. Inserts and updates then fail too,
// instead of accepting duplicates or documents that never expire.
func createIndexes(r *request) bson.D {
	c := r.collection(r.name)
	r.ignore("commitQuorum")
	specs, _ := r.statements("indexes")
	old := r.currentIndexes(c)
	indexes := slices.Clone(old)
	var refusal error
	for _, spec := range specs {
		x := compileIndex(withoutField(spec, "background"))
		x.isNew = true
		refusal = cmp.Or(refusal, x.unsupported)
		i := slices.IndexFunc(indexes, func(other index) bool { return other.name == x.name })
		switch {
		case x.name == "" || x.name == "*" || len(x.key) == 0:
			r.fail(cannotCreateIndex.errorf("an index needs a key and a valid name"))
		case x.unsupported != nil && !x.unique && !x.expires, sortKey(x.key) == sortKey(idIndex.key):
		case x.name == idIndex.name, i >= 0 && !x.equal(indexes[i]):
			r.fail(indexKeySpecsConflict.errorf("a different index is named %.100s: drop it first", x.name))
		case i < 0 && len(indexes) == maxIndexes:
			r.fail(cannotCreateIndex.errorf("a collection may have at most %d indexes", maxIndexes+1))
		case i < 0:
			indexes = append(indexes, x)
		}
	}
	if len(indexes) > len(old) {
		r.changeIndexes(c, indexes, len(old))
	}
	r.afterCommit = func(ctx context.Context) error {
		for _, x := range indexes {
			if slices.ContainsFunc(specs, func(spec bson.D) bool { return field(spec, "name") == x.name }) {
				refusal = cmp.Or(refusal, r.server.build(ctx, x))
			}
		}
		return refusal
	}
	return document("numIndexesBefore", len(old)+1, "numIndexesAfter", len(indexes)+1)
}

// create has nothing to do, because a collection is created by its first document or index. It
// supports no options. mongoose hides that error too, and then skips the collection's indexes, so
// create records the options as an unsupported index.
func create(r *request) bson.D {
	c := r.collection(r.name)
	options := slices.DeleteFunc(r.left, func(e bson.E) bool { return e.Value == false })
	if len(options) == 0 {
		return nil
	}
	if r.exists(c) {
		r.fail(namespaceExists.errorf("%s already exists", c.namespace()))
	}
	x := compileIndex(append(document("name", "collection_options", "key", document("$options", 1)), options...))
	r.changeIndexes(c, []index{x}, 0)
	r.afterCommit = func(context.Context) error { return x.unsupported }
	return nil
}

func listIndexes(r *request) bson.D {
	c := r.collection(r.name)
	r.ignore("cursor")
	r.check()
	specs := bson.A{idIndex.spec}
	for _, x := range r.currentIndexes(c) {
		specs = append(specs, x.spec)
	}
	return cursorReply(0, c.namespace(), "firstBatch", specs)
}

// dropIndexes runs the "dropIndexes" command. Its "index" field is a name, a key, or "*" for all
// indexes.
func dropIndexes(r *request) bson.D {
	c := r.collection(r.name)
	which := r.take("index")
	r.check()
	old := r.currentIndexes(c)
	kept := slices.DeleteFunc(slices.Clone(old), func(x index) bool {
		return which == "*" || which == x.name || sortKey(which) == sortKey(x.key)
	})
	if len(kept) == len(old) && which != "*" {
		r.fail(indexNotFound.errorf("there is no such index, or it can't be dropped: %.100s", fmt.Sprint(which)))
	}
	r.changeIndexes(c, kept, len(kept))
	r.afterCommit = func(ctx context.Context) error { return r.server.removeDropped(ctx, c) }
	return document("nIndexesWas", len(old)+1)
}

// drop runs the "drop" (one collection) and "dropDatabase" commands. It deletes the documents and
// the lists of indexes in a single transaction.
func drop(r *request) bson.D {
	var collections []collection
	if r.name == "drop" {
		collections = append(collections, r.collection(r.name))
	} else {
		r.ignore(r.name)
		collections = r.collections(r.db)
	}
	r.check()
	for _, c := range collections {
		r.changeIndexes(c, nil, 0)
		r.deleteKeys(startingWith(string(c)), maxTransactionKeys)
	}
	r.afterCommit = func(ctx context.Context) error { return r.server.removeDropped(ctx, collections...) }
	return nil
}
