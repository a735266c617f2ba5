// Pairs: the data of a store, or of the model, as hashes.

package sim

import (
	"bytes"
	"cmp"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/sim/simkit"
)

// pairs are all pairs of a store in the order of their keys.
type pairs []pair

type pair struct {
	key   []byte
	cf    engine.CF
	hash  uint64 // a hash of the pair
	value uint32 // its number, or 0 if no client has put it
}

func (d pairs) find(cf engine.CF, key []byte) (int, bool) {
	return slices.BinarySearchFunc(d, key, func(p pair, key []byte) int {
		return cmp.Or(bytes.Compare(p.key, key), cmp.Compare(p.cf, cf))
	})
}

// in returns the pairs in a range.
func (d pairs) in(keys region.Range) pairs {
	from, _ := d.find(0, keys.Start)
	to := len(d)
	if len(keys.End) > 0 {
		to, _ = d.find(0, keys.End)
	}
	return d[from:max(from, to)]
}

func (d pairs) checksum() (sum uint64) {
	for i := range d {
		sum += d[i].hash
	}
	return sum
}

// valueAt returns the number of a key's value.
func (d pairs) valueAt(cf engine.CF, key []byte) uint32 {
	if i, ok := d.find(cf, key); ok {
		return d[i].value
	}
	return 0
}

func (d *pairs) apply(op *engine.Op) {
	i, found := d.find(op.CF, op.Key)
	switch {
	case op.Kind == engine.OpDeleteRange:
		deleted := region.Range{Start: op.Key, End: op.Value}
		*d = slices.DeleteFunc(*d, func(p pair) bool { return p.cf == op.CF && deleted.Contains(p.key) })
	case op.Kind == engine.OpDelete && found:
		*d = slices.Delete(*d, i, i+1)
	case op.Kind == engine.OpPut:
		if !found {
			*d = slices.Insert(*d, i, pair{key: bytes.Clone(op.Key), cf: op.CF})
		}
		(*d)[i].value, _ = valueOf(op.Value)
		(*d)[i].hash = hashBytes(hashBytes(simkit.Mix(simkit.EmptyHash, uint64(op.CF)), op.Key), op.Value)
	}
}

func hashBytes(h uint64, b []byte) uint64 {
	return simkit.Mix(simkit.MixBytes(h, b), uint64(len(b)))
}
