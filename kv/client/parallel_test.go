// Calls that span many regions run in parallel, up to a limit. Each request takes one roundTrip of
// virtual time.

package client

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

const roundTrip = 100 * time.Millisecond

// slowTransport responds to each request after one roundTrip, as if the region were empty. The
// exception is a checksum, which reports one pair so that the test can count the regions in the
// sum.
type slowTransport struct {
	mu       sync.Mutex
	requests int // requests sent so far
	running  int // requests in flight
	most     int // peak value of running
}

func (s *slowTransport) send(_ context.Context, _ string, req request) (Response, error) {
	s.mu.Lock()
	s.requests++
	s.running++
	s.most = max(s.most, s.running)
	s.mu.Unlock()
	time.Sleep(roundTrip)
	s.mu.Lock()
	s.running--
	s.mu.Unlock()
	switch req.name {
	case "RawScan":
		return &kvrpcpb.RawScanResponse{}, nil
	case "RawBatchGet":
		return &kvrpcpb.RawBatchGetResponse{}, nil
	case "RawBatchPut":
		return &kvrpcpb.RawBatchPutResponse{}, nil
	case "RawBatchDelete":
		return &kvrpcpb.RawBatchDeleteResponse{}, nil
	case "RawChecksum":
		return &kvrpcpb.RawChecksumResponse{TotalKvs: 1}, nil
	}
	return &kvrpcpb.RawDeleteRangeResponse{}, nil
}

func (s *slowTransport) close() error { return nil }

// Each call sends one request to each of 24 regions. With maxGroupsAtOnce = 8 requests at a time,
// that takes three round trips. A scan may take five because it starts with one region and
// increases its read-ahead only gradually.
func TestCallsOnManyRegionsRunInParallel(t *testing.T) {
	const regions = 24
	var keys [][]byte
	var pairs []Pair
	for i := range byte(regions) {
		keys = append(keys, []byte{'a' + i})
		pairs = append(pairs, Pair{Key: []byte{'a' + i}})
	}
	for name, test := range map[string]struct {
		call       func(ctx context.Context, kv Raw) error
		roundTrips int
	}{
		"checksum": {func(ctx context.Context, kv Raw) error {
			sum, err := kv.Checksum(ctx, region.Range{})
			assert.Equal(t, uint64(regions), sum.Pairs)
			return err
		}, 3},
		"batch get": {func(ctx context.Context, kv Raw) error {
			_, err := kv.BatchGet(ctx, keys)
			return err
		}, 3},
		"batch put":    {func(ctx context.Context, kv Raw) error { return kv.BatchPut(ctx, pairs) }, 3},
		"batch delete": {func(ctx context.Context, kv Raw) error { return kv.BatchDelete(ctx, keys) }, 3},
		"delete range": {func(ctx context.Context, kv Raw) error { return kv.DeleteRange(ctx, region.Range{}) }, 3},
		"scan": {func(ctx context.Context, kv Raw) error {
			_, err := kv.Scan(ctx, ScanOptions{}, 10)
			return err
		}, 5},
		"reverse scan": {func(ctx context.Context, kv Raw) error {
			_, err := kv.Scan(ctx, ScanOptions{Reverse: true}, 10)
			return err
		}, 5},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				c, _ := newScriptedClient(t)
				defer c.Close()
				s := &slowTransport{}
				c.stores = s
				// Cache one region per letter so that the client doesn't need a scheduler. For
				// example, "1 a-b 2" is region 1, covering the keys from a to b, at version 2.
				for i := range regions {
					r := reg(fmt.Sprintf("%d %c-%c 2", i+1, 'a'+i, 'a'+i+1))
					if i == 0 {
						r.Range.Start = nil
					}
					if i == regions-1 {
						r.Range.End = nil
					}
					c.cache.Insert(r, r.Peers[0])
				}
				begun := time.Now()
				require.NoError(t, test.call(t.Context(), c.Raw()))
				assert.Equal(t, regions, s.requests)
				assert.Equal(t, maxGroupsAtOnce, s.most)
				assert.LessOrEqual(t, time.Since(begun), time.Duration(test.roundTrips)*roundTrip)
			})
		})
	}
}
