// How logs are stored in the engine. All records are in the default column family. Integers in keys
// are big-endian, so keys sort by region and index.
//
//	record    key                        value
//	state     's' region u64             version u8, term, vote, commit, truncated index,
//	                                     truncated term, owner (omitted if 0), crc32c u32
//	install   'i' region u64             version u8, length of the file name, file name, header,
//	                                     crc32c u32
//	entry     'e' region u64 index u64   type u8, term, data, crc32c u32
//
// Numbers with no stated size are uvarints.
//
// The checksum is little-endian and covers both key and value, so it detects a record stored under
// the wrong key.

package raftlog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"tinykv/raft"
)

const (
	statePrefix   = 's'
	installPrefix = 'i'
	entryPrefix   = 'e'

	recordVersion = 1
	regionKeySize = 9  // prefix and region
	entryKeySize  = 17 // prefix, region and index
	sumBytes      = 4  // the checksum
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func regionKey(prefix byte, region uint64) []byte {
	key := append(make([]byte, 0, regionKeySize), prefix)
	return binary.BigEndian.AppendUint64(key, region)
}

// entryKey returns a newly allocated engine key for a region's entry.
func entryKey(region, index uint64) []byte {
	key := append(make([]byte, 0, entryKeySize), entryPrefix)
	key = binary.BigEndian.AppendUint64(key, region)
	return binary.BigEndian.AppendUint64(key, index)
}

// appendChecksum appends a record's checksum to its value.
func appendChecksum(key, value []byte) []byte {
	sum := crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
	return binary.LittleEndian.AppendUint32(value, sum)
}

// verifyChecksum returns value without its checksum and reports whether the checksum matches.
func verifyChecksum(key, value []byte) ([]byte, bool) {
	if len(value) < sumBytes {
		return nil, false
	}
	body := value[:len(value)-sumBytes]
	sum := binary.LittleEndian.Uint32(value[len(value)-sumBytes:])
	return body, crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, body) == sum
}

func encodeState(key []byte, s *State) []byte {
	value := append(make([]byte, 0, 64), recordVersion)
	for _, n := range []uint64{s.Hard.Term, s.Hard.Vote, s.Hard.Commit, s.Truncated.Index, s.Truncated.Term} {
		value = binary.AppendUvarint(value, n)
	}
	if s.Owner != 0 {
		value = binary.AppendUvarint(value, s.Owner)
	}
	return appendChecksum(key, value)
}

func decodeState(key, value []byte) (s State, err error) {
	body, ok := verifyChecksum(key, value)
	if !ok || len(body) == 0 {
		return s, fmt.Errorf("%w: the state of region %d", ErrCorrupt, regionOf(key))
	}
	if body[0] > recordVersion {
		return s, fmt.Errorf("the state of region %d has format %d, from a newer version: run that version",
			regionOf(key), body[0])
	}
	body = body[1:]
	for _, n := range []*uint64{&s.Hard.Term, &s.Hard.Vote, &s.Hard.Commit, &s.Truncated.Index, &s.Truncated.Term} {
		var size int
		*n, size = binary.Uvarint(body)
		if size <= 0 {
			return s, fmt.Errorf("%w: the state of region %d", ErrCorrupt, regionOf(key))
		}
		body = body[size:]
	}
	s.Owner, _ = binary.Uvarint(body) // 0 if nothing is left
	return s, nil
}

func encodeInstall(key []byte, in *Install) []byte {
	value := append(make([]byte, 0, len(in.File)+len(in.Header)+16), recordVersion)
	value = binary.AppendUvarint(value, uint64(len(in.File)))
	value = append(value, in.File...)
	value = append(value, in.Header...)
	return appendChecksum(key, value)
}

func decodeInstall(key, value []byte) (*Install, error) {
	damaged := fmt.Errorf("%w: the pending snapshot of region %d", ErrCorrupt, regionOf(key))
	body, ok := verifyChecksum(key, value)
	hasVersion := len(body) > 0 && body[0] == recordVersion
	if !ok || !hasVersion {
		return nil, damaged
	}
	nameBytes, size := binary.Uvarint(body[1:])
	if size <= 0 {
		return nil, damaged
	}
	rest := body[1+size:]
	if nameBytes > uint64(len(rest)) {
		return nil, damaged
	}
	return &Install{File: string(rest[:nameBytes]), Header: rest[nameBytes:]}, nil
}

// encodeEntry returns a newly allocated engine value for an entry. Its checksum covers the key.
func encodeEntry(key []byte, e *raft.Entry) []byte {
	value := make([]byte, 0, 1+binary.MaxVarintLen64+len(e.Data)+sumBytes)
	value = binary.AppendUvarint(append(value, byte(e.Type)), e.Term)
	return appendChecksum(key, append(value, e.Data...))
}

// decodeEntry returns the entry stored under key. The entry shares memory with value. Data is nil
// if the entry has none.
func decodeEntry(key, value []byte) (raft.Entry, error) {
	index := binary.BigEndian.Uint64(key[regionKeySize:])
	body, ok := verifyChecksum(key, value)
	if !ok || len(body) <= 1 {
		return raft.Entry{}, corruptEntry(regionOf(key), index, "is corrupt")
	}
	term, size := binary.Uvarint(body[1:])
	if size <= 0 {
		return raft.Entry{}, corruptEntry(regionOf(key), index, "is corrupt")
	}
	e := raft.Entry{Type: raft.EntryType(body[0]), Term: term, Index: index}
	if data := body[1+size:]; len(data) > 0 {
		e.Data = slices.Clip(data)
	}
	return e, nil
}

// regionOf extracts the region id from any kind of key.
func regionOf(key []byte) uint64 { return binary.BigEndian.Uint64(key[1:]) }

func corruptEntry(region, index uint64, what string) error {
	return fmt.Errorf("%w: entry %d of region %d %s", ErrCorrupt, index, region, what)
}
