// Restore loads a backup into a cluster as follows:
//
//  1. Check the cluster, all files, and the stores' free space.
//  2. Advance the cluster's timestamps past the backup's.
//  3. Write the mark, which says that the restore is unfinished (mark.go).
//  4. Split and scatter the regions.
//  5. Write each file to the cluster and read it back.
//  6. Remove the mark.
//
// After an interruption, Restore first compares each file with the cluster and writes only the
// files that differ.

package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"math"
	"os"
	"slices"
	"sync/atomic"
	"time"

	backupfile "tinykv/kv/backup"
	"tinykv/kv/client"
	"tinykv/kv/tools/admin"
	"tinykv/kv/txn/mvcc"
	"tinykv/scheduler/cluster"
)

const (
	// splitsAtOnce limits the number of keys per scheduler request.
	splitsAtOnce = 64
	// expirySlack allows for TTL rounding: a pair may expire this much earlier than expected.
	expirySlack = 2 * time.Second
)

// errNotEmpty means that the cluster has data that doesn't come from an unfinished restore of this
// backup.
var errNotEmpty = errors.New("the cluster is not empty")

// errDiffers means that the pairs in the cluster don't exactly match those in a file.
var errDiffers = errors.New("the cluster differs from the backup")

// Restore loads the directory into the cluster, which must be empty or hold an interrupted restore
// of this backup. Raw pairs expire at the same time as they would have in the old cluster.
func (j Job) Restore(ctx context.Context) (*Manifest, error) {
	m, err := j.loadComplete()
	if err != nil {
		return nil, err
	}

	_, err = j.checkCluster(ctx, m)
	if errors.Is(err, errNotEmpty) {
		return nil, errors.Join(err, j.endStrayAnnouncement(ctx))
	}
	if err != nil {
		return nil, err
	}
	self, err := j.prepare(ctx, m)
	if err != nil {
		return nil, fmt.Errorf("%w; nothing was written", err)
	}
	if lock, err := j.lockRun(self); err != nil {
		fmt.Fprintf(j.Out, "if this restore is interrupted, resuming it will need --take-over: %v\n", err)
	} else {
		defer lock.Close()
	}
	j.mark = newMark(m, self)
	resumed, err := j.claim(ctx, m)
	if isPermanent(err) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, adviseRetry(err))
	}

	loadErr := j.load(ctx, m, resumed)

	// If another run has replaced this one, any other error would be misleading: a difference from
	// the backup may be a legitimate write by a client.
	markErr := j.insist(ctx, j.checkMark)
	if errors.Is(errors.Join(loadErr, markErr), errTakenOver) {
		return nil, errors.Join(errTakenOver, j.insist(ctx, j.endStrayAnnouncement))
	}

	err = cmp.Or(loadErr, markErr)
	if err == nil {
		err = j.finish(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; the cluster holds part of the backup: %s", err, adviseRestore(err))
	}
	return m, nil
}

// prepare runs all checks that can reject a backup and advances the cluster's timestamps past the
// backup's. It returns the identity of this run.
func (j Job) prepare(ctx context.Context, m *Manifest) (self run, err error) {
	stored, err := j.checkFiles(ctx, m)
	if err != nil {
		return self, err
	}
	// Check the cluster again, because it may have changed while the files were being read.
	dead, err := j.checkCluster(ctx, m)
	if err != nil {
		return self, err
	}
	if !anyUnfinished(dead) { // after an interruption, the amount left to write is unknown
		if err := j.checkRoom(ctx, m, stored); err != nil {
			return self, err
		}
	}
	if self.host, err = os.Hostname(); err != nil {
		return self, err
	}
	self.id, err = j.timestamp(ctx)
	if err == nil && self.id <= m.TS {
		err = admin.Regions{Scheduler: j.Client.Scheduler(), TLS: j.TLS}.AdvanceTimestamps(ctx, m.TS)
	}
	return self, err
}

// adviseRestore returns advice for an error in the middle of a restore.
func adviseRestore(err error) string {
	switch {
	case errors.Is(err, errDiffers):
		return "stop that client, delete the key, and run the command again"
	case errors.Is(err, backupfile.ErrDamaged), errors.As(err, new(*fs.PathError)):
		return "repair the backup from a copy and run the command again, or restore another backup into a new cluster"
	case errors.Is(err, client.ErrRefused):
		return "another run would be refused too: restore into a new cluster"
	}
	return adviseRetry(err)
}

// checkCluster returns an error unless the cluster can accept the backup. It returns the marks of
// the other runs, which are all dead.
func (j Job) checkCluster(ctx context.Context, m *Manifest) ([]mark, error) {
	kinds, err := j.kinds(ctx)
	if err != nil {
		return nil, err
	}
	hasUnsupportedKind := func(f File) bool { return !slices.Contains(kinds, f.Kind) }
	if slices.ContainsFunc(m.Files, hasUnsupportedKind) {
		return nil, errors.New("the backup contains transactional data, but the cluster has only the raw API: " +
			"create one with --api txn")
	}

	marks, err := j.otherMarks(ctx)
	if err != nil {
		return nil, err
	}
	for _, other := range marks {
		if other.unfinished() && !bytes.HasPrefix(other.value, []byte(backupName(m)+",")) {
			return nil, fmt.Errorf("%w: it holds part of another backup (%s). Finish that restore, or use a new "+
				"cluster", errNotEmpty, other.value)
		}
		if err := j.checkDead(other.run()); err != nil {
			return nil, err
		}
	}
	if anyUnfinished(marks) { // that run may have finished just before it ended
		current, err := j.otherMarks(ctx)
		if err != nil || anyUnfinished(current) {
			return marks, err
		}
		marks = nil
	}
	return marks, j.checkEmpty(ctx)
}

// checkEmpty returns errNotEmpty if the cluster has any pair other than the marks.
func (j Job) checkEmpty(ctx context.Context) error {
	kinds, err := j.kinds(ctx)
	if err != nil {
		return err
	}
	now, err := j.timestamp(ctx)
	if err != nil {
		return err
	}
	for _, kind := range kinds {
		for p, err := range j.scan(ctx, kind, now, client.ScanOptions{KeyOnly: true}) {
			if err != nil {
				return err
			}
			if !isMark(kind, p.Key) {
				return fmt.Errorf("%w: it has the key %.60q (%s). Restore into a new cluster", errNotEmpty, p.Key, kind)
			}
		}
	}
	return nil
}

// load writes all files to the cluster.
func (j Job) load(ctx context.Context, m *Manifest, resumed bool) error {
	if resumed {
		fmt.Fprintln(j.Out, "resuming an interrupted restore")
	}
	const forever = math.MaxInt64 // seconds
	if err := j.announce(ctx, forever); err != nil {
		return err
	}
	if err := j.split(ctx, m); err != nil {
		// Continue: a standalone store can't split, and other stores split regions as they grow.
		fmt.Fprintln(j.Out, "continuing without splitting all regions in advance, which is harmless:", err)
	}

	restore := func(ctx context.Context, i int, written *atomic.Uint64) error {
		return j.restoreFile(ctx, m.Files[i], resumed, written)
	}
	return j.parallel(ctx, "restored files", len(m.Files), restore)
}

// finish declares the restore complete.
func (j Job) finish(ctx context.Context) error {
	// End the announcement before removing the mark. Without the mark, a later run would reject the
	// cluster as non-empty and so could not end the announcement.
	if err := j.announce(ctx, 0); err != nil {
		return err
	}
	return j.removeMark(ctx, j.mark)
}

// restoreFile writes a file to the cluster and reads it back. A resumed restore skips the file if
// the cluster already has it.
func (j Job) restoreFile(ctx context.Context, f File, resumed bool, written *atomic.Uint64) error {
	compare := func() error { return j.compare(ctx, f) }
	if resumed {
		err := j.retry(ctx, compare)
		if err == nil {
			return nil // the interrupted restore already wrote this file
		}
		if !errors.Is(err, errDiffers) {
			return err
		}
	}
	if err := j.writeFile(ctx, f, written); err != nil {
		return err
	}
	return j.retry(ctx, compare)
}

// announce makes the scheduler list an unfinished restore among the cluster's problems for the
// given number of seconds. Passing 0 ends the announcement. The scheduler lists the problem for as
// long as cluster.RestoreService holds the safe point, and then remembers when the restore
// finished.
func (j Job) announce(ctx context.Context, seconds int64) error {
	now, err := j.timestamp(ctx)
	if err == nil {
		_, err = j.Client.Scheduler().HoldSafePoint(ctx, cluster.RestoreService, now, seconds)
	}
	return err
}

// endStrayAnnouncement ends the announcement if no restore is unfinished. A suspended run may have
// announced its restore after another run had finished.
func (j Job) endStrayAnnouncement(ctx context.Context) error {
	marks, err := j.otherMarks(ctx)
	if err != nil || anyUnfinished(marks) {
		return err
	}
	// The timestamp is 0 because no restore has just finished, and a running backup may continue.
	_, err = j.Client.Scheduler().HoldSafePoint(ctx, cluster.RestoreService, 0, 0)
	return err
}

// split starts a region at the first key of each file and spreads the new regions across the
// stores.
func (j Job) split(ctx context.Context, m *Manifest) error {
	var keys [][]byte
	for _, f := range m.Files {
		key := f.First
		if f.Kind == Txn {
			key = mvcc.NewKey(key) // regions start at encoded keys
		}
		keys = append(keys, key)
	}
	slices.SortFunc(keys, bytes.Compare)
	if len(keys) > 0 {
		keys = keys[1:] // the first file uses the existing region
	}
	var scatterErr error // scattering stops at the first failure, but splitting continues
	for part := range slices.Chunk(keys, splitsAtOnce) {
		created, _, err := j.Client.Scheduler().SplitRegions(ctx, part)
		if err != nil {
			return err
		}
		if len(created) > 0 && scatterErr == nil {
			scatterErr = j.Client.Scheduler().ScatterRegions(ctx, created)
		}
	}
	return scatterErr
}

// compare reads a file's key range from the cluster and returns errDiffers unless both contain the
// same pairs. Expired pairs may be missing from the cluster.
func (j Job) compare(ctx context.Context, f File) error {
	now, err := j.timestamp(ctx)
	if err != nil {
		return err
	}
	inCluster := j.scan(ctx, f.Kind, now, client.ScanOptions{Start: f.First, End: f.after()})
	pull, stop := iter.Pull2(inCluster)
	defer stop()
	var got client.Pair // the next pair from the cluster
	more := false       // got is valid
	advance := func() (err error) {
		got, err, more = pull()
		for isMark(f.Kind, got.Key) { // marks are not part of the backup
			got, err, more = pull()
		}
		return err
	}
	if err := advance(); err != nil {
		return err
	}
	differs := func(key []byte) error {
		return fmt.Errorf("%w at key %.60q (%s): is another client writing to it?", errDiffers, key, f.Kind)
	}

	// Walk through the file and the cluster side by side. Both are in key order.
	err = j.readExactly(f, func(want backupfile.Pair) error {
		switch {
		case more && bytes.Equal(got.Key, want.Key) && bytes.Equal(got.Value, want.Value):
			return advance()
		case more && bytes.Compare(got.Key, want.Key) <= 0:
			return differs(got.Key) // the cluster has an extra key or a different value
		case want.ExpiresAt == 0 || want.ExpiresAt > uint64(time.Now().Add(expirySlack).Unix()):
			return differs(want.Key) // the cluster is missing an unexpired pair
		}
		return nil // the pair is missing because it has expired
	})
	if err != nil {
		return err
	}
	if more {
		return differs(got.Key) // the cluster has a pair left over
	}
	return nil
}
