// How Redis's keys are stored as pairs of the cluster. Each Redis key has one meta pair, which also
// holds the value of a string. A collection (a hash, set, list or sorted set) has an id, and
// further pairs for its elements. All keys of pairs begin with "redis/", and continue as below.
// A single letter stands for itself. "hash" in a key is not Redis's type, but the number that
// hashOf computes from the name after it. The pair's value is right of the arrow, and "nothing" is
// the empty value.
//
//	m db hash key          → kind, expiry, and a string, or the id, count and head of a collection
//	e id f hash field      → the value of a hash's field; nothing for a set's member; the score of a sorted set's member
//	e id p position        → an element of a list
//	e id s score member    → nothing: the order of a sorted set
//	g id                   → nothing: the elements of this collection are garbage
//	x time meta-key        → nothing: the key expires then
//
// Elements belong to an id and not to a name. So DEL and RENAME take constant time: they change
// only meta pairs.
//
// Keys and fields are ordered by their hash, as in Redis. So the cursor of a scan is just the hash
// at which the scan continues, and any front can continue it.

package main

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
)

const (
	metaPrefix    = "redis/m"
	elementPrefix = "redis/e"
	garbagePrefix = "redis/g"
	expiryPrefix  = "redis/x"
	// keyspaceKey has no value, and stands for all keys that don't exist yet. A transaction that
	// lists keys and then writes can't lock the keys that it didn't find, so it locks keyspaceKey.
	// Then two such transactions conflict, and can't both miss the key that the other creates.
	keyspaceKey = "redis/k"
)

// kind is the type of a key.
type kind byte

const (
	kindNone        kind = iota
	kindPlaceholder      // a missing key that is watched
	kindString
	kindHash
	kindSet
	kindList
	kindSortedSet
)

// kindNames are the replies of TYPE.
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
	expiry int64  // Unix time in milliseconds; 0: never
	count  int64  // the number of a collection's elements
	head   int64  // position of a list's first element
	value  string // the string, or the id of the collection
}

// metaHeaderBytes is the size of an encoded meta without its value: one byte for the kind, and 8
// each for expiry, count and head.
const metaHeaderBytes = 1 + 3*8

func (m meta) exists() bool { return m.kind == kindString || m.count > 0 }

func (m meta) encode() string {
	return string([]byte{byte(m.kind)}) + encodeInt(m.expiry) + encodeInt(m.count) + encodeInt(m.head) + m.value
}

func (t *transaction) decodeMeta(b []byte) meta {
	if b == nil {
		return meta{}
	}
	if len(b) < metaHeaderBytes || kind(b[0]) > kindSortedSet {
		t.abort(fmt.Errorf("another program has written a pair under prefix %q", metaPrefix))
		return meta{}
	}
	return meta{
		kind:   kind(b[0]),
		expiry: decodeInt(b[1:]),
		count:  decodeInt(b[9:]),
		head:   decodeInt(b[17:]),
		value:  string(b[metaHeaderBytes:]),
	}
}

// encodeInt returns 8 bytes that are ordered as the numbers are. It flips the sign bit, so that
// negative numbers come first.
func encodeInt(n int64) string { return string(binary.BigEndian.AppendUint64(nil, uint64(n)^1<<63)) }
func decodeInt(b []byte) int64 { return int64(binary.BigEndian.Uint64(b) ^ 1<<63) }

// hashBits is the size of a hash. Some clients keep a scan's cursor in a float64, which holds only
// 53 bits exactly.
const hashBits = 53

// hashOf returns the hash of a name. Its lowest bit is always set, because the cursor 0 means that
// a scan has ended.
func hashOf(name string) int64 {
	sum := sha256.Sum256([]byte(name))
	return int64(binary.BigEndian.Uint64(sum[:])>>(64-hashBits)) | 1
}

// table is the prefix of pairs that are ordered by the hash of a name: the keys of a database, or
// the fields of a collection.
type table string

// keysOf returns the table of a database's meta pairs.
func keysOf(db byte) table { return table(metaPrefix + string([]byte{db})) }

// key returns the key of a name's pair: the prefix, the 8 bytes of the hash, and the name.
func (t table) key(name string) string { return string(t) + encodeInt(hashOf(name)) + name }

// name is the inverse of key.
func (t table) name(key []byte) string { return string(key[len(t)+8:]) }

// from returns the span of the names whose hash is at least hash.
func (t table) from(hash int64) span {
	return span{string(t) + encodeInt(hash), withPrefix(string(t)).end}
}

// fields returns the table of a collection's fields or members.
func (m meta) fields() table { return table(elementPrefix + m.value + "f") }

// position returns the key of a list's element with index i.
func (m meta) position(i int64) string { return elementPrefix + m.value + "p" + encodeInt(m.head+i) }

// scorePrefix returns the prefix of the pairs that order a sorted set by score.
func (m meta) scorePrefix() string { return elementPrefix + m.value + "s" }

// expiryKey returns the key that tells the sweeper (sweep.go) when a Redis key expires.
func expiryKey(at int64, metaKey string) string { return expiryPrefix + encodeInt(at) + metaKey }

// newID returns an id that no other collection has. It consists of the transaction's start
// timestamp, which never repeats, and a counter within the transaction.
func (t *transaction) newID() string {
	t.ids++
	id := binary.BigEndian.AppendUint64(nil, t.txn.StartTS())
	id = binary.BigEndian.AppendUint32(id, t.ids)
	return string(id)
}

func (t *transaction) isPast(expiry int64) bool { return expiry != 0 && expiry < t.now }

// object is a Redis key while a command works on it.
type object struct {
	meta    // as the command sees it: an expired key is missing
	metaKey string
	stored  meta // as it was before the command, even if it has expired
	// changed means that the meta pair must be written. A change of an element sets it too, so that
	// any two transactions that change the key conflict (invariant 2 in main.go).
	changed bool
}

// load returns the object of a meta key.
func (t *transaction) load(metaKey string) *object {
	t.readMetas(metaKey)
	o := &object{metaKey: metaKey, stored: t.decodeMeta(t.metas[metaKey])}
	if !t.isPast(o.stored.expiry) {
		o.meta = o.stored
	}
	return o
}

// store writes the meta pair of an object, and replaces its entry in the index of expiries. It
// deletes the meta pair of a missing key or an empty collection.
func (t *transaction) store(o *object) {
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

// discard marks the elements of a collection as garbage, which the sweeper deletes later.
func (t *transaction) discard(m meta) {
	if m.count > 0 {
		t.set(garbagePrefix+m.value, "")
	}
}
