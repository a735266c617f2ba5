// What a store records about its peers: up to four keys per region in engine.Meta.
//
//	'a' region id (8 bytes)   the position up to which the data engine has applied the region's log
//	'o' region id (8 bytes)   the split that created the region, if a snapshot named it (origin.go)
//	'r' region id (8 bytes)   this store's peer, the region, the configuration, and whether the peer was removed
//	's' region id (8 bytes)   the region's last split, if it was ever split (last_split.go)
//
// A value consists of: version (1 byte); numbers as uvarints, keys as length-prefixed bytes;
// CRC-32C (4 bytes, little endian). The checksum is needed because not every engine has its own.
// Region ids in keys are big endian, so they sort in order.
//
// Adding or changing a record requires incrementing format in package datadir.

package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/kv/region/regionbin"
	"tinykv/raft"
)

// Record describes a store's peer of a region, as of the applied position written with it.
type Record struct {
	Peer      region.Peer
	Region    region.Region
	ConfState raft.ConfState
	Tombstone bool     // the peer was removed and must not be recreated
	Merging   *Merging // set while the region is being merged into another one
	// SpareUntil is nonzero if the peer is a spare copy left by a recovery (retire.go). It is the
	// Version of the regions that the recovery created.
	SpareUntil uint64
}

const (
	recordVersion  = 1
	appliedPrefix  = 'a'
	originPrefix   = 'o'
	regionPrefix   = 'r'
	splitPrefix    = 's'
	recordKeyBytes = 9 // the prefix and the region id
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appliedKey returns the key for a region's applied position in the Meta column family.
func appliedKey(id uint64) []byte { return recordKey(appliedPrefix, id) }

func regionKey(id uint64) []byte { return recordKey(regionPrefix, id) }

func recordKey(prefix byte, id uint64) []byte {
	key := make([]byte, 0, recordKeyBytes)
	key = append(key, prefix)
	return binary.BigEndian.AppendUint64(key, id)
}

// PutApplied adds a region's applied position to a batch.
func PutApplied(b *engine.Batch, id uint64, p raftlog.Position) {
	value := binary.AppendUvarint([]byte{recordVersion}, p.Index)
	value = binary.AppendUvarint(value, p.Term)
	b.Take(engine.Op{Kind: engine.OpPut, CF: engine.Meta, Key: appliedKey(id), Value: seal(value)})
}

// PutRecord adds the record of a region's peer to a batch. A tombstone also replaces the record of
// the region's last split.
func PutRecord(b *engine.Batch, rec *Record) {
	if rec.Tombstone {
		b.Delete(engine.Meta, recordKey(splitPrefix, rec.Region.ID))
	}
	b.Take(engine.Op{Kind: engine.OpPut, CF: engine.Meta, Key: regionKey(rec.Region.ID), Value: rec.encode()})
}

// ReadApplied returns a region's applied position, or false if there is none. Errors: ErrCorrupt,
// errors from the engine.
func ReadApplied(s engine.Snapshot, id uint64) (raftlog.Position, bool, error) {
	value, err := s.Get(engine.Meta, appliedKey(id))
	if errors.Is(err, engine.ErrNotFound) {
		return raftlog.Position{}, false, nil
	}
	if err != nil {
		return raftlog.Position{}, false, fmt.Errorf("applied position of region %d: %w", id, err)
	}
	p, err := decodeApplied(value)
	if err != nil {
		return p, false, fmt.Errorf("applied position of region %d: %w", id, err)
	}
	return p, true, nil
}

func decodeApplied(value []byte) (raftlog.Position, error) {
	d, err := unseal(value)
	if err != nil {
		return raftlog.Position{}, err
	}
	p := raftlog.Position{Index: d.Number(), Term: d.Number()}
	return p, checkComplete(d)
}

// ReadRecord returns the record of a region's peer, or false if there is none. Errors: ErrCorrupt,
// errors from the engine.
func ReadRecord(s engine.Snapshot, id uint64) (Record, bool, error) {
	value, err := s.Get(engine.Meta, regionKey(id))
	if errors.Is(err, engine.ErrNotFound) {
		return Record{}, false, nil
	}
	if err != nil {
		return Record{}, false, fmt.Errorf("record of region %d: %w", id, err)
	}
	rec, err := decodeRecord(value)
	if err != nil {
		return rec, false, fmt.Errorf("record of region %d: %w", id, err)
	}
	if rec.Region.ID != id {
		return rec, false, fmt.Errorf("record of region %d: %w: it describes region %d", id, ErrCorrupt, rec.Region.ID)
	}
	return rec, true, nil
}

// RecordedRegions returns the ids of all regions that have a record, in ascending order. Errors:
// ErrCorrupt, errors from the engine.
func RecordedRegions(s engine.Snapshot) ([]uint64, error) {
	it, err := s.Iterator(engine.Meta, engine.IterOptions{Lower: []byte{regionPrefix}, Upper: []byte{regionPrefix + 1}})
	if err != nil {
		return nil, err
	}
	defer it.Close()
	var ids []uint64
	for ok := it.First(); ok; ok = it.Next() {
		if len(it.Key()) != recordKeyBytes {
			return nil, fmt.Errorf("%w: key %q among the region records", ErrCorrupt, it.Key())
		}
		ids = append(ids, binary.BigEndian.Uint64(it.Key()[1:]))
	}
	return ids, it.Err()
}

// encode returns a record's value: the state, the peer, the region with its configuration, and any
// additional numbers the state needs.
func (rec *Record) encode() []byte {
	state := stateMember
	switch {
	case rec.Tombstone:
		state = stateTombstone
	case rec.Merging != nil:
		state = stateMerging
	case rec.SpareUntil != 0:
		state = stateSpare
	}
	b := regionbin.AppendNumbers([]byte{recordVersion}, state, rec.Peer.ID, rec.Peer.StoreID)
	b = regionbin.Append(b, rec.Region, rec.ConfState)
	if state == stateMerging {
		m := rec.Merging
		b = regionbin.AppendNumbers(b, m.Target, m.TargetEpoch.ConfVer, m.TargetEpoch.Version,
			m.Prepared.Index, m.Prepared.Term)
	}
	if state == stateSpare {
		b = regionbin.AppendNumbers(b, rec.SpareUntil)
	}
	return seal(b)
}

// Peer states. The state is the first number in an encoded record.
const (
	stateMember uint64 = iota
	stateTombstone
	stateMerging // the fields of Merging are encoded after the region
	stateSpare   // SpareUntil is encoded after the region
)

func decodeRecord(value []byte) (rec Record, err error) {
	d, err := unseal(value)
	if err != nil {
		return Record{}, err
	}
	state := d.Number()
	rec.Tombstone = state == stateTombstone
	rec.Peer = d.Peer()
	rec.Region, rec.ConfState = d.Region()
	if state == stateMerging {
		rec.Merging = &Merging{
			Target:      d.Number(),
			TargetEpoch: region.Epoch{ConfVer: d.Number(), Version: d.Number()},
			Prepared:    raftlog.Position{Index: d.Number(), Term: d.Number()},
		}
	}
	if state == stateSpare {
		rec.SpareUntil = d.Number()
	}
	return rec, checkComplete(d)
}

// seal appends the checksum.
func seal(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// unseal verifies a value's checksum and version and returns a decoder for the rest.
func unseal(b []byte) (*regionbin.Decoder, error) {
	if len(b) < 1+crc32.Size { // the version and the checksum
		return nil, fmt.Errorf("%w: %d bytes", ErrCorrupt, len(b))
	}
	body := b[:len(b)-crc32.Size]
	sum := binary.LittleEndian.Uint32(b[len(body):])
	if crc32.Checksum(body, castagnoli) != sum {
		return nil, fmt.Errorf("%w: wrong checksum", ErrCorrupt)
	}
	if body[0] != recordVersion {
		return nil, fmt.Errorf("%w: version %d, not %d", ErrCorrupt, body[0], recordVersion)
	}
	return regionbin.NewDecoder(body[1:]), nil
}

// checkComplete returns ErrCorrupt if bytes were missing or are left over.
func checkComplete(d *regionbin.Decoder) error {
	if !d.Complete() {
		return fmt.Errorf("%w: wrong length", ErrCorrupt)
	}
	return nil
}
