// Column families: badger has a single key space, so each key begins with a column family byte.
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
// The prefix must not be '!', because badger reserves such keys and its iterators skip them.

package badger

import (
	"fmt"

	"tinykv/kv/engine"
)

var cfPrefix = [...]byte{
	engine.Default: 'd', engine.Lock: 'l', engine.Write: 'w',
	engine.Raw: 'r', engine.RawLock: 's', engine.RawWrite: 't', engine.Meta: 'm',
}

// EncodeKey returns the key that badger stores for key in the column family cf, as a new slice. Its
// first byte comes from [cfPrefix]:
//
//	EncodeKey(engine.Default, "cat") = "dcat"
//	EncodeKey(engine.Lock, "cat")    = "lcat"
func EncodeKey(cf engine.CF, key []byte) []byte {
	encoded := make([]byte, 0, 1+len(key))
	return append(append(encoded, cfPrefix[cf]), key...)
}

// decodeKey extracts the user key from an encoded key. The result is a subslice of encoded, not a
// copy.
func decodeKey(encoded []byte) []byte { return encoded[1:] }

// EncodeRange returns the badger key range [lower, upper) that contains exactly the keys of column
// family cf in [start, end). A range includes its first bound and excludes its second. An empty end
// means "to the end of cf". Both results are new slices.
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
