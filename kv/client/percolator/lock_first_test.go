package percolator

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/txn"
)

// changedCluster has one key. Locking it returns the value "old", and a later read returns stored.
type changedCluster struct {
	stubCluster
	now    time.Duration
	stored string
	reads  int
}

func (c *changedCluster) Timestamp(context.Context) (uint64, error) {
	return uint64(c.now.Milliseconds())<<logicalBits + 1, nil
}

func (c *changedCluster) LockKeys(context.Context, txn.LockRequest) ([]txn.LockedKey, error) {
	return []txn.LockedKey{{Found: true, Value: []byte("old")}}, nil
}

func (c *changedCluster) BatchGet(_ context.Context, keys [][]byte, _ txn.Read) ([]txn.Pair, error) {
	c.reads++
	return []txn.Pair{{Key: keys[0], Value: []byte(c.stored)}}, nil
}

var lockedKey, otherKey = [][]byte{[]byte("a")}, [][]byte{[]byte("z")}

// lockFirst begins a transaction that takes the given time to acquire its lock, and returns its
// view.
func (c *changedCluster) lockFirst(t *testing.T, takes time.Duration) (*Transaction, error) {
	core, err := Begin(t.Context(), c)
	require.NoError(t, err)
	c.now += takes
	snapshot, err := core.LockFirst(t.Context(), lockedKey)
	return core.Over(snapshot), err
}

func TestLockedValuesAreCheckedOnceAndOnlyForOtherKeys(t *testing.T) {
	c := &changedCluster{stored: "old"}
	view, err := c.lockFirst(t, lockTTL)
	require.NoError(t, err)
	var reads []int
	for _, keys := range [][][]byte{lockedKey, otherKey, otherKey} {
		_, err := view.BatchGet(t.Context(), keys)
		require.NoError(t, err)
		reads = append(reads, c.reads)
	}
	assert.Equal(t, []int{0, 2, 3}, reads, "requests so far, after each read")
}

func TestLocksThatMayHaveExpiredAreCheckedImmediately(t *testing.T) {
	_, err := (&changedCluster{stored: "new"}).lockFirst(t, lockTTL+time.Millisecond)
	assert.ErrorAs(t, err, new(*txn.WriteConflictError))
}

func TestNoReadSucceedsAfterALockedValueHasChanged(t *testing.T) {
	view, err := (&changedCluster{stored: "new"}).lockFirst(t, 0)
	require.NoError(t, err)
	_, err = view.BatchGet(t.Context(), otherKey)
	assert.ErrorAs(t, err, new(*txn.WriteConflictError), "BatchGet")
	_, err = view.Scan(t.Context(), txn.ScanOptions{})
	assert.ErrorAs(t, err, new(*txn.WriteConflictError), "Scan")
	_, _, err = view.GetCommitted(t.Context(), otherKey[0])
	assert.ErrorAs(t, err, new(*txn.WriteConflictError), "GetCommitted")
}

func TestCallerMayEditALockedValue(t *testing.T) {
	view, err := (&changedCluster{stored: "old"}).lockFirst(t, 0)
	require.NoError(t, err)
	values, err := view.BatchGet(t.Context(), lockedKey)
	require.NoError(t, err)
	values["a"][0]++
	_, err = view.BatchGet(t.Context(), otherKey)
	assert.NoError(t, err, "the key has not changed in the store")
}

func TestCallerMayReuseTheKeysOfLockFirst(t *testing.T) {
	core, err := Begin(t.Context(), &changedCluster{stored: "old"})
	require.NoError(t, err)
	keys := [][]byte{[]byte("a")}
	snapshot, err := core.LockFirst(t.Context(), keys)
	require.NoError(t, err)
	keys[0][0]++
	_, err = core.Over(snapshot).BatchGet(t.Context(), otherKey)
	assert.NoError(t, err)
}
