// The Raft log interface.

package raftlog

import (
	"errors"

	"tinykv/kv/engine"
	"tinykv/raft"
)

// Position identifies an entry: two logs that both contain it are identical up to that entry (Log
// Matching, Raft §5.3). The zero Position comes before the first entry.
type Position struct{ Index, Term uint64 }

// State is the state of one region's log, excluding its entries.
type State struct {
	Hard      raft.HardState
	Truncated Position // the entry just before the first retained one
	Last      Position // the last entry; Truncated if the log is empty
	Install   *Install // a snapshot that has been accepted but not yet installed, or nil

	// Owner is set while the region's peer on this store has no data. It is that peer's id, and
	// identifies whose term and vote are in Hard. Create and Install reset it to 0.
	Owner uint64
}

// Install describes a snapshot that replaced the log. It must be installed before the region
// applies another entry, even after a restart.
type Install struct {
	File   string // its name in snapshot.Storage
	Header []byte // encoded by package snapshot
}

// Log stores the Raft logs of all regions on a store. It may be used by only one goroutine at a
// time. Any error not listed here comes from the engine.
type Log interface {
	// Regions returns the ids of all regions with a log, in ascending order.
	Regions() ([]uint64, error)

	// State returns the state of a region's log, or false if the region has no log.
	State(region uint64) (State, bool, error)

	// Entries returns a region's entries in [lo, hi): at least the first one, and as many more as
	// fit in maxBytes. lo must be less than hi. The slice is immutable. Errors: raft.ErrCompacted
	// if lo is at or before Truncated; raft.ErrUnavailable if hi is past Last.Index+1 or the region
	// has no log; ErrCorrupt.
	Entries(region, lo, hi, maxBytes uint64) ([]raft.Entry, error)

	// Term returns the term of the entry at index, which may be Truncated.Index. It returns the
	// same errors as Entries.
	Term(region, index uint64) (uint64, error)

	// Bytes returns the approximate size of a region's entries, or 0 for an unknown region.
	Bytes(region uint64) uint64

	// Write applies the batch atomically and in order. With engine.Synced, this write and all
	// earlier ones are durable when Write returns nil. The log retains the batch's entries, but not
	// the batch itself.
	//
	// A batch larger than engine.MaxBatchSize is written in several parts, and only the first parts
	// may survive a crash. Within a batch, a region's entries must therefore precede its hard
	// state. Otherwise a crash could leave a commit index without its entries.
	//
	// An entry may hold up to MaxEntryBytes of data; a larger one may fail with engine.ErrTooLarge.
	// After any error, part of the batch may be missing. The caller must then stop writing and
	// close the log.
	Write(b *Batch, d engine.Durability) error

	// Close closes the log and its engine.
	Close() error
}

// ErrCorrupt reports that a record on disk is corrupt or missing. The message names the region and
// the entry. The store must not continue: replace it with a new store that has a new id and gets
// the data from the other replicas.
var ErrCorrupt = errors.New("raftlog: corrupt")

// MaxEntryBytes limits the size of an entry's data, because an entry is stored as one engine value
// along with its type, term and checksum.
const MaxEntryBytes = engine.MaxValueSize - 16

// entryOverheadBytes is added to an entry's data size when checking size limits.
const entryOverheadBytes = 16

func sizeOf(e *raft.Entry) uint64 { return uint64(len(e.Data)) + entryOverheadBytes }

func sizeOfAll(entries []raft.Entry) (size uint64) {
	for i := range entries {
		size += sizeOf(&entries[i])
	}
	return size
}
