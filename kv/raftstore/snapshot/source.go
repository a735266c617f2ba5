// Source: reads a region's data and divides it into chunks.

package snapshot

import (
	"bytes"
	"io"

	"tinykv/kv/engine"
)

// Source produces the chunks of a snapshot. It may be used by one goroutine. The caller closes the
// engine snapshot when the Source is no longer used.
type Source struct {
	snap       engine.Snapshot
	header     Header
	chunkBytes int

	totals totals // sums up the chunks so far
	family int    // the index in snapshotCFs of the column family that is being read
	next   []byte // the key at which reading continues
	ended  bool   // Next has reached the end chunk
	chunk  []byte // the chunk under construction
}

// NewSource returns a Source for the region in h. snap must contain the state that h describes, and
// must stay open while the Source is used. Chunks have at most chunkBytes bytes, unless a single
// pair needs more; 0 means DefaultChunkBytes.
func NewSource(snap engine.Snapshot, h Header, chunkBytes int) *Source {
	if chunkBytes <= 0 {
		chunkBytes = DefaultChunkBytes
	}
	return &Source{snap: snap, header: h, chunkBytes: min(chunkBytes, MaxChunkBytes), next: h.Region.Range.Start}
}

// Header returns the header of the snapshot.
func (s *Source) Header() Header { return s.header }

// Next returns the next chunk, which the caller owns, and io.EOF after the last one. The first
// chunk is the header. The pairs of the region's range follow, by column family (snapshotCFs) and
// key; each chunk contains as many pairs as fit, and at least one. The last chunk is the end, with
// the totals of all chunks before it and the safe point.
//
// Other errors: ErrTooLarge for a header beyond its limit, and errors from the engine. After an
// error the stream can't continue.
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

// first returns the chunk with the header.
func (s *Source) first() (Chunk, error) {
	body, err := EncodeHeader(s.header)
	if err != nil {
		return nil, err
	}
	s.chunk = append(beginChunk(s.chunk, kindHeader, 0), body...)
	return s.finishChunk(0), nil
}

// fillChunk appends the next pairs of the current column family to s.chunk: as many as fit, and at
// least one if any is left. It returns their number, and records where the next chunk begins.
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

// finishChunk completes the chunk under construction and adds it to the totals. The chunk has count
// pairs. The result is a copy, because s.chunk is reused.
func (s *Source) finishChunk(count int) Chunk {
	s.chunk = finishChunk(s.chunk)
	s.totals.add(s.chunk, count)
	return bytes.Clone(s.chunk)
}
