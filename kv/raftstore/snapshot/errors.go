// Why a snapshot is refused.

package snapshot

import "errors"

// Errors of Receiver, Installer and DecodeHeader. Test with errors.Is; the text says what was
// found. In each case the received data is useless, and another snapshot must be sent.
var (
	// ErrCorrupt: a checksum, a length or a total is wrong, or the data can't be decoded. The
	// network or the disk corrupted it. An Installer also returns ErrCorrupt for a truncated file.
	// A Receiver whose stream ends early returns no error, but never reports the file as complete.
	ErrCorrupt = errors.New("snapshot: corrupt")
	// ErrVersion: a newer version of this program wrote the snapshot. Update this store.
	ErrVersion = errors.New("snapshot: unknown format version")
	// ErrOutOfOrder: a chunk is missing, repeated or after the end, or keys are not in ascending
	// order. The sender or the transport has a bug.
	ErrOutOfOrder = errors.New("snapshot: out of order")
	// ErrMismatch: the snapshot is for another cluster or store, or the Installer got a different
	// snapshot from the one that was accepted.
	ErrMismatch = errors.New("snapshot: wrong destination")
	// ErrKeyNotInRange: a key is outside of the region's range, or in a column family that
	// snapshots don't contain. To install it would damage another region.
	ErrKeyNotInRange = errors.New("snapshot: key not in the region")
	// ErrTooLarge: the stream exceeds Expected.MaxBytes, or a chunk, key, value or header exceeds
	// its limit.
	ErrTooLarge = errors.New("snapshot: too large")
)
