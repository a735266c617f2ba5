// Tests of Table. Queue is a course exercise, so its tests are in labs/tests.

package lockwait

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// transaction is a transaction in TestAllTransactionsEnd.
type transaction struct {
	Request
	wants []txn.LockKey // the keys in its current request
	held  int           // how many locks it holds
	wait  *Wait         // its place in the queue; nil if not waiting
	woken bool
}

// overtakes reports whether tx has taken a key that other is waiting for with a lower rank.
func (tx *transaction) overtakes(other *transaction, taken []string) bool {
	if other.wait == nil || !slices.Contains(taken, string(other.wait.Key)) {
		return false
	}
	first := tx.First && bytes.Equal(tx.wants[0].Key, other.wait.Key)
	return other.wait.Rank() < Wait{StartTS: tx.StartTS, First: first}.Rank()
}

// lockHolders maps each locked key to its holder's start timestamp.
type lockHolders map[string]uint64

// check returns the error that txn.LockKeys would return for the keys that tx wants.
func (locks lockHolders) check(tx *transaction) (result error) {
	for _, k := range tx.wants {
		holder := locks[string(k.Key)]
		if holder != 0 && holder != tx.StartTS {
			result = &txn.KeyIsLockedError{Key: k.Key, Lock: mvcc.Lock{StartTS: holder}}
		}
	}
	return result
}

// acquire locks the free keys that tx wants, adds the locks to the batch, and returns those keys.
func (locks lockHolders) acquire(tx *transaction, batch *engine.Batch) (taken []string) {
	for _, k := range tx.wants {
		key := string(k.Key)
		if locks[key] != 0 {
			continue
		}
		locks[key] = tx.StartTS
		tx.held++
		mvcc.PutLock(batch, mvcc.NewKey(k.Key), mvcc.Lock{Kind: mvcc.KindPessimistic})
		taken = append(taken, key)
	}
	return taken
}

// release removes all of tx's locks and adds the deletes to the batch.
func (locks lockHolders) release(tx *transaction, batch *engine.Batch) {
	for _, key := range slices.Sorted(maps.Keys(locks)) {
		if locks[key] == tx.StartTS {
			delete(locks, key)
			mvcc.DeleteLock(batch, mvcc.NewKey([]byte(key)))
		}
	}
}

// randomKeys returns one or two keys out of five.
func randomKeys(random *rand.Rand) []txn.LockKey {
	keys := []txn.LockKey{
		{Key: []byte{byte('a' + random.IntN(5))}},
		{Key: []byte{byte('a' + random.IntN(5))}},
	}
	return keys[random.IntN(2):] // both keys, or only the second
}

// Transactions lock one or two random keys at a time, and some woken requests fail. All
// transactions finish even though none gives up waiting: every deadlock is detected, and no lock
// release is missed. No transaction takes a key that a lower-ranked request is waiting for.
func TestAllTransactionsEnd(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		table := NewTable()
		locks := lockHolders{}
		var running []*transaction // oldest first
		for ts := range uint64(8) {
			tx := &transaction{}
			tx.Request = Request{StartTS: ts + 1, Wake: func() { tx.woken = true }}
			running = append(running, tx)
		}

		// In each step, a random transaction acts unless it is waiting and hasn't been woken.
		for step := 0; len(running) > 0; step++ {
			require.Less(t, step, 10000, "seed %d: transactions wait forever", seed)
			at := random.IntN(len(running))
			tx := running[at]
			if tx.wait != nil && !tx.woken {
				continue
			}
			tx.woken = false
			if tx.wait == nil {
				tx.wants = randomKeys(random)
				tx.First = tx.held == 0
			}

			// The request runs and may have to wait.
			result := locks.check(tx)
			if random.IntN(20) == 0 { // occasionally it fails for some other reason
				result = assert.AnError
			}
			var err error
			tx.wait, err = table.Enqueue(&tx.Request, tx.wants, result)
			if tx.wait != nil {
				continue
			}

			// It acquires its locks unless it has failed.
			batch := &engine.Batch{}
			failed := err != nil || result != nil
			if !failed {
				taken := locks.acquire(tx, batch)
				for _, other := range running {
					require.False(t, tx.overtakes(other, taken), "seed %d: transaction %d overtakes %d",
						seed, tx.StartTS, other.StartTS)
				}
			}

			if failed || tx.held >= 3 { // it rolls back or commits
				running = slices.Delete(running, at, at+1)
				locks.release(tx, batch)
			}
			table.Written(batch, tx.StartTS)
			table.Leave(&tx.Request)
		}
		assert.Empty(t, table.queued)
	}
}

// Three requests watch a key, and one of them leaves. The lock is then released twice. The other
// two requests must each be woken once.
func TestAllWatchersAreWokenOnce(t *testing.T) {
	table := NewTable()
	wakes := 0
	requests := make([]Request, 3)
	for i := range requests {
		requests[i].Wake = func() { wakes++ }
		table.Watch(&requests[i], []byte("a"))
	}
	table.Leave(&requests[0])
	batch := &engine.Batch{}
	mvcc.DeleteLock(batch, mvcc.NewKey([]byte("a")))
	table.Written(batch, 10)
	table.Written(batch, 10)
	assert.Equal(t, 2, wakes)
	assert.Empty(t, table.watchers)
}

// The prewrite has encountered locks held by transactions 10 and 30. Transaction 20 is older than
// 30, so it must not wait. Transaction 40 is younger than both and waits for the first lock.
func TestPrewriteWaitsOnlyForOlderTransactions(t *testing.T) {
	locks := []*txn.KeyIsLockedError{{Lock: mvcc.Lock{StartTS: 10}}, {Lock: mvcc.Lock{StartTS: 30}}}
	assert.Nil(t, PrewriteAwaits(20, txn.Prewritten{Locked: locks}))
	assert.Same(t, locks[0], PrewriteAwaits(40, txn.Prewritten{Locked: locks}))
}
