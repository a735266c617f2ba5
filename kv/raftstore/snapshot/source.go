// Source: reads a region's data and divides it into chunks.

package snapshot

import (
	"bytes"
	"io"

	"tinykv/kv/engine"
)

// Source produces the chunks of a snapshot. It is not safe for concurrent use. The caller must
// close the engine snapshot when it is done with the Source.
type Source struct {
	snap       engine.Snapshot
	header     Header
	chunkBytes int

	totals totals // totals for the chunks so far
	family int    // the index in snapshotCFs of the column family being read
	next   []byte // the key at which reading resumes
	ended  bool   // Next has reached the end chunk
	chunk  []byte // the chunk being built
}

// NewSource returns a Source for the region in h. snap must contain the state that h describes and
// must stay open while the Source is in use. Chunks hold at most chunkBytes bytes, unless a single
// pair needs more; 0 means DefaultChunkBytes.
func NewSource(snap engine.Snapshot, h Header, chunkBytes int) *Source {
	if chunkBytes <= 0 {
		chunkBytes = DefaultChunkBytes
	}
	return &Source{snap: snap, header: h, chunkBytes: min(chunkBytes, MaxChunkBytes), next: h.Region.Range.Start}
}

// Header returns the snapshot's header.
func (s *Source) Header() Header { return s.header }

// Next returns the next chunk, which the caller owns, or io.EOF after the last one. The first chunk
// is the header. The pairs in the region's range follow, ordered by column family (snapshotCFs) and
// key; each chunk contains as many pairs as fit, and at least one. The end chunk comes last, with
// the safe point and the totals of all preceding chunks.
//
// Other errors: ErrTooLarge if the header exceeds its limit, and engine errors. After an error, the
// stream can't continue.
func (s *Source) Next() (Chunk, error) {
	if s.totals.chunks == 0 {
		return s.first()
	}
	for s.family < len(snapshotCFs) {
		s.chunk = append(beginChunk(s.chunk, kindPairs, s.totals.chunks), byte(snapshotCFs[s.family]))
		count, err := s.fillChunk()
		if err != nil {
			return nil, err
		}
		if count > 0 {
			return s.finishChunk(count), nil
		}
	}
	if s.ended {
		return nil, io.EOF
	}
	s.ended = true
	safePoint, err := engine.SafePoint(s.snap)
	if err != nil {
		return nil, err
	}
	s.chunk = s.totals.appendEnd(beginChunk(s.chunk, kindEnd, s.totals.chunks), safePoint)
	return s.finishChunk(0), nil
}

// first returns the header chunk.
func (s *Source) first() (Chunk, error) {
	body, err := EncodeHeader(s.header)
	if err != nil {
		return nil, err
	}
	s.chunk = append(beginChunk(s.chunk, kindHeader, 0), body...)
	return s.finishChunk(0), nil
}

// fillChunk appends the next pairs from the current column family to s.chunk: as many as fit, and
// at least one if any remain. It returns the number of pairs and records where the next chunk
// begins.
func (s *Source) fillChunk() (count int, err error) {
	keys := s.header.Region.Range
	it, err := s.snap.Iterator(snapshotCFs[s.family], engine.IterOptions{Lower: s.next, Upper: keys.End})
	if err != nil {
		return 0, err
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		key, value := it.Key(), it.Value()
		if count > 0 && len(s.chunk)+pairBytes(key, value)+sumBytes > s.chunkBytes {
			s.next = bytes.Clone(key)
			return count, nil
		}
		s.chunk = appendPair(s.chunk, key, value)
		count++
	}
	s.family++
	s.next = keys.Start
	return count, it.Err()
}

// finishChunk completes the current chunk, which holds count pairs, and adds it to the totals. It
// returns a copy because s.chunk is reused.
func (s *Source) finishChunk(count int) Chunk {
	s.chunk = finishChunk(s.chunk)
	s.totals.add(s.chunk, count)
	return bytes.Clone(s.chunk)
}
