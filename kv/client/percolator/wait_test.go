// Tests of rare cases on a stub cluster: a commit encounters another transaction's lock, a prewrite
// gets no response, and locked values exceed the size limit.

package percolator

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// stubCluster handles the few calls that these tests trigger.
type stubCluster struct {
	Cluster
	secondaries txn.SecondaryStatus // the result of CheckSecondaryLocks
	unanswered  [][]byte            // the keys whose prewrites get no response
}

func (stubCluster) Timestamp(context.Context) (uint64, error) { return 1, nil }

func (stubCluster) Now() time.Time { return time.Time{} }

func (c stubCluster) CheckSecondaryLocks(context.Context, [][]byte, uint64) (txn.SecondaryStatus, error) {
	return c.secondaries, nil
}

// LockKeys returns one value of half the size limit. Two such values and their keys exceed it.
func (stubCluster) LockKeys(context.Context, txn.LockRequest) ([]txn.LockedKey, error) {
	return []txn.LockedKey{{Found: true, Value: make([]byte, MaxBytes/2)}}, nil
}

// A transaction encounters a lock during its prewrite. It may wait for an older transaction that
// can still commit at or below its start timestamp. It may wait for a pessimistic lock only in
// attempt 0, and only if the lock has expired, so that resolve checks once whether the lock holder
// is alive.
func TestCommitWaitsOnlyForOlderCommits(t *testing.T) {
	const start = 100 << logicalBits // at 100 ms; the commit comes 10 ms later
	pessimistic := func(ttl uint64) mvcc.Lock { return mvcc.Lock{StartTS: 4, Kind: mvcc.KindPessimistic, TTL: ttl} }
	for name, test := range map[string]struct {
		lock    mvcc.Lock
		attempt int
		waits   bool
	}{
		"older":                    {lock: mvcc.Lock{StartTS: 3, MinCommitTS: start}, attempt: 1, waits: true},
		"older, but commits later": {lock: mvcc.Lock{StartTS: 3, MinCommitTS: start + 1}},
		"younger":                  {lock: mvcc.Lock{StartTS: start + 1}},
		"pessimistic, unexpired":   {lock: pessimistic(110)},
		"pessimistic, expired":     {lock: pessimistic(109), waits: true},
		"pessimistic, checked":     {lock: pessimistic(109), attempt: 1},
	} {
		began := stubCluster{}.Now().Add(-10 * time.Millisecond)
		c := &commit{Transaction: &Transaction{Snapshot: Snapshot{stubCluster{}, start}, began: began}}
		err := c.checkWait(t.Context(), test.attempt, []*txn.KeyIsLockedError{{Lock: test.lock}})
		assert.Equal(t, test.waits, err == nil, "%s: %v", name, err)
	}
}

// An async commit that began at timestamp 5 has sent a prewrite that got no response. Its next
// attempt encounters a lock it must not wait for. It may report a conflict only if the unanswered
// copy of the prewrite has not written the key.
func TestUnansweredFastCommitGivesUpOnlyIfItsCopyCannotSucceed(t *testing.T) {
	younger := []*txn.KeyIsLockedError{{Lock: mvcc.Lock{StartTS: 6}}}
	checkWait := func(status txn.SecondaryStatus) error {
		c := &commit{Transaction: &Transaction{Snapshot: Snapshot{TS: 5}}, async: true, unanswered: true}
		c.Cluster = stubCluster{secondaries: status}
		return c.checkWait(t.Context(), 1, younger)
	}
	assert.ErrorAs(t, checkWait(txn.SecondaryStatus{}), new(*txn.WriteConflictError), "the key is rolled back")
	assert.NoError(t, checkWait(txn.SecondaryStatus{Locks: []*txn.KeyIsLockedError{{}}}), "the copy has locked it")
	assert.NoError(t, checkWait(txn.SecondaryStatus{CommitTS: 7}), "the copy has committed it")
}

// Prewrite gets no response for the keys in c.unanswered. It definitely doesn't lock any other key.
func (c stubCluster) Prewrite(context.Context, txn.PrewriteRequest) (Prewritten, error) {
	return Prewritten{Unanswered: true, UnansweredKeys: c.unanswered}, context.DeadlineExceeded
}

func TestFailedCommitIsUndeterminedOnlyIfItMayHaveCommitted(t *testing.T) {
	var many [][]byte
	for i := range maxAsyncKeys + 1 {
		many = append(many, fmt.Append(nil, i))
	}
	few := many[:2]
	for _, test := range []struct {
		name         string
		mode         Mode
		keys         [][]byte
		unanswered   [][]byte
		undetermined bool
	}{
		{"async, all keys", AsyncCommit, few, few, true},
		{"async, one key is not locked", AsyncCommit, few, few[:1], false},
		{"one phase", OnePhase, few, few, true},
		{"too many keys for one phase", OnePhase, many, many, false},
		{"too many keys for async", AsyncCommit, many, many, false},
		{"two phases", TwoPhase, few, few, false},
	} {
		core, err := Begin(t.Context(), stubCluster{unanswered: test.unanswered})
		require.NoError(t, err)
		for _, key := range test.keys {
			require.NoError(t, core.Set(key, nil))
		}
		_, err = core.Commit(t.Context(), test.mode)
		require.ErrorIs(t, err, context.DeadlineExceeded, test.name)
		assert.Equal(t, test.undetermined, errors.Is(err, ErrUndetermined), test.name)
		assert.Equal(t, !test.undetermined, core.Unfinished(), "%s: there are locks to roll back", test.name)
	}
}

func TestLockedValuesCountTowardsTheSizeLimit(t *testing.T) {
	core, err := Begin(t.Context(), stubCluster{})
	require.NoError(t, err)
	require.NoError(t, core.LockKeys(t.Context(), []byte("a")))
	assert.ErrorIs(t, core.LockKeys(t.Context(), []byte("b")), ErrTooLarge)
}

// The caller receives the error while Finish is rolling back the primary in the background.
func TestCallerMayEditTheKeysOfAConflict(t *testing.T) {
	c := &commit{Transaction: &Transaction{Snapshot: Snapshot{TS: 5}}, primary: []byte("a")}
	younger := []*txn.KeyIsLockedError{{Lock: mvcc.Lock{StartTS: 6}}}
	var conflict *txn.WriteConflictError
	require.ErrorAs(t, c.checkWait(t.Context(), 0, younger), &conflict)
	conflict.Primary[0]++
	assert.Equal(t, "a", string(c.primary))
}

// tickingCluster has a scheduler that advances by 1 while the client waits.
type tickingCluster struct {
	stubCluster
	now uint64
}

func (c *tickingCluster) Timestamp(context.Context) (uint64, error) { return c.now, nil }

func (c *tickingCluster) Wait(context.Context, int) error {
	c.now++
	return nil
}

// The commit wait keeps our stores from returning such timestamps, so no simulation reaches this
// case.
func TestCommitWaitsForTimestampsOfTheFuture(t *testing.T) {
	for name, c := range map[string]*commit{
		"the minimum of a lock":       {Transaction: &Transaction{}, minCommitTS: 5},
		"the version of a locked key": {Transaction: &Transaction{newestLock: 4}},
	} {
		c.Cluster = &tickingCluster{}
		ts, err := c.commitTimestamp(t.Context())
		require.NoError(t, err)
		assert.Equal(t, uint64(5), ts, name)
	}
}
