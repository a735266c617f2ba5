// Header: the state a snapshot contains, and its destination.
//
//	version (1 byte)
//	cluster, region, from (id, store), to (id, store)    uvarints
//	the region and its configuration                     see package regionbin
//	Position.Index, Position.Term, Term                  uvarints
//	0, or 1 and the origin                               uvarints: region, index, term, Version
//	0, or 1 and the last split                           uvarints: index, term, ConfVer, count and ids of the regions
//	CRC-32C (4 bytes)
//
// The checksum is little-endian and covers everything before it. Each integer has exactly one valid
// encoding, so equal headers encode to the same bytes.

package snapshot

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/kv/region/regionbin"
	"tinykv/raft"
)

// Header describes a snapshot and its destination. It is the first chunk of a stream, and the only
// part of a snapshot that raft and the raft log keep. Copies share their slices, so treat them as
// immutable.
type Header struct {
	ClusterID uint64
	RegionID  uint64
	From, To  region.Peer
	Region    region.Region    // as of Position
	Position  raftlog.Position // the last entry included in the snapshot
	ConfState raft.ConfState   // as of Position
	Term      uint64           // From's term as leader when it sent the snapshot
	LastSplit *Split           // the region's last split up to Position; nil if there is none
	Origin    *Origin          // the split that created the region; nil if the sender knows of none
}

// Origin identifies the committed split that created a region.
type Origin struct {
	RegionID uint64           // the region that was split
	Position raftlog.Position // the entry in that region's log
	Version  uint64           // a peer of that region with at least this Version is past the entry
}

// Append appends the encoded origin to b.
func (o *Origin) Append(b []byte) []byte {
	return regionbin.AppendNumbers(b, o.RegionID, o.Position.Index, o.Position.Term, o.Version)
}

// DecodeOrigin decodes an Origin. The caller must check d for errors.
func DecodeOrigin(d *regionbin.Decoder) *Origin {
	return &Origin{
		RegionID: d.Number(),
		Position: raftlog.Position{Index: d.Number(), Term: d.Number()},
		Version:  d.Number(),
	}
}

// Split describes a split that has taken place. A snapshot includes it because the receiver may
// have the split in its log and must apply it first.
type Split struct {
	Position raftlog.Position // the entry in the log of the region that was split
	ConfVer  uint64           // that region's ConfVer at the time
	Regions  []uint64         // the ids of the new regions
}

// Append appends the encoded split to b.
func (s *Split) Append(b []byte) []byte {
	b = regionbin.AppendNumbers(b, s.Position.Index, s.Position.Term, s.ConfVer)
	return regionbin.AppendList(b, s.Regions)
}

// DecodeSplit decodes a Split. The caller must check d for errors.
func DecodeSplit(d *regionbin.Decoder) *Split {
	return &Split{
		Position: raftlog.Position{Index: d.Number(), Term: d.Number()},
		ConfVer:  d.Number(),
		Regions:  d.List(),
	}
}

// maxHeaderBytes leaves room for two maximum-size keys, the ids from the largest split (20 KiB),
// and a thousand peers.
const maxHeaderBytes = 128 << 10

const (
	headerVersion = 1
	sumBytes      = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EncodeHeader encodes a Header into a newly allocated slice. Error: ErrTooLarge.
func EncodeHeader(h Header) ([]byte, error) {
	b := regionbin.AppendNumbers([]byte{headerVersion}, h.ClusterID, h.RegionID, h.From.ID, h.From.StoreID,
		h.To.ID, h.To.StoreID)
	b = regionbin.Append(b, h.Region, h.ConfState)
	b = regionbin.AppendNumbers(b, h.Position.Index, h.Position.Term, h.Term)
	b = regionbin.AppendBool(b, h.Origin != nil)
	if h.Origin != nil {
		b = h.Origin.Append(b)
	}
	b = regionbin.AppendBool(b, h.LastSplit != nil)
	if h.LastSplit != nil {
		b = h.LastSplit.Append(b)
	}
	if len(b)+sumBytes > maxHeaderBytes {
		return nil, fmt.Errorf("%w: header is %d bytes, the limit is %d",
			ErrTooLarge, len(b)+sumBytes, maxHeaderBytes)
	}
	return appendChecksum(b), nil
}

// DecodeHeader decodes a Header. The result shares no memory with b; empty keys and lists are nil.
// Errors: ErrCorrupt, ErrVersion, ErrTooLarge.
func DecodeHeader(b []byte) (Header, error) {
	h, err := decodeHeader(b)
	if err != nil {
		return Header{}, fmt.Errorf("decode a snapshot header: %w", err)
	}
	return h, nil
}

func decodeHeader(b []byte) (h Header, err error) {
	if len(b) > maxHeaderBytes {
		return h, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, len(b), maxHeaderBytes)
	}
	if b, err = verifyChecksum(b); err != nil {
		return h, err
	}
	if len(b) < 1 {
		return h, fmt.Errorf("%w: %d bytes", ErrCorrupt, len(b))
	}
	if b[0] > headerVersion {
		return h, fmt.Errorf("%w: %d, the newest known is %d", ErrVersion, b[0], headerVersion)
	}
	if b[0] < headerVersion {
		return h, fmt.Errorf("%w: version %d", ErrCorrupt, b[0])
	}
	d := regionbin.NewDecoder(b[1:])
	h.ClusterID, h.RegionID = d.Number(), d.Number()
	h.From, h.To = d.Peer(), d.Peer()
	h.Region, h.ConfState = d.Region()
	h.Position = raftlog.Position{Index: d.Number(), Term: d.Number()}
	h.Term = d.Number()
	if d.Bool() {
		h.Origin = DecodeOrigin(d)
	}
	if d.Bool() {
		h.LastSplit = DecodeSplit(d)
	}
	if !d.Complete() {
		return h, fmt.Errorf("%w: it can't be decoded", ErrCorrupt)
	}
	return h, nil
}

// check returns an error if the header's fields are inconsistent.
func (h *Header) check() error {
	switch {
	case h.Region.ID != h.RegionID:
		return fmt.Errorf("%w: the header names region %d and region %d", ErrCorrupt, h.Region.ID, h.RegionID)
	case h.Region.Range.IsEmpty():
		return fmt.Errorf("%w: region %d has an empty range %v", ErrCorrupt, h.RegionID, h.Region.Range)
	}
	return nil
}

func appendChecksum(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// verifyChecksum returns b without its trailing four-byte checksum. Error: ErrCorrupt.
func verifyChecksum(b []byte) ([]byte, error) {
	if len(b) < sumBytes {
		return nil, fmt.Errorf("%w: %d bytes", ErrCorrupt, len(b))
	}
	body := b[:len(b)-sumBytes]
	sum := binary.LittleEndian.Uint32(b[len(b)-sumBytes:])
	if crc32.Checksum(body, castagnoli) != sum {
		return nil, fmt.Errorf("%w: the checksum does not match", ErrCorrupt)
	}
	return body, nil
}
