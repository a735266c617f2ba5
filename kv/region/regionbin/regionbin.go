// Package regionbin is the binary encoding of a region with its peers and its Raft configuration.
// The records of a store and the headers of snapshots contain it. The parts come in this order,
// from top to bottom:
//
//	region id, conf version, version
//	start key, end key             length and bytes
//	peers                          count; id and store of each
//	voters, outgoing voters, learners, next learners    count and ids of each list
//	auto leave                     0 or 1
//	merged regions                 count and ids
//
// Integers are uvarints in their shortest form. So equal regions have equal bytes.
package regionbin

import (
	"encoding/binary"

	"tinykv/kv/region"
	"tinykv/raft"
)

// Append appends the encoding of a region and its configuration to b.
func Append(b []byte, r region.Region, c raft.ConfState) []byte {
	b = AppendNumbers(b, r.ID, r.Epoch.ConfVer, r.Epoch.Version)
	b = appendBytes(b, r.Range.Start)
	b = appendBytes(b, r.Range.End)
	b = AppendNumbers(b, uint64(len(r.Peers)))
	for _, p := range r.Peers {
		b = AppendNumbers(b, p.ID, p.StoreID)
	}
	for _, ids := range members(&c) {
		b = AppendList(b, *ids)
	}
	b = AppendBool(b, c.AutoLeave)
	return AppendList(b, r.Merged)
}

// members returns the lists of a configuration in the order of the encoding.
func members(c *raft.ConfState) [4]*[]uint64 {
	return [4]*[]uint64{&c.Voters, &c.VotersOutgoing, &c.Learners, &c.LearnersNext}
}

// AppendNumbers appends uvarints to b.
func AppendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// AppendList appends the count of the numbers to b, and then the numbers.
func AppendList(b []byte, numbers []uint64) []byte {
	b = AppendNumbers(b, uint64(len(numbers)))
	return AppendNumbers(b, numbers...)
}

// AppendBool appends 1 for true, and 0 for false.
func AppendBool(b []byte, value bool) []byte {
	if value {
		return append(b, 1)
	}
	return append(b, 0)
}

// appendBytes appends the length of p to b, and then p.
func appendBytes(b, p []byte) []byte { return append(AppendNumbers(b, uint64(len(p))), p...) }

// Decoder decodes what the functions of this package append. After its first failure it returns
// zero values.
type Decoder struct {
	rest   []byte
	failed bool
}

// NewDecoder returns a decoder of b.
func NewDecoder(b []byte) *Decoder { return &Decoder{rest: b} }

// Region decodes a region and its configuration. They share no memory with the input; empty keys
// and lists are nil.
func (d *Decoder) Region() (r region.Region, c raft.ConfState) {
	r.ID = d.Number()
	r.Epoch = region.Epoch{ConfVer: d.Number(), Version: d.Number()}
	r.Range = region.Range{Start: d.copyBytes(), End: d.copyBytes()}
	for range d.count() {
		r.Peers = append(r.Peers, d.Peer())
	}
	for _, ids := range members(&c) {
		*ids = d.List()
	}
	c.AutoLeave = d.Bool()
	r.Merged = d.List()
	return r, c
}

// Peer decodes the id and the store of a peer.
func (d *Decoder) Peer() region.Peer { return region.Peer{ID: d.Number(), StoreID: d.Number()} }

// Number decodes a uvarint.
func (d *Decoder) Number() uint64 {
	n, size := binary.Uvarint(d.rest)
	hasShorterForm := size > 1 && d.rest[size-1] == 0 // a last byte of 0 adds nothing to the number
	if size <= 0 || hasShorterForm {
		d.fail()
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// List decodes what AppendList has appended. An empty list is nil.
func (d *Decoder) List() (numbers []uint64) {
	for range d.count() {
		numbers = append(numbers, d.Number())
	}
	return numbers
}

// Bool decodes what AppendBool has appended.
func (d *Decoder) Bool() bool {
	n := d.Number()
	if n > 1 {
		d.fail()
	}
	return n == 1
}

// Bytes returns the next n bytes. They share the memory of the input, without its spare capacity.
func (d *Decoder) Bytes(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.fail()
		return nil
	}
	p := d.rest[:n:n]
	d.rest = d.rest[n:]
	return p
}

// More reports whether input is left.
func (d *Decoder) More() bool { return len(d.rest) > 0 }

// Failed reports whether the input could not be decoded.
func (d *Decoder) Failed() bool { return d.failed }

// Complete reports whether the whole input was decoded without a failure.
func (d *Decoder) Complete() bool { return !d.failed && len(d.rest) == 0 }

// count decodes the length of a list. Each element takes at least one byte, so count refuses a
// length above the remaining input. A damaged length therefore can't cause a huge allocation.
func (d *Decoder) count() int {
	n := d.Number()
	if n > uint64(len(d.rest)) {
		d.fail()
		return 0
	}
	return int(n)
}

// copyBytes decodes what appendBytes has appended, and returns a copy of the bytes.
func (d *Decoder) copyBytes() []byte { return append([]byte(nil), d.Bytes(d.Number())...) }

func (d *Decoder) fail() {
	d.failed = true
	d.rest = nil
}
