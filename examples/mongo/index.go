// Index specifications, and how a unique index is enforced. Each value in such an index has a
// unique entry: a key that holds the id of the value's document. The entry works like the key of a
// document. Two transactions that add the same value write the same key, so one of them gets a
// conflict.

package main

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

// index is a compiled index specification, and the state of its entries.
type index struct {
	spec           bson.D // as the client gave it
	name           string
	key            bson.D // the paths, each with its direction
	unique, sparse bool
	partial        filter // selects the documents that the index covers
	expires        bool   // it is a TTL index
	ttlSeconds     int64
	unsupported    error // why the front can't provide this index, or nil

	collection collection
	id         string // part of the keys of its entries; never reused
	next       string // the sort key of the _id at which its build continues, or "" once it is built
	isNew      bool   // it has never been built
}

func (x index) isBuilding() bool { return x.unsupported == nil && x.next != "" }

// isReady reports whether every document has its entries, so that queries may use them.
func (x index) isReady() bool { return x.unsupported == nil && x.next == "" }

func compileIndex(spec bson.D) index {
	args := newArguments(spec)
	args.ignore("v", "background")
	isSet := func(name string) bool {
		value := args.take(name)
		return value != missing{} && isTrue(value)
	}
	x := index{
		spec:    spec,
		name:    required[string](args, "name"),
		key:     required[bson.D](args, "key"),
		unique:  isSet("unique"),
		sparse:  isSet("sparse"),
		partial: args.filter(optional(args, "partialFilterExpression", bson.D{})),
	}
	if ttl := args.take("expireAfterSeconds"); ttl != (missing{}) {
		x.ttlSeconds, _ = wholeNumber(ttl) // MongoDB drops a fraction too
		inRange := span{sortKey(0.0), sortKey(float64(1 << 31))}.contains(sortKey(ttl))
		if x.expires = inRange && len(x.key) == 1 && x.key[0].Key != "_id"; !x.expires {
			args.fail(cannotCreateIndex.errorf(
				"expireAfterSeconds needs a number from 0 to 2147483647, and an index on one field other than _id"))
		}
	}
	x.unsupported = args.check()
	for _, e := range x.key {
		if direction, whole := wholeNumber(e.Value); !whole || direction == 0 || strings.Contains(e.Key, "$") {
			x.unsupported = cmp.Or[error](x.unsupported,
				notImplemented.errorf("only ascending and descending indexes on fields are supported"))
		}
	}
	return x
}

// equal reports whether two indexes have the same key and options.
func (x index) equal(y index) bool {
	const partial = "partialFilterExpression"
	return sortKey(x.key) == sortKey(y.key) && x.unique == y.unique && x.sparse == y.sparse &&
		sortKey(field(x.spec, partial)) == sortKey(field(y.spec, partial)) &&
		x.expires == y.expires && x.ttlSeconds == y.ttlSeconds && (x.unsupported == nil) == (y.unsupported == nil)
}

// uniqueValues returns the values that a document has in an index, each as a document of the
// index's paths. An array has one value for each element.
func (r *request) uniqueValues(x index, doc bson.D) []bson.D {
	if !x.partial.matches(doc) {
		return nil
	}
	rows := []bson.D{{}}
	for _, e := range x.key {
		elements, _ := indexedAt(doc, strings.Split(e.Key, "."))
		if len(rows) > 1 && len(elements) > 1 {
			r.fail(notImplemented.errorf("only one field of the unique index %s may have several values", x.name))
			return nil
		}
		rows = extend(rows, e.Key, elements)
	}
	isEmpty := func(row bson.D) bool {
		return !slices.ContainsFunc(row, func(e bson.E) bool { return e.Value != missing{} })
	}
	if x.sparse {
		rows = slices.DeleteFunc(rows, isEmpty)
	}
	return rows
}

// indexedAt returns the values by which MongoDB indexes and sorts a document at a path, and whether
// the path encounters an array. There is at least one value. Unlike in valuesAt, an element that
// the path can't enter counts as a missing field.
func indexedAt(value any, path []string) (values []any, inArray bool) {
	array, isArray := value.(bson.A)
	doc, _ := value.(bson.D)
	switch {
	case !isArray && len(path) == 0:
		return []any{value}, false
	case !isArray:
		return indexedAt(field(doc, path[0]), path[1:])
	case len(array) == 0 && len(path) == 0:
		return []any{bson.Undefined{}}, true // differs from both null and an empty array within an array
	case len(array) == 0:
		return []any{missing{}}, true
	case len(path) == 0:
		return array, true
	}
	position, isPosition := arrayIndex(path[0])
	isPosition = isPosition && position < len(array)
	for i, element := range array {
		var inner []any
		switch doc, _ := element.(bson.D); {
		case isPosition && i == position && len(path) == 1:
			inner = []any{element}
		case isPosition && i == position:
			inner, _ = indexedAt(element, path[1:])
		case !isPosition:
			inner, _ = indexedAt(doc, path)
		}
		values = append(values, inner...)
	}
	return values, true
}

// extend returns each row with each of the values added at path.
func extend(rows []bson.D, path string, values []any) (longer []bson.D) {
	for _, row := range rows {
		for _, value := range values {
			longer = append(longer, append(slices.Clip(row), bson.E{Key: path, Value: value}))
		}
	}
	return longer
}

// entry is a key that only one document may own.
type entry struct {
	key   string
	index *index
	value bson.D
	owner string // the sort key of the document's id
}

func (x index) entryKey(value bson.D) string {
	hash := sha256.Sum256([]byte(sortKey(value))) // the value may be too long for a key
	return string(x.collection) + uniqueTag + x.id + "\x00" + string(hash[:])
}

// entries returns a document's entries in the unique ones among a collection's indexes. held is the
// number of entries that the caller already has in memory. A nil document has no entries, and
// neither has one that a build hasn't reached: another document may own its values.
func (r *request) entries(indexes []index, doc bson.D, held int) (entries []entry) {
	if doc == nil {
		return nil
	}
	owner := sortKey(idOf(doc))
	for i, x := range indexes {
		if r.err != nil || !x.unique || x.unsupported != nil || x.isBuilding() && owner >= x.next {
			continue
		}
		for _, value := range r.uniqueValues(x, doc) {
			entries = append(entries, entry{x.entryKey(value), &indexes[i], value, owner})
		}
		if held+len(entries) > maxTransactionKeys {
			r.fail(fmt.Errorf("%w: over %d values in unique indexes", client.ErrTxnTooLarge, maxTransactionKeys))
		}
	}
	return entries
}

// duplicate returns the error for a document that needs an entry that another document owns.
func (c collection) duplicate(e entry) error {
	value := slices.Clone(e.value)
	for i := range value {
		if value[i].Value == (missing{}) {
			value[i].Value = nil
		}
	}
	err := duplicateKey.errorf("E11000 duplicate key error collection: %s index: %s dup key: %.200s",
		c.namespace(), e.index.name, value)
	err.details = document("keyPattern", e.index.key)
	if len(sortKey(value)) <= maxIDBytes { // a reply may list many errors
		err.details = append(err.details, document("keyValue", value)...)
	}
	return err
}

// owners holds the values of the keys that belong to a document: its own key, and its entries. A
// key that is free has the empty value.
type owners map[string]string

// readOwners reads the current values of the entries.
func (r *request) readOwners(entries []entry) owners {
	keys := make([]string, len(entries))
	for i, e := range entries {
		keys[i] = e.key
	}
	owned := owners{}
	for i, value := range r.get(keys...) {
		owned[keys[i]] = string(value)
	}
	return owned
}

// claim marks the entries of one document as owned. If another document owns any of them, claim
// marks none and returns an error.
func (owned owners) claim(c collection, entries []entry) error {
	for _, e := range entries {
		if owned[e.key] != "" {
			return c.duplicate(e)
		}
	}
	for _, e := range entries {
		owned[e.key] = e.owner
	}
	return nil
}

// revision is a change to one document. old is nil for an insert, and changed is nil for a delete.
type revision struct{ old, changed bson.D }

// reindex updates the unique and ordered entries for some revisions. It writes nothing if they
// would create a duplicate.
func (r *request) reindex(c collection, indexes []index, revisions []revision) {
	before := owners{}
	var wanted [][]entry // by document
	held := 0
	for i, rev := range revisions {
		for _, e := range r.entries(indexes, rev.old, len(before)) {
			before[e.key] = e.owner
		}
		wanted = append(wanted, r.entries(indexes, rev.changed, held))
		held += len(wanted[i])
	}
	owned := r.readOwners(slices.Concat(wanted...))
	for key := range before {
		owned[key] = ""
	}
	for _, entries := range wanted {
		r.fail(owned.claim(c, entries))
	}
	for key, owner := range owned {
		if owner != before[key] {
			r.set(key, []byte(owner))
		}
	}
	for _, rev := range revisions {
		r.reorder(c, indexes, rev)
	}
}
