// The client: reads, the two commit phases, and resolving other transactions' locks.

package percolator

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Begin returns a new transaction with start timestamp startTS. The transaction reads the data as
// of startTS and accesses the stores only through cluster. Begin itself does not call cluster.
//
// The result is a value of your own type. The Transaction interface in api.go specifies what its
// methods must do.
//
// You may assume:
//   - If the transaction writes, startTS comes from Cluster.Timestamp, and no other transaction
//     that writes has the same startTS.
//   - If the transaction is read-only, startTS may be any past timestamp, so it may equal one of
//     another transaction's timestamps.
func Begin(cluster Cluster, startTS uint64) Transaction {
	return &transaction{cluster: cluster, startTS: startTS, writes: map[string]*string{}}
}

// transaction implements Transaction.
type transaction struct {
	cluster Cluster
	startTS uint64
	writes  map[string]*string // buffered writes, by key; nil means a delete
}

var errAborted = errors.New("the transaction was aborted by a conflict: retry it")

// Set implements Transaction.
func (t *transaction) Set(key, value string) { t.writes[key] = &value }

// Delete implements Transaction.
func (t *transaction) Delete(key string) { t.writes[key] = nil }

// Get implements Transaction.
func (t *transaction) Get(key string) (string, bool, error) {
	value, written := t.writes[key]
	if !written {
		res, err := t.sendPastLocks(command{Op: opGet, Key: key, StartTS: t.startTS})
		if err != nil {
			return "", false, err
		}
		value = res.Value
	}
	if value == nil {
		return "", false, nil
	}
	return *value, true, nil
}

// Commit implements Transaction (figure 6 of the paper).
func (t *transaction) Commit() (uint64, error) {
	keys := slices.Sorted(maps.Keys(t.writes)) // all clients lock in the same order, so their waits can't form a cycle
	if len(keys) == 0 {
		return t.startTS, nil
	}
	primary, secondaries := keys[0], keys[1:]
	for i, key := range keys {
		res, err := t.sendPastLocks(command{
			Op:      opPrewrite,
			Key:     key,
			StartTS: t.startTS,
			Primary: primary,
			Value:   t.writes[key],
		})
		if res.Aborted {
			err = errAborted
		}
		if err != nil {
			t.finish(keys[:i+1], 0)
			return 0, err
		}
	}
	// All keys are locked. Any reader that read a key without seeing its lock already has its start
	// timestamp. That timestamp is therefore below commitTS, so the reader was right not to see
	// these writes.
	commitTS := t.cluster.Timestamp()
	res, err := t.send(command{Op: opCommit, Key: primary, StartTS: t.startTS, CommitTS: commitTS})
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrUndetermined, err) // the locks remain until another client checks the primary
	}
	if res.Aborted {
		t.finish(secondaries, 0)
		return 0, errAborted
	}
	t.finish(secondaries, commitTS)
	return commitTS, nil
}

// finish releases the transaction's locks once its outcome is certain. It commits the keys, or
// rolls them back if commitTS is 0. Errors are ignored because other clients resolve any remaining
// locks.
func (t *transaction) finish(keys []string, commitTS uint64) {
	for _, key := range keys {
		_ = t.release(key, t.startTS, commitTS)
	}
}

// release commits a key for any transaction, or rolls it back if commitTS is 0.
func (t *transaction) release(key string, startTS, commitTS uint64) error {
	c := command{Op: opCommit, Key: key, StartTS: startTS, CommitTS: commitTS}
	if commitTS == 0 {
		c.Op = opRollback
	}
	_, err := t.send(c)
	return err
}

// sendPastLocks retries a command until it is no longer blocked by another transaction's lock. It
// waits for live locks and resolves expired ones.
func (t *transaction) sendPastLocks(c command) (result, error) {
	for {
		res, err := t.send(c)
		if err != nil || res.Lock == nil {
			return res, err
		}
		if t.cluster.Timestamp() < res.Lock.StartTS+LockTTL {
			err = t.cluster.Wait()
		} else {
			err = t.resolve(c.Key, *res.Lock)
		}
		if err != nil {
			return result{}, err
		}
	}
}

// resolve removes the expired lock l from key. The lock's owner may be slow rather than dead. If
// resolve only read the primary key, the owner could still commit afterwards, so resolve tries to
// roll back the primary. Either that succeeds, or the reply carries the commit timestamp. The same
// outcome is then applied to key.
func (t *transaction) resolve(key string, l lock) error {
	res, err := t.send(command{Op: opRollback, Key: l.Primary, StartTS: l.StartTS})
	if err != nil || key == l.Primary {
		return err
	}
	return t.release(key, l.StartTS, res.CommitTS)
}

func (t *transaction) send(c command) (res result, err error) {
	reply, err := t.cluster.Send(c.Key, encode(c))
	if err == nil {
		err = json.Unmarshal(reply, &res)
	}
	return res, err
}
