// Pairs: the data in a region or a store.

package regionmodel

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/region"
)

// Pair is a key and its value. It is immutable, so many states can share it.
type Pair struct {
	CF         engine.CF
	Key, Value []byte

	hash uint32
}

func newPair(cf engine.CF, key, value []byte) *Pair {
	both := slices.Concat(key, value) // copies the key and value in a single allocation
	return &Pair{
		CF:    cf,
		Key:   both[:len(key):len(key)],
		Value: both[len(key):],
		hash:  crc32.Update(uint32(cf), crc32.IEEETable, both),
	}
}

// compare orders the pair relative to a key in a column family: first by key, then by column
// family.
func (p *Pair) compare(cf engine.CF, key []byte) int {
	return cmp.Or(bytes.Compare(p.Key, key), cmp.Compare(p.CF, cf))
}

// Pairs are sorted by key, then by column family.
type Pairs []*Pair

// ReadPairs reads all pairs in the given column families. On error, it returns the pairs read so
// far.
func ReadPairs(data engine.Snapshot, cfs ...engine.CF) (pairs Pairs, err error) {
	for _, cf := range cfs {
		if pairs, err = appendPairs(pairs, data, cf); err != nil {
			break
		}
	}
	slices.SortFunc(pairs, func(a, b *Pair) int { return a.compare(b.CF, b.Key) })
	return pairs, err
}

func appendPairs(pairs Pairs, data engine.Snapshot, cf engine.CF) (Pairs, error) {
	it, err := data.Iterator(cf, engine.IterOptions{})
	if err != nil {
		return pairs, err
	}
	for ok := it.First(); ok; ok = it.Next() {
		pairs = append(pairs, newPair(cf, it.Key(), it.Value()))
	}
	return pairs, it.Close()
}

// find returns the index where key in column family cf is or would be, and whether it is present.
func (d Pairs) find(cf engine.CF, key []byte) (int, bool) {
	return slices.BinarySearchFunc(d, key, func(p *Pair, key []byte) int { return p.compare(cf, key) })
}

// Get returns the value for key and whether there is one.
func (d Pairs) Get(cf engine.CF, key []byte) ([]byte, bool) {
	if i, found := d.find(cf, key); found {
		return d[i].Value, true
	}
	return nil, false
}

func (d Pairs) describeValue(cf engine.CF, key []byte) string {
	if value, found := d.Get(cf, key); found {
		return fmt.Sprintf("the value %.40q", value)
	}
	return "no value"
}

// In returns the pairs in a range. The result shares memory with d.
func (d Pairs) In(keys region.Range) Pairs {
	const firstCF = 0 // for a given key, no column family sorts before this one
	from, _ := d.find(firstCF, keys.Start)
	to := len(d)
	if len(keys.End) > 0 {
		to, _ = d.find(firstCF, keys.End)
	}
	return d[from:max(from, to)]
}

// Without returns the pairs that are not in any of the ranges.
func (d Pairs) Without(ranges ...region.Range) Pairs {
	for _, keys := range ranges {
		if len(d.In(keys)) > 0 {
			d = slices.DeleteFunc(slices.Clone(d), func(p *Pair) bool { return keys.Contains(p.Key) })
		}
	}
	return d
}

// Checksum returns the sum of the pairs' hashes, so a range's checksum is the sum of its parts'
// checksums.
func (d Pairs) Checksum() (sum uint64) {
	for _, p := range d {
		sum += uint64(p.hash)
	}
	return sum
}

// Batch returns a batch that puts all the pairs.
func (d Pairs) Batch() *engine.Batch {
	b := new(engine.Batch)
	for _, p := range d {
		b.Put(p.CF, p.Key, p.Value)
	}
	return b
}

// Apply modifies the pairs in place, as an engine would.
func (d *Pairs) Apply(op *engine.Op) {
	i, found := d.find(op.CF, op.Key)
	switch {
	case op.Kind == engine.OpDeleteRange:
		deleted := KeysOf(op)
		*d = slices.DeleteFunc(*d, func(p *Pair) bool { return p.CF == op.CF && deleted.Contains(p.Key) })
	case op.Kind == engine.OpDelete && found:
		*d = slices.Delete(*d, i, i+1)
	case op.Kind == engine.OpPut && found:
		(*d)[i] = newPair(op.CF, op.Key, op.Value)
	case op.Kind == engine.OpPut:
		*d = slices.Insert(*d, i, newPair(op.CF, op.Key, op.Value))
	}
}

// firstDifference returns the first pair found in only one of a and b, or nil if they are equal.
func firstDifference(a, b Pairs) *Pair {
	for i := range min(len(a), len(b)) {
		order := a[i].compare(b[i].CF, b[i].Key)
		if order > 0 {
			return b[i]
		}
		if order < 0 || !bytes.Equal(a[i].Value, b[i].Value) {
			return a[i]
		}
	}
	switch {
	case len(a) > len(b):
		return a[len(b)]
	case len(b) > len(a):
		return b[len(a)]
	}
	return nil
}
