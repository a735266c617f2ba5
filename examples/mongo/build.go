// Building and removing the entries of an index, in batches. A build's progress is stored with the
// index, so any front can continue it.
//
// Once an index is in the catalog, writes maintain its ordered entries, and the build adds those of
// the older documents. A unique index can't check a value until it is complete, so an insert or an
// update first helps to finish its build.

package main

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"log"
	"math"
	"slices"

	"tinykv/kv/client"
)

// batchSize is the number of documents or entries that one step works on.
const batchSize = 1000

// step runs f in a transaction of its own. If that takes too much space or time, step tries again
// with a smaller size.
func (s *server) step(ctx context.Context, f func(r *request, size int)) error {
	for size := batchSize; ; size /= 10 {
		limited, cancel := context.WithTimeout(ctx, client.DefaultTimeout)
		err := s.transact(limited, client.RunOptions{}, func(r *request) { f(r, size) })
		tooMuch := errors.Is(err, client.ErrTxnTooLarge) || limited.Err() != nil
		cancel()
		if err == nil || !tooMuch || size == 1 {
			return err
		}
	}
}

// build finishes the build of an index. It fails with duplicateKey only if the index is gone.
func (s *server) build(ctx context.Context, x index) error {
	for x.isBuilding() {
		if err := s.buildStep(ctx, &x); err != nil {
			return err
		}
	}
	return nil
}

// buildStep builds one batch and updates x.next. As in MongoDB, it drops a new index if the
// documents have duplicates. Any other failure leaves the index unbuilt.
func (s *server) buildStep(ctx context.Context, x *index) error {
	c := x.collection
	latch := &s.building[crc32.ChecksumIEEE([]byte(x.id))%uint32(len(s.building))]
	latch.Lock()
	defer latch.Unlock()
	var dropped error // why the index is gone
	err := s.step(ctx, func(r *request, size int) {
		indexes := r.currentIndexes(c)
		i := slices.IndexFunc(indexes, func(other index) bool { return other.id == x.id })
		if dropped = nil; i < 0 {
			dropped = duplicateKey.errorf("E11000 the index %s has duplicates, or was dropped during its build", x.name)
			return
		}
		if indexes[i].isBuilding() {
			r.addEntries(&indexes[i], size)
			r.writeIndexes(c, indexes)
		}
		if failure, _ := r.err.(*commandError); failure != nil && failure.code == duplicateKey && indexes[i].isNew {
			dropped = r.takeFailure()
			r.changeIndexes(c, slices.Delete(indexes, i, i+1), len(indexes))
			return
		}
		x.next = indexes[i].next
	})
	switch {
	case err != nil && ctx.Err() != nil:
		return cannotCreateIndex.errorf("the index %s on %s is still being built: retry", x.name, c.namespace())
	case err != nil:
		return cannotCreateIndex.errorf("the index %s on %s isn't built yet (%v). If it is unique, inserts and "+
			"updates fail until it is: delete the documents at fault, or drop the index", x.name, c.namespace(), err)
	case dropped != nil:
		return cmp.Or(s.removeDropped(ctx, c), dropped)
	}
	return nil
}

// addEntries writes the entries of the next size documents, and advances x.next. It writes nothing
// if it finds a duplicate.
func (r *request) addEntries(x *index, size int) {
	c := x.collection
	batch := &cursor{collection: c, filter: r.filter(nil), limit: math.MaxInt64}
	batch.filter.start = x.next
	r.fill(batch, int64(size))
	built := *x
	built.next = ""
	revisions := make([]revision, len(batch.ready))
	for i, found := range batch.ready {
		revisions[i].changed = found.doc
		r.lockAtCommit(c.key(idOf(found.doc))) // a concurrent write would leave entries for the old values
	}
	r.reindex(c, []index{built}, revisions)
	if x.next = batch.filter.start; batch.limit == 0 && r.err == nil {
		x.next, x.isNew = "", false
	}
}

// removeDropped deletes the entries that belong to none of the collections' indexes. An id is never
// reused, so such entries only take up space.
func (s *server) removeDropped(ctx context.Context, collections ...collection) error {
	for _, c := range collections {
		var spans []span
		err := s.step(ctx, func(r *request, _ int) { spans = r.droppedEntries(c) })
		for len(spans) > 0 && err == nil {
			var deleted []string
			err = s.step(ctx, func(r *request, size int) { deleted = r.deleteKeys(spans[0], size) })
			if len(deleted) == 0 {
				spans = spans[1:]
			} else {
				spans[0].start = deleted[len(deleted)-1]
			}
		}
		if err != nil {
			return internalError.errorf("the drop has succeeded, but its entries remain until the next drop: %v", err)
		}
	}
	return nil
}

// droppedEntries returns a span for each kind of entry that a dropped index has left.
func (r *request) droppedEntries(c collection) (spans []span) {
	for _, prefix := range []string{string(c) + uniqueTag, string(c) + orderedTag} {
		for _, id := range r.names(prefix) {
			if !slices.ContainsFunc(r.currentIndexes(c), func(x index) bool { return x.id == id }) {
				spans = append(spans, span{prefix + id + "\x00", prefix + id + "\x01"})
			}
		}
	}
	return spans
}

// Rebuild implements front.Server. It builds every index anew from the documents. An index that
// can't be built doesn't keep the front from starting, because the repair needs a front.
func (s *server) Rebuild(ctx context.Context) error {
	collections, err := s.allCollections(ctx)
	if err != nil {
		return err
	}
	for _, c := range collections {
		var indexes []index
		err := s.step(ctx, func(r *request, _ int) {
			indexes = r.currentIndexes(c)
			r.changeIndexes(c, indexes, 0)
		})
		if err != nil {
			return err
		}
		for _, x := range indexes {
			if err := s.build(ctx, x); err != nil {
				log.Print(err)
			}
		}
		if err := s.removeDropped(ctx, c); err != nil {
			return err
		}
	}
	return nil
}
