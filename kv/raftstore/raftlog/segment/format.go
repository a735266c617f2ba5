// The segment format. A segment is a sequence of blocks terminated by an empty block. A block holds
// the records of whole batches.
//
//	block    segment u32, offset u32, length u32, crc32c u32; records
//	record   length u32; kind, region; then by kind:
//	           entry     index, term, type; data
//	           state     term, vote, commit, truncated index and term, last index and term;
//	                     with a pending snapshot: length of the file name; file name, header
//	           removal   nothing
//	           owned     owner; then as state. It replaces a state record if State.Owner is not 0
//
// A u32 is little-endian; all other numbers are uvarints. A block contains its own segment number
// and offset. A reused file gets a new segment number, which invalidates its old blocks. The
// checksum covers the rest of the block.

package segment

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

const (
	headerBytes = 16 // a block's header
	lengthBytes = 4  // a record's length field
)

// Field offsets within a block header. The segment number comes first.
const (
	offsetAt   = 4
	lengthAt   = 8
	checksumAt = 12
)

// Record kinds.
const (
	entryRecord = iota + 1
	stateRecord
	removalRecord
	ownedRecord // a stateRecord with an Owner; decodeRecord returns it as a stateRecord
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	order      = binary.LittleEndian
)

func checksum(p []byte) uint32 { return crc32.Checksum(p, castagnoli) }

func blockChecksum(block []byte) uint32 {
	return crc32.Update(checksum(block[:checksumAt]), castagnoli, block[headerBytes:])
}

// finishBlock fills in a block's header.
func finishBlock(block []byte, segment uint32, offset int) {
	order.PutUint32(block, segment)
	order.PutUint32(block[offsetAt:], uint32(offset))
	order.PutUint32(block[lengthAt:], uint32(len(block)-headerBytes))
	order.PutUint32(block[checksumAt:], blockChecksum(block))
}

// blockAt returns the records in the block at the given segment offset, or false if no valid block
// begins there.
func blockAt(content []byte, segment uint32, offset int) ([]byte, bool) {
	p := content[offset:]
	if len(p) < headerBytes {
		return nil, false
	}
	if order.Uint32(p) != segment || order.Uint32(p[offsetAt:]) != uint32(offset) {
		return nil, false
	}
	size := headerBytes + uint64(order.Uint32(p[lengthAt:]))
	if size > uint64(len(p)) || order.Uint32(p[checksumAt:]) != blockChecksum(p[:size]) {
		return nil, false
	}
	return p[headerBytes:size], true
}

// hasBlockFrom reports whether a valid block begins at or after offset.
func hasBlockFrom(content []byte, segment uint32, offset int) bool {
	start := order.AppendUint32(nil, segment) // the first bytes of each block
	for ; ; offset++ {
		skip := bytes.Index(content[offset:], start)
		if skip < 0 {
			return false
		}
		offset += skip
		if _, ok := blockAt(content, segment, offset); ok {
			return true
		}
	}
}

// record is a decoded record. Its kind determines whether entry or state is set.
type record struct {
	kind, region uint64
	entry        raft.Entry
	state        raftlog.State
}

// appendTo appends the encoded record to p.
func (r *record) appendTo(p []byte) []byte {
	start := len(p)
	p = order.AppendUint32(p, 0) // room for the length, which is filled in last
	if r.state.Owner != 0 {
		p = appendNumbers(p, ownedRecord, r.region, r.state.Owner)
	} else {
		p = appendNumbers(p, r.kind, r.region)
	}
	e, s := &r.entry, &r.state
	switch r.kind {
	case entryRecord:
		p = appendNumbers(p, e.Index, e.Term, uint64(e.Type))
		p = append(p, e.Data...)
	case stateRecord:
		p = appendNumbers(p, s.Hard.Term, s.Hard.Vote, s.Hard.Commit, s.Truncated.Index, s.Truncated.Term,
			s.Last.Index, s.Last.Term)
		if in := s.Install; in != nil {
			p = appendNumbers(p, uint64(len(in.File)))
			p = append(p, in.File...)
			p = append(p, in.Header...)
		}
	}
	order.PutUint32(p[start:], uint32(len(p)-start))
	return p
}

// decodeRecord returns the first record in p and its size. The checksum of p must already have been
// verified. An entry shares memory with p.
func decodeRecord(p []byte) (r record, size int) {
	size = int(order.Uint32(p))
	p = readNumbers(p[lengthBytes:size:size], &r.kind, &r.region)
	if r.kind == ownedRecord {
		r.kind = stateRecord
		p = readNumbers(p, &r.state.Owner)
	}
	e, s := &r.entry, &r.state
	switch r.kind {
	case entryRecord:
		var entryType uint64
		p = readNumbers(p, &e.Index, &e.Term, &entryType)
		e.Type = raft.EntryType(entryType)
		if len(p) > 0 {
			e.Data = p
		}
	case stateRecord:
		p = readNumbers(p, &s.Hard.Term, &s.Hard.Vote, &s.Hard.Commit, &s.Truncated.Index, &s.Truncated.Term,
			&s.Last.Index, &s.Last.Term)
		if len(p) > 0 {
			var nameBytes uint64
			p = readNumbers(p, &nameBytes)
			s.Install = &raftlog.Install{File: string(p[:nameBytes]), Header: bytes.Clone(p[nameBytes:])}
		}
	}
	return r, size
}

func appendNumbers(p []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		p = binary.AppendUvarint(p, n)
	}
	return p
}

// readNumbers decodes one uvarint from p into each element of numbers and returns the remaining
// bytes.
func readNumbers(p []byte, numbers ...*uint64) (rest []byte) {
	for _, n := range numbers {
		value, size := binary.Uvarint(p)
		*n = value
		p = p[size:]
	}
	return p
}
