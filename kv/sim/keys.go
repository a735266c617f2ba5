// The keys that clients share, and the values they put.

package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tinykv/kv/engine"
	"tinykv/kv/region"
)

// keyspace maps key numbers to bytes. The numbers 1, 2, ... are the single keys "key01", "key02",
// ..., which are assigned round-robin to the three raw column families.
//
// Number 0 is "the pair": the key "pair" in two column families. Clients always write and read both
// halves together, so a mismatch reveals a partially applied batch.
type keyspace struct{ singles []place }

// place is a key in a column family.
type place struct {
	cf  engine.CF
	key []byte
}

// pairKey is the number of the pair, which counts as one key.
const pairKey = 0

var (
	rawCFs     = [...]engine.CF{engine.Raw, engine.RawLock, engine.RawWrite}
	pairPlaces = []place{{engine.Raw, []byte("pair")}, {engine.RawWrite, []byte("pair")}}
)

func newKeyspace(n int) keyspace {
	var k keyspace
	digits := max(2, len(strconv.Itoa(n))) // equal-length names sort in numeric order
	for i := range n {
		name := fmt.Appendf(nil, "key%0*d", digits, i+1)
		k.singles = append(k.singles, place{cf: rawCFs[i%len(rawCFs)], key: name})
	}
	return k
}

// size returns the number of keys, excluding the pair.
func (k *keyspace) size() int { return len(k.singles) }

// places returns where a key's values are stored.
func (k *keyspace) places(key int) []place {
	if key == pairKey {
		return pairPlaces
	}
	return k.singles[key-1 : key]
}

// name returns the bytes that determine which region a key belongs to.
func (k *keyspace) name(key int) []byte { return k.places(key)[0].key }

// boundary returns the start of the i-th of n regions (i > 0), which is one of the keys. Every
// region contains keys if n is at most size.
func (k *keyspace) boundary(i, n int) []byte {
	// Sorted by name, key 1 is at position 0 and the pair comes last.
	at := i * (k.size() + 1) / n
	if at == k.size() {
		return k.name(pairKey)
	}
	return k.name(at + 1)
}

// in returns the keys in a range, in order.
func (k *keyspace) in(keys region.Range) (found []int) {
	before, _ := slices.BinarySearchFunc(k.singles, keys.Start, func(p place, start []byte) int {
		return bytes.Compare(p.key, start)
	})
	for key := before + 1; key <= k.size() && keys.Contains(k.name(key)); key++ {
		found = append(found, key)
	}
	if keys.Contains(k.name(pairKey)) { // its name sorts after all others
		found = append(found, pairKey)
	}
	return found
}

// rawIn returns the keys in a range that belong to the raw column family, excluding the pair.
func (k *keyspace) rawIn(keys region.Range) []int {
	return slices.DeleteFunc(k.in(keys), func(key int) bool {
		return key == pairKey || k.places(key)[0].cf != engine.Raw
	})
}

// valuePad pads values to different sizes.
const valuePad = "........................................................................................"

// numberBytes is the length of a value's prefix: the letter v and seven digits.
const numberBytes = 8

// value returns the n-th value, such as v0000017 plus padding.
func value(n uint32) []byte {
	padding := valuePad[:n*7%uint32(len(valuePad))] // the factor just spreads out the sizes
	return fmt.Appendf(nil, "v%0*d%s", numberBytes-1, n, padding)
}

// sizedValue returns the n-th value at the size a measurement requests.
func (c *Cluster) sizedValue(n uint32) []byte {
	if c.meter == nil || c.meter.ValueBytes == 0 {
		return value(n)
	}
	if c.meter.logReads[n] {
		return value(n)[:numberBytes]
	}
	sized := make([]byte, c.meter.ValueBytes)
	copy(sized, value(n))
	return sized
}

// valueOf returns a value's number, or false if no client put the value.
func valueOf(b []byte) (n uint32, ok bool) {
	if len(b) < numberBytes || b[0] != 'v' {
		return 0, false
	}
	for _, digit := range b[1:numberBytes] {
		if digit < '0' || digit > '9' {
			return 0, false
		}
		n = n*10 + uint32(digit-'0')
	}
	return n, true
}

func valueName(n uint32) string {
	if n == 0 {
		return "nothing"
	}
	return "v" + strconv.Itoa(int(n))
}

// describeBatch summarizes a batch for the event log.
func describeBatch(b *engine.Batch) string {
	var parts []string
	for op := range b.Ops() {
		if op.CF == engine.Meta {
			continue
		}
		switch n, ok := valueOf(op.Value); {
		case op.Kind == engine.OpDelete:
			parts = append(parts, fmt.Sprintf("%s.%s=nothing", op.CF, op.Key))
		case op.Kind == engine.OpPut && ok:
			parts = append(parts, fmt.Sprintf("%s.%s=%s", op.CF, op.Key, valueName(n)))
		case op.Kind == engine.OpDeleteRange:
			parts = append(parts, fmt.Sprintf("%s.[%s, %s)=nothing", op.CF, op.Key, op.Value))
		default:
			parts = append(parts, fmt.Sprintf("%s.%q %d bytes", op.CF, op.Key, len(op.Value)))
		}
	}
	return strings.Join(parts, " ")
}
