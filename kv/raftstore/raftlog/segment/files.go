// The files: blocks go to the active segment, and when that segment is full, a new one starts.
// doc.go explains the terminology and the invariants S1 to S4.

package segment

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	nameFormat = "%010d.raftlog"

	// growBytes is the increment by which a file is extended with zeros. A sync is much faster if
	// the file hasn't grown, because the file system has no metadata to write. This is also why
	// files are reused.
	growBytes = 256 << 10

	// bufferBytes is the size at which a block is written even if no caller has requested a sync.
	bufferBytes = 1 << 20
)

// zeros is used to pad a file as it grows.
var zeros [growBytes]byte

// location holds a record's position and its checksum, so that a read can verify an individual
// record.
type location struct{ segment, offset, size, checksum uint32 }

// files holds a log's segments. They are numbered consecutively: first the free ones, then the
// sealed ones, then the active one. Any goroutine may call sync; only the log's goroutine may call
// the other methods.
type files struct {
	fs     vfs.FS
	dir    string
	free   int   // the number of free segments
	sealed []int // the sizes of the sealed segments, oldest first

	syncMu   sync.Mutex // held while writing a block; guards the next six fields
	active   uint32     // the active segment's number
	file     vfs.File   // the active segment's file
	fileSize int
	unused   []byte            // the last written block's buffer, kept for reuse
	empty    [headerBytes]byte // buffer for the empty block that confirm writes
	failure  error             // the error from a failed write or sync; never cleared

	blockMu sync.Mutex // guards the fields below; lock syncMu first
	block   []byte     // the next block, with room for its header; empty if it has no records
	offset  int        // the offset of that block in the active segment
}

func (f *files) path(segment uint32) string {
	return f.fs.PathJoin(f.dir, fmt.Sprintf(nameFormat, segment))
}

func (f *files) oldestSealed() uint32 { return f.active - uint32(len(f.sealed)) }

// atomically calls fill while holding blockMu, so all the records that fill adds go into the same
// block. It returns the size of that block and the size of the active segment including the block.
func (f *files) atomically(fill func()) (blockBytes, segmentBytes int) {
	f.blockMu.Lock()
	defer f.blockMu.Unlock()
	fill()
	return len(f.block), f.offset + len(f.block)
}

// add adds a record to the next block. It must be called from within atomically.
func (f *files) add(r *record) location {
	if len(f.block) == 0 {
		f.block = append(f.block, make([]byte, headerBytes)...)
	}
	start := len(f.block)
	f.block = r.appendTo(f.block)
	encoded := f.block[start:]
	return location{
		segment:  f.active,
		offset:   uint32(f.offset + start),
		size:     uint32(len(encoded)),
		checksum: checksum(encoded),
	}
}

// sync makes all records added so far durable.
func (f *files) sync() error {
	f.syncMu.Lock()
	defer f.syncMu.Unlock()

	// Take the block and start the next one, so that records can be added during the slow write.
	f.blockMu.Lock()
	block, offset := f.block, f.offset
	f.block = f.unused
	f.offset = offset + len(block)
	f.unused = nil
	f.blockMu.Unlock()

	if f.failure == nil && len(block) > 0 {
		f.failure = f.writeBlock(block, offset)
		if f.failure == nil {
			f.failure = f.confirm(offset + len(block))
		}
	}
	if cap(block) <= 2*bufferBytes { // don't retain the buffer of an unusually large block
		f.unused = block[:0]
	}
	return f.failure
}

// writeBlock writes a block to the active segment and syncs it (S1).
func (f *files) writeBlock(block []byte, offset int) error {
	finishBlock(block, f.active, offset)
	if _, err := f.file.WriteAt(block, int64(offset)); err != nil {
		return err
	}
	// Grow the file if the empty block that confirm writes wouldn't fit. A small file doubles; a
	// large one grows by growBytes.
	if end := offset + len(block); end+headerBytes > f.fileSize {
		f.fileSize = end + min(end, growBytes)
		if _, err := f.file.WriteAt(zeros[:f.fileSize-end], int64(end)); err != nil {
			return err
		}
	}
	return f.file.SyncData()
}

// confirm writes an empty block after a durable block (S4). The empty block needs no sync, and the
// next block overwrites it.
func (f *files) confirm(offset int) error {
	finishBlock(f.empty[:], f.active, offset)
	_, err := f.file.WriteAt(f.empty[:], int64(offset))
	return err
}

// rotate seals the active segment and starts the next one (S2), reusing a free file if there is
// one.
func (f *files) rotate() error {
	if err := f.sync(); err != nil {
		return err
	}
	f.syncMu.Lock()
	defer f.syncMu.Unlock()
	// A synced empty block marks the end of the sealed segment.
	if err := f.writeBlock(make([]byte, headerBytes), f.offset); err != nil {
		return err
	}
	if f.free > 0 {
		free := f.takeFree()
		if err := f.fs.Rename(free, f.path(f.active+1)); err != nil {
			return err
		}
	}
	f.active++
	f.sealed = append(f.sealed, f.offset)
	f.offset = 0
	return f.openActive()
}

// takeFree returns the path of the oldest free file, which the caller must rename or remove.
func (f *files) takeFree() string {
	path := f.path(f.oldestSealed() - uint32(f.free))
	f.free--
	return path
}

// openActive opens or creates the active segment's file and makes its name and contents durable.
func (f *files) openActive() (err error) {
	if err := f.close(); err != nil {
		return err
	}
	if f.file, err = f.fs.OpenReadWrite(f.path(f.active), vfs.WriteCategoryUnspecified); err != nil {
		return err
	}
	info, err := f.file.Stat()
	if err != nil {
		return err
	}
	f.fileSize = int(info.Size())
	return errors.Join(f.file.SyncData(), f.syncDir(f.dir))
}

func (f *files) syncDir(path string) error {
	dir, err := f.fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// list returns the numbers of the segments on disk in ascending order.
func (f *files) list() (segments []uint32, err error) {
	names, err := f.fs.List(f.dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		var n uint32
		_, err := fmt.Sscanf(name, nameFormat, &n)
		// Sscanf ignores trailing characters, so compare the whole name.
		if err == nil && name == fmt.Sprintf(nameFormat, n) {
			segments = append(segments, n)
		}
	}
	slices.Sort(segments)
	return segments, nil
}

// content reads an entire segment.
func (f *files) content(segment uint32) ([]byte, error) {
	file, err := f.fs.Open(f.path(segment))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	content := make([]byte, info.Size())
	_, err = io.ReadFull(file, content)
	return content, err
}

func (f *files) close() (err error) {
	if f.file != nil {
		err = f.file.Close()
		f.file = nil
	}
	return err
}
