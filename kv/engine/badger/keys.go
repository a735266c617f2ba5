// Column families: badger has one key space, so each key begins with a byte for its column family.
//
//	'd' user key    default
//	'l' user key    lock
//	'w' user key    write
//	'r' user key    raw default
//	's' user key    raw lock
//	't' user key    raw write
//	'm' user key    meta
//	0xff            the sequence key (see commit.go), after all column families
//
// No prefix may be '!': badger reserves such keys, and its iterators skip them.

package badger

import (
	"fmt"

	"tinykv/kv/engine"
)

var cfPrefix = [...]byte{
	engine.Default: 'd', engine.Lock: 'l', engine.Write: 'w',
	engine.Raw: 'r', engine.RawLock: 's', engine.RawWrite: 't', engine.Meta: 'm',
}

// EncodeKey returns the key that badger stores for the argument key in the column family cf. The
// result is a new slice: the byte cfPrefix[cf], followed by the bytes of key. Examples:
//
//	EncodeKey(engine.Default, "cat") = "dcat"
//	EncodeKey(engine.Lock, "cat")    = "lcat"
func EncodeKey(cf engine.CF, key []byte) []byte {
	encoded := make([]byte, 0, 1+len(key))
	return append(append(encoded, cfPrefix[cf]), key...)
}

// decodeKey returns the user's key from an encoded one. The result is a part of encoded, not a
// copy.
func decodeKey(encoded []byte) []byte { return encoded[1:] }

// EncodeRange translates the range [start, end) of the column family cf into a range of badger's
// keys, [lower, upper). A range includes its first bound, and excludes its second bound. Both
// results are new slices.
//
// [lower, upper) must contain EncodeKey(cf, k) for these keys k:
//   - If end is not empty: each k with start <= k < end.
//   - If end is empty: each k with start <= k. An empty end means "to the end of cf".
//
// [lower, upper) must contain no other key of cf, and no key of another column family. Example:
//
//	EncodeRange(engine.Lock, "a", "c") = "la", "lc"
func EncodeRange(cf engine.CF, start, end []byte) (lower, upper []byte) {
	if len(end) == 0 {
		return EncodeKey(cf, start), []byte{cfPrefix[cf] + 1}
	}
	return EncodeKey(cf, start), EncodeKey(cf, end)
}

// checkCF returns engine.ErrUnknownCF if cf does not exist.
func checkCF(cf engine.CF) error {
	if !cf.Valid() {
		return fmt.Errorf("%w: %v", engine.ErrUnknownCF, cf)
	}
	return nil
}
