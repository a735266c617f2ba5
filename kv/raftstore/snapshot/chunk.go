// The stream format: a header, pairs and an end, in numbered chunks. Each row below the box shows
// one kind of chunk, with the values of its kind, number and body fields.
//
//	chunk  ┌───────────┬────────┬────────────┬────────────┬───────────────┬────────────┐
//	       │ version u8│ kind u8│ number  u32│ length  u32│ body          │ crc32c  u32│
//	       └───────────┴────────┴────────────┴────────────┴───────────────┴────────────┘
//	                     1 header 0                         an encoded Header
//	                     2 pairs  1, 2, ...                 column family u8, then pairs in ascending key order:
//	                                                        key length, value length: uvarint; key, value
//	                     3 end    the last                  pairs u64, bytes u64, crc64 u64; safe point u64, unless it
//	                                                        is 0
//
// Fixed-width integers are little-endian. length is the length of the body; crc32c covers
// everything before it. Column families appear in snapshotCFs order. A chunk contains at least one
// pair, and all its pairs are from the same column family.
//
// The end chunk contains totals for all preceding chunks: the number of pairs, the number of bytes,
// and a CRC-64 (ECMA). It is not a CRC-32C, because the CRC-32C of data that ends with its own
// CRC-32C depends only on the length. The end chunk also carries the sender's GC safe point
// (engine.SafePoint). The pairs omit the old versions that the sender has collected up to that safe
// point.
//
// Each chunk includes its length, so a snapshot file is a concatenation of chunks.

package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"io"

	"tinykv/kv/engine"
	"tinykv/kv/region/regionbin"
)

// Chunk is a piece of a snapshot stream, with its own checksum. It is immutable and belongs to its
// receiver.
type Chunk []byte

const (
	// DefaultChunkBytes is the usual chunk size: small relative to a store's memory, but large
	// relative to the cost of a message.
	DefaultChunkBytes = 256 << 10
	// MaxChunkBytes is the maximum chunk size. It leaves room for the largest pair, plus 64 bytes
	// for the chunk's own fields. A transport must be able to carry a chunk of this size.
	MaxChunkBytes = engine.MaxKeySize + engine.MaxValueSize + 64
)

const (
	streamVersion = 1

	kindHeader kind = 1
	kindPairs  kind = 2
	kindEnd    kind = 3

	prefixBytes = 1 + 1 + 4 + 4 // the fields before the body: version, kind, number, length
	numberAt    = 2             // the offset of the number field in a chunk
	lengthAt    = 6             // the offset of the length field in a chunk
	endBytes    = 8 + 8 + 8     // the body of an end chunk without a safe point: pairs, bytes, crc64
)

// kind says what the body of a chunk contains.
type kind uint8

// snapshotCFs are the column families that hold a region's data, in stream order. engine.Meta,
// which belongs to the store, is not part of a snapshot.
var snapshotCFs = engine.ClientCFs

var ecma = crc64.MakeTable(crc64.ECMA)

// totals describe all chunks so far.
type totals struct {
	chunks uint32
	pairs  uint64
	bytes  uint64
	sum    uint64 // the CRC-64 of the chunks
}

// add counts a chunk.
func (t *totals) add(c Chunk, pairs int) {
	t.chunks++
	t.pairs += uint64(pairs)
	t.bytes += uint64(len(c))
	t.sum = crc64.Update(t.sum, ecma, c)
}

// appendEnd appends the body of the end chunk.
func (t *totals) appendEnd(b []byte, safePoint uint64) []byte {
	b = binary.LittleEndian.AppendUint64(b, t.pairs)
	b = binary.LittleEndian.AppendUint64(b, t.bytes)
	b = binary.LittleEndian.AppendUint64(b, t.sum)
	if safePoint == 0 {
		return b
	}
	return binary.LittleEndian.AppendUint64(b, safePoint)
}

// beginChunk starts a chunk, reusing b's memory. finishChunk fills in the length.
func beginChunk(b []byte, k kind, number uint32) []byte {
	b = append(b[:0], streamVersion, byte(k))
	b = binary.LittleEndian.AppendUint32(b, number)
	return binary.LittleEndian.AppendUint32(b, 0) // room for the length
}

// finishChunk sets a chunk's length and appends its checksum.
func finishChunk(b []byte) []byte {
	binary.LittleEndian.PutUint32(b[lengthAt:], uint32(len(b)-prefixBytes))
	return appendChecksum(b)
}

// open checks a chunk's version, length and checksum and returns its contents. Errors: ErrCorrupt,
// ErrVersion, ErrTooLarge.
func (c Chunk) open() (k kind, number uint32, body []byte, err error) {
	if len(c) > MaxChunkBytes {
		return 0, 0, nil, fmt.Errorf("%w: chunk is %d bytes, the limit is %d", ErrTooLarge, len(c), MaxChunkBytes)
	}
	if len(c) < prefixBytes+sumBytes {
		return 0, 0, nil, fmt.Errorf("%w: chunk is only %d bytes", ErrCorrupt, len(c))
	}
	checked, err := verifyChecksum(c)
	if err != nil {
		return 0, 0, nil, err
	}
	if c[0] > streamVersion {
		return 0, 0, nil, fmt.Errorf("%w: %d, the newest known is %d", ErrVersion, c[0], streamVersion)
	}
	body = checked[prefixBytes:]
	if c[0] != streamVersion || c.length() != len(body) {
		return 0, 0, nil, fmt.Errorf("%w: version %d, %d bytes, declares %d", ErrCorrupt, c[0], len(body), c.length())
	}
	return kind(c[1]), binary.LittleEndian.Uint32(c[numberAt:]), body, nil
}

// Header returns the header stored in a stream's first chunk. It returns false for any other chunk
// or a corrupt one.
func (c Chunk) Header() (Header, bool) {
	k, _, body, err := c.open()
	if err != nil || k != kindHeader {
		return Header{}, false
	}
	h, err := DecodeHeader(body)
	return h, err == nil
}

// length returns the length of the body according to the chunk's prefix.
func (c Chunk) length() int { return int(binary.LittleEndian.Uint32(c[lengthAt:])) }

// readChunk reads the next chunk of a snapshot file without checking it. Errors: io.EOF after the
// last one, ErrCorrupt, errors from r.
func readChunk(r io.Reader) (Chunk, error) {
	var header [prefixBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, asCorrupt(err)
	}
	length := Chunk(header[:]).length()
	if length > MaxChunkBytes-prefixBytes-sumBytes {
		return nil, fmt.Errorf("%w: chunk declares %d bytes, which is too many", ErrCorrupt, length)
	}
	c := make(Chunk, prefixBytes+length+sumBytes)
	copy(c, header[:])
	_, err := io.ReadFull(r, c[prefixBytes:])
	if err == io.EOF {
		err = io.ErrUnexpectedEOF // EOF in the middle of a chunk
	}
	if err != nil {
		return nil, asCorrupt(err)
	}
	return c, nil
}

// asCorrupt turns io.ErrUnexpectedEOF into ErrCorrupt and returns other errors unchanged.
func asCorrupt(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: truncated within a chunk", ErrCorrupt)
	}
	return err
}

// pairs holds a chunk's unread pairs.
type pairs struct {
	cf engine.CF
	d  regionbin.Decoder
}

// openPairs returns the pairs in the body of a kindPairs chunk. The first byte of the body is the
// column family. Error: ErrCorrupt if nothing follows it.
func openPairs(body []byte) (pairs, error) {
	if len(body) < 2 {
		return pairs{}, fmt.Errorf("%w: chunk has no pairs", ErrCorrupt)
	}
	return pairs{cf: engine.CF(body[0]), d: *regionbin.NewDecoder(body[1:])}, nil
}

// more reports whether there is another pair.
func (p *pairs) more() bool { return p.d.More() }

// next reads a pair, which shares the chunk's memory. Error: ErrCorrupt.
func (p *pairs) next() (key, value []byte, err error) {
	keyBytes, valueBytes := p.d.Number(), p.d.Number()
	key, value = p.d.Bytes(keyBytes), p.d.Bytes(valueBytes)
	if p.d.Failed() {
		return nil, nil, fmt.Errorf("%w: a pair can't be decoded", ErrCorrupt)
	}
	return key, value, nil
}

// numberBytes returns the length of n as a uvarint, which stores seven bits per byte.
func numberBytes(n uint64) int {
	size := 1
	for ; n >= 0x80; n >>= 7 {
		size++
	}
	return size
}

// pairBytes returns the size of a pair in a chunk.
func pairBytes(key, value []byte) int {
	return numberBytes(uint64(len(key))) + numberBytes(uint64(len(value))) + len(key) + len(value)
}

// appendPair appends the encoding of a pair to b.
func appendPair(b, key, value []byte) []byte {
	b = regionbin.AppendNumbers(b, uint64(len(key)), uint64(len(value)))
	return append(append(b, key...), value...)
}
