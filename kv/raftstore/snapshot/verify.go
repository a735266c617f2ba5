// Stream verification for Receiver and Installer.

package snapshot

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"tinykv/kv/engine"
)

// verifier checks the chunks of a stream in order. It remembers the last key, but no other content.
//
//	begin ── header ──► pairs ── end ──► complete
//	                    ▲   │
//	                    └───┘ column families and keys ascend; keys are in the region's range
type verifier struct {
	totals    totals
	header    Header
	complete  bool   // the end chunk has been verified
	safePoint uint64 // the safe point from the end chunk

	family int    // the index in snapshotCFs of the last pairs chunk's column family
	last   []byte // the last key in that column family; empty if there was none
}

// verify checks the next chunk and returns its kind and its body, which shares the chunk's memory.
// A chunk is valid if
//
//   - its version, length and checksum are correct (Chunk.open);
//   - it is allowed to follow the preceding chunks (verifier.inOrder);
//   - its body is valid: a header (verifier.begin), pairs (verifier.pairs, which returns their
//     count), or an end whose totals match all preceding chunks (verifier.end). Any other kind
//     causes ErrCorrupt.
//
// A valid chunk of any kind is added to the totals (totals.add). Errors include the chunk's
// position in the stream (totals.chunks); after an error, the verifier must not be used. Errors:
// ErrCorrupt, ErrVersion, ErrOutOfOrder, ErrKeyNotInRange, ErrTooLarge.
func (v *verifier) verify(c Chunk) (kind, []byte, error) {
	k, number, body, err := c.open()
	if err == nil {
		err = v.inOrder(k, number)
	}
	if err != nil {
		return 0, nil, fmt.Errorf("chunk %d: %w", v.totals.chunks, err)
	}
	count := 0
	switch k {
	case kindHeader:
		err = v.begin(body)
	case kindPairs:
		count, err = v.pairs(body)
	case kindEnd:
		err = v.end(body)
	default:
		err = fmt.Errorf("%w: unknown kind %d", ErrCorrupt, k)
	}
	if err != nil {
		return 0, nil, fmt.Errorf("chunk %d: %w", v.totals.chunks, err)
	}
	v.totals.add(c, count)
	return k, body, nil
}

// inOrder returns ErrOutOfOrder if a chunk can't come next.
func (v *verifier) inOrder(k kind, number uint32) error {
	switch {
	case v.complete:
		return fmt.Errorf("%w: chunk %d after the end", ErrOutOfOrder, number)
	case number != v.totals.chunks:
		return fmt.Errorf("%w: chunk %d is not the next one", ErrOutOfOrder, number)
	case (k == kindHeader) != (number == 0): // the first chunk must be a header, and no other chunk may be one
		return fmt.Errorf("%w: kind %d", ErrOutOfOrder, k)
	}
	return nil
}

// begin checks the body of the header chunk and stores the header in v.header.
func (v *verifier) begin(body []byte) (err error) {
	if v.header, err = DecodeHeader(body); err != nil {
		return err
	}
	return v.header.check()
}

// pairs checks the body of a pairs chunk and returns the number of pairs.
func (v *verifier) pairs(body []byte) (count int, err error) {
	p, err := openPairs(body)
	if err != nil {
		return 0, err
	}
	if err := v.nextCF(p.cf); err != nil {
		return 0, err
	}
	last := v.last
	for p.more() {
		key, value, err := p.next()
		if err != nil {
			return 0, err
		}
		if err := v.pair(last, key, value); err != nil {
			return 0, fmt.Errorf("key %q in column family %v: %w", truncateKey(key), p.cf, err)
		}
		last = key
		count++
	}
	v.last = append(v.last[:0], last...) // copy the key because last shares the chunk's memory
	return count, nil
}

// nextCF advances to a chunk's column family. It is an error to go back to an earlier one.
func (v *verifier) nextCF(cf engine.CF) error {
	i := slices.Index(snapshotCFs, cf)
	switch {
	case i < 0:
		return fmt.Errorf("%w: column family %v", ErrKeyNotInRange, cf)
	case i < v.family:
		return fmt.Errorf("%w: column family %v after %v", ErrOutOfOrder, cf, snapshotCFs[v.family])
	case i > v.family:
		v.family, v.last = i, v.last[:0]
	}
	return nil
}

// pair checks one pair; last is the previous key. An engine accepts every pair that passes this
// check.
func (v *verifier) pair(last, key, value []byte) error {
	switch {
	case len(key) > engine.MaxKeySize || len(value) > engine.MaxValueSize:
		return fmt.Errorf("%w: key is %d bytes, value is %d", ErrTooLarge, len(key), len(value))
	case bytes.Compare(key, last) <= 0: // also rejects an empty key
		return fmt.Errorf("%w: it follows %q", ErrOutOfOrder, truncateKey(last))
	case !v.header.Region.Range.Contains(key):
		return fmt.Errorf("%w: region %d has %v", ErrKeyNotInRange, v.header.RegionID, v.header.Region.Range)
	}
	return nil
}

// end checks the body of the end chunk, which must match what a sender would have built from the
// chunks so far.
func (v *verifier) end(body []byte) error {
	if len(body) == endBytes+8 { // the 8 extra bytes are the optional safe point
		v.safePoint = binary.LittleEndian.Uint64(body[endBytes:])
	}
	if !bytes.Equal(body, v.totals.appendEnd(nil, v.safePoint)) {
		return fmt.Errorf("%w: the totals don't match the stream", ErrCorrupt)
	}
	v.complete = true
	return nil
}

// truncateKey shortens keys in error messages.
func truncateKey(key []byte) []byte { return key[:min(len(key), 40)] }
