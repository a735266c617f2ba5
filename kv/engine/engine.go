// The contract of an engine: Engine, Snapshot, Iterator, and their errors.

package engine

import (
	"errors"
	"fmt"
)

// CF is a column family: an independent key space of an engine. A batch over several of them is
// atomic.
type CF uint8

// The column families. Raw pairs and transactions use separate ones, so neither API can read, scan
// or delete the other's data.
const (
	Default  CF = iota // long values of transactions
	Lock               // locks of transactions in flight
	Write              // commit records of transactions
	Raw                // raw pairs in the column family that their clients call default
	RawLock            // raw pairs in the column family that their clients call lock
	RawWrite           // raw pairs in the column family that their clients call write
	Meta               // the store's own records
	numCFs
)

// Valid reports whether cf is one of CFs.
func (cf CF) Valid() bool { return cf < numCFs }

// CFs lists all column families.
var CFs = []CF{Default, Lock, Write, Raw, RawLock, RawWrite, Meta}

// ClientCFs lists all column families but Meta. Their keys belong to regions: they are replicated,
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

// ParseCF returns the column family that a raw request names: default, lock or write. The empty
// name is "default", as in TiKV. For other names it returns ErrUnknownCF, which is an error of the
// client.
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

// Errors of every engine. They are wrapped: use errors.Is.
var (
	// ErrNotFound: the key has no value in this snapshot. An empty value is a value.
	ErrNotFound = errors.New("engine: key not found")
	// ErrClosed: the engine or the snapshot is closed.
	ErrClosed = errors.New("engine: closed")
	// ErrCorrupt: data on disk is corrupt. Replace the store by a replica or a backup.
	ErrCorrupt = errors.New("engine: corrupt data")
	// ErrFailed: an earlier write met an error of the simulated disk. That write may or may not
	// survive a restart. Real engines end the process instead.
	ErrFailed = errors.New("engine: stopped after a failed write")
	// ErrUnknownCF: there is no column family of this name.
	ErrUnknownCF = errors.New("engine: unknown column family")
	// ErrTooLarge: a key, a value or the batch exceeds MaxKeySize, MaxValueSize or MaxBatchSize.
	// Badger also returns it for a range whose keys together exceed MaxBatchSize, because it
	// deletes each individually. Nothing was written: split the batch or the range.
	ErrTooLarge = errors.New("engine: key, value or batch too large")
	// ErrInUse: the directory is open already, in this process or another one.
	ErrInUse = errors.New("engine: directory is in use")
	// ErrEmptyKey: a pair can't have the empty key. As a bound of a range it means "no bound".
	ErrEmptyKey = errors.New("engine: empty key")
)

// Limits of all engines, in bytes.
const (
	MaxKeySize   = 16 << 10 // twice the largest user key, because transactions encode keys and append timestamps
	MaxValueSize = 7 << 20  // more than the largest user value; badger accepts no entry of 8 MiB
	MaxBatchSize = 16 << 20 // bounds Batch.Size; more than the largest Raft entry
	OpOverhead   = 32       // added for each operation by Batch.Size: headers, checksums, pointers
)

// Durability is what Write waits for.
type Durability uint8

const (
	// Buffered: when Write returns nil, the batch is visible. A crash may lose the batch, and then
	// also loses all later batches.
	Buffered Durability = iota
	// Synced: when Write returns nil, the batch and all earlier ones are durable.
	Synced
)

// Engine stores pairs of bytes in column families, ordered by key. It is safe for concurrent use.
type Engine interface {
	// Snapshot returns a view of everything that was written before the call. The caller must Close
	// it. Error: ErrClosed.
	Snapshot() (Snapshot, error)

	// Write applies the operations of b, in order and atomically. The engine does not keep b, so
	// the caller may change, reset and write it again. An empty batch with Synced makes earlier
	// writes durable. Errors: ErrClosed, ErrTooLarge, ErrEmptyKey, ErrUnknownCF; then nothing was
	// written. An error of the disk ends the process. The simulated disk returns its error instead,
	// and ErrFailed for every later Write.
	Write(b *Batch, d Durability) error

	// ApproximateSize estimates the size in bytes of the pairs of cf in [start, end), precisely
	// enough to decide whether to split. An empty end means that the range includes the last key;
	// a range with start > end has size 0. Errors: ErrClosed, ErrUnknownCF.
	ApproximateSize(cf CF, start, end []byte) (uint64, error)

	// Close waits until all snapshots are closed, makes all writes durable, and closes the files.
	// Once Close is called, Snapshot and Write return ErrClosed. A second Close returns ErrClosed.
	Close() error
}

// Snapshot is an immutable view of an engine. It is safe for concurrent use. Each of its iterators
// belongs to one goroutine.
type Snapshot interface {
	// Get returns a copy of the value of key, which belongs to the caller. An empty value is
	// []byte{}, not nil. Errors: ErrNotFound, also for the empty key; ErrClosed; ErrUnknownCF;
	// ErrCorrupt.
	Get(cf CF, key []byte) ([]byte, error)

	// Iterator returns an iterator over the pairs of cf whose keys are in [opts.Lower, opts.Upper).
	// It is unpositioned: call First, Last, SeekGE or SeekLT. The caller must Close it. Close of
	// the snapshot closes iterators that are still open; they are then no longer valid, and their
	// Err is ErrClosed. Errors: ErrClosed, ErrUnknownCF.
	Iterator(cf CF, opts IterOptions) (Iterator, error)

	// Close releases the view. Every later call, also a second Close, returns ErrClosed. Other
	// goroutines may call Get and Iterator during Close, but they must not move an iterator.
	Close() error
}

// IterOptions are the bounds of an iterator. An empty bound means "no bound". An inverted range,
// with Lower above Upper, has no pairs. The engine copies the bounds.
type IterOptions struct {
	Lower []byte // inclusive
	Upper []byte // exclusive
}

// Iterator moves over pairs, ordered by bytes.Compare of their keys. Each move reports whether the
// iterator is on a pair. If not, Err is nil at the end of the range, or else the error that stopped
// the iterator.
//
// An iterator that is on no pair is unpositioned (it has not moved yet), past the low end (before
// the first pair of its range), or past the high end (after the last pair).
type Iterator interface {
	// First moves to the first pair of the range, or past the high end if there is none.
	First() bool
	// Last moves to the last pair of the range, or past the low end if there is none.
	Last() bool
	// SeekGE moves to the first pair whose key is >= key, or past the high end. A key below Lower
	// counts as Lower.
	SeekGE(key []byte) bool
	// SeekLT moves to the last pair whose key is < key, or past the low end. A key above Upper
	// counts as Upper.
	SeekLT(key []byte) bool
	// Next moves to the next pair. Past the low end it moves to the first pair, past the high end
	// it stays. On an unpositioned iterator it is First.
	Next() bool
	// Prev moves to the previous pair. Past the high end it moves to the last pair, past the low
	// end it stays. On an unpositioned iterator it is Last.
	Prev() bool
	// Valid reports whether the iterator is on a pair.
	Valid() bool
	// Key returns the key of the current pair, or nil if there is none. The slice is valid until
	// the iterator moves or is closed.
	Key() []byte
	// Value returns the value of the current pair, or nil if there is none. The slice is valid as
	// long as the result of Key.
	Value() []byte
	// Err returns the error that stopped the iterator, such as ErrCorrupt, or nil.
	Err() error
	// Close releases the iterator and returns Err. A second Close returns nil.
	Close() error
}
