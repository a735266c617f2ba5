// Tests of how garbage collection and its safe point affect transactions.

package server

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/proto/kvrpcpb"
)

// tooOld is part of the error text for a transaction below the safe point.
const tooOld = "GC life time is shorter than transaction duration"

// collect runs garbage collection, which must succeed.
func (srv *testServer) collect(safePoint uint64) {
	srv.t.Helper()
	resp, err := srv.kv.KvGC(srv.ctx(), &kvrpcpb.GCRequest{SafePoint: safePoint})
	require.NoError(srv.t, err)
	require.Nil(srv.t, resp.GetError())
}

func (srv *testServer) get(ts uint64, key string) *kvrpcpb.GetResponse {
	srv.t.Helper()
	resp, err := srv.kv.KvGet(srv.ctx(), &kvrpcpb.GetRequest{Key: []byte(key), Version: ts})
	require.NoError(srv.t, err)
	return resp
}

// twoVersions returns a server on which key a was committed at 15 by transaction 10, and at 25 by
// transaction 20.
func twoVersions(t *testing.T) (*testServer, engineStorage) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	for _, ts := range []uint64{10, 20} {
		srv.prewrite(ts, "a")
		srv.commit(ts, ts+5, "a")
	}
	return srv, storage
}

func TestTransactionsBelowTheSafePointAreRefused(t *testing.T) {
	srv, _ := twoVersions(t)
	srv.server.SetSafePoint(30)
	assert.Contains(t, srv.get(29, "a").GetError().GetAbort(), tooOld)
	assert.Equal(t, "v", string(srv.get(30, "a").GetValue()))
	assert.Contains(t, srv.prewrite(29, "a").GetErrors()[0].GetAbort(), tooOld)
	lock := <-srv.lock(srv.ctx(), 29, "a", noWait)
	assert.Contains(t, lock.GetErrors()[0].GetAbort(), tooOld)
}

// A recovered scheduler reports a safe point of 0. The server must keep its own, higher one.
func TestSafePointNeverGoesBack(t *testing.T) {
	srv, _ := twoVersions(t)
	srv.server.SetSafePoint(30)
	srv.server.SetSafePoint(0)
	assert.Contains(t, srv.get(29, "a").GetError().GetAbort(), tooOld)
}

// One server collects garbage. A second server on the same data represents either this store after
// a restart or another replica. SetSafePoint is never called on it, but it must still refuse old
// reads.
func TestServerFindsTheSafePointInCollectedData(t *testing.T) {
	first, storage := twoVersions(t)
	first.collect(30)
	srv := newTestServer(t, storage, Options{})
	assert.Contains(t, srv.get(17, "a").GetError().GetAbort(), tooOld)
	scan, err := srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Version: 17, Limit: 1})
	require.NoError(t, err)
	assert.Contains(t, scan.GetError().GetAbort(), tooOld)
	batch, err := srv.kv.KvBatchGet(srv.ctx(), &kvrpcpb.BatchGetRequest{Version: 17, Keys: [][]byte{[]byte("a")}})
	require.NoError(t, err)
	assert.Contains(t, batch.GetError().GetAbort(), tooOld)
	assert.Equal(t, "v", string(srv.get(30, "a").GetValue()))
}

// The safe point stored in the data never decreases, and snapshots copy it to other replicas, so a
// safe point far in the future would make all transactions fail permanently.
func TestSafePointOfTheFutureIsRefused(t *testing.T) {
	_, storage := twoVersions(t)
	srv, _ := fastServer(t, storage)
	resp, err := srv.kv.KvGC(srv.ctx(), &kvrpcpb.GCRequest{SafePoint: 1 << 62})
	require.NoError(t, err)
	assert.Contains(t, resp.GetError().GetAbort(), "bad timestamp")
	assert.Equal(t, "v", string(srv.get(17, "a").GetValue()))
	srv.collect(30)
}

// Transaction 10 is rolled back, and GC at 10 removes its rollback record. The record can no longer
// stop a late request from that transaction, so the safe point must.
func TestTransactionAtTheSafePointCannotLock(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	_, err := srv.kv.KvBatchRollback(srv.ctx(),
		&kvrpcpb.BatchRollbackRequest{StartVersion: 10, Keys: [][]byte{[]byte("a")}})
	require.NoError(t, err)
	srv.server.SetSafePoint(10)
	srv.collect(10)
	for _, errs := range [][]*kvrpcpb.KeyError{
		srv.prewrite(10, "a").GetErrors(),
		(<-srv.lock(srv.ctx(), 10, "a", noWait)).GetErrors(),
	} {
		require.Len(t, errs, 1)
		assert.Contains(t, errs[0].GetAbort(), tooOld)
	}
	assert.Empty(t, srv.prewrite(11, "a").GetErrors())
}

// Transaction 10 retries its commit after GC has removed its write record. The error must not be
// "retryable", or the client would run the committed transaction a second time.
func TestCommitWhoseRecordIsCollectedIsNotCalledRolledBack(t *testing.T) {
	srv, _ := twoVersions(t)
	srv.collect(30)
	repeated := commitOf(10, 15, "a")
	repeated.Context = ourClient()
	resp, err := srv.kv.KvCommit(srv.ctx(), repeated)
	require.NoError(t, err)
	assert.Contains(t, resp.GetError().GetAbort(), tooOld)
	assert.Nil(t, srv.commit(20, 25, "a").GetError(), "its record is still there")
}

// Transaction 27 represents a transaction that locks its key after the collector has scanned the
// locks. Its lock survives GC at 30, and it must be able to commit.
func TestLockBelowTheSafePointCanBeCommitted(t *testing.T) {
	srv, _ := twoVersions(t)
	srv.prewrite(27, "b")
	srv.collect(30)
	assert.Nil(t, srv.commit(27, 35, "b").GetError())
}

// The scheduler's timestamps are near 1000 (fastServer). After a lock scan up to 2000, an async
// commit must still get a timestamp above 2000.
func TestFastCommitsAreAboveAScanOfLocks(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv, _ := fastServer(t, storage)
	_, err := srv.kv.KvScanLock(srv.ctx(), &kvrpcpb.ScanLockRequest{MaxVersion: 2000})
	require.NoError(t, err)
	async := asyncCommit(10, "a")
	resp, err := srv.kv.KvPrewrite(srv.ctx(), async)
	require.NoError(t, err)
	assert.Equal(t, uint64(2001), resp.GetMinCommitTs())
}

// An async commit is blocked while writing its lock. A lock scan must wait and then return that
// lock.
func TestScanOfLocksWaitsForAFastCommitInProgress(t *testing.T) {
	storage, _ := newEngineStorage(t)
	blocked := blockingStorage{engineStorage: storage, waiting: make(chan struct{}, 1), open: make(chan struct{})}
	srv, _ := fastServer(t, blocked)
	async := asyncCommit(10, "slow")
	go srv.kv.KvPrewrite(srv.ctx(), async)
	<-blocked.waiting // the prewrite has chosen 1002 as its minimum commit timestamp
	locks := make(chan int, 1)
	go func() {
		resp, _ := srv.kv.KvScanLock(srv.ctx(), &kvrpcpb.ScanLockRequest{MaxVersion: 2000})
		locks <- len(resp.GetLocks())
	}()
	for range 20 { // these reads only pass time, so that a scan that wrongly skips the wait can finish
		srv.get(2000, "other")
	}
	close(blocked.open)
	assert.Equal(t, 1, <-locks)
}
