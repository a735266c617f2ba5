// Building and removing ordered entries. Both happen after the command that creates or drops the
// index has committed, in transactions of their own. If one of them fails, the command still
// succeeds, because ordered entries affect only the speed of a query.

package main

import (
	"context"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

// removalBatch is the number of entries that one transaction removes. They fit in it even if their
// keys have the maximum length.
const removalBatch = 10_000

// followUp builds or removes the ordered entries for a command that has committed. If that fails,
// it returns a note for the reply.
func (s *server) followUp(ctx context.Context, command bson.D) (note bson.D) {
	switch command[0].Key {
	case "createIndexes":
		for _, spec := range field(command, "indexes").(bson.A) {
			name := compileIndex(spec.(bson.D)).name
			build := func(r *request) error { return r.buildOrdered(r.collection(r.name), name) }
			if err := s.runStep(ctx, command, build); err != nil {
				note = document("note", fmt.Sprintf("queries may have to scan instead of using %s: %v", name, err))
			}
		}
	case "dropIndexes", "drop", "dropDatabase":
		if err := s.removeDropped(ctx, command); err != nil {
			note = document("note", fmt.Sprintf("some index entries remain until the next drop: %v", err))
		}
	}
	return note
}

// runStep runs step in a new transaction, on behalf of a valid command.
func (s *server) runStep(ctx context.Context, command bson.D, step func(*request) error) error {
	ctx, cancel := context.WithTimeout(ctx, client.DefaultTimeout)
	defer cancel()
	return s.client.Run(ctx, func(txn *client.Txn) error {
		return step(s.newRequest(ctx, txn, guardOf(command, 0), command))
	})
}

// buildOrdered gives the named index its ordered entries, unless it already has them.
func (r *request) buildOrdered(c collection, name string) error {
	indexes, err := r.readIndexes(c)
	i := slices.IndexFunc(indexes, func(x index) bool { return x.name == name && !x.ordered && x.unsupported == nil })
	if i < 0 {
		return err
	}
	indexes[i] = compileIndex(withField(indexes[i].spec, hasOrderedEntries, true))
	// A dropped index of the same name may have left entries.
	if err := r.deleteAll(startingWith(c.orderedPrefix(name))); err != nil {
		return err
	}
	for found, err := range r.allDocuments(c) {
		if err == nil {
			err = r.reorder(c, indexes[i:i+1], nil, found.doc)
		}
		if err != nil {
			return err
		}
	}
	// The guards are locked last, so entries that don't fit in a transaction delay no writer.
	if err := r.excludeWriters(); err != nil {
		return err
	}
	return r.writeIndexes(c, indexes)
}

// removeDropped deletes the ordered entries of the indexes that a command has dropped.
func (s *server) removeDropped(ctx context.Context, command bson.D) error {
	var collections []collection
	err := s.runStep(ctx, command, func(r *request) (err error) {
		collections, err = r.targets()
		return err
	})
	for _, c := range collections {
		for more := true; more && err == nil; {
			err = s.runStep(ctx, command, func(r *request) (err error) {
				more, err = r.removeOrdered(c)
				return err
			})
		}
	}
	return err
}

// removeOrdered deletes a batch of ordered entries whose index has been dropped. It reports whether
// it found any.
func (r *request) removeOrdered(c collection) (found bool, _ error) {
	names, err := r.names(c.allOrderedPrefix())
	if err != nil || len(names) == 0 {
		return false, err
	}
	// The guard makes this transaction conflict with one that builds an index of the same name.
	indexes, err := r.beginWrite(c)
	if err != nil {
		return false, err
	}
	for _, name := range names {
		if slices.ContainsFunc(indexes, func(x index) bool { return x.name == name && x.ordered }) {
			continue
		}
		pairs, err := r.txn.Scan(r.ctx, startingWith(c.orderedPrefix(name)).options(ascending), removalBatch)
		for i := 0; i < len(pairs) && err == nil; i++ {
			err = r.txn.Delete(pairs[i].Key)
		}
		return true, err
	}
	return false, nil
}
