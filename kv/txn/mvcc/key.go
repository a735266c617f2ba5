// Keys: where locks, versions and values are stored.
//
//	lock      key
//	write     key │ ^commit timestamp (8 bytes, big-endian)
//	default   key │ ^start timestamp  (8 bytes, big-endian)
//
// The timestamp's bits are inverted so that the newest version of a key sorts first.

package mvcc

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc/memcomparable"
)

// Key is the memcomparable encoding of a user key. All functions in this package take keys in this
// form. A Key is immutable.
type Key []byte

const timestampSize = 8 // bytes

// NewKey encodes a user key.
func NewKey(user []byte) Key { return memcomparable.Encode(user) }

// NewBound encodes a range bound. An empty bound means "no bound" and stays empty.
func NewBound(user []byte) Key {
	if len(user) == 0 {
		return nil
	}
	return NewKey(user)
}

// User returns the user key. Error: engine.ErrCorrupt if the key didn't come from NewKey.
func (k Key) User() ([]byte, error) {
	user, rest, err := memcomparable.Decode(k)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%d trailing bytes", len(rest))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: stored key %x: %v", engine.ErrCorrupt, []byte(k), err)
	}
	return user, nil
}

// At returns the stored key for the version at ts. For a write record, ts is the commit timestamp;
// for a value, it is the transaction's start timestamp. Newer versions have smaller keys.
func (k Key) At(ts uint64) []byte { return k.appendAt(make([]byte, 0, len(k)+timestampSize), ts) }

// appendAt appends the stored key for k's version at ts to b and returns the extended slice. See
// the top of this file for the format.
func (k Key) appendAt(b []byte, ts uint64) []byte {
	return binary.BigEndian.AppendUint64(append(b, k...), ^ts)
}

// splitVersion is the inverse of [Key.appendAt]. k shares memory with stored, and its encoding is
// not checked. It returns engine.ErrCorrupt unless stored is longer than a timestamp.
func splitVersion(stored []byte) (k Key, ts uint64, err error) {
	end := len(stored) - timestampSize
	if end <= 0 {
		return nil, 0, fmt.Errorf("%w: stored key %x has no timestamp", engine.ErrCorrupt, stored)
	}
	return stored[:end:end], ^binary.BigEndian.Uint64(stored[end:]), nil
}

// KeyOf returns the key that a stored key in cf belongs to. For a version or a value, this is the
// stored key without its timestamp. The result shares memory with the argument. KeyOf returns false
// for a column family that transactions don't use, or if a required timestamp is missing.
//
// A region may start only at a key returned by KeyOf, so that a key's lock and all its versions
// stay in the same region.
func KeyOf(cf engine.CF, stored []byte) (Key, bool) {
	switch cf {
	case engine.Lock:
		return stored, true
	case engine.Default, engine.Write:
		key, _, err := splitVersion(stored)
		return key, err == nil
	}
	return nil, false
}

// hasVersion reports whether its argument is k.At(ts) for some timestamp. The argument may be nil
// or belong to another key.
func (k Key) hasVersion(stored []byte) bool {
	return len(stored) == len(k)+timestampSize && bytes.HasPrefix(stored, k)
}
