// Column families. Pebble has a single key space, so each key begins with a byte that identifies
// its column family.
//
//	'd' user key    default
//	'l' user key    lock
//	'w' user key    write
//	'r' user key    raw default
//	's' user key    raw lock
//	't' user key    raw write
//	'm' user key    meta

package pebble

import (
	"fmt"

	"tinykv/kv/engine"
)

var cfPrefix = [...]byte{
	engine.Default: 'd', engine.Lock: 'l', engine.Write: 'w',
	engine.Raw: 'r', engine.RawLock: 's', engine.RawWrite: 't', engine.Meta: 'm',
}

// encodeKey prepends cf's prefix to key.
func encodeKey(cf engine.CF, key []byte) []byte {
	return append([]byte{cfPrefix[cf]}, key...)
}

// encodeRange returns the encoded bounds of the range [start, end) in cf. An empty end means that
// the range includes the last key in cf. ok is false if the range is empty.
func encodeRange(cf engine.CF, start, end []byte) (lower, upper []byte, ok bool) {
	lower = encodeKey(cf, start)
	if len(end) == 0 {
		afterCF := []byte{cfPrefix[cf] + 1} // the smallest key greater than every key in cf
		return lower, afterCF, true
	}
	return lower, encodeKey(cf, end), string(start) < string(end)
}

func checkCF(cf engine.CF) error {
	if !cf.Valid() {
		return fmt.Errorf("%w: %v", engine.ErrUnknownCF, cf)
	}
	return nil
}
