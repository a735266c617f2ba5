// The engine contract: Engine, Snapshot, Iterator, and their errors.

package engine

import (
	"errors"
	"fmt"
)

// CF is a column family: an independent key space within an engine. A batch that spans several of
// them is atomic.
type CF uint8

// The column families. Raw pairs and transactions use separate ones, so neither API can read, scan
// or delete the other's data.
const (
	Default  CF = iota // long transactional values
	Lock               // locks held by in-flight transactions
	Write              // transaction commit records
	Raw                // raw pairs in the column family that clients call default
	RawLock            // raw pairs in the column family that clients call lock
	RawWrite           // raw pairs in the column family that clients call write
	Meta               // the store's own records
	numCFs
)

// Valid reports whether cf is one of CFs.
func (cf CF) Valid() bool { return cf < numCFs }

// CFs lists all column families.
var CFs = []CF{Default, Lock, Write, Raw, RawLock, RawWrite, Meta}

// ClientCFs lists all column families except Meta. Their keys belong to regions and are replicated,
// split and moved with their region.
var ClientCFs = CFs[:Meta]

var names = [...]string{"default", "lock", "write", "raw default", "raw lock", "raw write", "meta"}

// String returns the name of the column family.
func (cf CF) String() string {
	if !cf.Valid() {
		return fmt.Sprintf("CF(%d)", uint8(cf))
	}
	return names[cf]
}

// ParseCF returns the column family named in a raw request: default, lock or write. An empty name
// means "default", as in TiKV. For any other name it returns ErrUnknownCF, which is a client error.
func ParseCF(name string) (CF, error) {
	switch name {
	case "", "default":
		return Raw, nil
	case "lock":
		return RawLock, nil
	case "write":
		return RawWrite, nil
	}
	return 0, fmt.Errorf("%w %.40q: use one of default, lock, write", ErrUnknownCF, name)
}

// Errors common to all engines. They are wrapped, so use errors.Is.
var (
	// ErrNotFound means the key has no value in this snapshot. An empty value is a value.
	ErrNotFound = errors.New("engine: key not found")
	// ErrClosed means the engine or snapshot is closed.
	ErrClosed = errors.New("engine: closed")
	// ErrCorrupt means data on disk is corrupt. Replace the store with a replica or a backup.
	ErrCorrupt = errors.New("engine: corrupt data")
	// ErrFailed means an earlier write got an error from the simulated disk. That write may or may
	// not survive a restart. Real engines terminate the process instead.
	ErrFailed = errors.New("engine: stopped after a failed write")
	// ErrUnknownCF means there is no column family with this name.
	ErrUnknownCF = errors.New("engine: unknown column family")
	// ErrTooLarge means a key, a value or the batch exceeds MaxKeySize, MaxValueSize or
	// MaxBatchSize. Badger deletes ranges key by key, so for that engine the deleted keys count
	// towards the size of the batch. Nothing was written; split the batch or the range.
	ErrTooLarge = errors.New("engine: key, value or batch too large")
	// ErrInUse means the directory is already open, in this process or another.
	ErrInUse = errors.New("engine: directory is in use")
	// ErrEmptyKey means a pair has an empty key, which is not allowed. As a range bound, the empty
	// key means "no bound".
	ErrEmptyKey = errors.New("engine: empty key")
)

// Size limits for all engines, in bytes.
const (
	MaxKeySize   = 16 << 10 // twice the largest user key, because transactions encode keys and append timestamps
	MaxValueSize = 7 << 20  // more than the largest user value; badger rejects an 8 MiB entry
	MaxBatchSize = 16 << 20 // limits Batch.Size; more than the largest Raft entry
	OpOverhead   = 32       // added per operation by Batch.Size: headers, checksums, pointers
)

// Durability specifies what Write waits for.
type Durability uint8

const (
	// Buffered means the batch is visible when Write returns nil. A crash may lose the batch, in
	// which case all later batches are lost too.
	Buffered Durability = iota
	// Synced means the batch and all earlier ones are durable when Write returns nil.
	Synced
)

// Engine stores pairs of byte strings in column families, ordered by key. It is safe for concurrent
// use.
type Engine interface {
	// Snapshot returns a view of everything written before the call. The caller must Close it.
	// Error: ErrClosed.
	Snapshot() (Snapshot, error)

	// Write applies the operations in b atomically and in order. The engine does not retain b, so
	// the caller may modify it, reset it and write it again. Writing an empty batch with Synced
	// makes earlier writes durable. Errors: ErrClosed, ErrTooLarge, ErrEmptyKey, ErrUnknownCF; in
	// these cases nothing was written. A disk error terminates the process. The simulated disk
	// instead returns its error, and then ErrFailed for every later Write.
	Write(b *Batch, d Durability) error

	// ApproximateSize estimates the size in bytes of cf's pairs in [start, end), accurately enough
	// to decide whether to split. An empty end means the range includes the last key; a range with
	// start > end has size 0. Errors: ErrClosed, ErrUnknownCF.
	ApproximateSize(cf CF, start, end []byte) (uint64, error)

	// Close waits until all snapshots are closed, makes all writes durable, and closes the files.
	// Once Close has been called, Snapshot and Write return ErrClosed. A second Close returns
	// ErrClosed.
	Close() error
}

// Snapshot is an immutable view of an engine. It is safe for concurrent use. Each of its iterators
// belongs to one goroutine.
type Snapshot interface {
	// Get returns a copy of the value for key. The caller owns the copy. An empty value is
	// []byte{}, not nil. Errors: ErrNotFound (including for the empty key), ErrClosed,
	// ErrUnknownCF, ErrCorrupt.
	Get(cf CF, key []byte) ([]byte, error)

	// Iterator returns an iterator over the pairs in cf whose keys are in [opts.Lower, opts.Upper).
	// It starts unpositioned: call First, Last, SeekGE or SeekLT. The caller must Close it. Closing
	// the snapshot closes any iterators that are still open; they become invalid, and their Err
	// returns ErrClosed. Errors: ErrClosed, ErrUnknownCF.
	Iterator(cf CF, opts IterOptions) (Iterator, error)

	// Close releases the view. Every later call, including a second Close, returns ErrClosed. Other
	// goroutines may call Get and Iterator during Close, but they must not move or close an
	// iterator.
	Close() error
}

// IterOptions holds an iterator's bounds. An empty bound means "no bound". An inverted range, with
// Lower above Upper, contains no pairs. The engine copies the bounds.
type IterOptions struct {
	Lower []byte // inclusive
	Upper []byte // exclusive
}

// Iterator iterates over pairs in key order, as defined by bytes.Compare. Each move reports whether
// the iterator is on a pair. If it isn't, Err returns nil at the end of the range, and otherwise
// the error that stopped the iterator.
//
// An iterator that is not on a pair is unpositioned (it has not moved yet), past the low end
// (before the first pair in its range), or past the high end (after the last pair).
type Iterator interface {
	// First moves to the first pair in the range, or past the high end if there is none.
	First() bool
	// Last moves to the last pair in the range, or past the low end if there is none.
	Last() bool
	// SeekGE moves to the first pair whose key is >= key, or past the high end. A key below Lower
	// is treated as Lower.
	SeekGE(key []byte) bool
	// SeekLT moves to the last pair whose key is < key, or past the low end. A key above Upper is
	// treated as Upper.
	SeekLT(key []byte) bool
	// Next moves to the next pair. From past the low end, it moves to the first pair; past the high
	// end, it doesn't move. On an unpositioned iterator, it acts like First.
	Next() bool
	// Prev moves to the previous pair. From past the high end, it moves to the last pair; past the
	// low end, it doesn't move. On an unpositioned iterator, it acts like Last.
	Prev() bool
	// Valid reports whether the iterator is on a pair.
	Valid() bool
	// Key returns the key of the current pair, or nil if there is none. The slice is valid until
	// the iterator moves or is closed.
	Key() []byte
	// Value returns the value of the current pair, or nil if there is none. The slice has the same
	// lifetime as the result of Key.
	Value() []byte
	// Err returns the error that stopped the iterator, such as ErrCorrupt, or nil.
	Err() error
	// Close releases the iterator and returns Err. A second Close returns nil.
	Close() error
}
