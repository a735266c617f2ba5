// Index specifications, and how a unique index is enforced. Each value in such an index has a
// unique entry: a key that holds the id of the value's document. The entry works like the key of a
// document. Two transactions that add the same value write the same key, so one of them gets a
// conflict.

package main

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

// index is a compiled index specification.
type index struct {
	spec           bson.D // as it is stored
	name           string
	key            bson.D // the paths, each with its direction
	unique, sparse bool
	ordered        bool   // every document has its ordered entries, so queries may use them
	partial        filter // selects the documents that the index covers
	unsupported    error  // why the front can't provide this index, or nil
}

// buildFailed is a field in the specification of a unique index that has no entries because its
// build has failed. In a createIndexes command, it asks for the new unique indexes to be recorded
// so.
const buildFailed = "buildFailed"

// hasOrderedEntries is a field in the stored specification of an index whose ordered entries have
// been built. Clients neither see nor set it.
const hasOrderedEntries = "hasOrderedEntries"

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
		ordered: isSet(hasOrderedEntries),
		partial: args.filter(optional(args, "partialFilterExpression", bson.D{})),
	}
	for _, e := range x.key {
		if direction, whole := wholeNumber(e.Value); !whole || direction == 0 || strings.Contains(e.Key, "$") {
			args.fail(notImplemented.errorf("only ascending and descending indexes on fields are supported"))
		}
	}
	if isSet(buildFailed) {
		args.fail(notImplemented.errorf("it could not be built"))
	}
	x.unsupported = args.check()
	return x
}

// equal reports whether two indexes have the same key and options.
func (x index) equal(y index) bool {
	const partial = "partialFilterExpression"
	return sortKey(x.key) == sortKey(y.key) && x.unique == y.unique && x.sparse == y.sparse &&
		sortKey(field(x.spec, partial)) == sortKey(field(y.spec, partial)) &&
		(x.unsupported == nil) == (y.unsupported == nil)
}

// values returns the values that a document has in the index, each as a document of the index's
// paths. An array has one value for each element.
func (x index) values(doc bson.D) ([]bson.D, error) {
	if !x.partial.matches(doc) {
		return nil, nil
	}
	rows := []bson.D{{}}
	for _, e := range x.key {
		var elements []any
		for _, value := range valuesAt(doc, strings.Split(e.Key, ".")) {
			if array, isArray := value.(bson.A); isArray && len(array) > 0 {
				elements = append(elements, array...)
			} else {
				elements = append(elements, unwrap(value))
			}
		}
		if len(elements) == 0 {
			elements = []any{missing{}}
		}
		if len(rows) > 1 && len(elements) > 1 {
			return nil, notImplemented.errorf("only one field of the unique index %s may have several values", x.name)
		}
		rows = extend(rows, e.Key, elements)
	}
	isEmpty := func(row bson.D) bool {
		return !slices.ContainsFunc(row, func(e bson.E) bool { return e.Value != missing{} })
	}
	if x.sparse {
		rows = slices.DeleteFunc(rows, isEmpty)
	}
	return rows, nil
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

func (c collection) entryKey(x index, value bson.D) string {
	hash := sha256.Sum256([]byte(sortKey(value))) // the value may be too long for a key
	return c.entryPrefix(x.name) + string(hash[:])
}

// maxHeldEntries is the cluster's limit on the keys of a transaction.
const maxHeldEntries = 2_000_000

// entries returns a document's entries in the unique ones among a collection's indexes. held is the
// number of entries that the caller already has in memory.
func (c collection) entries(indexes []index, doc bson.D, held int) (entries []entry, _ error) {
	owner := sortKey(idOf(doc))
	for i, x := range indexes {
		if !x.unique || x.unsupported != nil {
			continue
		}
		values, err := x.values(doc)
		if err != nil {
			return nil, err
		}
		if held+len(entries)+len(values) > maxHeldEntries {
			return nil, fmt.Errorf("%w: over %d values in unique indexes", client.ErrTxnTooLarge, maxHeldEntries)
		}
		for _, value := range values {
			entries = append(entries, entry{c.entryKey(x, value), &indexes[i], value, owner})
		}
	}
	return entries, nil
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
		err.details = withField(err.details, "keyValue", value)
	}
	return err
}

// owners holds the values of the keys that belong to a document: its own key, and its entries. A
// key that is free has the empty value.
type owners map[string]string

// readOwners reads the current values of the entries.
func (r *request) readOwners(entries []entry) (owners, error) {
	keys := make([][]byte, len(entries))
	for i, e := range entries {
		keys[i] = []byte(e.key)
	}
	values, err := r.txn.BatchGet(r.ctx, keys)
	owned := owners{}
	for i, value := range values {
		owned[entries[i].key] = string(value)
	}
	return owned, err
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

// reindex replaces the unique entries of the documents in old with those of the documents in
// changed. It writes nothing if that would create a duplicate.
func (r *request) reindex(c collection, indexes []index, old, changed []bson.D) error {
	perDocument := make([][]entry, len(changed))
	held := 0
	for i, doc := range changed {
		var err error
		if perDocument[i], err = c.entries(indexes, doc, held); err != nil {
			return err
		}
		held += len(perDocument[i])
	}
	owned, err := r.readOwners(slices.Concat(perDocument...))
	if err != nil {
		return err
	}
	before := maps.Clone(owned)
	held = 0
	for _, doc := range old {
		entries, err := c.entries(indexes, doc, held)
		if err != nil {
			return err
		}
		held += len(entries)
		for _, e := range entries {
			before[e.key], owned[e.key] = e.owner, ""
		}
	}
	for _, entries := range perDocument {
		if err := owned.claim(c, entries); err != nil {
			return err
		}
	}

	for key, owner := range owned {
		switch {
		case owner == before[key]:
		case owner != "":
			err = r.txn.Set([]byte(key), []byte(owner))
		default:
			err = r.txn.Delete([]byte(key))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// setEntries writes entries that have been claimed.
func (r *request) setEntries(entries []entry) error {
	for _, e := range entries {
		if err := r.txn.Set([]byte(e.key), []byte(e.owner)); err != nil {
			return err
		}
	}
	return nil
}
