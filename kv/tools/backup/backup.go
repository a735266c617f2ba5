// Backup divides the keys into ranges, one for each region that exists when the backup starts.
// There are several kinds of pairs: transactional, or raw in one of the column families. Backup
// saves the pairs for each range and kind as a sequence of files. A file's name consists of the
// kind, the range number and the position in the sequence:
//
//	txn-000007-000.pairs  txn-000007-001.pairs  raw-default-000007-000.pairs ...
//
// After an interruption, it reads the existing files and resumes each range after the last saved
// key.

package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/internal/sys/atomicfile"
	backupfile "tinykv/kv/backup"
	"tinykv/kv/client"
	"tinykv/kv/txn/mvcc"
)

const (
	defaultFileBytes = 32 << 20
	lockName         = "LOCK"
	// A backup asks the scheduler to keep garbage collection from deleting the versions the backup
	// reads. This request is called the hold, and it expires after holdTime. A running backup
	// renews its hold every renewInterval, so an interrupted backup can be resumed for about
	// holdTime.
	holdTime      = time.Hour
	renewInterval = time.Minute
)

// errCollected means that garbage collection has advanced past a backup's timestamp.
var errCollected = errors.New("may already have been deleted")

// errReplaced means that the directory is no longer the one that a backup has locked.
var errReplaced = errors.New("has been removed or replaced, so this backup has stopped")

// errRestoring means that a restore has begun since the backup checked for one.
var errRestoring = errors.New("a restore has begun during this backup")

// Backup saves the cluster to the directory, which must be missing, be empty, or hold an
// interrupted backup of this cluster.
func (j Job) Backup(ctx context.Context) (*Manifest, error) {
	kinds, err := j.kinds(ctx)
	if err != nil {
		return nil, err
	}
	marks, err := j.otherMarks(ctx)
	if err != nil {
		return nil, err
	}
	if anyUnfinished(marks) {
		return nil, errors.New("the cluster is being restored: finish tinykv restore first")
	}

	lock, err := j.lockDirectory()
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if j.lockFile, err = os.Stat(filepath.Join(j.Dir, lockName)); err != nil {
		return nil, err
	}
	m, err := j.begin(ctx)
	if err != nil {
		return nil, err
	}
	files, err := j.saveRanges(ctx, m, kinds)
	if err == nil {
		err = j.retry(ctx, func() error { return j.checkNoRestore(ctx, m) })
	}
	if err != nil {
		return nil, j.adviseBackup(ctx, m, err)
	}

	m.Complete = true
	m.Starts = nil
	m.Files = files
	if err := atomicfile.SyncDir(vfs.Default, j.Dir); err != nil {
		return nil, err
	}
	if err := j.saveManifest(m); err != nil {
		return nil, err
	}
	// Remove the lock file before the next request, after which it might belong to another run.
	_ = os.Remove(filepath.Join(j.Dir, lockName))
	_ = j.hold(ctx, m, 0) // if this fails, the hold expires on its own
	return m, nil
}

// checkNoRestore returns errRestoring if a restore has written to the cluster since the backup's
// timestamp. A restore tells the scheduler that it has finished before it removes its mark, so the
// two are read in the opposite order.
func (j Job) checkNoRestore(ctx context.Context, m *Manifest) error {
	marks, err := j.otherMarks(ctx)
	if err != nil {
		return err
	}
	finished, err := j.Client.Scheduler().LastRestore(ctx)
	if err != nil {
		return err
	}
	if anyUnfinished(marks) || finished > m.TS {
		return errRestoring
	}
	return nil
}

// lockDirectory creates the directory if needed and locks other backups out of it.
func (j Job) lockDirectory() (io.Closer, error) {
	if err := atomicfile.MakeDir(vfs.Default, j.Dir, 0o700); err != nil {
		return nil, err
	}
	// Check first, because locking would leave a file in a directory that isn't ours.
	if _, err := j.interrupted(); err != nil {
		return nil, err
	}
	lock, err := vfs.Default.Lock(filepath.Join(j.Dir, lockName))
	if errors.As(err, new(*fs.PathError)) {
		return nil, fmt.Errorf("cannot write to %s (%w): choose another directory, or change its permissions",
			j.Dir, err)
	}
	if err != nil {
		return nil, fmt.Errorf("another backup may be writing to %s: %w", j.Dir, err)
	}
	return lock, nil
}

// checkLock returns errReplaced unless the directory still has the file that this run locked. While
// the run was suspended, the user may have removed the directory and made another backup there. So
// a backup calls checkLock immediately before it creates or renames a file.
func (j Job) checkLock() error {
	found, err := os.Stat(filepath.Join(j.Dir, lockName))
	removed := errors.Is(err, fs.ErrNotExist)
	replaced := err == nil && !os.SameFile(found, j.lockFile)
	if removed || replaced {
		return fmt.Errorf("%s or its %s file %w", j.Dir, lockName, errReplaced)
	}
	return err
}

// saveManifest writes m to the directory, provided that this run still owns it.
func (j Job) saveManifest(m *Manifest) error {
	if err := j.checkLock(); err != nil {
		return err
	}
	return m.save(j.Dir)
}

// saveRanges saves all ranges and returns their files, ordered by kind and then by key.
func (j Job) saveRanges(ctx context.Context, m *Manifest, kinds []Kind) ([]File, error) {
	// Keep renewing the hold. Without it, the safe point could pass m.TS, and the stores would
	// refuse the scans.
	stop := every(ctx, renewInterval, func() { _ = j.hold(ctx, m, holdTime) })
	defer stop()

	ranges := len(m.Starts)
	// files[k*ranges+i] holds the files for kinds[k] in range i.
	files := make([][]File, len(kinds)*ranges)
	save := func(ctx context.Context, i int, saved *atomic.Uint64) error {
		for k, kind := range kinds {
			written, err := j.saveRange(ctx, m, kind, i, saved)
			if err != nil {
				return err
			}
			files[k*ranges+i] = written
		}
		return nil
	}
	err := j.parallel(ctx, "saved ranges", ranges, save)
	return slices.Concat(files...), err
}

// adviseBackup adds advice for the user to an error that interrupted a backup. It also renews the
// hold, giving the user holdTime to resume. If garbage collection has already advanced past the
// backup, or the directory has been replaced, it returns that error instead.
func (j Job) adviseBackup(ctx context.Context, m *Manifest, err error) error {
	if lockErr := j.checkLock(); errors.Is(lockErr, errReplaced) {
		return lockErr
	}
	if holdErr := j.hold(ctx, m, holdTime); errors.Is(holdErr, errCollected) {
		return holdErr
	}
	if errors.Is(err, errRestoring) { // the backup's timestamp may be in the middle of the restore
		return fmt.Errorf("%w: finish tinykv restore, remove %s, and start again", errRestoring, j.Dir)
	}
	advice := adviseRetry(err)
	if errors.As(err, new(*fs.PathError)) {
		advice = "fix that directory or free up space in it, then run the command again to continue"
	}
	return fmt.Errorf("%w; %s (within an hour)", err, advice)
}

// interrupted returns the manifest of the backup to resume, or nil if the directory is empty.
func (j Job) interrupted() (*Manifest, error) {
	m, err := loadManifest(j.Dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		names, err := atomicfile.List(vfs.Default, j.Dir)
		isForeign := func(name string) bool { return name != lockName && name != manifestName+atomicfile.TempSuffix }
		if slices.ContainsFunc(names, isForeign) {
			return nil, fmt.Errorf("%s is not empty: choose another directory", j.Dir)
		}
		return nil, err
	case err != nil:
		return nil, err
	case m.Complete:
		return nil, fmt.Errorf("%s holds a complete backup: choose another directory", j.Dir)
	case m.ClusterID != j.Client.Scheduler().ClusterID():
		return nil, fmt.Errorf("%s holds an interrupted backup of another cluster: choose another directory", j.Dir)
	}
	return m, nil
}

// begin returns the manifest of a new or interrupted backup and holds back the safe point for it.
func (j Job) begin(ctx context.Context) (*Manifest, error) {
	m, err := j.interrupted()
	if err != nil {
		return nil, err
	}
	if m != nil {
		fmt.Fprintf(j.Out, "resuming the backup at timestamp %d\n", m.TS)
		return m, j.hold(ctx, m, holdTime)
	}

	regions, err := j.Client.Scheduler().AllRegions(ctx)
	if err != nil {
		return nil, err
	}
	m = &Manifest{Format: manifestFormat, ClusterID: j.Client.Scheduler().ClusterID(), Starts: [][]byte{nil}}
	// The first range starts at the empty key, and each subsequent one at a greater key.
	for _, r := range regions {
		previous := m.Starts[len(m.Starts)-1]
		if start := r.Region.Range.Start; bytes.Compare(start, previous) > 0 {
			m.Starts = append(m.Starts, start)
		}
	}
	if m.TS, err = j.timestamp(ctx); err != nil {
		return nil, err
	}
	if err := j.hold(ctx, m, holdTime); err != nil {
		return nil, err
	}
	return m, j.saveManifest(m)
}

// hold asks the scheduler to keep the GC safe point below m.TS for duration d. A duration of 0
// releases the hold. hold returns errCollected if it is already too late.
func (j Job) hold(ctx context.Context, m *Manifest, d time.Duration) error {
	service := fmt.Sprint("backup-", m.TS)
	earliestHold, err := j.Client.Scheduler().HoldSafePoint(ctx, service, m.TS-1, int64(d.Seconds()))
	if err != nil {
		return err
	}
	safePoint, err := j.Client.Scheduler().SafePoint(ctx)
	if err != nil {
		return err
	}
	if max(earliestHold, safePoint) >= m.TS {
		return fmt.Errorf("the versions at timestamp %d %w: remove %s and start again", m.TS, errCollected, j.Dir)
	}
	return nil
}

// saveRange saves the pairs of one kind in the range starting at m.Starts[i] and returns their
// files. It adds each file's byte count to saved.
func (j Job) saveRange(
	ctx context.Context, m *Manifest, kind Kind, i int, saved *atomic.Uint64,
) (files []File, err error) {
	rest, err := scanOfRange(m, kind, i) // the part of the range not yet saved
	if err != nil {
		return nil, err
	}
	name := func(n int) string { return fmt.Sprintf("%s-%06d-%03d.pairs", kind, i, n) }
	more := true // rest may contain pairs
	for more {
		if len(rest.End) > 0 && bytes.Compare(rest.Start, rest.End) >= 0 {
			break // rest is empty
		}
		// Keep the file from an interrupted backup if it is intact. Otherwise, write it.
		next := File{Name: name(len(files)), Kind: kind}
		f, err := next.read(j.Dir, func(backupfile.Pair) error { return ctx.Err() })
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, backupfile.ErrDamaged) {
			// Remove the next file too: it might not start where the new file will end.
			err = os.Remove(filepath.Join(j.Dir, name(len(files)+1)))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return files, err
			}
			err = j.retry(ctx, func() (err error) {
				f, more, err = j.saveFile(ctx, next, m.TS, rest)
				return err
			})
		}
		if err != nil {
			return files, err
		}
		if f.Pairs == 0 {
			break // the range has no more pairs
		}
		saved.Add(f.Bytes)
		files = append(files, f)
		rest.Start = f.after()
	}
	return files, nil
}

// scanOfRange returns the scan for the range starting at m.Starts[i].
func scanOfRange(m *Manifest, kind Kind, i int) (scan client.ScanOptions, err error) {
	scan = client.ScanOptions{Start: m.Starts[i], TTLs: true}
	if i+1 < len(m.Starts) {
		scan.End = m.Starts[i+1]
	}
	if kind != Txn {
		return scan, nil
	}
	// Regions start at encoded keys, but a transaction scans user keys.
	if len(scan.Start) > 0 {
		if scan.Start, err = mvcc.Key(scan.Start).User(); err != nil {
			return scan, err
		}
	}
	if len(scan.End) > 0 {
		scan.End, err = mvcc.Key(scan.End).User()
	}
	return scan, err
}

// saveFile writes the first pairs from a scan to a file and reports whether the scan may have more.
// If the scan is empty, it leaves no file behind. Only the name and kind are set in f; saveFile
// returns it with all fields filled in.
func (j Job) saveFile(ctx context.Context, f File, ts uint64, opts client.ScanOptions) (_ File, more bool, err error) {
	if err := j.checkLock(); err != nil {
		return f, false, err
	}
	out, err := atomicfile.Create(atomicfile.OS, filepath.Join(j.Dir, f.Name))
	if err != nil {
		return f, false, err
	}
	defer out.Close()
	defer func() {
		if j.checkLock() == nil { // otherwise the name may belong to another backup
			_ = out.Discard()
		}
	}()

	w := backupfile.NewWriter(out)
	var size uint64
	for p, err := range j.scan(ctx, f.Kind, ts, opts) {
		if err != nil {
			return f, false, err
		}
		if isMark(f.Kind, p.Key) {
			continue // checkNoRestore looks at the marks
		}
		pair := backupfile.Pair{Key: p.Key, Value: p.Value}
		if p.TTL > 0 {
			pair.ExpiresAt = nextSecond() + uint64(p.TTL/time.Second)
		}
		if err := w.Add(pair); err != nil {
			return f, false, err
		}
		f.note(p.Key)
		size += uint64(len(p.Key) + len(p.Value))
		if size >= cmp.Or(j.FileBytes, defaultFileBytes) {
			more = true
			break
		}
	}
	f.Summary, err = w.Finish()
	if err != nil {
		return f, false, err
	}
	if f.Pairs == 0 {
		return f, false, nil // the deferred call removes the empty file
	}
	// A sync may take long, so it comes before the last check.
	if err := errors.Join(out.Sync(), j.checkLock()); err != nil {
		return f, false, err
	}
	return f, more, out.Commit()
}
