// Guards keep a write from missing a change to its collection's indexes.
//
// A write reads the indexes from its snapshot, so it would miss one that is being created, and the
// new index would miss the write. That is write skew. Locking the list of indexes would prevent it,
// but would also make all writes conflict with each other. So each collection has many guards,
// which are keys that are only ever locked. A write locks its session's guard.
//
// A change locks only the guards that are registered, so it is cheap if the collection has had few
// writers. A session registers its guard before its first write, in a transaction of its own. That
// transaction locks one of a few gates, and a change locks them all, so it misses no registration.

package main

import (
	"hash/crc32"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

const (
	// guardCount is the number of guards in a collection. Two concurrent writers share a guard, and
	// so conflict needlessly, with a probability of 1/guardCount.
	guardCount = 1021
	// gateCount is the number of registrations that can commit concurrently.
	gateCount = 16
)

// guardOf returns the guard for a command. A session runs one transaction at a time, so it always
// uses the same guard and conflicts with few other sessions. After a failed commit, it moves to the
// next guard.
func guardOf(command bson.D, failedCommits uint32) uint32 {
	return (crc32.ChecksumIEEE([]byte(sortKey(field(command, "lsid")))) + failedCommits) % guardCount
}

// outdatedError means that a write needs a new snapshot, after a build if unbuilt is set.
type outdatedError struct{ unbuilt index }

func (*outdatedError) Error() string { return "the collection's indexes are changing" }

// beginWrite returns the indexes that a write to a collection must maintain.
func (r *request) beginWrite(c collection) []index {
	indexes := r.currentIndexes(c)
	if r.err == nil && !r.registered {
		r.err, r.registered = r.register(c, indexes), true
	}
	r.lockAtCommit(c.numberedKey(guardTag, r.guard))
	return indexes
}

// beginPut is like beginWrite, for an insert or an update. The command fails unless the front can
// enforce all of the collection's indexes.
func (r *request) beginPut(c collection) []index {
	indexes := r.beginWrite(c)
	for _, x := range indexes {
		if x.unsupported != nil {
			r.fail(notImplemented.errorf("%s can't enforce its index %s (%v): drop that index",
				c.namespace(), x.name, x.unsupported))
		} else if x.unique && x.isBuilding() {
			r.fail(&outdatedError{x})
		}
	}
	return indexes
}

// register registers the request's guard. A change since the request's snapshot hasn't locked that
// guard, so register fails unless the collection still has the indexes that the request has seen.
func (r *request) register(c collection, seen []index) error {
	var opts client.RunOptions
	if r.owner == nil {
		// Run may hold locks for the request, and a change that holds the gates may be waiting for
		// them. Returning the conflict to Run releases them.
		opts.Attempts = 1
	}
	return r.server.transact(r.ctx, opts, func(latest *request) {
		latest.guard = r.guard
		if !slices.EqualFunc(latest.currentIndexes(c), seen, func(x, y index) bool { return x.id == y.id }) {
			latest.fail(&outdatedError{})
		}
		if !latest.registered {
			latest.lockAtCommit(c.numberedKey(gateTag, r.guard%gateCount))
			latest.set(c.numberedKey(registrationTag, r.guard), []byte("registered"))
		}
	})
}

// excludeWriters locks a collection's gates and its registered guards, and deletes the
// registrations.
func (r *request) excludeWriters(c collection) {
	if r.owner != nil {
		r.fail(notInTransaction.errorf("%s can't be used in a transaction", r.name))
	}
	var keys []string
	for gate := range uint32(gateCount) {
		keys = append(keys, c.numberedKey(gateTag, gate))
	}
	prefix := string(c) + registrationTag
	for _, registration := range r.deleteKeys(startingWith(prefix), guardCount) {
		keys = append(keys, string(c)+guardTag+registration[len(prefix):])
	}
	r.get(keys...) // lock checks only the keys that were read
	r.lock(keys...)
}
