// Transactions on both sides of the client's size limits. A fast commit has at most 256 keys, and
// at most 4,096 bytes of keys. A request has a limit too, beyond which the keys of one region
// travel in several requests.

package txntest

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"tinykv/kv/txn"
)

// A transaction has up to four keys of one letter. The fillers bring it close to a limit. They lie
// between the keys "a" and "b", and are in order.
var shortFillers, longFillers = newFillers()

func newFillers() (short, long [][]byte) {
	for i := range 256 {
		short = append(short, fmt.Appendf(nil, "a%03d", i))
	}
	for size := 4092; size <= 4096; size++ {
		long = append(long, bytes.Repeat([]byte("a"), size))
	}
	return short, long
}

// allKeys returns the keys that transactions may use, in order.
func (s *simulation) allKeys() [][]byte {
	letters := s.letters()
	if !s.Large {
		return letters
	}
	return slices.Concat(letters[:1], shortFillers, longFillers, letters[1:])
}

// drawRequestKeys returns the most keys in one request. The real client's limits are 512 keys and
// 1 MiB. Smaller ones have the same effect: they divide a transaction of many keys, or they don't.
func (s *simulation) drawRequestKeys() int {
	if s.Large && s.chance(30) {
		return 200
	}
	return math.MaxInt
}

// writeFillers adds one long key to the client's transaction, or more rarely many short keys, which
// take longer to simulate.
func (c *client) writeFillers() {
	fillers := [][]byte{longFillers[c.random.IntN(len(longFillers))]}
	if c.chance(10) {
		fillers = shortFillers[c.random.IntN(5):]
		c.cover("many keys")
	}
	for _, key := range fillers {
		c.addWrite(write{key: key, op: txn.OpPut, readTS: c.transaction.startTS})
	}
}
