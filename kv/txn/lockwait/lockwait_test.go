package lockwait

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func wait(id, startTS uint64, key string) Wait {
	return Wait{ID: id, StartTS: startTS, Key: []byte(key)}
}

func TestOldestTransactionGoesOnFirst(t *testing.T) {
	q := New()
	require.NoError(t, q.Add(wait(1, 30, "a"), 10))
	require.NoError(t, q.Add(wait(2, 20, "a"), 10))
	require.NoError(t, q.Add(wait(3, 15, "b"), 10))
	for _, want := range []uint64{2, 1} {
		id, ok := q.Released([]byte("a"))
		assert.True(t, ok)
		assert.Equal(t, want, id)
	}
	_, ok := q.Released([]byte("a"))
	assert.False(t, ok)
	assert.Equal(t, 1, q.Len())
}

func TestDeadlock(t *testing.T) {
	q := New()
	require.NoError(t, q.Add(wait(1, 10, "b"), 20))
	require.NoError(t, q.Add(wait(2, 20, "c"), 30))
	require.NoError(t, q.Add(wait(3, 40, "c"), 30))
	err := q.Add(wait(4, 30, "a"), 10)
	assert.Equal(t, &DeadlockError{StartTS: 30, Key: []byte("a"), LockedBy: 10, Waiting: wait(2, 20, "c")}, err)
	assert.NoError(t, q.Add(wait(5, 30, "d"), 50))
}

func TestWaitersFollowTheNewHolder(t *testing.T) {
	q := New()
	require.NoError(t, q.Add(wait(1, 20, "a"), 10))
	require.NoError(t, q.Add(wait(2, 30, "a"), 10))
	id, _ := q.Released([]byte("a")) // 20 locks a, so 30 waits for 20
	require.Equal(t, uint64(1), id)
	assert.Error(t, q.Add(wait(3, 20, "b"), 30))
	assert.NoError(t, q.Add(wait(4, 10, "b"), 30))
}

func TestRemovedRequestsDoNotCount(t *testing.T) {
	q := New()
	require.NoError(t, q.Add(wait(1, 10, "b"), 20))
	q.Remove(1)
	q.Remove(1)
	assert.NoError(t, q.Add(wait(2, 20, "a"), 10))
}

// Transactions lock random keys in random order. All of them end, although none gives up waiting: every deadlock is found,
// and no released lock is forgotten.
func TestAllTransactionsEnd(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		q, locks := New(), map[string]uint64{}
		held := map[uint64][]string{}
		waiting := map[uint64]bool{}
		wants := map[uint64]string{}
		for ts := uint64(1); ts <= 8; ts++ {
			held[ts] = nil
		}
		wake := func(key string) {
			delete(locks, key)
			if ts, ok := q.Released([]byte(key)); ok {
				waiting[ts] = false
			}
		}
		for step := 0; len(held) > 0; step++ {
			require.Less(t, step, 10000, "seed %d: transactions wait forever", seed)
			ts := 1 + random.Uint64N(8)
			keys, running := held[ts]
			if !running || waiting[ts] {
				continue
			}
			if wants[ts] == "" {
				wants[ts] = string('a' + rune(random.IntN(5)))
			}
			key := wants[ts]
			holder := locks[key]
			var err error
			switch {
			case holder == 0:
				locks[key] = ts
				q.Locked([]byte(key), ts)
				held[ts], wants[ts] = append(keys, key), ""
			case holder == ts:
				wants[ts] = ""
			default:
				err = q.Add(Wait{ID: ts, StartTS: ts, Key: []byte(key)}, holder)
				waiting[ts] = err == nil
			}
			if err != nil || len(held[ts]) == 3 { // it rolls back, or commits
				keys = held[ts]
				delete(held, ts)
				for _, key := range keys {
					wake(key)
				}
			}
		}
		assert.Zero(t, q.Len())
	}
}
