// Transactions on either side of the client's size limits. A fast commit is limited to 256 keys and
// 4,096 bytes of keys. Requests also have a limit, above which a region's keys are split across
// several requests.

package txntest

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"tinykv/kv/txn"
)

// A transaction has up to four single-letter keys, and the fillers bring it close to a limit. The
// fillers are sorted and lie between the keys "a" and "b".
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

// drawRequestKeys returns the maximum number of keys per request. The real client's limits are 512
// keys and 1 MiB. Smaller limits have the same effect: a transaction with many keys is either split
// or not.
func (s *simulation) drawRequestKeys() int {
	if s.Large && s.chance(30) {
		return 200
	}
	return math.MaxInt
}

// writeFillers adds one long key to the client's transaction or, less often, many short keys, which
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
