// Garbage collection, as a program with client-go runs it.

package interop_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pingcap/kvproto/pkg/kvrpcpb"
	"github.com/stretchr/testify/assert"
	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/client-go/v2/tikvrpc"
	"github.com/tikv/client-go/v2/txnkv/transaction"
)

// versionsOf returns how many write records a key has.
func versionsOf(t *testing.T, store *tikv.KVStore, key string) int {
	t.Helper()
	bo := tikv.NewBackofferWithVars(t.Context(), 10_000, nil)
	at, err := store.GetRegionCache().LocateKey(bo, []byte(key))
	check(t, err)
	req := tikvrpc.NewRequest(tikvrpc.CmdMvccGetByKey, &kvrpcpb.MvccGetByKeyRequest{Key: []byte(key)})
	resp, err := store.SendReq(bo, req, at.Region, time.Minute)
	check(t, err)
	return len(resp.Resp.(*kvrpcpb.MvccGetByKeyResponse).GetInfo().GetWrites())
}

func TestGarbageCollection(t *testing.T) {
	cluster := startCluster(t)
	store := transactional(t, cluster.SchedulerAddr())
	for i := range 5 {
		commitPairs(t, store, "gc/a", fmt.Sprint(i), "gc/b", fmt.Sprint(i))
	}
	_, err := store.SplitRegions(t.Context(), keysOf("gc/b", "gc/lock/1000"), false, nil)
	check(t, err)
	old := begin(t, store)
	commitPairs(t, store, "gc/a", "new")
	// A dead client has left more locks than the collector takes at once. Its transaction is
	// committed.
	dead := begin(t, store)
	check(t, dead.Set([]byte("dead/1"), []byte("new")))
	for i := range 3000 {
		check(t, dead.Set(fmt.Appendf(nil, "gc/lock/%04d", i), []byte("new")))
	}
	var locked []string
	for i := range 3000 {
		locked = append(locked, fmt.Sprintf("gc/lock/%04d", i))
	}
	die(t, store, dead, false, "dead/1", append(slices.Clone(locked), "dead/1"), true)

	safePoint, err := store.CurrentTimestamp("global")
	check(t, err)
	at, err := store.GC(t.Context(), safePoint)
	check(t, err)
	assert.Equal(t, safePoint, at)
	assert.Equal(t, "new", get(t, begin(t, store), "gc/lock/2999"))
	eventually(t, recovery, "old versions are deleted", func() bool {
		return versionsOf(t, store, "gc/a") == 1 && versionsOf(t, store, "gc/b") == 1
	})
	assert.Equal(t, "4", get(t, begin(t, store), "gc/b"))
	_, err = old.Get(t.Context(), []byte("gc/a"))
	assert.ErrorContains(t, err, "GC life time is shorter than transaction duration")
}

// die runs the last steps of a client before it crashes. Its locks expire soon.
func die(
	t *testing.T,
	store *tikv.KVStore,
	txn *transaction.KVTxn,
	async bool,
	primary string,
	prewritten []string,
	committed bool,
) {
	t.Helper()
	probe := transaction.TxnProbe{KVTxn: txn}
	committer := probe.GetCommitter()
	if committer.IsNil() {
		var err error
		committer, err = probe.NewCommitter(0)
		check(t, err)
	} else { // it has pessimistic locks
		committer.CloseTTLManager()
		check(t, committer.InitKeysAndMutations())
	}
	committer.SetPrimaryKey([]byte(primary))
	committer.SetLockTTL(50)
	if async {
		committer.SetUseAsyncCommit()
	}
	if len(prewritten) > 0 {
		check(t, committer.PrewriteMutations(t.Context(), committer.MutationsOfKeys(keysOf(prewritten...))))
	}
	committer.CloseTTLManager()
	if committed {
		ts, err := store.CurrentTimestamp("global")
		check(t, err)
		committer.SetCommitTS(max(ts, committer.GetMinCommitTS()))
		check(t, committer.CommitMutations(t.Context()))
	}
}
