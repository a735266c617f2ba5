// How Redis keys are stored as pairs in the cluster. Each Redis key has one meta pair, which for a
// string also holds the value. A collection (a hash, set, list or sorted set) has an id, and
// additional pairs for its elements. Every pair's key begins with "redis/" and continues as shown
// below. Single letters are literal. "hash" in a key is not the Redis type but the number that
// hashOf computes from the name after it. The pair's value is to the right of the arrow, and
// "nothing" means the empty value.
//
//	m db hash key          → kind, expiry, and a string, or the id, count and ends of a collection
//	e id f hash field      → the value of a hash's field; nothing for a set's member; the score of a sorted set's member
//	e id p position        → an element of a list
//	e id s score member    → nothing: the order of a sorted set
//	e id t node            → a node in a large sorted set's rank tree: see rank_tree.go
//	g id                   → nothing: the elements of this collection are garbage
//	x time meta-key        → nothing: the key expires then
//	k number               → a gap, with a key count for each database: see gapCount
//	c                      → the base for those counts: see key_count.go
//
// Elements belong to an id rather than a name, so DEL and RENAME take constant time: they change
// only meta pairs.
//
// Keys and fields are ordered by their hash, as in Redis. A scan cursor is therefore just the hash
// at which the scan resumes, and any front can resume it.

package main

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"tinykv/examples/internal/front"
)

// layoutVersion must increase with each change that an earlier front would get wrong.
const layoutVersion = 2

const (
	metaPrefix    = "redis/m"
	elementPrefix = "redis/e"
	garbagePrefix = "redis/g"
	expiryPrefix  = "redis/x"
	gapPrefix     = "redis/k"
	baseKey       = "redis/c"
)

func errForeignPair(prefix string) error {
	return fmt.Errorf("another program has written a pair under prefix %q", prefix)
}

// gapCount is the number of gap keys. A gap key stands for a subset of all possible keys. A
// transaction that creates or deletes a key writes that key's gap. One that lists keys and writes
// locks all gaps, so it can't miss a new key. With fewer gaps, unrelated new keys would conflict
// more often, and with more, DBSIZE would read more. The number is odd because all hashes are.
const gapCount = 1021

// gapKey returns the gap key for a hash.
func gapKey(hash int64) []byte { return []byte(gapPrefix + encodeInt(hash%gapCount)) }

func allGaps() (keys [][]byte) {
	for hash := range int64(gapCount) {
		keys = append(keys, gapKey(hash))
	}
	return keys
}

// kind is the type of a key.
type kind byte

const (
	kindNone        kind = iota
	kindPlaceholder      // a missing key that is being watched
	kindString
	kindHash
	kindSet
	kindList
	kindSortedSet
)

// kindNames are the replies to TYPE.
var kindNames = [...]string{
	kindNone:        "none",
	kindPlaceholder: "none",
	kindString:      "string",
	kindHash:        "hash",
	kindSet:         "set",
	kindList:        "list",
	kindSortedSet:   "zset",
}

func (k kind) String() string {
	return kindNames[k]
}

// meta is the value of a meta pair. The zero value is a missing key.
type meta struct {
	kind   kind
	expiry int64  // Unix time in milliseconds; 0 means never
	count  int64  // number of elements in a collection
	head   int64  // position of a list's first element
	value  string // the string, or the collection's id

	first, last string // the outermost entries in a sorted set's index, or "" if they are unknown
	hasTree     bool   // whether a sorted set has a rank tree
}

// metaHeaderBytes is the size of an encoded meta without its value: one byte for the kind, and 8
// each for expiry, count and head.
const metaHeaderBytes = 1 + 3*8

// Flags in the kind of an encoded meta.
const (
	endsFlag = 0x80 // the id is followed by the length of meta.first, by meta.first, and by meta.last
	treeFlag = 0x40 // meta.hasTree
	kindMask = 0x3f
)

// idBytes is the size of a collection's id.
const idBytes = 8 + 4

func (m meta) exists() bool { return m.kind == kindString || m.count > 0 }

func (m meta) encode() string {
	first, ends := byte(m.kind), ""
	if m.hasTree {
		first |= treeFlag
	}
	if m.first != "" {
		first |= endsFlag
		ends = encodeInt(int64(len(m.first))) + m.first + m.last
	}
	return string([]byte{first}) + encodeInt(m.expiry) + encodeInt(m.count) + encodeInt(m.head) + m.value + ends
}

// decodeMeta is the inverse of meta.encode. It reports whether b is valid.
func decodeMeta(b []byte) (m meta, valid bool) {
	if len(b) < metaHeaderBytes || kind(b[0]&kindMask) > kindSortedSet {
		return meta{}, b == nil
	}
	m = meta{
		kind:   kind(b[0] & kindMask),
		expiry: decodeInt(b[1:]),
		count:  decodeInt(b[9:]),
		head:   decodeInt(b[17:]),
		value:  string(b[metaHeaderBytes:]),

		hasTree: b[0]&treeFlag != 0,
	}
	if b[0]&endsFlag == 0 {
		return m, true
	}
	if len(m.value) < idBytes+8 {
		return meta{}, false
	}
	length, ends := decodeInt(b[metaHeaderBytes+idBytes:]), m.value[idBytes+8:]
	if length < 0 || length > int64(len(ends)) {
		return meta{}, false
	}
	m.value = m.value[:idBytes]
	m.first, m.last = ends[:length], ends[length:]
	return m, true
}

var encodeInt, encodeScore = front.OrderedInt, front.OrderedFloat

func decodeInt(b []byte) int64 { return int64(binary.BigEndian.Uint64(b) ^ 1<<63) }

// hashBits is the size of a hash. Some clients keep a scan cursor in a float64, which can represent
// only 53 bits exactly.
const hashBits = 53

// hashOf returns the hash of a name. Its lowest bit is always set, because cursor 0 means that a
// scan is complete.
func hashOf(name string) int64 {
	sum := sha256.Sum256([]byte(name))
	return int64(binary.BigEndian.Uint64(sum[:])>>(64-hashBits)) | 1
}

// table is the prefix for a group of pairs ordered by name hash: the keys in a database, or the
// fields of a collection.
type table string

// keysOf returns the table of a database's meta pairs.
func keysOf(db byte) table { return table(metaPrefix + string([]byte{db})) }

// databaseOf returns the database in a meta key. The result is out of range if there is none.
func databaseOf(metaKey string) byte {
	if len(metaKey) <= len(metaPrefix) {
		return databases
	}
	return metaKey[len(metaPrefix)]
}

// key returns the key of the pair for name: the prefix, the 8-byte hash, and the name.
func (t table) key(name string) string { return string(t) + encodeInt(hashOf(name)) + name }

// name is the inverse of key.
func (t table) name(key []byte) string { return string(key[len(t)+8:]) }

// from returns the span of names whose hash is at least hash.
func (t table) from(hash int64) span {
	return span{string(t) + encodeInt(hash), withPrefix(string(t)).end}
}

// fields returns the table of a collection's fields or members.
func (m meta) fields() table { return table(elementPrefix + m.value + "f") }

// position returns the key of the list element at index i.
func (m meta) position(i int64) string { return elementPrefix + m.value + "p" + encodeInt(m.head+i) }

// scorePrefix returns the prefix of the pairs that order a sorted set by score.
func (m meta) scorePrefix() string { return elementPrefix + m.value + "s" }

// nodeKey returns the key of a node in a sorted set's rank tree.
func (m meta) nodeKey(id string) string { return elementPrefix + m.value + "t" + id }

// expiryKey returns the key that tells the sweeper (sweep.go) when a Redis key expires.
func expiryKey(at int64, metaKey string) string { return expiryPrefix + encodeInt(at) + metaKey }

// expiringKey returns the meta key in a key from expiryKey.
func expiringKey(key []byte) string { return string(key[len(expiryKey(0, "")):]) }

// expiredBy returns the span of the expiry index for the keys that have expired by a given time.
func expiredBy(now int64) span { return span{expiryPrefix, expiryKey(now, "")} }

// newID returns a unique id for a collection or a node. It consists of the transaction's start
// timestamp, which never repeats, and a per-transaction counter.
func (t *transaction) newID() string {
	t.ids++
	id := binary.BigEndian.AppendUint64(nil, t.txn.StartTS())
	id = binary.BigEndian.AppendUint32(id, t.ids)
	return string(id)
}

func (t *transaction) isPast(expiry int64) bool { return expiry != 0 && expiry < t.now }

// object is a Redis key that a command is working on.
type object struct {
	meta    // as the command sees it: an expired key is missing
	metaKey string
	stored  meta // as it was before the command, even if it has expired
	// changed means that the meta pair must be written. Changing an element also sets it, so that
	// any two transactions that change the key conflict (invariant 2 in main.go).
	changed bool
	counted bool // whether the key counts include this key

	indexChanges []indexChange // the command's changes to a sorted set's index
}

// load returns the object for a meta key. If the key has expired, load deletes it, even for a
// command that only reads. Otherwise a command that began before the expiry could still extend the
// key after this one has found it missing.
func (t *transaction) load(metaKey string) *object {
	t.readMetas(metaKey)
	stored, valid := decodeMeta(t.metas[metaKey])
	if !valid {
		t.abort(errForeignPair(metaPrefix))
	}
	o := &object{metaKey: metaKey, stored: stored, counted: stored.exists()}
	if !t.isPast(o.stored.expiry) {
		o.meta = o.stored
		return o
	}
	t.asUpkeep(func() { t.store(o) })
	return o
}

// store writes an object's meta pair, replaces its entry in the expiry index, and updates the key
// counts. For a missing key or an empty collection, it deletes the meta pair.
func (t *transaction) store(o *object) {
	switch {
	case o.exists() && !o.counted:
		t.countKey(o.metaKey, 1)
	case !o.exists() && o.counted:
		t.countKey(o.metaKey, -1)
	case o.exists() && t.isPast(o.expiry): // in effect a deletion, so it must conflict like one
		t.countKey(o.metaKey, 0)
	}
	o.counted = o.exists()
	if t.isPast(o.stored.expiry) {
		t.discard(o.stored)
	}
	if o.stored.expiry != 0 {
		t.delete(expiryKey(o.stored.expiry, o.metaKey))
	}
	if !o.exists() && o.kind != kindPlaceholder {
		t.metas[o.metaKey] = nil
		t.delete(o.metaKey)
		return
	}
	if o.expiry != 0 {
		t.set(expiryKey(o.expiry, o.metaKey), "")
	}
	value := o.encode()
	t.metas[o.metaKey] = []byte(value)
	t.set(o.metaKey, value)
}

// discard marks a collection's elements as garbage for the sweeper to delete later.
func (t *transaction) discard(m meta) {
	if m.count > 0 {
		t.set(garbagePrefix+m.value, "")
	}
}
