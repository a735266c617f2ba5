// Package regionbin implements the binary encoding of a region, its peers and its Raft
// configuration. The encoding is used in a store's records and in snapshot headers. The fields
// appear in this order, from top to bottom:
//
//	region id, conf version, version
//	start key, end key             length and bytes
//	peers                          count; id and store of each
//	voters, outgoing voters, learners, next learners    count and ids of each list
//	auto leave                     0 or 1
//	merged regions                 count and ids
//
// Integers are uvarints in their shortest form, so equal regions encode to the same bytes.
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

// members returns a configuration's member lists in encoding order.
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

// AppendList appends the length of numbers to b, followed by the numbers.
func AppendList(b []byte, numbers []uint64) []byte {
	b = AppendNumbers(b, uint64(len(numbers)))
	return AppendNumbers(b, numbers...)
}

// AppendBool appends 1 for true and 0 for false.
func AppendBool(b []byte, value bool) []byte {
	if value {
		return append(b, 1)
	}
	return append(b, 0)
}

// appendBytes appends the length of p to b, followed by p.
func appendBytes(b, p []byte) []byte { return append(AppendNumbers(b, uint64(len(p))), p...) }

// Decoder decodes the output of this package's append functions. After the first failure, it
// returns zero values.
type Decoder struct {
	rest   []byte
	failed bool
}

// NewDecoder returns a decoder that reads from b.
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

// Peer decodes a peer's id and store id.
func (d *Decoder) Peer() region.Peer { return region.Peer{ID: d.Number(), StoreID: d.Number()} }

// Number decodes a uvarint.
func (d *Decoder) Number() uint64 {
	n, size := binary.Uvarint(d.rest)
	hasShorterForm := size > 1 && d.rest[size-1] == 0 // a trailing 0 byte adds nothing to the value
	if size <= 0 || hasShorterForm {
		d.fail()
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// List decodes the output of AppendList. An empty list is nil.
func (d *Decoder) List() (numbers []uint64) {
	for range d.count() {
		numbers = append(numbers, d.Number())
	}
	return numbers
}

// Bool decodes the output of AppendBool.
func (d *Decoder) Bool() bool {
	n := d.Number()
	if n > 1 {
		d.fail()
	}
	return n == 1
}

// Bytes returns the next n bytes. The result shares memory with the input but has no spare
// capacity.
func (d *Decoder) Bytes(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.fail()
		return nil
	}
	p := d.rest[:n:n]
	d.rest = d.rest[n:]
	return p
}

// More reports whether any input remains.
func (d *Decoder) More() bool { return len(d.rest) > 0 }

// Failed reports whether decoding has failed.
func (d *Decoder) Failed() bool { return d.failed }

// Complete reports whether the entire input was decoded successfully.
func (d *Decoder) Complete() bool { return !d.failed && len(d.rest) == 0 }

// count decodes the length of a list. Each element takes at least one byte, so count rejects a
// length that exceeds the remaining input. This keeps a corrupt length from causing a huge
// allocation.
func (d *Decoder) count() int {
	n := d.Number()
	if n > uint64(len(d.rest)) {
		d.fail()
		return 0
	}
	return int(n)
}

// copyBytes decodes the output of appendBytes and returns a copy of the bytes.
func (d *Decoder) copyBytes() []byte { return append([]byte(nil), d.Bytes(d.Number())...) }

func (d *Decoder) fail() {
	d.failed = true
	d.rest = nil
}
