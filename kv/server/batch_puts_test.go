// Tests of request batching for puts.

package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/metapb"
)

func putWith(key string, rc *kvrpcpb.Context) *batchRequest {
	put := putRequest(key, "1")
	put.GetRawPut().Context = rc
	return put
}

// rawValue returns a key's value, or "" if it has none.
func (srv *testServer) rawValue(key string) string {
	return string(srv.inOneFrame(getRequest(key))[0].GetRawGet().GetValue())
}

func TestPutsOfAFrameShareOneWritePerRegion(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		keys := strings.Fields("a b c d e f")
		var puts []*batchRequest
		for i, key := range keys {
			puts = append(puts, putWith(key, &kvrpcpb.Context{RegionId: 1 + uint64(i%2)}))
		}
		srv.inOneFrame(puts...)
		assert.EqualValues(t, 2, storage.writes.Load())
		for _, key := range keys {
			assert.Equal(t, "1", srv.rawValue(key), key)
		}
	})
}

func TestWithoutRequestBatchingEachPutIsAWrite(t *testing.T) {
	withLease(t, Options{NoRequestBatching: true}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		srv.inOneFrame(putRequest("a", "1"), putRequest("b", "1"))
		assert.EqualValues(t, 2, storage.writes.Load())
	})
}

func TestPutsWithDifferentTargetsShareNoWrite(t *testing.T) {
	for name, rc := range map[string]*kvrpcpb.Context{
		"cluster": {ClusterId: 1}, "term": {Term: 1}, "API": {ApiVersion: kvrpcpb.APIVersion_V2},
		"store": {Peer: &metapb.Peer{StoreId: 1}}, "peer": {Peer: &metapb.Peer{Id: 1}},
		"epoch": {RegionEpoch: &metapb.RegionEpoch{Version: 1}},
	} {
		withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
			srv.inOneFrame(putRequest("a", "1"), putWith("b", rc))
			assert.EqualValues(t, 2, storage.writes.Load(), name)
		})
	}
}

func TestPutToAnotherColumnFamilyStaysThere(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, _ *leasedStorage) {
		other := putRequest("b", "1")
		other.GetRawPut().Cf = "lock"
		srv.inOneFrame(putRequest("a", "1"), other)
		assert.Empty(t, srv.rawValue("b"))
	})
}

func TestLargePutHasItsOwnWrite(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		srv.inOneFrame(putRequest("a", "1"), putRequest("b", strings.Repeat("v", maxBatchedPutBytes)))
		assert.EqualValues(t, 2, storage.writes.Load())
	})
}

func TestEachPutOfABatchHasItsOwnTimeToLive(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		brief := putRequest("a", "1")
		brief.GetRawPut().Ttl = 1
		srv.inOneFrame(brief, putRequest("b", "1"))
		require.EqualValues(t, 1, storage.writes.Load())
		time.Sleep(3 * time.Second)
		assert.Empty(t, srv.rawValue("a"))
		assert.Equal(t, "1", srv.rawValue("b"))
	})
}

func TestInvalidPutFailsAlone(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, _ *leasedStorage) {
		answers := srv.inOneFrame(putRequest("", "1"), putRequest("b", "1"))
		assert.NotEmpty(t, answers[0].GetRawPut().GetError())
		assert.Empty(t, answers[1].GetRawPut().GetError())
		assert.Equal(t, "1", srv.rawValue("b"))
	})
}

func TestUndeterminedBatchIsNotWrittenAgain(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		storage.beforeWrite = func(context.Context, *engine.Batch) error { return &region.UndeterminedError{} }
		for _, answer := range srv.inOneFrame(putRequest("a", "1"), putRequest("b", "1")) {
			assert.True(t, regionpb.IsUndetermined(answer.GetRawPut().GetError()), answer)
			assert.Nil(t, answer.GetRawPut().GetRegionError(), "a client would send the put again")
		}
		assert.EqualValues(t, 1, storage.writes.Load())
	})
}

func TestEachPutOfABatchHasItsOwnDeadline(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		storage.beforeWrite = func(ctx context.Context, _ *engine.Batch) error {
			time.Sleep(time.Second)
			return ctx.Err()
		}
		answers := srv.inOneFrame(putRequest("a", "1"), putWith("b", &kvrpcpb.Context{MaxExecutionDurationMs: 100}))
		assert.Equal(t, "1", srv.rawValue("a"))
		assert.NotNil(t, answers[1].GetRawPut().GetRegionError().GetServerIsBusy())
		assert.Empty(t, srv.rawValue("b"))
	})
}

func TestPutsOfAFailedBatchAreRetriedConcurrentlyAndCountedOnce(t *testing.T) {
	metrics := NewMetrics()
	withLease(t, Options{Metrics: metrics}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		storage.beforeWrite = func(_ context.Context, batch *engine.Batch) error {
			if batch.Len() > 1 {
				return &region.BusyError{}
			}
			time.Sleep(time.Second)
			return nil
		}
		start := time.Now()
		srv.inOneFrame(putRequest("a", "1"), putRequest("b", "1"), putRequest("c", "1"))
		assert.Equal(t, time.Second, time.Since(start))
		assert.EqualValues(t, 3, countedPuts(t, metrics))
		assert.Equal(t, "1", srv.rawValue("a"))
	})
}

func TestPutThatWaitsForALatchDelaysNoOther(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, _ *leasedStorage) {
		release, err := srv.server.latches.Exclusive(t.Context(), []byte("a"))
		require.NoError(t, err)
		stream := srv.stream()
		send(t, stream, 0, putRequest("a", "1"), putRequest("b", "1"), putRequest("c", "1"))
		answers, _ := receive(t, stream, 2)
		assert.NotContains(t, answers, uint64(0))
		release()
		receive(t, stream, 1)
	})
}

func TestFullDiskRefusesEachPutOfABatch(t *testing.T) {
	full := Options{CheckPut: func(uint64, int) error { return &region.DiskFullError{} }}
	withLease(t, full, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		for _, answer := range srv.inOneFrame(putRequest("a", "1"), putRequest("b", "1")) {
			assert.NotNil(t, answer.GetRawPut().GetRegionError().GetDiskFull())
		}
		assert.Zero(t, storage.writes.Load())
	})
}

func TestFullDiskAcceptsOnlyTheExemptPutOfABatch(t *testing.T) {
	full := Options{CheckPut: func(uint64, int) error { return &region.DiskFullError{} }}
	withLease(t, full, func(t *testing.T, srv *testServer, _ *leasedStorage) {
		exempt := &kvrpcpb.Context{DiskFullOpt: kvrpcpb.DiskFullOpt_AllowedOnAlmostFull}
		srv.inOneFrame(putWith("a", exempt), putRequest("b", "1"))
		assert.Equal(t, "1", srv.rawValue("a"))
		assert.Empty(t, srv.rawValue("b"))
	})
}

func TestPutsOfABatchHoldTheirLatchesDuringTheWrite(t *testing.T) {
	withLease(t, Options{}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		storage.beforeWrite = func(ctx context.Context, _ *engine.Batch) error {
			for _, key := range []string{"a", "b"} {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				_, err := srv.server.latches.Exclusive(ctx, []byte(key))
				cancel()
				assert.ErrorIs(t, err, context.DeadlineExceeded, key)
			}
			return nil
		}
		srv.inOneFrame(putRequest("a", "1"), putRequest("b", "1"))
		assert.EqualValues(t, 1, storage.writes.Load())
	})
}

func TestEachPutOfABatchCountsAsInProgress(t *testing.T) {
	withLease(t, Options{MaxRequests: 2}, func(t *testing.T, srv *testServer, storage *leasedStorage) {
		storage.beforeWrite = func(context.Context, *engine.Batch) error {
			time.Sleep(time.Second)
			return nil
		}
		refused := 0
		for _, answer := range srv.inOneFrame(putRequest("a", "1"), putRequest("b", "1"), putRequest("c", "1")) {
			if answer.GetRawPut().GetRegionError().GetServerIsBusy() != nil {
				refused++
			}
		}
		assert.Equal(t, 1, refused)
	})
}

func TestMetricsCountEachPutOfABatch(t *testing.T) {
	metrics := NewMetrics()
	withLease(t, Options{Metrics: metrics}, func(t *testing.T, srv *testServer, _ *leasedStorage) {
		srv.inOneFrame(putRequest("a", "1"), putRequest("b", "1"))
		assert.EqualValues(t, 2, countedPuts(t, metrics))
	})
}

// countedPuts returns the number of requests in the metrics. All must be puts with one result.
func countedPuts(t *testing.T, metrics *Metrics) float64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.requests)
	families, err := registry.Gather()
	require.NoError(t, err)
	require.Len(t, families[0].GetMetric(), 1)
	counted := families[0].GetMetric()[0]
	assert.Equal(t, "RawPut", counted.GetLabel()[0].GetValue())
	return counted.GetCounter().GetValue()
}
