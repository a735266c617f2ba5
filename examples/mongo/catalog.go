// Commands that change a collection as a whole: its indexes, or its existence.
//
// A write reads the collection's indexes from its snapshot, so it would miss an index that is being
// created, and the new index would miss the write. That is write skew. Locking the list of indexes
// would prevent it, but would also make all writes conflict with each other. So each database has
// many guards, which are keys that are only ever locked. A write locks one of them, and the
// commands in this file lock them all.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

const (
	// guardCount is the number of guards in a database. Two concurrent writers share a guard, and
	// so conflict needlessly, with a probability of 1/guardCount.
	guardCount = 1021
	// maxIndexes is MongoDB's limit for a collection, not counting the index on _id.
	maxIndexes = 63
)

// idIndex describes the index that every collection has. Its entries are the documents' own keys.
var idIndex = compileIndex(document("v", 2, "key", document("_id", int32(1)), "name", "_id_"))

// guardOf returns the guard for a command. A session runs one transaction at a time, so it always
// uses the same guard and conflicts with few other sessions. After a failed commit, it moves to the
// next guard.
func guardOf(command bson.D, failedCommits uint32) uint32 {
	return crc32.ChecksumIEEE([]byte(sortKey(field(command, "lsid")))) + failedCommits
}

func (r *request) guardKey(guard uint32) []byte {
	return fmt.Appendf(nil, "%s%s\x00%s%d", keyPrefix, r.db, afterAll, guard%guardCount)
}

// excludeWriters locks all guards of the database. If any has been used since the snapshot, Run
// retries the command and holds the guards before it takes the next snapshot.
func (r *request) excludeWriters() error {
	if r.owner != nil {
		return notInTransaction.errorf("%s can't be used in a transaction", r.name)
	}
	guards := make([][]byte, guardCount)
	for i := range guards {
		guards[i] = r.guardKey(uint32(i))
	}
	if _, err := r.txn.BatchGet(r.ctx, guards); err != nil { // LockKeys checks only keys that were read
		return err
	}
	return r.txn.LockKeys(r.ctx, guards...)
}

// readIndexes returns a collection's indexes, except idIndex.
func (r *request) readIndexes(c collection) (indexes []index, _ error) {
	values, err := r.txn.BatchGet(r.ctx, [][]byte{c.indexesKey()})
	if err != nil {
		return nil, err
	}
	for rest := values[0]; len(rest) > 0; {
		var spec bson.D
		if spec, rest, err = cutDocument(rest); err != nil {
			return nil, err
		}
		indexes = append(indexes, compileIndex(spec))
	}
	return indexes, nil
}

// writeIndexes replaces a collection's list of indexes.
func (r *request) writeIndexes(c collection, indexes []index) error {
	if len(indexes) == 0 {
		return r.txn.Delete(c.indexesKey())
	}
	var value []byte
	for _, x := range indexes {
		spec, err := bson.Marshal(x.spec)
		if err != nil {
			return err
		}
		value = append(value, spec...)
	}
	return r.txn.Set(c.indexesKey(), value)
}

// currentIndexes is like readIndexes, but reads only once for a command that doesn't change them.
func (r *request) currentIndexes(c collection) ([]index, error) {
	if r.indexes == nil {
		indexes, err := r.readIndexes(c)
		if err != nil {
			return nil, err
		}
		r.indexes = &indexes
	}
	return *r.indexes, nil
}

// beginWrite returns the indexes that a write to a collection must maintain.
func (r *request) beginWrite(c collection) ([]index, error) {
	indexes, err := r.currentIndexes(c)
	if err != nil {
		return nil, err
	}
	return indexes, r.txn.LockAtCommit(r.guardKey(r.guard))
}

// beginPut is like beginWrite, for a write that could create a duplicate. It fails if the
// collection has a unique index that the front doesn't support.
func (r *request) beginPut(c collection) ([]index, error) {
	indexes, err := r.beginWrite(c)
	for _, x := range indexes {
		if x.unsupported != nil {
			return nil, notImplemented.errorf("%s can't enforce its unique index %s (%v): drop that index",
				c.namespace(), x.name, x.unsupported)
		}
	}
	return indexes, err
}

// createIndexes runs the "createIndexes" command. followUp then builds the ordered entries.
//
// Libraries such as mongoose ignore this command's errors. So if a unique index is not supported,
// the command fails but still records the index. Inserts and updates then fail too, instead of
// accepting duplicates. The same holds for an index that can't be built: see recordFailedBuild.
func createIndexes(r *request) (bson.D, error) {
	c := r.collection(r.name)
	r.ignore("commitQuorum")
	failed := r.take(buildFailed) == true
	specs, _, err := r.statements("indexes")
	if err != nil {
		return nil, err
	}
	old, err := r.readIndexes(c)
	if err != nil {
		return nil, err
	}

	// An index whose build has failed gets another try.
	old = slices.DeleteFunc(old, func(x index) bool {
		hasName := func(spec bson.D) bool { return field(spec, "name") == x.name }
		return field(x.spec, buildFailed) == true && slices.ContainsFunc(specs, hasName)
	})
	indexes := slices.Clone(old)
	isIgnored := func(e bson.E) bool { return e.Key == "background" || e.Key == hasOrderedEntries }
	var refusal error
	for _, spec := range specs {
		x := compileIndex(slices.DeleteFunc(slices.Clone(spec), isIgnored))
		refusal = cmp.Or(refusal, x.unsupported)
		i := slices.IndexFunc(indexes, func(other index) bool { return other.name == x.name })
		switch {
		case !isName(x.name) || x.name == "*" || len(x.key) == 0:
			return nil, cannotCreateIndex.errorf("an index needs a key and a valid name")
		case !x.unique && (failed || x.unsupported != nil), sortKey(x.key) == sortKey(idIndex.key):
		case x.name == idIndex.name, i >= 0 && !x.equal(indexes[i]):
			return nil, indexKeySpecsConflict.errorf("a different index is named %.100s: drop it first", x.name)
		case i < 0 && len(indexes) == maxIndexes:
			return nil, cannotCreateIndex.errorf("a collection may have at most %d indexes", maxIndexes+1)
		case i < 0 && failed:
			indexes = append(indexes, compileIndex(withField(x.spec, buildFailed, true)))
		case i < 0:
			indexes = append(indexes, x)
		}
	}
	if added := indexes[len(old):]; len(added) > 0 {
		if err := r.excludeWriters(); err != nil {
			return nil, err
		}
		if err := cmp.Or(r.fillIndexes(c, added), r.writeIndexes(c, indexes)); err != nil {
			return nil, err
		}
	}
	if refusal != nil {
		return errorReply(refusal), nil // returning the error would roll the transaction back
	}
	return document("numIndexesBefore", len(old)+1, "numIndexesAfter", len(indexes)+1), nil
}

// recordFailedBuild records the unique indexes of a createIndexes command that has failed with err,
// for example because the collection is too large. If the collection has duplicates, MongoDB
// records no index either. It returns the error for the client.
func (s *server) recordFailedBuild(ctx context.Context, command bson.D, err error) error {
	if translate(err).code == duplicateKey {
		return err
	}
	ctx = context.WithoutCancel(ctx) // the build may have used up the time; Run sets a new deadline
	var reply bson.D
	recordErr := s.client.Run(ctx, func(txn *client.Txn) (err error) {
		reply, err = s.run(ctx, txn, 0, withField(command, buildFailed, true))
		return err
	})
	if recordErr != nil {
		return errors.Join(err, recordErr)
	}
	if field(reply, "numIndexesAfter") == field(reply, "numIndexesBefore") {
		return err // no index is unique, or the command took effect after all
	}
	return translate(err).code.errorf("the build failed, so a unique index blocks writes until you drop it: %v", err)
}

// fillIndexes writes the unique entries of a collection's documents in new indexes.
func (r *request) fillIndexes(c collection, indexes []index) error {
	if !slices.ContainsFunc(indexes, func(x index) bool { return x.unique && x.unsupported == nil }) {
		return nil
	}
	owned := owners{}
	for found, err := range r.allDocuments(c) {
		if err != nil {
			return err
		}
		entries, err := c.entries(indexes, found.doc, 0)
		if err != nil {
			return err
		}
		if err := owned.claim(c, entries); err != nil {
			return err
		}
		if err := r.setEntries(entries); err != nil {
			return err
		}
	}
	return nil
}

func listIndexes(r *request) (bson.D, error) {
	c := r.collection(r.name)
	r.ignore("cursor")
	if err := r.check(); err != nil {
		return nil, err
	}
	indexes, err := r.readIndexes(c)
	specs := bson.A{idIndex.spec}
	for _, x := range indexes {
		specs = append(specs, withField(x.spec, hasOrderedEntries, missing{}))
	}
	return cursorReply(0, c.namespace(), "firstBatch", specs), err
}

// dropIndexes runs the "dropIndexes" command. Its "index" field is a name, a key, or "*" for all
// indexes. followUp then removes the ordered entries.
func dropIndexes(r *request) (bson.D, error) {
	c := r.collection(r.name)
	which := r.take("index")
	if err := r.check(); err != nil {
		return nil, err
	}
	if err := r.excludeWriters(); err != nil {
		return nil, err
	}
	old, err := r.readIndexes(c)
	if err != nil {
		return nil, err
	}
	var kept []index
	for _, x := range old {
		if which != "*" && which != x.name && sortKey(which) != sortKey(x.key) {
			kept = append(kept, x)
		} else if err := r.deleteAll(c.entryKeys(x.name)); err != nil {
			return nil, err
		}
	}
	if len(kept) == len(old) && which != "*" {
		return nil, indexNotFound.errorf("there is no such index, or it can't be dropped: %.100s", fmt.Sprint(which))
	}
	return document("nIndexesWas", len(old)+1), r.writeIndexes(c, kept)
}

// create only checks its arguments, because a collection is created by its first document or index.
func create(r *request) (bson.D, error) {
	r.collection(r.name)
	return nil, r.check()
}

// drop runs the "drop" (one collection) and "dropDatabase" commands. It deletes the documents and
// indexes in a single transaction. followUp then removes the ordered entries.
func drop(r *request) (bson.D, error) {
	collections, err := r.targets()
	if err := cmp.Or(r.check(), err); err != nil {
		return nil, err
	}
	if err := r.excludeWriters(); err != nil {
		return nil, err
	}
	for _, c := range collections {
		if err := r.deleteAll(span{string(c), c.allOrderedPrefix()}); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// targets returns the collection that a command names or, for dropDatabase, all collections.
func (r *request) targets() (collections []collection, _ error) {
	if r.name != "dropDatabase" {
		return []collection{r.collection(r.name)}, nil
	}
	r.ignore(r.name)
	prefix := keyPrefix + r.db + "\x00"
	names, err := r.names(prefix)
	for _, name := range names {
		collections = append(collections, collection(prefix+name+"\x00"))
	}
	return collections, err
}

// deleteAll deletes the keys in a span. It locks them, because a key written between the start of
// this attempt and its snapshot would otherwise be a conflict, and a busy collection always has
// such a key.
func (r *request) deleteAll(s span) error {
	keys := s.options(ascending)
	keys.KeyOnly = true
	var deleted [][]byte
	for pair, err := range r.txn.All(r.ctx, keys) {
		if err == nil {
			err = r.txn.Delete(pair.Key)
		}
		if err != nil {
			return err
		}
		deleted = append(deleted, pair.Key)
	}
	return r.txn.LockKeys(r.ctx, deleted...)
}
