// Opening a data directory and joining a cluster.

package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/internal/sys/atomicfile"
)

const (
	identityName  = "IDENTITY"
	engineName    = "engine"
	schedulerName = "scheduler"
	raftName      = "raft"
	snapshotsName = "snapshots"
	recoveryName  = "RECOVERY"
)

// ErrInUse means that another process has locked the directory.
var ErrInUse = errors.New("the directory is in use")

// ErrNoIdentity means that no store has used the directory.
var ErrNoIdentity = errors.New("not a store's data directory")

// Dir is an open data directory.
type Dir struct {
	fs       vfs.FS
	path     string
	identity Identity
	isNew    bool
}

// Wanted is what the caller expects a directory to be. See Identity for the fields.
type Wanted struct {
	Replicated  bool
	Engine      string
	LogInEngine bool
}

// Open opens the data directory at path. A missing or empty directory becomes a new data directory.
// It is an error if the directory has a different format, belongs to another store, or holds
// unrelated files. Each error is a single line that says what to do. On error, the directory is
// unchanged.
func Open(files vfs.FS, path string, want Wanted) (*Dir, error) {
	d, err := Existing(files, path)
	if errors.Is(err, ErrNoIdentity) {
		return (&Dir{fs: files, path: path}).create(want)
	}
	if err != nil {
		return nil, err
	}
	if err := d.identity.check(want); err != nil {
		return nil, fmt.Errorf("data directory %s %w, or choose another directory", path, err)
	}
	return d, nil
}

// Existing is like Open, but accepts any store's directory and never writes. It returns
// ErrNoIdentity where Open would create a directory.
func Existing(files vfs.FS, path string) (*Dir, error) {
	d := &Dir{fs: files, path: path}
	data, err := d.read(identityName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is %w: it has no %s file", path, ErrNoIdentity, identityName)
	}
	if err != nil {
		return nil, unreadable(err)
	}
	if d.identity, err = decodeIdentity(data); err != nil {
		return nil, fmt.Errorf("%s %w", d.file(identityName), err)
	}
	return d, nil
}

// IsStandalone reports whether path is the directory of a standalone store, on the real file
// system. It returns false if it can't tell, in which case Open reports the cause.
func IsStandalone(path string) bool {
	d, err := Existing(vfs.Default, path)
	return err == nil && !d.identity.Replicated
}

// unreadable returns the error for a data directory that can't be read.
func unreadable(err error) error {
	return fmt.Errorf("cannot read the data directory: %w; %s", err, atomicfile.Advice(err))
}

// check compares the identity with what the caller expects. Its errors complete the sentence "the
// data directory ...".
func (id Identity) check(want Wanted) error {
	switch {
	case !id.Replicated && want.Replicated:
		return errors.New("belongs to a standalone store: start it without --scheduler")
	case id.Replicated && !want.Replicated:
		return fmt.Errorf("belongs to store %d of a cluster: start it with --scheduler", id.StoreID)
	case id.Engine != want.Engine:
		return fmt.Errorf("was written by the %s engine: start with --engine %s", id.Engine, id.Engine)
	case id.LogInEngine && !want.LogInEngine:
		return errors.New("has its raft log in an engine: start with --without segmented-log")
	case !id.LogInEngine && want.LogInEngine:
		return errors.New("has its raft log in segments: remove segmented-log from --without")
	}
	return nil
}

// create makes a new data directory where none exists.
func (d *Dir) create(want Wanted) (*Dir, error) {
	// Clean the path as d.file does. Otherwise link/../data would name two different directories.
	entries, err := atomicfile.List(d.fs, filepath.Clean(d.path))
	wasMissing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !wasMissing {
		return nil, unreadable(err)
	}
	for _, name := range entries {
		// A crash during an earlier create may have left the temporary file behind. Nothing else is
		// allowed.
		if name != identityName+atomicfile.TempSuffix {
			return nil, fmt.Errorf(
				"%s is not a data directory: it has no %s, but contains %s; choose another one, or an empty one",
				d.path, identityName, name)
		}
	}
	if err := atomicfile.MakeDir(d.fs, d.path, 0o700); err != nil {
		return nil, fmt.Errorf("cannot create the data directory: %w; choose another one", err)
	}
	identity := Identity{Replicated: want.Replicated, Engine: want.Engine, LogInEngine: want.LogInEngine}
	if err := d.save(identity); err != nil {
		if wasMissing { // an existing path may be a link to another disk
			_ = d.fs.Remove(d.path)
		}
		return nil, err
	}
	d.isNew = true
	return d, nil
}

// IsNew reports whether Open found the directory missing or empty.
func (d *Dir) IsNew() bool { return d.isNew }

// checkUnchanged returns an error if IDENTITY differs from what this store last read or wrote. A
// new store may wait a long time for its scheduler, and someone may mount another store's volume
// over the directory in the meantime.
func (d *Dir) checkUnchanged() error {
	data, err := d.read(identityName)
	if err != nil {
		return fmt.Errorf("cannot read the data directory: %w; start the store again", err)
	}
	if !bytes.Equal(data, d.identity.encode()) {
		return fmt.Errorf("%s changed while the store was starting: start it again", d.file(identityName))
	}
	return nil
}

// Discard removes the files that a store creates before it registers, and leaves all others. If
// IDENTITY has changed on disk, it removes nothing and returns an error.
func (d *Dir) Discard() error {
	if err := d.checkUnchanged(); err != nil {
		return err
	}
	paths := []string{d.Engine(), d.Scheduler()}
	if d.identity.Replicated {
		paths = []string{d.Engine(), d.Raft(), d.Snapshots()}
	}
	for _, path := range paths {
		if err := d.fs.RemoveAll(path); err != nil {
			return err
		}
	}
	return d.fs.Remove(d.file(identityName))
}

// Identity returns the contents of IDENTITY.
func (d *Dir) Identity() Identity { return d.identity }

// Engine returns the directory that holds the data. Open doesn't create this directory or any of
// the paths returned by the methods below.
func (d *Dir) Engine() string { return d.file(engineName) }

// Scheduler returns the directory for a standalone store's in-process scheduler.
func (d *Dir) Scheduler() string { return d.file(schedulerName) }

// Raft returns the directory for a replicated store's raft log.
func (d *Dir) Raft() string { return d.file(raftName) }

// Snapshots returns the directory for snapshots that a replicated store receives.
func (d *Dir) Snapshots() string { return d.file(snapshotsName) }

// Restrict takes away other users' access to the directories that hold data, if they exist. It uses
// the real file system.
func (d *Dir) Restrict() (err error) {
	_ = os.Chmod(d.path, 0o700) // a mount point may have another owner
	for _, path := range []string{d.Engine(), d.Raft(), d.Snapshots(), d.Scheduler()} {
		if chmodErr := os.Chmod(path, 0o700); !errors.Is(chmodErr, fs.ErrNotExist) {
			err = errors.Join(err, chmodErr)
		}
	}
	return err
}

// Probe returns the file that the store writes to check that its disk works.
func (d *Dir) Probe() string { return d.file("PROBE") }

// Ballast returns the file that reserves space so the store can start on a full disk.
func (d *Dir) Ballast() string { return d.file("BALLAST") }

// Recovery returns the file that exists while a replicated store is stopped for the removal of
// failed stores.
func (d *Dir) Recovery() string { return d.file(recoveryName) }

// Join saves the store's ids. Call it before the store uses them: see invariant 3 in doc.go.
// If IDENTITY has changed on disk, it saves nothing and returns an error.
func (d *Dir) Join(ids IDs) error {
	if err := d.checkUnchanged(); err != nil {
		return err
	}
	id := d.identity
	id.IDs = ids
	return d.save(id)
}

// SetLeasePromise saves Identity.LeasePromise.
func (d *Dir) SetLeasePromise(promise time.Duration) error {
	id := d.identity
	id.LeasePromise = promise
	return d.save(id)
}

func (d *Dir) save(id Identity) error {
	err := atomicfile.Write(d.fs, d.file(identityName), id.encode())
	if errors.Is(err, syscall.ENOSPC) { // node.Start adds the advice about a full disk
		return fmt.Errorf("cannot write to the data directory: %w", err)
	}
	if err != nil {
		return fmt.Errorf("cannot write to the data directory: %w; %s", err, atomicfile.RepairAdvice)
	}
	d.identity = id
	return nil
}

func (d *Dir) read(name string) ([]byte, error) {
	f, err := d.fs.Open(d.file(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

func (d *Dir) file(name string) string { return filepath.Join(d.path, name) }
