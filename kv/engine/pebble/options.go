// Engine options, and how they map to pebble's own options. L0 is pebble's top level, which
// receives flushed memtables. It is the only level in which tables may overlap.

package pebble

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/kv/engine/internal/faults"
)

// Options configures a store. The zero value is suitable for a server.
type Options struct {
	Logger *slog.Logger // receives messages from pebble and this package; if nil, errors go to standard error
	FS     vfs.FS       // nil means the real file system. Tests use one that crashes or fails.

	CacheBytes int64 // the block cache size (ignored if ShortLived); 0 means DefaultCacheBytes

	// Unlogged disables the write-ahead log. It is for data that can be rebuilt from another
	// source, such as a replica's data from its raft log. A Buffered write then uses only memory
	// until the memtable is full, and a Synced write flushes all memtables, which is slow.
	Unlogged bool

	// WriteBuffer accumulates Buffered writes until the next read or sync, or until the buffer is
	// full. Combining writes saves CPU time (buffer.go).
	WriteBuffer bool

	// ShortLived is for data that is soon deleted, oldest first, such as a raft log. The engine
	// uses larger memtables so that most of the data never reaches a table on disk.
	ShortLived bool

	// SeparateValues keeps values of 256 bytes or more in blob files, so that most compactions
	// rewrite only their keys (doc/optimizations/key-value-separation.md). It may change from one
	// Open to the next.
	SeparateValues bool

	// Advice tells the operator what to do about corrupt files. Open and the default Fatal append
	// it to errors about corruption. If it is empty, the errors recommend restoring a backup.
	Advice string

	// Fatal is called when the disk reports an error or pebble can't continue. It must not return.
	// If it is nil, the engine logs the error and terminates the process. Tests set their own.
	Fatal func(error)
}

// withDefaults fills in the nil fields and wraps FS in a *disk.
func (o Options) withDefaults(dir string) Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Fatal == nil {
		o.Fatal = func(err error) { faults.Stop(o.Logger, dir, err, o.Advice) }
	}
	o.FS = &disk{FS: o.FS, log: o.Logger, fatal: o.Fatal}
	return o
}

// format is the version of pebble's files. Pebble upgrades a directory to it for good, so it must
// not follow pebble.FormatNewest when the dependency is updated.
const format = pebble.FormatValueSeparation

// DefaultCacheBytes is the default size of the block cache. The cache allocates memory only as
// reads fill it.
const DefaultCacheBytes = 256 << 20

const (
	logCacheBytes    = 16 << 20
	tableBlockBytes  = 16 << 10 // larger blocks speed up scans and compactions but slow down gets that miss the cache
	minSeparateBytes = 256      // a smaller value is not worth the extra read from a blob file
	bloomBitsPerKey  = 10       // 1% false positives
)

// shape controls when memtables are flushed and when tables are compacted. Larger values reduce the
// total bytes written but use more memory and more files.
type shape struct {
	memTableBytes uint64 // also the size of each of pebble's write-ahead log files
	memTables     int    // writers block while this many are full
	overlapping   int    // L0 is compacted when this many of its tables may hold the same key
	l0Tables      int    // L0 is also compacted when it has this many tables; 0 means pebble's default, 500
}

// shape returns the shape for these options. kv/raftstore/write_amplification_test.go has the
// measurements.
func (o *Options) shape() shape {
	switch {
	case o.ShortLived:
		// The memtable is twice as large as the raft log that a region keeps
		// (replica.Limits.CompactBytes), so most entries are deleted before they are flushed.
		// Flushed entries take up disk space until a compaction. A raft log's tables barely
		// overlap, so only the limit on their number (l0Tables) triggers one. With 33 MiB of live
		// entries, the directory stays below 500 MiB, of which 320 MiB is recycled write-ahead log
		// files.
		return shape{memTableBytes: 64 << 20, memTables: 3, overlapping: 8, l0Tables: 20}
	case o.Unlogged:
		// The memtable is flushed whenever the raft log is compacted, so there are many small
		// tables.
		return shape{memTableBytes: 32 << 20, memTables: 3, overlapping: 8}
	}
	return shape{memTableBytes: 8 << 20, memTables: 4, overlapping: 2}
}

// cacheSize returns the size of the block cache in bytes. Pebble subtracts the size of two
// memtables from the cache: the current one and one kept for reuse. The size must therefore include
// both, or no blocks stay cached.
func (o *Options) cacheSize() int64 {
	if o.ShortLived {
		return logCacheBytes // a raft log has its own cache
	}
	return cmp.Or(o.CacheBytes, DefaultCacheBytes) + 2*int64(o.shape().memTableBytes)
}

// pebbleOptions translates opts, which must come from withDefaults. Pebble reports its write stalls
// and flushes to e.
func (e *Engine) pebbleOptions(opts Options) *pebble.Options {
	log, shape := opts.Logger, opts.shape()
	o := &pebble.Options{
		FS:                          checkedLogs{opts.FS},
		Lock:                        e.lock,
		DisableWAL:                  opts.Unlogged,
		CacheSize:                   opts.cacheSize(),
		MemTableSize:                shape.memTableBytes,
		MemTableStopWritesThreshold: shape.memTables,
		L0CompactionThreshold:       shape.overlapping,
		L0CompactionFileThreshold:   shape.l0Tables,
		L0StopWritesThreshold:       24, // writers block while this many L0 tables overlap
		MaxManifestFileSize:         1 << 20,
		CompactionConcurrencyRange:  func() (int, int) { return 1, 2 }, // one compaction, or two under load
		FormatMajorVersion:          format,
		Logger:                      logger{log, opts.Fatal},
		EventListener: &pebble.EventListener{
			DataCorruption: func(i pebble.DataCorruptionInfo) {
				log.Error("pebble: corrupt data", "file", i.Path, "err", i.Details.Error())
				e.disk.damage.Store(&i.Details)
			},
			WriteStallBegin: func(i pebble.WriteStallBeginInfo) {
				e.stalls.begin()
				log.Warn("pebble: writes are stalled", "reason", i.Reason)
			},
			WriteStallEnd: e.stalls.end,
			FlushBegin: func(pebble.FlushInfo) {
				e.dead.reset()
				e.tombstones.outdated.Store(true)
			},
		},
	}
	o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{
			Enabled: opts.SeparateValues, MinimumSize: minSeparateBytes,
			// A scan reads from at most this many blob files at a time. Beyond that, a compaction
			// merges them.
			MaxBlobReferenceDepth: 10,
			// Blob files are rewritten when a fifth of their bytes are garbage. The minimum age is
			// short so that space from deleted values is reclaimed quickly.
			TargetGarbageRatio: 0.2, RewriteMinimumAge: 10 * time.Second,
		}
	}
	for i := range o.Levels {
		o.Levels[i].BlockSize = tableBlockBytes
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(bloomBitsPerKey)
		o.Levels[i].FilterType = pebble.TableFilter
	}
	return o
}

// logger implements pebble.Logger.
type logger struct {
	log   *slog.Logger
	fatal func(error)
}

func (l logger) Infof(format string, args ...any) {
	l.log.Debug("pebble: " + fmt.Sprintf(format, args...))
}
func (l logger) Errorf(format string, args ...any) {
	l.log.Warn("pebble: " + fmt.Sprintf(format, args...))
}
func (l logger) Fatalf(format string, args ...any) { l.fatal(fmt.Errorf(format, args...)) }
