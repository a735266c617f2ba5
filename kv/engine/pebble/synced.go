// A record of how much of each log is synced.
//
// Pebble replays two kinds of logs: write-ahead logs and the manifest. It can't tell corruption
// near the end of one from a torn write, so it silently drops the corrupt record and all later
// ones. Each log therefore has a companion file, such as 000004.log.synced. After every sync of the
// log, and before any write is acknowledged, the companion receives the synced length and its
// checksum:
//
//	0000000000000005f3a1 9c04e7d2 9c011473
//
// The third number is the XOR of the two, so that corruption here isn't blamed on the log.
//
// A log that disagrees with its companion can't be opened. A log without a companion, or with an
// invalid one, is left to pebble's own checks.
//
// A companion is synced only when its log is closed, so that a write still costs one sync. After a
// power failure it may describe less than what is durable, but never more.

package pebble

import (
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	companionSuffix = ".synced"
	companionFormat = "%020x %08x %08x\n" // has a fixed width, so that each record covers the previous one
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// isLog reports whether the file is a write-ahead log or a manifest.
func isLog(path string) bool {
	name := filepath.Base(path)
	return filepath.Ext(name) == ".log" || strings.HasPrefix(name, "MANIFEST-") && filepath.Ext(name) == ""
}

// checkedLogs is a vfs.FS that maintains the companions and checks the logs against them.
type checkedLogs struct{ vfs.FS }

func (c checkedLogs) Unwrap() vfs.FS { return c.FS }

func (c checkedLogs) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := c.FS.Create(name, category)
	if err != nil || !isLog(name) {
		return f, err
	}
	return c.withCompanion(f, name)
}

// ReuseForWrite recycles a write-ahead log, which pebble then overwrites from its start.
func (c checkedLogs) ReuseForWrite(oldName, newName string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := c.removeCompanion(oldName); err != nil {
		return nil, err
	}
	f, err := c.FS.ReuseForWrite(oldName, newName, category)
	if err != nil {
		return nil, err
	}
	return c.withCompanion(f, newName)
}

func (c checkedLogs) Remove(name string) error {
	if isLog(name) {
		if err := c.removeCompanion(name); err != nil {
			return err
		}
	}
	return c.FS.Remove(name)
}

// Open returns pebble.ErrCorruption for a log that has changed since it was synced. Pebble opens
// only the logs that it needs, so corruption in an obsolete one doesn't stop the store.
func (c checkedLogs) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := c.FS.Open(name, opts...)
	if err != nil || !isLog(name) {
		return f, err
	}
	if err := c.check(f, name); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (c checkedLogs) check(log io.ReaderAt, name string) error {
	record, err := readFile(c.FS, name+companionSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var length, want, both uint32 // no log reaches 4 GiB, and the XOR wouldn't cover the higher bits
	_, err = fmt.Sscanf(string(record), companionFormat, &length, &want, &both)
	if err != nil || both != length^want {
		return nil // no record has reached the disk, or the record itself is corrupt
	}
	sum := crc32.New(castagnoli)
	found, err := io.Copy(sum, io.NewSectionReader(log, 0, int64(length)))
	if err != nil {
		return err
	}
	if found != int64(length) || sum.Sum32() != want {
		return fmt.Errorf("%w: %s has changed since it was synced", pebble.ErrCorruption, name)
	}
	return nil
}

func (c checkedLogs) withCompanion(log vfs.File, name string) (vfs.File, error) {
	companion, err := c.FS.Create(name+companionSuffix, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return &logFile{File: log, companion: companion, sum: crc32.New(castagnoli)}, nil
}

func (c checkedLogs) removeCompanion(name string) error {
	if err := c.FS.Remove(name + companionSuffix); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeOrphanedCompanions removes the companions in dir that have no log. A power failure can undo
// the removal of a companion but not that of its log, and pebble ignores files that aren't its own.
func removeOrphanedCompanions(files vfs.FS, dir string) error {
	names, err := files.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		log, isCompanion := strings.CutSuffix(name, companionSuffix)
		if isCompanion && isLog(log) && !slices.Contains(names, log) {
			if err := files.Remove(files.PathJoin(dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// logFile is a log that is being written from its start. One goroutine at a time uses it.
type logFile struct {
	vfs.File
	companion vfs.File
	length    int64
	sum       hash.Hash32
}

func (f *logFile) Write(p []byte) (int, error) {
	f.sum.Write(p) // first, because a vfs.File may overwrite its input
	f.length += int64(len(p))
	return f.File.Write(p)
}

func (f *logFile) Sync() error     { return f.syncAndRecord(f.File.Sync) }
func (f *logFile) SyncData() error { return f.syncAndRecord(f.File.SyncData) }

func (f *logFile) syncAndRecord(sync func() error) error {
	if err := sync(); err != nil {
		return err
	}
	sum := f.sum.Sum32()
	_, err := f.companion.WriteAt(fmt.Appendf(nil, companionFormat, f.length, sum, uint32(f.length)^sum), 0)
	return err
}

func (f *logFile) Close() error {
	return errors.Join(f.File.Close(), f.companion.Sync(), f.companion.Close())
}

func readFile(files vfs.FS, name string) ([]byte, error) {
	f, err := files.Open(name)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(f)
	return content, errors.Join(err, f.Close())
}
