// Split keys: where a region splits. Pure functions.
//
// In a transactional cluster, a region can begin only at an encoded key (package memcomparable).
// Such a cluster may also hold raw pairs, whose keys are not encoded. Raw pairs and transactional
// versions share a single key order. Below, c@20 is the version of key c at timestamp 20:
//
//	raw pairs     a   b                     usertable:1  usertable:2   v
//	versions              c@20  c@10  d@30
//	              ↑   ↑   ↑           ↑     ↑                          ↑     regions can begin here
//
// An arrow means that there is an encoded key after the previous pair and at or before this one.
// The ninth byte of an encoded key is at least 0xF7, but all keys between usertable:1 and
// usertable:2 have an "e" there, so these two pairs stay in the same region.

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

// checkSplitKeys returns an error if any of the keys can't be the start of a region.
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

// pair is a pair from any column family, without its value.
type pair struct {
	cf   engine.CF
	key  []byte // valid until the next pair
	size int    // key size plus value size, in bytes
}

// withStartKeys yields a start key and a size for each pair. The start key is a key where a region
// can begin, at or before the pair. Several pairs may share a start key.
func withStartKeys(api client.API, pairs iter.Seq[pair]) iter.Seq2[[]byte, int] {
	return func(yield func([]byte, int) bool) {
		var start, previous []byte
		for p := range pairs {
			if key, ok := mvcc.KeyOf(p.cf, p.key); ok {
				start = append(start[:0], key...) // a transaction's lock, version or value
			} else if api == client.RawAPI {
				start = append(start[:0], p.key...)
			} else {
				// A raw pair among encoded keys. A region can begin here only if there is an
				// encoded key after the previous pair and at or before this one.
				afterPrevious := append(previous, 0) // the smallest key after previous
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

// regionSize is how much data a region holds.
type regionSize struct {
	bytes uint64 // total size of keys and values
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

// splitLimits determines which regions split and how large the parts are.
type splitLimits struct {
	max  regionSize // a region with more bytes or more keys splits
	part regionSize // the size of the parts a split produces
}

// newSplitLimits derives the number of keys per part, which has the same ratio to maxKeys as
// partBytes has to maxBytes.
func newSplitLimits(maxBytes, maxKeys, partBytes uint64) splitLimits {
	partKeys := max(1, uint64(float64(maxKeys)*float64(partBytes)/float64(maxBytes)))
	return splitLimits{max: regionSize{maxBytes, maxKeys}, part: regionSize{partBytes, partKeys}}
}

// maxParts limits the number of parts per split, so that even the longest keys fit within a split's
// 1 MiB limit. The last part takes the remainder and splits again.
const maxParts = 64

// regionPart is a part of a region that becomes its own region after the split.
type regionPart struct {
	start []byte // nil for the first one
	size  regionSize
}

// divide divides a region into parts. pairs yields the start key and size of each pair, in order
// (see withStartKeys). A region within limits remains a single part. Pairs with the same start key,
// such as the versions of a key, stay together, so every part has at least one pair.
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

// joinSmallRest joins the last two parts if the last is at most half of limits.part and their
// combined size is within limits.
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

// maxDividedShare is the maximum share of a region's accesses that may belong to writes divided by
// a load-based split. A divided transaction takes four log entries instead of one, so a few of them
// outweigh the benefit of the split.
const maxDividedShare = 0.02

// divideLoad returns the split key that divides a sample of accesses most evenly. The sample is in
// chronological order.
//
// divideLoad considers the earlier and later halves of the sample separately. In both halves, each
// side of the split key must receive more than a fifth of the accesses. The key must also divide
// only a few writes: see maxDividedShare. If no key qualifies, the result is nil. A split doesn't
// help with a single hot key, steadily increasing keys, or transactions on random keys.
func divideLoad(api client.API, accesses []raftstore.Access) (best []byte) {
	earlier := accesses[:len(accesses)/2]
	later := accesses[len(accesses)/2:]
	var sorted []pair
	for _, a := range accesses {
		sorted = append(sorted, pair{cf: a.CF, key: a.Key})
	}
	slices.SortFunc(sorted, func(a, b pair) int { return bytes.Compare(a.key, b.key) })
	bestSide := len(later) / 5 // a key's smaller side must have more accesses than this
	for key := range withStartKeys(api, slices.Values(sorted)) {
		side := min(smallerSide(earlier, key), smallerSide(later, key))
		if side > bestSide && dividedShare(accesses, key) <= maxDividedShare {
			best = bytes.Clone(key)
			bestSide = side
		}
	}
	return best
}

// smallerSide returns the number of accesses on the smaller side of a split at key.
func smallerSide(accesses []raftstore.Access, key []byte) int {
	left := 0
	for _, a := range accesses {
		if bytes.Compare(a.Key, key) < 0 {
			left++
		}
	}
	return min(left, len(accesses)-left)
}

// dividedShare returns the share of accesses that belong to writes with keys on both sides of key.
func dividedShare(accesses []raftstore.Access, key []byte) float64 {
	divided := 0
	for _, a := range accesses {
		if bytes.Compare(a.Lowest, key) < 0 && bytes.Compare(key, a.Highest) <= 0 {
			divided++
		}
	}
	return float64(divided) / float64(len(accesses))
}
