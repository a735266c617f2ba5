// Telling a dead restore from a suspended one. No timeout can do that, but the operating system
// can: each run locks a file in Job.LockDir, and the lock lasts exactly as long as its process. A
// run is therefore provably dead if its file is on this machine and isn't locked.

package backup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"tinykv/internal/sys/filelock"
)

// errMayBeAlive means that the run that wrote a mark is not provably dead.
var errMayBeAlive = errors.New("another restore")

// run identifies one execution of the restore command.
type run struct {
	id   uint64 // a timestamp from the cluster
	host string
}

func (j Job) lockPath(r run) string {
	return filepath.Join(j.LockDir, fmt.Sprintf("restore-%d-%d", j.Client.Scheduler().ClusterID(), r.id))
}

// lockRun creates and locks a run's file.
func (j Job) lockRun(r run) (*filelock.Lock, error) {
	if j.LockDir == "" {
		return nil, errors.New("there is no directory for its lock file")
	}
	if err := os.MkdirAll(j.LockDir, 0o700); err != nil {
		return nil, err
	}
	return filelock.Create(j.lockPath(r))
}

func (j Job) removeLockFile(r run) {
	_ = os.Remove(j.lockPath(r)) // the file may be on another machine, and an empty file does no harm
}

// checkDead returns errMayBeAlive unless the run is dead. Job.TakeOver stands in for a missing
// proof, but doesn't overrule a lock that is held.
func (j Job) checkDead(r run) error {
	lock, err := j.lockOf(r)
	switch {
	case err == nil:
		return lock.Close()
	case errors.Is(err, filelock.ErrLocked):
		return fmt.Errorf("%w is still running and may be suspended: let it finish, or kill it", errMayBeAlive)
	case j.TakeOver:
		return nil
	}
	return fmt.Errorf("%w is unfinished and may still be running (%v): run the command where it began. If that "+
		"machine is lost, or you are sure that the restore's process has exited, add --take-over", errMayBeAlive, err)
}

// lockOf acquires the lock that a run holds while it is alive.
func (j Job) lockOf(r run) (*filelock.Lock, error) {
	var lock *filelock.Lock
	_, err := os.Stat(j.lockPath(r))
	if err == nil {
		lock, err = filelock.Create(j.lockPath(r)) // opens the file for writing, which a lock on NFS requires
	}
	// A held lock counts under any host name, because a laptop's name changes with its network. A
	// free one doesn't, because machines may share the file without sharing its lock.
	host, hostErr := os.Hostname()
	if errors.Is(err, filelock.ErrLocked) || hostErr == nil && host == r.host {
		return lock, err
	}
	elsewhere := fmt.Errorf("it began on %s", cmp.Or(r.host, "an unknown machine"))
	if err == nil {
		return nil, errors.Join(elsewhere, lock.Close())
	}
	return nil, elsewhere
}
