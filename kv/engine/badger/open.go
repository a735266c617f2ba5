// Opening badger, configured to use little memory and disk.

package badger

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/Connor1996/badger"
	"github.com/Connor1996/badger/options"
	"github.com/ngaut/log"

	"tinykv/kv/engine"
	"tinykv/kv/engine/internal/faults"
)

const (
	tableBytes    = 8 << 20  // also the size of a memtable: no entry may be larger
	cacheBytes    = 16 << 20 // for table blocks
	valueLogBytes = 16 << 20 // preallocated: most of a fresh store's disk usage

	// valueLogFiles is how many log files badger keeps. It may delete older ones before its
	// manifest lists their tables, so these must hold everything that can be unflushed: four
	// memtables, plus the transactions that straddle the first and the last.
	valueLogFiles = 6

	// logBufferBytes is the size of the write buffer for badger's value log. When the buffer is
	// full, badger writes it out and ignores any error, so it must hold a whole transaction. Each
	// entry has up to 30 bytes of overhead, which MaxBatchSize includes (engine.OpOverhead). The
	// extra MiB leaves room for the sequence key.
	logBufferBytes = engine.MaxBatchSize + 1<<20

	// maxTransactionBytes keeps a transaction and its sequence key within that buffer. Only a batch
	// with range deletes can exceed it.
	maxTransactionBytes = logBufferBytes - 1<<10
)

func badgerOptions(dir string, opts Options) badger.Options {
	o := badger.DefaultOptions // 607 MiB of memory and 256 MiB of disk for an empty store
	o.Dir, o.ValueDir = dir, dir
	o.SyncWrites = true
	o.MaxTableSize = tableBytes
	o.MaxCacheSize = cacheBytes
	o.ValueLogFileSize = valueLogBytes
	o.ValueLogMaxNumFiles = valueLogFiles
	o.ValueThreshold = 0 // keep all values in tables; blob files would need garbage collection
	o.LevelOneSize = 8 * tableBytes
	o.NumMemtables = 2
	o.NumCompactors = 1
	o.MaxSubCompaction = 1
	o.TableLoadingMode = options.MemoryMap
	o.ValueLogLoadingMode = options.FileIO
	o.TableBuilderOptions.Compression = options.None // CPU time is scarcer than disk
	o.TableBuilderOptions.WriteBufferSize = 1 << 20
	o.ValueLogWriteOptions.WriteBufferSize = logBufferBytes
	if opts.NoCompaction {
		o.DoNotCompact = true
		o.NumLevelZeroTablesStall = 1 << 20 // otherwise writes would wait for a compaction
	}
	return o
}

// Open opens the store in dir. It creates the directory if necessary, but the parent must exist.
// Errors: engine.ErrInUse, engine.ErrCorrupt, or a file system error. Each error message is a
// single line that names dir.
func Open(dir string, opts Options) (*Engine, error) {
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	}
	if opts.Fatal == nil {
		opts.Fatal = func(err error) { faults.Stop(opts.Logger, dir, err, opts.Advice) }
	}
	db, err := openBadger(dir, opts)
	if err != nil && strings.Contains(err.Error(), "Cannot acquire directory lock") {
		return nil, fmt.Errorf("open %s: %w: stop the process that has it open", dir, engine.ErrInUse)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	e := &Engine{dir: dir, db: db, fatal: opts.Fatal}
	if e.sequence, err = readSequence(db); err != nil {
		return nil, errors.Join(faults.Damaged(dir, err, opts.Advice), db.Close())
	}
	return e, nil
}

// openBadger calls badger.Open, which panics on some corrupt files, and turns the panic into an
// error.
func openBadger(dir string, opts Options) (db *badger.DB, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = faults.Damaged(dir, fmt.Errorf("%v", p), opts.Advice)
		}
	}()
	log.SetOutput(messages{opts.Fatal})
	db, err = badger.Open(badgerOptions(dir, opts))
	log.SetLevelByString("error") // badger.Open set it to the warning level
	return db, err
}

// messages is the io.Writer for badger's log messages. It calls fatal for each error message,
// because errors from badger's background work aren't reported anywhere else. Badger stops flushing
// after the first such error, and later writes would wait forever.
type messages struct{ fatal func(error) }

func (m messages) Write(text []byte) (int, error) {
	line, _, _ := bytes.Cut(text, []byte("\n")) // a stack trace may follow
	if bytes.Contains(line, []byte("[error]")) || bytes.Contains(line, []byte("[fatal]")) {
		m.fatal(errors.New(string(line)))
	}
	return len(text), nil
}
