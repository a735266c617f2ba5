// Installer: the batches that replace a region's data with a snapshot.
//
//	first batch                             further batches     last batch
//	the deletion of the range, pairs  ──►   pairs          ──►  pairs, records with the applied position
//
// After a crash before the last batch, the data engine still has the old applied position, so the
// installation restarts.

package snapshot

import (
	"bufio"
	"bytes"
	"fmt"
	"io"

	"tinykv/kv/engine"
)

// DefaultBatchBytes is the default size of an Installer's batches. It limits how much memory an
// installation uses and how long other writes wait.
const DefaultBatchBytes = 1 << 20

// Installer converts a snapshot file into batches for the data engine. It is not safe for
// concurrent use.
type Installer struct {
	file     *bufio.Reader
	header   Header        // the header of the accepted snapshot
	records  *engine.Batch // the operations that end the last batch
	limit    int           // the maximum batch size in bytes
	verifier verifier

	rest  pairs // the current chunk's pairs that are not yet in a batch
	done  bool
	batch engine.Batch // the batch most recently returned by Next
}

// NewInstaller returns an Installer for the snapshot that was accepted with header h. The content
// is read from file. The operations in records make the snapshot the applied state. Batches hold at
// most batchBytes bytes (engine.Batch.Size), unless a single pair or the records need more; 0 means
// DefaultBatchBytes. The caller must close the file after the installation.
func NewInstaller(file io.Reader, h Header, records *engine.Batch, batchBytes int) *Installer {
	if batchBytes <= 0 {
		batchBytes = DefaultBatchBytes
	}
	return &Installer{file: bufio.NewReader(file), header: h, records: records, limit: batchBytes}
}

// Next returns the next batch for the data engine, or io.EOF after the last one. A batch is valid
// until the next call. Together, the batches replace the region's range with the snapshot's pairs.
// The records come last, once the whole file has been verified.
//
// The caller must write the batches in order and sync after io.EOF. After a crash it must start
// again with a new Installer, unless the records were written.
//
// Next returns ErrMismatch if the file holds a different snapshot. A corrupt file causes
// ErrCorrupt, ErrVersion, ErrOutOfOrder, ErrKeyNotInRange or ErrTooLarge. After any error, the
// region's data may be incomplete and must not be served.
func (in *Installer) Next() (*engine.Batch, error) {
	if in.done {
		return nil, io.EOF
	}
	in.batch.Reset()
	if in.verifier.totals.chunks == 0 {
		if err := in.begin(); err != nil {
			return nil, err
		}
		keys := in.header.Region.Range
		for _, cf := range snapshotCFs {
			in.batch.DeleteRange(cf, keys.Start, keys.End)
		}
	}
	for in.fillBatch() {
		k, body, err := in.read()
		if err != nil {
			return nil, err
		}
		if k == kindEnd {
			in.done = true
			in.batch.Append(in.records)
			break
		}
		if in.rest, err = openPairs(body); err != nil {
			return nil, err
		}
	}
	return &in.batch, nil
}

// begin reads the header and compares it with the accepted one.
func (in *Installer) begin() error {
	_, body, err := in.read()
	if err != nil {
		return err
	}
	want, err := EncodeHeader(in.header)
	if err != nil {
		return err
	}
	if !bytes.Equal(body, want) {
		found := &in.verifier.header
		return fmt.Errorf("%w: the file is for region %d, peer %d, at index %d",
			ErrMismatch, found.RegionID, found.To.ID, found.Position.Index)
	}
	return nil
}

// read verifies and returns the file's next chunk. When it reads the end chunk, it adds the
// sender's safe point to in.records. It must not be called after the end chunk.
func (in *Installer) read() (kind, []byte, error) {
	chunk, err := readChunk(in.file)
	if err == io.EOF {
		err = fmt.Errorf("%w: truncated", ErrCorrupt)
	}
	if err != nil {
		return 0, nil, fmt.Errorf("read a snapshot file: %w", err)
	}
	k, body, err := in.verifier.verify(chunk)
	if err == nil && k == kindEnd {
		err = in.expectEOF()
	}
	if err != nil {
		return 0, nil, fmt.Errorf("read a snapshot file: %w", err)
	}
	// The verifier has a safe point only after the end chunk.
	if safePoint := in.verifier.safePoint; safePoint > 0 {
		records := &engine.Batch{} // leave the caller's batch unchanged
		records.RaiseSafePoint(safePoint)
		records.Append(in.records)
		in.records = records
	}
	return k, body, nil
}

// expectEOF returns an error if the file continues past the end of the stream.
func (in *Installer) expectEOF() error {
	switch _, err := in.file.ReadByte(); err {
	case io.EOF:
		return nil
	case nil:
		return fmt.Errorf("%w: trailing bytes", ErrCorrupt)
	default:
		return err
	}
}

// fillBatch moves pairs from the current chunk to the batch. It returns false when the batch is
// full, and true when the chunk has no more pairs.
func (in *Installer) fillBatch() bool {
	for in.rest.more() {
		before := in.rest
		key, value, err := in.rest.next()
		if err != nil {
			panic("snapshot: can't decode a verified chunk: " + err.Error())
		}
		size := len(key) + len(value) + engine.OpOverhead
		if in.batch.Len() > 0 && in.batch.Size()+size > in.limit {
			in.rest = before // put the pair back for the next batch
			return false
		}
		in.batch.Take(engine.Op{Kind: engine.OpPut, CF: in.rest.cf, Key: key, Value: value})
	}
	return true
}
