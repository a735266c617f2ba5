// Reasons for rejecting a snapshot.

package snapshot

import "errors"

// Errors returned by Receiver, Installer and DecodeHeader. Test for them with errors.Is; the
// message gives the details. In each case the received data is unusable, and another snapshot must
// be sent.
var (
	// ErrCorrupt: a checksum, length or total is wrong, or the data can't be decoded. The network
	// or the disk corrupted it. An Installer also returns ErrCorrupt for a truncated file. A
	// Receiver whose stream ends early returns no error, but never reports the file as complete.
	ErrCorrupt = errors.New("snapshot: corrupt")
	// ErrVersion: the snapshot was written by a newer version of this program. Upgrade this store.
	ErrVersion = errors.New("snapshot: unknown format version")
	// ErrOutOfOrder: a chunk is missing, is duplicated or follows the end chunk, or keys are not in
	// ascending order. The sender or the transport has a bug.
	ErrOutOfOrder = errors.New("snapshot: out of order")
	// ErrMismatch: the snapshot is for another cluster or store, or the Installer got a different
	// snapshot from the one that was accepted.
	ErrMismatch = errors.New("snapshot: wrong destination")
	// ErrKeyNotInRange: a key is outside the region's range, or in a column family that snapshots
	// don't include. Installing it would corrupt another region.
	ErrKeyNotInRange = errors.New("snapshot: key not in the region")
	// ErrTooLarge: the stream exceeds Expected.MaxBytes, or a chunk, key, value or header exceeds
	// its limit.
	ErrTooLarge = errors.New("snapshot: too large")
)
