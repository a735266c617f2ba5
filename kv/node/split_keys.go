// Split keys: where a region splits. Pure functions.
//
// In a cluster for transactions, a region can begin only at an encoded key (package memcomparable).
// Such a cluster may hold raw pairs, too, whose keys are not encoded. Raw pairs and the versions of
// transactions share one order of keys. Below, c@20 is the version of key c at timestamp 20:
//
//	raw pairs     a   b                     usertable:1  usertable:2   v
//	versions              c@20  c@10  d@30
//	              ↑   ↑   ↑           ↑     ↑                          ↑     regions can begin here
//
// An arrow means that an encoded key lies above the previous pair, and not above this one. The
// ninth byte of an encoded key is at least 0xF7, but all keys between usertable:1 and usertable:2
// have an "e" there. So these two pairs stay in one region.

package node

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore"
	"tinykv/kv/txn/mvcc"
	"tinykv/kv/txn/mvcc/memcomparable"
	"tinykv/scheduler/client"
)

// checkSplitKeys returns an error if no region can begin at one of the keys.
func checkSplitKeys(api client.API, keys [][]byte) error {
	if api != client.TxnAPI {
		return nil // a region of raw pairs can begin anywhere
	}
	for _, key := range keys {
		if first := memcomparable.Ceil(key); !bytes.Equal(first, key) {
			return fmt.Errorf(
				"a region can't start at key %q in a transactional cluster, where regions start at encoded keys: the "+
					"next such key is %q", key, first)
		}
	}
	return nil
}

// pair is a pair of any column family, without its value.
type pair struct {
	cf   engine.CF
	key  []byte // valid until the next pair
	size int    // the size of key and value, in bytes
}

// withStartKeys yields a start key and a size for each pair. The start key is a key, at or before
// the pair, at which a region can begin. Several pairs may share a start key.
func withStartKeys(api client.API, pairs iter.Seq[pair]) iter.Seq2[[]byte, int] {
	return func(yield func([]byte, int) bool) {
		var start, previous []byte
		for p := range pairs {
			if key, ok := mvcc.KeyOf(p.cf, p.key); ok {
				start = append(start[:0], key...) // a lock, a version or a value of a transaction
			} else if api == client.RawAPI {
				start = append(start[:0], p.key...)
			} else {
				// A raw pair among encoded keys. A region can begin here only if an encoded key
				// lies above the previous pair, and not above this one.
				afterPrevious := append(previous, 0) // the least key above previous
				next := memcomparable.Ceil(afterPrevious)
				if bytes.Compare(next, p.key) <= 0 {
					start = next
				}
			}
			if !yield(start, p.size) {
				return
			}
			previous = append(previous[:0], p.key...)
		}
	}
}

// regionSize is how much a region holds.
type regionSize struct {
	bytes uint64 // the size of keys and values
	keys  uint64
}

func (s regionSize) plus(o regionSize) regionSize {
	return regionSize{s.bytes + o.bytes, s.keys + o.keys}
}

func (s regionSize) minus(o regionSize) regionSize {
	return regionSize{s.bytes - o.bytes, s.keys - o.keys}
}

// share returns one of n equal shares.
func (s regionSize) share(n uint64) regionSize { return regionSize{s.bytes / n, s.keys / n} }

func (s regionSize) exceeds(limit regionSize) bool {
	return s.bytes > limit.bytes || s.keys > limit.keys
}

// splitLimits say which regions split, and into what.
type splitLimits struct {
	max  regionSize // a region with more bytes or more keys splits
	part regionSize // the size of the parts that a split makes
}

// newSplitLimits derives the number of keys of a part: it has the same ratio to maxKeys as
// partBytes has to maxBytes.
func newSplitLimits(maxBytes, maxKeys, partBytes uint64) splitLimits {
	partKeys := max(1, uint64(float64(maxKeys)*float64(partBytes)/float64(maxBytes)))
	return splitLimits{max: regionSize{maxBytes, maxKeys}, part: regionSize{partBytes, partKeys}}
}

// maxParts bounds the parts of one split, so that even the longest keys stay within the 1 MiB that
// a split may have. The last part gets the rest, and splits again.
const maxParts = 64

// regionPart is a part of a region, and a region after the split.
type regionPart struct {
	start []byte // nil for the first one
	size  regionSize
}

// divide divides a region into parts. pairs yields the start key and the size of each pair, in
// order (see withStartKeys). A region within limits stays in one part. Pairs with the same start
// key, such as the versions of a key, stay together. So every part has at least one pair.
func divide(pairs iter.Seq2[[]byte, int], limits splitLimits) []regionPart {
	var total regionSize
	var previous []byte
	parts := []regionPart{{}}
	for key, size := range pairs {
		last := &parts[len(parts)-1]
		full := last.size.bytes >= limits.part.bytes || last.size.keys >= limits.part.keys
		beginsPart := full && len(parts) < maxParts && !bytes.Equal(key, previous)
		if beginsPart {
			parts = append(parts, regionPart{start: bytes.Clone(key)})
			last = &parts[len(parts)-1]
		}
		pair := regionSize{bytes: uint64(size), keys: 1}
		last.size = last.size.plus(pair)
		total = total.plus(pair)
		previous = append(previous[:0], key...)
	}
	if !total.exceeds(limits.max) {
		return []regionPart{{size: total}}
	}
	return joinSmallRest(parts, limits)
}

// joinSmallRest joins the last two parts if the last is at most half of limits.part, and both
// together are within limits.
func joinSmallRest(parts []regionPart, limits splitLimits) []regionPart {
	n := len(parts)
	if n < 2 {
		return parts
	}
	last := parts[n-1].size
	both := last.plus(parts[n-2].size)
	moreThanHalf := last.plus(last).exceeds(limits.part)
	if moreThanHalf || both.exceeds(limits.max) {
		return parts
	}
	parts[n-2].size = both
	return parts[:n-1]
}

// maxDividedShare is the share of a region's accesses that may belong to writes which a split by
// load divides. A divided transaction takes four log entries instead of one, so a few of them cost
// more than the split gains.
const maxDividedShare = 0.02

// divideLoad returns the split key that divides a sample of accesses most evenly. The sample is in
// the order of time.
//
// divideLoad looks at the earlier half and the later half of the sample separately. In both halves,
// each side of the split key must get more than a fifth of the accesses. The key must also divide
// few writes: see maxDividedShare. If no key does that, the result is nil. A split helps neither
// with a single hot key, nor with keys that keep ascending, nor with transactions on random keys.
func divideLoad(api client.API, accesses []raftstore.Access) (best []byte) {
	earlier := accesses[:len(accesses)/2]
	later := accesses[len(accesses)/2:]
	var sorted []pair
	for _, a := range accesses {
		sorted = append(sorted, pair{cf: a.CF, key: a.Key})
	}
	slices.SortFunc(sorted, func(a, b pair) int { return bytes.Compare(a.key, b.key) })
	bestSide := len(later) / 5 // a key must give its smaller side more accesses than this
	for key := range withStartKeys(api, slices.Values(sorted)) {
		side := min(smallerSide(earlier, key), smallerSide(later, key))
		if side > bestSide && dividedShare(accesses, key) <= maxDividedShare {
			best = bytes.Clone(key)
			bestSide = side
		}
	}
	return best
}

// smallerSide returns how many accesses the smaller part has after a split at key.
func smallerSide(accesses []raftstore.Access, key []byte) int {
	left := 0
	for _, a := range accesses {
		if bytes.Compare(a.Key, key) < 0 {
			left++
		}
	}
	return min(left, len(accesses)-left)
}

// dividedShare returns the share of the accesses whose write has keys on both sides of key.
func dividedShare(accesses []raftstore.Access, key []byte) float64 {
	divided := 0
	for _, a := range accesses {
		if bytes.Compare(a.Lowest, key) < 0 && bytes.Compare(key, a.Highest) <= 0 {
			divided++
		}
	}
	return float64(divided) / float64(len(accesses))
}
