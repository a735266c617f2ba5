// The stage that builds Queue has its tests: see labs/tests.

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

// Transactions lock one or two random keys at a time, and some woken requests fail. All
// transactions end, although none gives up waiting: every deadlock is found, and no released lock
// is forgotten. No transaction takes a key for which an older one waits.
func TestAllTransactionsEnd(t *testing.T) {
	type transaction struct {
		Request
		wants []txn.LockKey
		held  int
		wait  *Wait // its place in the queue
		woken bool
	}
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		table := NewTable()
		locks := map[string]uint64{}
		var running []*transaction
		for ts := range uint64(8) {
			x := &transaction{}
			x.Request = Request{StartTS: ts + 1, Wake: func() { x.woken = true }}
			running = append(running, x)
		}
		for step := 0; len(running) > 0; step++ {
			require.Less(t, step, 10000, "seed %d: transactions wait forever", seed)
			at := random.IntN(len(running))
			x := running[at]
			if x.wait != nil && !x.woken {
				continue
			}
			if x.woken = false; x.wait == nil {
				x.wants = []txn.LockKey{
					{Key: []byte{byte('a' + random.IntN(5))}},
					{Key: []byte{byte('a' + random.IntN(5))}},
				}[random.IntN(2):]
			}
			var result error
			for _, k := range x.wants {
				if holder := locks[string(k.Key)]; holder != 0 && holder != x.StartTS {
					result = &txn.KeyIsLockedError{Key: k.Key, Lock: mvcc.Lock{StartTS: holder}}
				}
			}
			if random.IntN(20) == 0 {
				result = assert.AnError
			}
			var err error
			if x.wait, err = table.Enqueue(&x.Request, x.wants, result); x.wait != nil {
				continue
			}
			batch := &engine.Batch{}
			failed := err != nil || result != nil
			for _, k := range x.wants {
				if !failed && locks[string(k.Key)] == 0 {
					for _, older := range running[:at] {
						require.False(t, older.wait != nil && bytes.Equal(older.wait.Key, k.Key),
							"seed %d: transaction %d overtakes %d", seed, x.StartTS, older.StartTS)
					}
					locks[string(k.Key)], x.held = x.StartTS, x.held+1
					mvcc.PutLock(batch, mvcc.NewKey(k.Key), mvcc.Lock{Kind: mvcc.KindPessimistic})
				}
			}
			if failed || x.held >= 3 { // it rolls back, or commits
				running = slices.Delete(running, at, at+1)
				for _, key := range slices.Sorted(maps.Keys(locks)) {
					if locks[key] == x.StartTS {
						delete(locks, key)
						mvcc.DeleteLock(batch, mvcc.NewKey([]byte(key)))
					}
				}
			}
			table.Written(batch, x.StartTS)
			table.Leave(&x.Request)
		}
		assert.Empty(t, table.queued)
	}
}

func TestAllWatchersAreWokenOnce(t *testing.T) {
	table, wakes := NewTable(), 0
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

func TestPrewriteWaitsOnlyForOlderTransactions(t *testing.T) {
	locks := []*txn.KeyIsLockedError{{Lock: mvcc.Lock{StartTS: 10}}, {Lock: mvcc.Lock{StartTS: 30}}}
	assert.Nil(t, PrewriteAwaits(20, txn.Prewritten{Locked: locks}))
	assert.Same(t, locks[0], PrewriteAwaits(40, txn.Prewritten{Locked: locks}))
}
