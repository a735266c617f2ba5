// Transactional clients that die at each step of a commit. Others clean up, and see all of the
// transaction or nothing.

package interop_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tikv/client-go/v2/kv"
	"github.com/tikv/client-go/v2/txnkv/transaction"
)

// deaths are the last steps of clients that write three keys in three regions. Key 0 is the
// primary.
var deaths = []struct {
	step               string
	pessimistic, async bool
	prewritten         []int // keys
	committed          bool  // the primary
	visible            bool  // what others must see
}{
	{step: "locked", pessimistic: true},
	{step: "prewrote the primary", prewritten: []int{0}},
	{step: "prewrote the secondaries", prewritten: []int{1, 2}},
	{step: "prewrote all", prewritten: []int{0, 1, 2}},
	{step: "locked and prewrote all", pessimistic: true, prewritten: []int{0, 1, 2}},
	{step: "locked all and prewrote one", pessimistic: true, prewritten: []int{1}},
	{step: "committed the primary", prewritten: []int{0, 1, 2}, committed: true, visible: true},
	{step: "async: prewrote a part", async: true, prewritten: []int{0, 1}},
	{step: "async: prewrote the secondaries", async: true, prewritten: []int{1, 2}},
	{step: "async: prewrote all", async: true, prewritten: []int{0, 1, 2}, visible: true},
	{step: "async: locked and prewrote all", pessimistic: true, async: true, prewritten: []int{0, 1, 2}, visible: true},
	{step: "async: committed the primary", async: true, prewritten: []int{0, 1, 2}, committed: true, visible: true},
}

func TestOthersFinishTheWorkOfDeadClients(t *testing.T) {
	ttl := atomic.SwapUint64(&transaction.ManagedLockTTL, 100) // the lifetime of pessimistic locks, in milliseconds
	defer atomic.StoreUint64(&transaction.ManagedLockTTL, ttl)
	cluster := startCluster(t)
	dying := transactional(t, cluster.SchedulerAddr())
	store := transactional(t, cluster.SchedulerAddr())
	_, err := store.SplitRegions(t.Context(), keysOf("dead/1", "dead/2"), false, nil)
	require.NoError(t, err)

	// All clients die before others touch their keys: client-go refreshes the time by which locks
	// expire only every two seconds.
	keys := func(death, first int, writes bool) (keys []string) {
		for i := range 3 {
			keys = append(keys, fmt.Sprintf("dead/%d/%d/%d/%v", i, death, first, writes))
		}
		return keys
	}
	forAll := func(f func(death, first int, writes bool)) {
		for death := range deaths {
			for first := range 3 { // the key that others touch first
				f(death, first, false)
				f(death, first, true)
			}
		}
	}
	forAll(func(i, first int, writes bool) {
		death := deaths[i]
		keys := keys(i, first, writes)
		commitPairs(t, store, keys[0], "old", keys[1], "old", keys[2], "old")
		txn := begin(t, dying)
		txn.SetPessimistic(death.pessimistic)
		if death.pessimistic {
			lock := kv.NewLockCtx(txn.StartTS(), kv.LockAlwaysWait, time.Now())
			check(t, txn.LockKeys(t.Context(), lock, keysOf(keys...)...))
		}
		for _, key := range keys {
			check(t, txn.Set([]byte(key), []byte("new")))
		}
		var prewritten []string
		for _, k := range death.prewritten {
			prewritten = append(prewritten, keys[k])
		}
		die(t, dying, txn, death.async, keys[0], prewritten, death.committed)
	})
	forAll(func(i, first int, writes bool) {
		death := deaths[i]
		keys := keys(i, first, writes)
		want := "old"
		if death.visible {
			want = "new"
		}
		if writes {
			commitPairs(t, store, keys[first], "newer")
		}
		reader := begin(t, store)
		for k := range 3 {
			k = (first + k) % 3
			if writes && k == first {
				assert.Equal(t, "newer", get(t, reader, keys[k]), "%s: %s", death.step, keys[k])
			} else {
				assert.Equal(t, want, get(t, reader, keys[k]), "%s: %s", death.step, keys[k])
			}
		}
	})
}
