// Tests of the transactional calls over gRPC: errors, lock waits, fast commits and ranges.
// Transactions are named after their start timestamps, so "transaction 10" began at 10.

package server

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgryski/go-farm"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

// prewrite puts "v" under each key. The first key is the primary.
func (srv *testServer) prewrite(startTS uint64, keys ...string) *kvrpcpb.PrewriteResponse {
	srv.t.Helper()
	req := &kvrpcpb.PrewriteRequest{PrimaryLock: []byte(keys[0]), StartVersion: startTS, LockTtl: 1000}
	for _, key := range keys {
		req.Mutations = append(req.Mutations, &kvrpcpb.Mutation{Key: []byte(key), Value: []byte("v")})
	}
	resp, err := srv.kv.KvPrewrite(srv.ctx(), req)
	require.NoError(srv.t, err)
	return resp
}

func (srv *testServer) commit(startTS, commitTS uint64, keys ...string) *kvrpcpb.CommitResponse {
	srv.t.Helper()
	req := &kvrpcpb.CommitRequest{StartVersion: startTS, CommitVersion: commitTS}
	for _, key := range keys {
		req.Keys = append(req.Keys, []byte(key))
	}
	resp, err := srv.kv.KvCommit(srv.ctx(), req)
	require.NoError(srv.t, err)
	return resp
}

func TestTransactionsAndRawPairsDontSeeEachOther(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	_, err := srv.kv.RawPut(srv.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("k"), Value: []byte("raw")})
	require.NoError(t, err)
	srv.prewrite(10, "k")
	srv.commit(10, 15, "k")
	got, err := srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Key: []byte("k"), Version: 20})
	require.NoError(t, err)
	assert.Equal(t, "v", string(got.GetValue()))
	rawPairs := map[string]int{"default": 1, "lock": 0, "write": 0}
	for _, cf := range []string{"default", "lock", "write"} {
		scan, err := srv.kv.RawScan(srv.ctx(), &kvrpcpb.RawScanRequest{Limit: 10, Cf: cf})
		require.NoError(t, err)
		assert.Len(t, scan.GetKvs(), rawPairs[cf], cf)
		_, err = srv.kv.RawDeleteRange(srv.ctx(), &kvrpcpb.RawDeleteRangeRequest{Cf: cf})
		require.NoError(t, err)
	}
	got, err = srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Key: []byte("k"), Version: 20})
	require.NoError(t, err)
	assert.Equal(t, "v", string(got.GetValue()))
}

func TestClusterForRawPairsRefusesTransactions(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{RawOnly: true})
	assert.Contains(t, srv.prewrite(10, "k").GetErrors()[0].GetAbort(), "--api raw")
	got, err := srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Key: []byte("k"), Version: 20})
	require.NoError(t, err)
	assert.Contains(t, got.GetError().GetAbort(), "--api raw")
	put, err := srv.kv.RawPut(srv.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("k"), Value: []byte("v")})
	require.NoError(t, err)
	assert.Empty(t, put.GetError())
}

// Each kind of failure must reach the client in its own field of the key error.
func TestKeyErrors(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	require.Empty(t, srv.prewrite(10, "a", "b").GetErrors())

	get, err := srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Key: []byte("b"), Version: 20})
	require.NoError(t, err)
	assert.Equal(t, uint64(10), get.GetError().GetLocked().GetLockVersion())
	assert.Equal(t, "a", string(get.GetError().GetLocked().GetPrimaryLock()))

	scan, err := srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Limit: 10, Version: 20})
	require.NoError(t, err)
	assert.Len(t, scan.GetPairs(), 2)
	assert.Equal(t, "b", string(scan.GetPairs()[1].GetError().GetLocked().GetKey()))
	assert.Nil(t, scan.GetError())

	locked := srv.prewrite(20, "b").GetErrors()
	require.Len(t, locked, 1)
	assert.Equal(t, uint64(1000), locked[0].GetLocked().GetLockTtl())

	assert.NotEmpty(t, srv.commit(5, 6, "a").GetError().GetRetryable()) // transaction 5 has no lock
	assert.NotEmpty(t, srv.commit(10, 6, "a").GetError().GetAbort())    // commit timestamp before the start timestamp

	// Transaction 10 commits after transaction 20 has begun, so transaction 20 has a conflict.
	require.Nil(t, srv.commit(10, 25, "a", "b").GetError())
	conflicts := srv.prewrite(20, "b").GetErrors()
	require.Len(t, conflicts, 1)
	assert.Equal(t, uint64(25), conflicts[0].GetConflict().GetConflictCommitTs())

	// Transaction 7 left no record.
	status, err := srv.kv.KvCheckTxnStatus(srv.ctx(),
		&kvrpcpb.CheckTxnStatusRequest{PrimaryKey: []byte("a"), LockTs: 7})
	require.NoError(t, err)
	assert.Equal(t, uint64(7), status.GetError().GetTxnNotFound().GetStartTs())
}

func TestTransactionInABatchFrame(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.prewrite(10, "a")
	stream := srv.stream()
	send(t, stream, 1,
		&batchRequest{
			Cmd: &tikvpb.BatchCommandsRequest_Request_Get{Get: &kvrpcpb.GetRequest{Key: []byte("a"), Version: 20}},
		},
		&batchRequest{
			Cmd: &tikvpb.BatchCommandsRequest_Request_ScanLock{ScanLock: &kvrpcpb.ScanLockRequest{MaxVersion: 20}},
		})
	answers, _ := receive(t, stream, 2)
	assert.Equal(t, uint64(10), answers[1].GetGet().GetError().GetLocked().GetLockVersion())
	assert.Len(t, answers[2].GetScanLock().GetLocks(), 1)
}

func TestResolveLocksOfARegion(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.prewrite(10, "a", "b")
	srv.prewrite(20, "c")
	// Commit transaction 10 at 15, and roll back transaction 20.
	_, err := srv.kv.KvResolveLock(srv.ctx(), &kvrpcpb.ResolveLockRequest{
		TxnInfos: []*kvrpcpb.TxnInfo{{Txn: 10, Status: 15}, {Txn: 20}},
	})
	require.NoError(t, err)
	scan, err := srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Limit: 10, Version: 30})
	require.NoError(t, err)
	require.Len(t, scan.GetPairs(), 2)
	assert.Equal(t, "b", string(scan.GetPairs()[1].GetKey()))
}

func TestGarbageCollectionOfARegion(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	const versions = 1200 // more than one batch
	for ts := uint64(10); ts < 10+2*versions; ts += 2 {
		srv.prewrite(ts, "a")
		srv.commit(ts, ts+1, "a")
	}
	_, err := srv.kv.KvGC(srv.ctx(), &kvrpcpb.GCRequest{SafePoint: 1 << 20})
	require.NoError(t, err)
	snap, err := storage.Engine.Snapshot()
	require.NoError(t, err)
	defer snap.Close()
	it, err := snap.Iterator(engine.Write, engine.IterOptions{})
	require.NoError(t, err)
	defer it.Close()
	assert.True(t, it.First())
	assert.False(t, it.Next(), "one version is left")
}

// Special values for a request's wait_timeout.
const (
	noWait      = -1
	defaultWait = 0
)

// lock sends a pessimistic lock request in the background. The channel receives the response. wait
// is the request's wait_timeout, in milliseconds.
func (srv *testServer) lock(
	ctx context.Context, startTS uint64, key string, wait int64,
) <-chan *kvrpcpb.PessimisticLockResponse {
	answer := make(chan *kvrpcpb.PessimisticLockResponse, 1)
	go func() {
		resp, _ := srv.kv.KvPessimisticLock(ctx, &kvrpcpb.PessimisticLockRequest{
			Mutations:    []*kvrpcpb.Mutation{{Op: kvrpcpb.Op_PessimisticLock, Key: []byte(key)}},
			PrimaryLock:  []byte(key),
			StartVersion: startTS,
			ForUpdateTs:  startTS,
			LockTtl:      10000,
			WaitTimeout:  wait,
			Context:      &kvrpcpb.Context{ResourceGroupTag: []byte("tag of " + key)},
		})
		answer <- resp
	}()
	return answer
}

// waiting blocks until n requests are waiting for locks.
func (srv *testServer) waiting(n int) {
	require.Eventually(srv.t, func() bool {
		info, err := srv.kv.GetLockWaitInfo(srv.ctx(), &kvrpcpb.GetLockWaitInfoRequest{})
		return err == nil && len(info.GetEntries()) == n
	}, testTimeout, time.Millisecond)
}

// Transaction 10 holds a lock. Transactions 30 and 20 wait for it. The older one, 20, must get the
// lock first, even though it asked later.
func TestRequestWaitsForALock(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.server.lockWaits.holder = testTimeout
	require.Empty(t, (<-srv.lock(srv.ctx(), 10, "a", noWait)).GetErrors())
	assert.NotNil(t, (<-srv.lock(srv.ctx(), 20, "a", noWait)).GetErrors()[0].GetLocked(), "no wait")
	assert.NotNil(t, (<-srv.lock(srv.ctx(), 20, "a", 1)).GetErrors()[0].GetLocked(), "timeout")

	younger := srv.lock(srv.ctx(), 30, "a", defaultWait)
	srv.waiting(1)
	older := srv.lock(srv.ctx(), 20, "a", defaultWait)
	srv.waiting(2)
	_, err := srv.kv.KVPessimisticRollback(srv.ctx(),
		&kvrpcpb.PessimisticRollbackRequest{StartVersion: 10, ForUpdateTs: 10})
	require.NoError(t, err)
	require.Empty(t, (<-older).GetErrors())
	srv.waiting(1)

	rollback, err := srv.kv.KvBatchRollback(srv.ctx(),
		&kvrpcpb.BatchRollbackRequest{StartVersion: 20, Keys: [][]byte{[]byte("a")}})
	require.NoError(t, err)
	require.Nil(t, rollback.GetError())
	require.Empty(t, (<-younger).GetErrors())
	srv.waiting(0)
}

// A stream runs a limited number of requests concurrently. Waiting requests must leave room for the
// one that unblocks them.
func TestWaitingRequestsCannotBlockTheirStream(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.server.lockWaits.holder = testTimeout
	srv.prewrite(10, "a")
	var requests []*batchRequest
	for i := range uint64(streamRequests) {
		requests = append(requests, &batchRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_PessimisticLock{
			PessimisticLock: &kvrpcpb.PessimisticLockRequest{
				PrimaryLock:  []byte("a"),
				StartVersion: 20 + i,
				ForUpdateTs:  20 + i,
				Mutations:    []*kvrpcpb.Mutation{{Key: []byte("a")}},
			},
		}})
	}
	stream := srv.stream()
	send(t, stream, 1, requests...)

	// maxQueued requests wait for the lock, and the others are refused.
	refused, _ := receive(t, stream, streamRequests-maxQueued)
	for _, answer := range refused {
		require.NotNil(t, answer.GetPessimisticLock().GetRegionError().GetServerIsBusy(), "%v", answer)
	}

	// The stream still has room for another request.
	send(t, stream, 0, getRequest("b"))
	answers, _ := receive(t, stream, 1)
	assert.NotNil(t, answers[0].GetRawGet())
}

// Five requests wait for a lock whose transaction then commits. The first request to wake up finds
// the newer version and fails without taking the lock. The others must still be woken.
func TestWokenRequestsPassTheLockOn(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.server.lockWaits.holder = testTimeout
	srv.prewrite(10, "a")
	var answers []<-chan *kvrpcpb.PessimisticLockResponse
	for i := range 5 {
		answers = append(answers, srv.lock(srv.ctx(), uint64(20+i), "a", defaultWait))
		srv.waiting(i + 1)
	}
	require.Nil(t, srv.commit(10, 100, "a").GetError())
	for _, answer := range answers {
		assert.Equal(t, uint64(100), (<-answer).GetErrors()[0].GetConflict().GetConflictCommitTs())
	}
}

// Transaction 10 holds a and waits for b. Transaction 20 holds b and then requests a.
func TestDeadlockIsReported(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.server.lockWaits.holder = testTimeout
	require.Empty(t, (<-srv.lock(srv.ctx(), 10, "a", defaultWait)).GetErrors())
	require.Empty(t, (<-srv.lock(srv.ctx(), 20, "b", defaultWait)).GetErrors())
	ctx, leave := context.WithCancel(srv.ctx())
	waits := srv.lock(ctx, 10, "b", defaultWait)
	srv.waiting(1)
	deadlock := (<-srv.lock(srv.ctx(), 20, "a", defaultWait)).GetErrors()[0].GetDeadlock()
	assert.Equal(t, uint64(10), deadlock.GetLockTs())
	assert.Equal(t, "a", string(deadlock.GetLockKey()))
	assert.Equal(t, farm.Fingerprint64([]byte("b")), deadlock.GetDeadlockKeyHash())
	var chain []string
	for _, w := range deadlock.GetWaitChain() {
		chain = append(chain, fmt.Sprintf("%d waits for %d on %s, %s",
			w.GetTxn(), w.GetWaitForTxn(), w.GetKey(), w.GetResourceGroupTag()))
	}
	assert.Equal(t, []string{"10 waits for 20 on b, tag of b", "20 waits for 10 on a, tag of a"}, chain)
	leave()
	<-waits
	srv.waiting(0)
}

// fastServer returns a server that has a scheduler and can therefore perform fast commits.
// allocated is the scheduler's last timestamp, initially 1000. The server's first fast commit asks
// the scheduler, gets 1001, and commits at 1002 unless a read has a higher timestamp.
func fastServer(t *testing.T, storage Storage) (srv *testServer, allocated *atomic.Uint64) {
	allocated = &atomic.Uint64{}
	allocated.Store(1000)
	return newTestServer(t, storage, Options{
		Timestamp: func(context.Context) (uint64, error) { return allocated.Add(1), nil },
	}), allocated
}

// onePhase returns a prewrite that puts "v" under key and commits in one phase.
func onePhase(startTS uint64, key string) *kvrpcpb.PrewriteRequest {
	return &kvrpcpb.PrewriteRequest{
		Mutations:    []*kvrpcpb.Mutation{{Key: []byte(key), Value: []byte("v")}},
		PrimaryLock:  []byte(key),
		StartVersion: startTS,
		TryOnePc:     true,
	}
}

// asyncCommit returns the prewrite for an async commit that puts "v" under key.
func asyncCommit(startTS uint64, key string) *kvrpcpb.PrewriteRequest {
	req := onePhase(startTS, key)
	req.TryOnePc = false
	req.UseAsyncCommit = true
	return req
}

// A new leader doesn't know which reads earlier leaders served, so it commits above a fresh
// timestamp from the scheduler. Later it commits above the reads it has served. A read at
// math.MaxUint64 means "the latest version" and doesn't count.
func TestFastCommitsAreAboveAllReads(t *testing.T) {
	// In real time, a slow request may outlast its commit wait, and then needs no timestamp for it.
	virtualtime.Test(t, func(t *testing.T) {
		storage, _ := newEngineStorage(t)
		srv, allocated := fastServer(t, storage)
		first, err := srv.kv.KvPrewrite(srv.ctx(), onePhase(10, "a"))
		require.NoError(t, err)
		assert.Equal(t, uint64(1002), first.GetOnePcCommitTs(), "reads of earlier leaders")

		_, err = srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Version: 2000, Limit: 1})
		require.NoError(t, err)
		_, err = srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Version: math.MaxUint64, Key: []byte("b")})
		require.NoError(t, err)
		async := asyncCommit(20, "b")
		second, err := srv.kv.KvPrewrite(srv.ctx(), async)
		require.NoError(t, err)
		assert.Equal(t, uint64(2001), second.GetMinCommitTs())
		assert.Equal(t, uint64(1002), allocated.Load(),
			"one timestamp for the leadership, one for the commit wait of b")
	})
}

// A client retries a fast commit on a new leader that can't reach the scheduler. It must get the
// original timestamp and must not be told to use two phases: other clients may have seen the locks
// and committed the transaction at that timestamp.
func TestRepeatedFastCommitKeepsItsTimestampWithoutTheScheduler(t *testing.T) {
	storage, _ := newEngineStorage(t)
	async := asyncCommit(20, "b")
	prewrite := func(srv *testServer, req *kvrpcpb.PrewriteRequest) *kvrpcpb.PrewriteResponse {
		resp, err := srv.kv.KvPrewrite(srv.ctx(), req)
		require.NoError(t, err)
		require.Empty(t, resp.GetErrors())
		return resp
	}
	first, _ := fastServer(t, storage)
	require.Equal(t, uint64(1002), prewrite(first, onePhase(10, "a")).GetOnePcCommitTs())
	require.Equal(t, uint64(1002), prewrite(first, async).GetMinCommitTs())

	next := newTestServer(t, storage, Options{
		Timestamp: func(context.Context) (uint64, error) { return 0, assert.AnError },
	})
	assert.Equal(t, uint64(1002), prewrite(next, onePhase(10, "a")).GetOnePcCommitTs())
	assert.Equal(t, uint64(1002), prewrite(next, async).GetMinCommitTs())
	assert.Zero(t, prewrite(next, onePhase(30, "c")).GetOnePcCommitTs(), "a new transaction needs two phases")
}

// A reader at 2000 checks the status of transaction 10. Afterwards the reader may ignore the
// transaction's locks on any store, so the transaction must commit above 2000.
func TestFastCommitsAreAboveReadersThatCheckedTheirStatus(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv, _ := fastServer(t, storage)
	_, err := srv.kv.KvCheckTxnStatus(srv.ctx(),
		&kvrpcpb.CheckTxnStatusRequest{PrimaryKey: []byte("a"), LockTs: 10, CallerStartTs: 2000})
	require.NoError(t, err)
	resp, err := srv.kv.KvPrewrite(srv.ctx(), onePhase(10, "a"))
	require.NoError(t, err)
	assert.Equal(t, uint64(2001), resp.GetOnePcCommitTs())
}

// unlockedKey returns the prewrite for transaction 10, which has locked "row" and writes "k"
// without a lock. Meanwhile, transaction 20 has committed "k" in one phase, at 1002.
func unlockedKey(t *testing.T) (srv *testServer, allocated *atomic.Uint64, req *kvrpcpb.PrewriteRequest) {
	storage, _ := newEngineStorage(t)
	srv, allocated = fastServer(t, storage)
	require.Empty(t, (<-srv.lock(srv.ctx(), 10, "row", noWait)).GetErrors())
	other, err := srv.kv.KvPrewrite(srv.ctx(), onePhase(20, "k"))
	require.NoError(t, err)
	require.Equal(t, uint64(1002), other.GetOnePcCommitTs())
	req = onePhase(10, "row")
	req.ForUpdateTs = 10
	req.Mutations = append(req.Mutations, &kvrpcpb.Mutation{Key: []byte("k"), Value: []byte("w")})
	req.PessimisticActions = []kvrpcpb.PrewriteRequest_PessimisticAction{
		kvrpcpb.PrewriteRequest_DO_PESSIMISTIC_CHECK, kvrpcpb.PrewriteRequest_SKIP_PESSIMISTIC_CHECK,
	}
	return srv, allocated, req
}

// Transaction 10 must commit above 1002 so that it doesn't overwrite transaction 20's version.
func TestFastCommitKeepsTheCommitOfAnUnlockedKey(t *testing.T) {
	srv, _, req := unlockedKey(t)
	resp, err := srv.kv.KvPrewrite(srv.ctx(), req)
	require.NoError(t, err)
	assert.Equal(t, uint64(1003), resp.GetOnePcCommitTs())
	assert.Equal(t, "v", string(srv.get(1002, "k").GetValue()))
}

func TestCommitInTwoPhasesKeepsTheCommitOfAnUnlockedKey(t *testing.T) {
	srv, allocated, req := unlockedKey(t)
	req.TryOnePc = false
	_, err := srv.kv.KvPrewrite(srv.ctx(), req)
	require.NoError(t, err)
	require.Nil(t, srv.commit(10, allocated.Add(1), "row", "k").GetError())
	assert.Equal(t, "v", string(srv.get(1002, "k").GetValue()))
}

func TestRepeatedPrewriteOfAnUnlockedKeyFindsANewerCommit(t *testing.T) {
	srv, _, req := unlockedKey(t)
	req.Context = &kvrpcpb.Context{IsRetryRequest: true}
	resp, err := srv.kv.KvPrewrite(srv.ctx(), req)
	require.NoError(t, err)
	require.Len(t, resp.GetErrors(), 1)
	assert.Contains(t, resp.GetErrors()[0].GetAbort(), "PessimisticLockNotFound")
}

// Transaction 20 has committed the key (twoVersions). If it could lock the key again, it could
// commit it a second time.
func TestCommittedTransactionCannotLockAgain(t *testing.T) {
	srv, _ := twoVersions(t)
	resp, err := srv.kv.KvPessimisticLock(srv.ctx(), &kvrpcpb.PessimisticLockRequest{
		Mutations:    []*kvrpcpb.Mutation{{Op: kvrpcpb.Op_PessimisticLock, Key: []byte("a")}},
		PrimaryLock:  []byte("a"),
		StartVersion: 20,
		ForUpdateTs:  30,
	})
	require.NoError(t, err)
	require.Len(t, resp.GetErrors(), 1)
	assert.NotNil(t, resp.GetErrors()[0].GetConflict())
}

// A commit above the scheduler's timestamps would be acknowledged but invisible to the next
// transaction. Here, a read is one second ahead of the scheduler. Transactions must use two phases
// until the scheduler has caught up.
func TestFastCommitsAreNotInTheFuture(t *testing.T) {
	const second = 1000 << 18 // a timestamp is milliseconds followed by an 18-bit counter
	storage, _ := newEngineStorage(t)
	srv, allocated := fastServer(t, storage)
	commit := func(key string) uint64 {
		resp, err := srv.kv.KvPrewrite(srv.ctx(), onePhase(10, key))
		require.NoError(t, err)
		require.Empty(t, resp.GetErrors())
		return resp.GetOnePcCommitTs()
	}
	srv.get(second, "other")
	assert.Zero(t, commit("a"), "it needs two phases")
	allocated.Store(second)
	assert.Equal(t, uint64(second+1), commit("b"), "the scheduler has got there")
	assert.Equal(t, uint64(second+1), commit("c"))
	assert.Equal(t, uint64(second+1), allocated.Load(), "the store has asked only once")
}

func TestReadFarInTheFutureIsRefusedAndEndsNoFastCommits(t *testing.T) {
	const hour = 3_600_000 << 18 // a timestamp is milliseconds followed by an 18-bit counter
	storage, _ := newEngineStorage(t)
	srv, _ := fastServer(t, storage)
	read, err := srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Version: hour, Key: []byte("other")})
	assert.Contains(t, fmt.Sprint(read, err), "in the future")

	resp, err := srv.kv.KvPrewrite(srv.ctx(), onePhase(10, "a"))
	require.NoError(t, err)
	assert.NotZero(t, resp.GetOnePcCommitTs())
}

// A one-phase commit's write is blocked. A read of its key at a higher timestamp must wait for the
// write. A read of another key must not wait.
func TestReadWaitsForAFastCommitInProgress(t *testing.T) {
	storage, _ := newEngineStorage(t)
	blocked := blockingStorage{engineStorage: storage, waiting: make(chan struct{}, 1), open: make(chan struct{})}
	srv, _ := fastServer(t, blocked)
	committed := make(chan *kvrpcpb.PrewriteResponse, 1)
	go func() {
		resp, _ := srv.kv.KvPrewrite(srv.ctx(), onePhase(10, "slow"))
		committed <- resp
	}()
	<-blocked.waiting // its commit timestamp is 1002
	values := make(chan string, 1)
	go func() {
		resp, _ := srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Version: 2000, Key: []byte("slow")})
		values <- string(resp.GetValue())
	}()
	_, err := srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Version: 2000, Key: []byte("other")})
	require.NoError(t, err)
	select {
	case value := <-values:
		assert.Fail(t, "the read did not wait", "it returned %q", value)
	default:
	}
	close(blocked.open)
	assert.Equal(t, "v", <-values)
	assert.Equal(t, uint64(1002), (<-committed).GetOnePcCommitTs())
}

func TestRecordsOfAKey(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.prewrite(10, "a")
	srv.commit(10, 15, "a")
	_, err := srv.kv.KvBatchRollback(srv.ctx(),
		&kvrpcpb.BatchRollbackRequest{StartVersion: 20, Keys: [][]byte{[]byte("a")}})
	require.NoError(t, err)
	srv.prewrite(30, "a")
	resp, err := srv.kv.MvccGetByKey(srv.ctx(), &kvrpcpb.MvccGetByKeyRequest{Key: []byte("a")})
	require.NoError(t, err)
	assert.Equal(t, uint64(30), resp.GetInfo().GetLock().GetStartTs())
	require.Len(t, resp.GetInfo().GetWrites(), 2)
	assert.Equal(t, kvrpcpb.Op_Rollback, resp.GetInfo().GetWrites()[0].GetType())
	assert.Equal(t, uint64(15), resp.GetInfo().GetWrites()[1].GetCommitTs())
}

func TestRecordsOfATransaction(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.prewrite(10, "a", "b", "c")
	srv.commit(10, 15, "b")
	srv.prewrite(20, "d")
	firstOf := func(startTS uint64) string {
		resp, err := srv.kv.MvccGetByStartTs(srv.ctx(), &kvrpcpb.MvccGetByStartTsRequest{StartTs: startTS})
		require.NoError(t, err)
		return string(resp.GetKey())
	}
	assert.Equal(t, "a", firstOf(10))
	srv.commit(10, 15, "a")
	assert.Equal(t, "a", firstOf(10))
	assert.Equal(t, "d", firstOf(20))
	assert.Empty(t, firstOf(30))
}

// twoRegions is a storage that leads the two regions on either side of key m.
type twoRegions struct{ engineStorage }

func (twoRegions) Contexts() []*kvrpcpb.Context {
	return []*kvrpcpb.Context{{RegionId: 0}, {RegionId: 1}}
}

func (twoRegions) Region(_ context.Context, rc *kvrpcpb.Context) (region.Region, error) {
	m := mvcc.NewKey([]byte("m"))
	if rc.GetRegionId() == 0 {
		return region.Region{Range: region.Range{End: m}}, nil
	}
	return region.Region{Range: region.Range{Start: m}}, nil
}

func TestUnsafeDestroyRangeReachesAllRegions(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, twoRegions{storage}, Options{})
	srv.prewrite(10, "a", "b", "x", "y")
	srv.commit(10, 15, "a", "b", "x", "y")
	_, err := srv.kv.UnsafeDestroyRange(srv.ctx(),
		&kvrpcpb.UnsafeDestroyRangeRequest{StartKey: []byte("b"), EndKey: []byte("y")})
	require.NoError(t, err)
	scan, err := srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Limit: 10, Version: 30})
	require.NoError(t, err)
	require.Len(t, scan.GetPairs(), 2)
	assert.Equal(t, "a", string(scan.GetPairs()[0].GetKey()))
	assert.Equal(t, "y", string(scan.GetPairs()[1].GetKey()))
}

func TestUnsafeDestroyRangeNeedsBothBounds(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, twoRegions{storage}, Options{})
	srv.prewrite(10, "b")
	srv.commit(10, 15, "b")
	for _, req := range []*kvrpcpb.UnsafeDestroyRangeRequest{{}, {StartKey: []byte("a")}, {EndKey: []byte("z")}} {
		_, err := srv.kv.UnsafeDestroyRange(srv.ctx(), req)
		assert.Equal(t, codes.InvalidArgument, status.Code(err), "%v", req)
	}
	scan, err := srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Limit: 10, Version: 30})
	require.NoError(t, err)
	assert.Len(t, scan.GetPairs(), 1)
}

func TestDeleteRangeRemovesAllVersions(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.prewrite(10, "a", "b", "c")
	srv.commit(10, 15, "a", "b", "c")
	srv.prewrite(20, "b")
	_, err := srv.kv.KvDeleteRange(srv.ctx(), &kvrpcpb.DeleteRangeRequest{StartKey: []byte("b"), EndKey: []byte("c")})
	require.NoError(t, err)
	scan, err := srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Limit: 10, Version: 30})
	require.NoError(t, err)
	require.Len(t, scan.GetPairs(), 2)
	assert.Equal(t, "c", string(scan.GetPairs()[1].GetKey()))
}

func TestReadsReturnCommitTimestampsOnRequest(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.prewrite(10, "a", "b")
	srv.commit(10, 15, "a")
	for need, want := range map[bool]uint64{false: 0, true: 15} {
		got, err := srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Key: []byte("a"), Version: 20, NeedCommitTs: need})
		require.NoError(t, err)
		assert.Equal(t, want, got.GetCommitTs())
	}
	got, err := srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{
		Context: &kvrpcpb.Context{CommittedLocks: []uint64{10}}, Key: []byte("b"), Version: 20, NeedCommitTs: true,
	})
	require.NoError(t, err)
	assert.NotNil(t, got.GetError().GetLocked(), "a lock has no commit timestamp, so the client must resolve it")
}

func TestResolveOfNamedKeysStopsALatePrewrite(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	_, err := srv.kv.KvResolveLock(srv.ctx(),
		&kvrpcpb.ResolveLockRequest{StartVersion: 10, Keys: [][]byte{[]byte("a")}})
	require.NoError(t, err)
	errs := srv.prewrite(10, "a").GetErrors()
	require.Len(t, errs, 1)
	assert.Equal(t, kvrpcpb.WriteConflict_SelfRolledBack, errs[0].GetConflict().GetReason())
}

func TestReadsThatCheckTheirTimestampFindNewerVersions(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	srv.prewrite(10, "a")
	srv.commit(10, 15, "a")
	rc := &kvrpcpb.Context{IsolationLevel: kvrpcpb.IsolationLevel_RCCheckTS}
	a := []byte("a")
	// A read at 14 conflicts with the commit at 15. A read at 15 doesn't, so its reason is 0.
	for ts, want := range map[uint64]kvrpcpb.WriteConflict_Reason{14: kvrpcpb.WriteConflict_RcCheckTs, 15: 0} {
		get, err := srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Context: rc, Key: a, Version: ts})
		require.NoError(t, err)
		batch, err := srv.kv.KvBatchGet(srv.ctx(),
			&kvrpcpb.BatchGetRequest{Context: rc, Keys: [][]byte{a}, Version: ts})
		require.NoError(t, err)
		scan, err := srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Context: rc, Limit: 10, Version: ts})
		require.NoError(t, err)
		for _, e := range []*kvrpcpb.KeyError{get.GetError(), batch.GetError(), scan.GetError()} {
			assert.Equal(t, want, e.GetConflict().GetReason(), "at %d", ts)
		}
	}
}

func TestSharedLocksAreRefusedByName(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	a := []byte("a")
	lock, err := srv.kv.KvPessimisticLock(srv.ctx(), &kvrpcpb.PessimisticLockRequest{
		Mutations:    []*kvrpcpb.Mutation{{Op: kvrpcpb.Op_SharedPessimisticLock, Key: a}},
		PrimaryLock:  a,
		StartVersion: 10,
		ForUpdateTs:  10,
	})
	require.NoError(t, err)
	assert.Contains(t, fmt.Sprint(lock.GetErrors()), "implement the operation SharedPessimisticLock")
	prewrite, err := srv.kv.KvPrewrite(srv.ctx(), &kvrpcpb.PrewriteRequest{
		Mutations: []*kvrpcpb.Mutation{{Op: kvrpcpb.Op_SharedLock, Key: a}}, PrimaryLock: a, StartVersion: 10,
	})
	require.NoError(t, err)
	assert.Contains(t, fmt.Sprint(prewrite.GetErrors()), "implement the operation SharedLock")
}
