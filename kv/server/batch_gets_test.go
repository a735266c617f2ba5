// Tests of request batching for gets.

package server

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

// leasedStorage has a lease, and counts its snapshots and writes.
type leasedStorage struct {
	engineStorage
	own, shared atomic.Int64
	closed      atomic.Int64 // counts shared snapshots
	lost        bool         // the lease has expired after all
	taken       func()       // if not nil, it is called after a shared snapshot has been taken

	writes      atomic.Int64
	beforeWrite func(context.Context, *engine.Batch) error // if not nil, it may delay or fail a write
}

func (s *leasedStorage) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	s.own.Add(1)
	return s.engineStorage.Snapshot(ctx, rc)
}

func (s *leasedStorage) LocalSnapshot([]*kvrpcpb.Context) (engine.Snapshot, func() error) {
	if s.lost {
		return nil, nil
	}
	s.shared.Add(1)
	snap, _ := s.Engine.Snapshot() // the engine is never closed
	if s.taken != nil {
		s.taken()
	}
	return slowSnapshot{snap, s}, func() error { return nil }
}

func (*leasedStorage) CountingEachOp(ctx context.Context) context.Context { return ctx }

func (s *leasedStorage) Write(ctx context.Context, rc *kvrpcpb.Context, batch *engine.Batch) error {
	s.writes.Add(1)
	if s.beforeWrite != nil {
		if err := s.beforeWrite(ctx, batch); err != nil {
			return err
		}
	}
	return s.engineStorage.Write(ctx, rc, batch)
}

// slowSnapshot takes a second to read the raw key "slow".
type slowSnapshot struct {
	engine.Snapshot
	storage *leasedStorage
}

func (s slowSnapshot) Close() error {
	s.storage.closed.Add(1)
	return s.Snapshot.Close()
}

func (s slowSnapshot) Get(cf engine.CF, key []byte) ([]byte, error) {
	if string(key) == "slow" {
		time.Sleep(time.Second) // much longer than batchPatience
	}
	return s.Snapshot.Get(cf, key)
}

// withLease runs a test in virtual time, so that batchPatience ends only if a get waits.
func withLease(t *testing.T, options Options, test func(*testing.T, *testServer, *leasedStorage)) {
	virtualtime.Test(t, func(t *testing.T) {
		inner, _ := newEngineStorage(t)
		storage := &leasedStorage{engineStorage: inner}
		test(t, newTestServer(t, storage, options), storage)
	})
}

// inOneFrame returns the responses to a frame, by position.
func (srv *testServer) inOneFrame(requests ...*batchRequest) map[uint64]*batchResponse {
	stream := srv.stream()
	send(srv.t, stream, 0, requests...)
	answers, _ := receive(srv.t, stream, len(requests))
	return answers
}

func getAt(key string, ts uint64) *batchRequest {
	return &batchRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_Get{
		Get: &kvrpcpb.GetRequest{Key: []byte(key), Version: ts},
	}}
}

// prewriteValue locks a key for a put, or commits the put if onePhase is set.
func (srv *testServer) prewriteValue(key, value string, startTS uint64, onePhase bool) *kvrpcpb.PrewriteResponse {
	resp, err := srv.kv.KvPrewrite(srv.ctx(), &kvrpcpb.PrewriteRequest{
		Mutations:   []*kvrpcpb.Mutation{{Key: []byte(key), Value: []byte(value)}},
		PrimaryLock: []byte(key), StartVersion: startTS, LockTtl: 3000,
		TryOnePc: onePhase, MaxCommitTs: 1 << 30,
	})
	require.NoError(srv.t, err)
	require.Empty(srv.t, resp.GetErrors())
	return resp
}

func (srv *testServer) commitKey(key string, startTS, commitTS uint64) {
	resp, err := srv.kv.KvCommit(srv.ctx(), &kvrpcpb.CommitRequest{
		Keys: [][]byte{[]byte(key)}, StartVersion: startTS, CommitVersion: commitTS,
	})
	assert.NoError(srv.t, err)
	assert.Nil(srv.t, resp.GetError())
}

func TestGetsOfAFrameShareOneSnapshotPerRegion(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		var gets []*batchRequest
		for i := range uint64(10) {
			gets = append(gets, getRequest("a"))
			gets[i].GetRawGet().Context = &kvrpcpb.Context{RegionId: 1 + i%2}
		}
		srv.inOneFrame(gets...)
		assert.EqualValues(t, 2, storage.shared.Load())
		assert.Zero(t, storage.own.Load())
	})
}

func TestWithoutRequestBatchingEachGetTakesASnapshot(t *testing.T) {
	withLease(t, Options{NoRequestBatching: true}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		srv.inOneFrame(getRequest("a"), getRequest("b"))
		assert.EqualValues(t, 2, storage.own.Load())
	})
}

func TestEachGetOfABatchHasItsOwnResult(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, _ *leasedStorage) {
		srv.inOneFrame(putRequest("a", "1"))
		invalid := getRequest("a")
		invalid.GetRawGet().Cf = "nonsense"
		answers := srv.inOneFrame(invalid, getRequest("a"), getRequest("b"))
		assert.Contains(t, answers[0].GetRawGet().GetError(), "unknown column family")
		assert.Equal(t, "1", string(answers[1].GetRawGet().GetValue()))
		assert.True(t, answers[2].GetRawGet().GetNotFound())
	})
}

func TestEachGetOfABatchReadsAtItsOwnTimestamp(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		srv.prewriteValue("a", "1", 10, false)
		srv.commitKey("a", 10, 20)
		answers := srv.inOneFrame(getAt("a", 15), getAt("a", 25))
		require.EqualValues(t, 1, storage.shared.Load())
		assert.True(t, answers[0].GetGet().GetNotFound())
		assert.Equal(t, "1", string(answers[1].GetGet().GetValue()))
	})
}

func TestSlowGetDoesNotDelayItsBatch(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, _ *leasedStorage) {
		stream := srv.stream()
		start := time.Now()
		send(t, stream, 0, getRequest("slow"), getRequest("a"), getRequest("b"))
		answers, _ := receive(t, stream, 2)
		assert.NotContains(t, answers, uint64(0))
		assert.Equal(t, batchPatience, time.Since(start))
		receive(t, stream, 1)
	})
}

func TestSlowSnapshotDoesNotDelayItsBatch(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		storage.taken = func() { time.Sleep(time.Second) } // much longer than batchPatience
		start := time.Now()
		srv.inOneFrame(getRequest("a"), getRequest("b"))
		assert.Equal(t, batchPatience, time.Since(start))
		time.Sleep(time.Second) // for the slow job to end
	})
}

func TestWithoutALeaseGetsTakeTheirOwnSnapshotsAtOnce(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		storage.lost = true
		start := time.Now()
		srv.inOneFrame(getRequest("a"), getRequest("b"))
		assert.Zero(t, time.Since(start))
		assert.EqualValues(t, 2, storage.own.Load())
	})
}

// The frame also has more gets than a stream may run at a time.
func TestClientThatDoesNotReadKeepsNoSnapshotOpen(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		srv.inOneFrame(putRequest("a", strings.Repeat("v", 10_000)))
		gets := slices.Repeat([]*batchRequest{getRequest("a")}, 3*streamRequests)
		stream := srv.stream()
		send(t, stream, 0, gets...)
		time.Sleep(time.Second) // for the server to go as far as it can while the client doesn't read
		assert.NotZero(t, storage.shared.Load())
		assert.Equal(t, storage.shared.Load(), storage.closed.Load())
		receive(t, stream, len(gets))
	})
}

func TestGetOfAKeyInAFastCommitStaysOutOfTheBatch(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, _ *leasedStorage) {
		defer srv.server.fastCommits.Announce(0, [][]byte{[]byte("a")})()
		assert.False(t, srv.server.readyForSnapshot(getAt("a", 20)))
		assert.True(t, srv.server.readyForSnapshot(getAt("b", 20)))
	})
}

// The commit is missing from the shared snapshot, so its timestamp must be above the gets'.
func TestFastCommitAfterASharedSnapshotLandsAboveItsGets(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		srv.prewriteValue("warm-up", "1", 5, true) // a new leader's first fast commit asks the scheduler
		const readTS = 1<<20 + 100
		commitTS := make(chan uint64, 1)
		storage.taken = func() { commitTS <- srv.prewriteValue("b", "1", 10, true).GetOnePcCommitTs() }
		srv.inOneFrame(getAt("a", 20), getAt("b", readTS))
		assert.Greater(t, <-commitTS, uint64(readTS))
	})
}

func TestGetOfABatchReadsANewSnapshotAfterALockIsReleased(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		srv.prewriteValue("a", "1", 10, false)
		storage.taken = func() { srv.commitKey("a", 10, 20) }
		answers := srv.inOneFrame(getAt("a", 25), getAt("b", 25))
		assert.Equal(t, "1", string(answers[0].GetGet().GetValue()))
	})
}

// The pair in the shared snapshot has expired by the time it is read, but was renewed in time.
func TestGetOfABatchFindsAPairThatWasRenewed(t *testing.T) {
	var c clock
	withLease(t, Options{Now: c.now}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		renew := func() {
			_, err := srv.kv.RawPut(srv.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("a"), Value: []byte("1"), Ttl: 2})
			assert.NoError(t, err)
			c.seconds.Add(1)
		}
		renew()
		storage.taken = renew
		answers := srv.inOneFrame(getRequest("a"), getRequest("b"))
		assert.Equal(t, "1", string(answers[0].GetRawGet().GetValue()))
	})
}
