// Receiver: verifies and stores the chunks of a snapshot.

package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
)

// DefaultMaxBytes is the default for Expected.MaxBytes: many times larger than a region, but
// smaller than a disk.
const DefaultMaxBytes = 16 << 30

// maxDuplicates limits how many copies of the same snapshot may be stored. A sender resends a
// snapshot if the response is lost.
const maxDuplicates = 100

// Expected specifies which snapshots a Receiver accepts.
type Expected struct {
	ClusterID uint64
	StoreID   uint64
	MaxBytes  uint64 // limit for the whole stream; 0 means DefaultMaxBytes
}

// Receiver stores a snapshot that arrives chunk by chunk. It is not safe for concurrent use.
type Receiver struct {
	storage  Storage
	expected Expected

	verifier verifier
	name     string // the file name, known once the header arrives
	writer   Writer // nil before the header, after the end and after an error
	err      error  // the first error, which is permanent
}

// NewReceiver returns a Receiver that writes to s. The caller must close it.
func NewReceiver(s Storage, w Expected) *Receiver {
	if w.MaxBytes == 0 {
		w.MaxBytes = DefaultMaxBytes
	}
	return &Receiver{storage: s, expected: w}
}

// Header returns the snapshot's header once the first chunk has been accepted.
func (r *Receiver) Header() Header { return r.verifier.header }

// Name returns the file name once the first chunk has been accepted. The file exists only after
// Accept has returned true.
func (r *Receiver) Name() string { return r.name }

// Accept verifies and stores the next chunk. The first chunk must be a header that matches
// Expected. The remaining chunks must arrive in order (verifier.verify), and the stream must not
// exceed Expected.MaxBytes. After the last chunk, Accept returns true: the file is complete and
// durable, and the caller owns it.
//
// After an error, the Receiver discards the file and returns the same error for every subsequent
// chunk. Errors: ErrCorrupt, ErrVersion, ErrOutOfOrder, ErrMismatch, ErrKeyNotInRange, ErrTooLarge,
// or a storage error. A chunk after the last one causes ErrOutOfOrder but doesn't affect the
// completed file.
func (r *Receiver) Accept(chunk Chunk) (complete bool, err error) {
	if r.err == nil {
		complete, r.err = r.accept(chunk)
	}
	if r.err != nil {
		return false, errors.Join(r.err, r.discard())
	}
	return complete, nil
}

// accept verifies one chunk (verifier.verify) and appends it to the file. The file is created when
// the header arrives (Receiver.begin). If this chunk and the preceding ones (verifier.totals)
// together exceed Expected.MaxBytes, accept returns ErrTooLarge, even if the chunk is also invalid.
//
// At the end of the stream, accept commits the file and returns true if that succeeds. Even if the
// commit fails, the Receiver no longer owns the file (r.writer is nil). After any other error,
// Accept discards the file.
func (r *Receiver) accept(chunk Chunk) (complete bool, err error) {
	if size := r.verifier.totals.bytes + uint64(len(chunk)); size > r.expected.MaxBytes {
		return false, fmt.Errorf("receive a snapshot: %w: more than %d bytes", ErrTooLarge, r.expected.MaxBytes)
	}
	k, _, err := r.verifier.verify(chunk)
	if err == nil && k == kindHeader {
		err = r.begin()
	}
	if err == nil {
		_, err = r.writer.Write(chunk)
	}
	if err != nil {
		return false, fmt.Errorf("receive a snapshot: %w", err)
	}
	if k != kindEnd {
		return false, nil
	}
	writer := r.writer
	r.writer = nil
	return true, writer.Commit()
}

// begin checks the header and creates the file. A duplicate snapshot gets its own name, because the
// first copy may be about to be installed.
func (r *Receiver) begin() error {
	h := &r.verifier.header
	if err := r.expected.check(h); err != nil {
		return err
	}
	base := fmt.Sprintf("region-%d-peer-%d-term-%d-index-%d", h.RegionID, h.To.ID, h.Term, h.Position.Index)
	r.name = base
	// If the name is in use, try base-2, base-3, and so on.
	for suffix := 2; ; suffix++ {
		writer, err := r.storage.Create(r.name)
		if errors.Is(err, fs.ErrExist) && suffix <= maxDuplicates {
			r.name = fmt.Sprintf("%s-%d", base, suffix)
			continue
		}
		r.writer = writer
		return err
	}
}

// check returns ErrMismatch if the snapshot has the wrong source or destination.
func (w *Expected) check(h *Header) error {
	switch {
	case h.ClusterID != w.ClusterID:
		return fmt.Errorf("%w: it is from cluster %d, but this is cluster %d", ErrMismatch, h.ClusterID, w.ClusterID)
	case h.To.StoreID != w.StoreID:
		return fmt.Errorf("%w: it is for store %d, but this is store %d", ErrMismatch, h.To.StoreID, w.StoreID)
	}
	return nil
}

// Close discards the file if it is incomplete. Calling Close again has no effect. Any error comes
// from the storage; leftovers are removed at the next startup.
func (r *Receiver) Close() error {
	if r.err == nil {
		r.err = errors.New("receive a snapshot: the receiver is closed")
	}
	return r.discard()
}

// discard removes the file being written, if any.
func (r *Receiver) discard() error {
	writer := r.writer
	r.writer = nil
	if writer == nil {
		return nil
	}
	return writer.Discard()
}
