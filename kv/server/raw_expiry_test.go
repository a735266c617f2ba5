// Tests of when raw pairs expire.

package server

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/proto/kvrpcpb"
)

// stallingStorage calls a function after each snapshot.
type stallingStorage struct {
	engineStorage
	stall func()
}

func (s stallingStorage) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	defer s.stall()
	return s.engineStorage.Snapshot(ctx, rc)
}

// A pair with a three-second TTL is rewritten every second, so it never expires. Each read stalls
// for four seconds after taking its snapshot.
func TestStalledReadFindsAPairThatNeverExpired(t *testing.T) {
	ctx := t.Context()
	key := []byte("k")
	storage, _ := newEngineStorage(t)
	var c clock
	writer := New(storage, Options{Now: c.now})
	renew := func() {
		for range 4 {
			c.seconds.Add(1)
			_, err := writer.RawPut(ctx, &kvrpcpb.RawPutRequest{Key: key, Value: []byte("v"), Ttl: 3})
			require.NoError(t, err)
		}
	}
	renew()

	readAll := func(s *Server) (responses []string) {
		add := func(resp any, err error) {
			require.NoError(t, err)
			responses = append(responses, fmt.Sprintf("%T %[1]v", resp))
		}
		allKeys := []*kvrpcpb.KeyRange{{}}
		add(s.RawGet(ctx, &kvrpcpb.RawGetRequest{Key: key}))
		add(s.RawBatchGet(ctx, &kvrpcpb.RawBatchGetRequest{Keys: [][]byte{key}}))
		add(s.RawScan(ctx, &kvrpcpb.RawScanRequest{Limit: 1}))
		add(s.rawScanWithTTLs(ctx, &kvrpcpb.RawScanRequest{Limit: 1}))
		add(s.RawBatchScan(ctx, &kvrpcpb.RawBatchScanRequest{Ranges: allKeys, EachLimit: 1}))
		add(s.RawGetKeyTTL(ctx, &kvrpcpb.RawGetKeyTTLRequest{Key: key}))
		add(s.RawChecksum(ctx, &kvrpcpb.RawChecksumRequest{Ranges: allKeys}))
		add(s.RawCompareAndSwap(ctx, &kvrpcpb.RawCASRequest{Key: key, PreviousValue: []byte("other")}))
		return responses
	}
	stalling := New(stallingStorage{storage, renew}, Options{Now: c.now})
	assert.Equal(t, readAll(writer), readAll(stalling))
}

// The second in which the put happens counts as a full second, as the client's PutTTL documents.
func TestPairExpiresUpToASecondEarly(t *testing.T) {
	storage, _ := newEngineStorage(t)
	now := time.UnixMilli(100_960)
	server := New(storage, Options{Now: func() time.Time { return now }})
	takeAfter := func(d time.Duration) bool {
		now = now.Add(d)
		swap := &kvrpcpb.RawCASRequest{Key: []byte("lock"), PreviousNotExist: true, Ttl: 2}
		resp, err := server.RawCompareAndSwap(t.Context(), swap)
		require.NoError(t, err)
		return resp.GetSucceed()
	}
	require.True(t, takeAfter(0))
	assert.False(t, takeAfter(time.Second), "the pair has expired more than a second early")
	assert.True(t, takeAfter(40*time.Millisecond), "the pair has outlived its last second")
}
