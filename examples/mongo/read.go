// Read commands: find and its cursors, counts, and name listings.

package main

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

const (
	firstBatchSize = 101 // as in MongoDB
	maxBatchBytes  = 8 << 20
)

// cursor is the state of a query that has more documents to return.
//
// A cursor in the order of _id reads one batch at a time, in the transaction of the find or getMore
// that requests it. So, as in MongoDB, its batches come from a single snapshot only if those
// commands belong to the same transaction. Any other cursor reads all its documents up front.
type cursor struct {
	owner       *client.Txn // the session transaction that opened the cursor, or nil; getMore must use the same one
	collection  collection
	filter      filter // its range shrinks with each batch
	order       bson.D
	project     func(bson.D) bson.D
	skip, limit int64     // documents left to skip, and then to read; a limit of 0 means nothing is left to read
	ready       []stored  // read but not yet returned
	used        time.Time // when it last returned a batch
}

func find(r *request) bson.D {
	c := &cursor{
		collection: r.collection(r.name),
		filter:     r.filter(optional(r.arguments, "filter", bson.D{})),
		order:      r.order(),
		project:    r.projection("projection"),
		skip:       r.count("skip", 0),
		limit:      r.limit(),
		owner:      r.owner,
	}
	size := r.count("batchSize", firstBatchSize)
	single := optional(r.arguments, "singleBatch", false)
	r.check()
	if single {
		c.limit = min(c.limit, size)
	}
	// An id of 0 means "no cursor". Ids up to 2^53 are exact even if a client stores them as
	// floats.
	id := 1 + rand.Int64N(1<<53)
	return r.nextBatch(c, id, "firstBatch", size)
}

// limit returns the command's "limit" field. A missing field or 0 means no limit (math.MaxInt64).
func (r *request) limit() int64 { return cmp.Or(r.count("limit", 0), math.MaxInt64) }

func getMore(r *request) bson.D {
	id := r.count(r.name, 0) // the command is {getMore: id, collection: name}
	named := r.collection("collection")
	size := r.count("batchSize", 0)
	r.check()
	r.server.mu.Lock()
	c := r.server.cursors[id]
	if c == nil || c.collection != named || c.owner != r.owner {
		r.fail(cursorNotFound.errorf(
			"cursor id %d not found: it may belong to another transaction, or have ended with it", id))
	} else if r.err == nil {
		delete(r.server.cursors, id) // no other command may use it meanwhile
	}
	r.server.mu.Unlock()
	return r.nextBatch(c, id, "nextBatch", cmp.Or(size, math.MaxInt32))
}

func killCursors(r *request) bson.D {
	r.server.mu.Lock()
	defer r.server.mu.Unlock()
	killed := bson.A{}
	for _, value := range required[bson.A](r.arguments, "cursors") {
		if id, _ := wholeNumber(value); r.server.cursors[id] != nil {
			delete(r.server.cursors, id)
			killed = append(killed, id)
		}
	}
	return document("cursorsKilled", killed)
}

// nextBatch returns a reply with up to size documents. name is the reply field that holds them,
// "firstBatch" or "nextBatch". If the cursor has more documents, the server keeps it under id.
// Otherwise, the cursor id in the reply is 0.
func (r *request) nextBatch(c *cursor, id int64, name string, size int64) bson.D {
	if r.fill(c, size); r.err != nil {
		return nil
	}
	batch := bson.A{}
	bytes := 0
	for len(c.ready) > 0 && int64(len(batch)) < size && bytes < maxBatchBytes {
		batch = append(batch, c.project(c.ready[0].doc))
		bytes += c.ready[0].bytes
		c.ready = c.ready[1:]
	}
	if len(c.ready) == 0 && c.limit == 0 {
		return cursorReply(0, c.collection.namespace(), name, batch)
	}

	r.server.mu.Lock()
	defer r.server.mu.Unlock()
	if len(r.server.cursors) >= maxCursors {
		r.fail(exceededMemoryLimit.errorf("there are %d open cursors: close some", maxCursors))
		return nil
	}
	c.used = time.Now()
	r.server.cursors[id] = c
	return cursorReply(id, c.collection.namespace(), name, batch)
}

func cursorReply(id int64, namespace, name string, batch bson.A) bson.D {
	return document("cursor", document(name, batch, "id", id, "ns", namespace))
}

// fill reads documents into c.ready until len(c.ready) >= size or it has read maxBatchBytes. If the
// documents must be sorted, it reads them all. When the query has no more documents to read, fill
// sets c.limit to 0.
func (r *request) fill(c *cursor, size int64) {
	if r.err != nil || c.limit == 0 {
		return
	}
	// _id is unique, so the paths after it don't matter.
	byID := len(c.order) == 0 || c.order[0].Key == "_id"
	d := direction(len(c.order) > 0 && c.order[0] == bson.E{Key: "_id", Value: -1})
	source := r.matching(c.collection, &c.filter, d)
	if !byID {
		source = slices.Values(r.sorted(c))
	}
	bytes := 0
	for found := range source {
		if c.skip > 0 {
			c.skip--
			continue
		}
		batchIsFull := int64(len(c.ready)) >= size || bytes >= maxBatchBytes
		if batchIsFull && byID { // the next batch begins with this document
			if id := sortKey(idOf(found.doc)); d == ascending {
				c.filter.start = id
			} else {
				c.filter.end = id + "\x00"
			}
			return
		}
		c.ready = append(c.ready, found)
		bytes += found.bytes
		c.limit--
		if c.limit == 0 {
			break
		}
	}
	c.limit = 0
}

// projection compiles the projection in the named command field and returns a function that applies
// it to a document. {a: 1} keeps only the fields a and _id. {a: 0} keeps all fields except "a".
func (r *request) projection(name string) func(bson.D) bson.D {
	keep := map[string]bool{"_id": true}
	var includes, excludes bool
	spec := optional(r.arguments, name, bson.D{})
	for _, e := range spec {
		rank := sortKey(e.Value)[0]
		isFlag := rank == rankNumber || rank == rankBool
		if !isFlag || e.Key == "" || strings.ContainsAny(e.Key, ".$") {
			r.fail(notImplemented.errorf("a projection takes only top-level fields with 1 or 0: %.100s", e.Key))
		}
		keep[e.Key] = isTrue(e.Value)
		switch {
		case e.Key == "_id" && len(spec) > 1: // _id may differ from the other fields
		case keep[e.Key]:
			includes = true
		default:
			excludes = true
		}
	}
	if includes && excludes {
		r.fail(badValue.errorf("a projection can't both include and exclude fields"))
	}
	return func(doc bson.D) bson.D {
		return slices.DeleteFunc(slices.Clone(doc), func(e bson.E) bool {
			if kept, listed := keep[e.Key]; listed {
				return !kept
			}
			return includes // an inclusion projection removes all other fields
		})
	}
}

func count(r *request) bson.D {
	return document("n", r.countMatches(r.collection(r.name), optional(r.arguments, "query", bson.D{})))
}

// countMatches counts the documents that match the filter spec and applies the command's "skip" and
// "limit" fields to the count.
func (r *request) countMatches(c collection, spec bson.D) (n int) {
	f := r.filter(spec)
	skip := r.count("skip", 0)
	limit := r.limit()
	r.check()
	for range r.matching(c, &f, ascending) {
		if n++; int64(n)-skip == limit {
			break
		}
	}
	return int(max(int64(n)-skip, 0))
}

// aggregate supports only the pipeline that drivers send for countDocuments. Its first three stages
// are optional:
//
//	[{$match: filter}, {$skip: n}, {$limit: n}, {$group: {_id: 1, n: {$sum: 1}}}]
func aggregate(r *request) bson.D {
	c := r.collection(r.name)
	stages := required[bson.A](r.arguments, "pipeline")
	r.ignore("cursor")

	// countMatches expects "skip" and "limit" to be command fields, as in a "count" command, so add
	// each stage to r.left, which holds the command's unread fields.
	for _, name := range []string{"match", "skip", "limit", "group"} {
		if len(stages) == 0 {
			break
		}
		stage, _ := stages[0].(bson.D)
		if len(stage) == 1 && stage[0].Key == "$"+name {
			r.left = append(r.left, bson.E{Key: name, Value: stage[0].Value})
			stages = stages[1:]
		}
	}
	countAll := document("_id", 1.0, "n", document("$sum", 1.0))
	if len(stages) > 0 || sortKey(r.take("group")) != sortKey(countAll) {
		r.fail(notImplemented.errorf("aggregate supports only the countDocuments pipeline"))
	}
	n := r.countMatches(c, optional(r.arguments, "match", bson.D{}))
	batch := bson.A{}
	if n > 0 {
		batch = append(batch, document("_id", 1, "n", n))
	}
	return cursorReply(0, c.namespace(), "firstBatch", batch)
}

func listCollections(r *request) bson.D {
	prefix := keyPrefix + r.db + "\x00"
	exists := func(name string) bool { return r.exists(collection(prefix + name + "\x00")) }
	docs := r.listNames(prefix, exists, document("type", "collection", "options", bson.D{}))
	return cursorReply(0, r.db+".$cmd.listCollections", "firstBatch", docs)
}

func listDatabases(r *request) bson.D {
	exists := func(name string) bool { return slices.ContainsFunc(r.collections(name), r.exists) }
	// The cluster doesn't track sizes by prefix.
	return document("databases", r.listNames(keyPrefix, exists, document("sizeOnDisk", int64(0), "empty", false)))
}

// listNames returns a document for each name that follows prefix and matches the command's filter.
func (r *request) listNames(prefix string, exists func(name string) bool, details bson.D) bson.A {
	f := r.filter(optional(r.arguments, "filter", bson.D{}))
	r.ignore(r.name, "nameOnly", "cursor", "authorizedCollections", "authorizedDatabases")
	r.check()
	docs := bson.A{}
	for _, name := range r.names(prefix) {
		if doc := append(document("name", name), details...); f.matches(doc) && exists(name) {
			docs = append(docs, doc)
		}
	}
	return docs
}
