// Tests of the raw calls: latches, the sweep of expired pairs, and failures. Package raw tests what
// each command computes.

package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/kv/engine"
	logentry "tinykv/kv/raftstore/command"
	"tinykv/kv/raw"
	"tinykv/proto/kvrpcpb"
)

// Several clients increment one counter: each reads it, swaps in the next number, and retries if
// the swap fails. At the end, the counter must equal the number of successful swaps.
func TestConcurrentCompareAndSwapLosesNoUpdate(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	const workers, each = 8, 30
	key := []byte("counter")
	var wait sync.WaitGroup
	for range workers {
		wait.Go(func() {
			for done := 0; done < each; {
				current, err := srv.kv.RawGet(srv.ctx(), &kvrpcpb.RawGetRequest{Key: key})
				if !assert.NoError(t, err) {
					return
				}
				count := 0
				fmt.Sscan(string(current.GetValue()), &count) // a missing value counts as 0
				swapped, err := srv.kv.RawCompareAndSwap(srv.ctx(), &kvrpcpb.RawCASRequest{
					Key: key, PreviousNotExist: current.GetNotFound(), PreviousValue: current.GetValue(),
					Value: fmt.Append(nil, count+1),
				})
				if !assert.NoError(t, err) {
					return
				}
				if !assert.Empty(t, swapped.GetError()) {
					return
				}
				if swapped.GetSucceed() {
					done++
				}
			}
		})
	}
	wait.Wait()
	resp, err := srv.kv.RawGet(srv.ctx(), &kvrpcpb.RawGetRequest{Key: key})
	require.NoError(t, err)
	assert.Equal(t, fmt.Sprint(workers*each), string(resp.GetValue()))
}

// hookedStorage calls afterSnapshot after each snapshot.
type hookedStorage struct {
	engineStorage
	afterSnapshot func()
}

func (b hookedStorage) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	snap, err := b.engineStorage.Snapshot(ctx, rc)
	b.afterSnapshot()
	return snap, err
}

// Right after a swap has taken its snapshot, the test attempts another write to the same key. That
// write must wait for the swap's latch and therefore exceed its deadline.
func TestCompareAndSwapExcludesOtherWrites(t *testing.T) {
	key := []byte("k")
	for name, write := range map[string]func(*Server, context.Context) error{
		"put": func(s *Server, ctx context.Context) error {
			_, err := s.RawPut(ctx, &kvrpcpb.RawPutRequest{Key: key, Value: []byte("other")})
			return err
		},
		"batch put": func(s *Server, ctx context.Context) error {
			_, err := s.RawBatchPut(ctx, &kvrpcpb.RawBatchPutRequest{
				Pairs: []*kvrpcpb.KvPair{{Key: []byte("z")}, {Key: key}},
			})
			return err
		},
		"delete": func(s *Server, ctx context.Context) error {
			_, err := s.RawDelete(ctx, &kvrpcpb.RawDeleteRequest{Key: key})
			return err
		},
		"delete range": func(s *Server, ctx context.Context) error {
			_, err := s.RawDeleteRange(ctx, &kvrpcpb.RawDeleteRangeRequest{StartKey: []byte("a")})
			return err
		},
		"swap": func(s *Server, ctx context.Context) error {
			_, err := s.RawCompareAndSwap(ctx, &kvrpcpb.RawCASRequest{Key: key, PreviousNotExist: true})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			storage, _ := newEngineStorage(t)
			var server *Server
			tryWrite := sync.OnceFunc(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond) // the swap holds the latch
				defer cancel()
				assert.ErrorIs(t, write(server, ctx), context.DeadlineExceeded,
					"another write ran between the read and the write of a swap")
			})
			server = New(hookedStorage{storage, tryWrite}, Options{})
			resp, err := server.RawCompareAndSwap(t.Context(), &kvrpcpb.RawCASRequest{Key: key, PreviousNotExist: true})
			require.NoError(t, err)
			assert.True(t, resp.GetSucceed(), "the swap returned %v, %v", resp, err)
		})
	}
}

// Pairs k0, k1 and k2 expire. A client rewrites k1 while the sweep is running. The sweep must
// remove only the other two.
func TestSweepKeepsRewrittenPairs(t *testing.T) {
	storage, _ := newEngineStorage(t)
	clk := &clock{}
	clk.seconds.Store(1000)
	snapshots := 0
	var server *Server
	rewrite := func() {
		snapshots++
		if snapshots == 1 { // the sweep's snapshot contains the expired k1, but the sweep holds no latch yet
			_, err := server.RawPut(t.Context(), &kvrpcpb.RawPutRequest{Key: []byte("k1"), Value: []byte("fresh")})
			assert.NoError(t, err)
		}
	}
	server = New(hookedStorage{storage, rewrite}, Options{Now: clk.now})
	for i := range 3 {
		_, err := server.RawPut(t.Context(), &kvrpcpb.RawPutRequest{Key: fmt.Append(nil, "k", i), Ttl: 5})
		require.NoError(t, err)
	}
	clk.seconds.Store(1005)
	removed, err := server.SweepExpired(t.Context(), nil)
	require.NoError(t, err)
	assert.Equal(t, 2, removed)
	resp, err := server.RawGet(t.Context(), &kvrpcpb.RawGetRequest{Key: []byte("k1")})
	require.NoError(t, err)
	assert.Equal(t, "fresh", string(resp.GetValue()))
}

func TestSweepCoversAllColumnFamilies(t *testing.T) {
	storage, _ := newEngineStorage(t)
	clk := &clock{}
	server := New(storage, Options{Now: clk.now})
	for _, cf := range []string{"default", "lock", "write"} {
		_, err := server.RawPut(t.Context(), &kvrpcpb.RawPutRequest{Key: []byte("k"), Cf: cf, Ttl: 5})
		require.NoError(t, err)
	}
	clk.seconds.Add(5)
	removed, err := server.SweepExpired(t.Context(), nil)
	require.NoError(t, err)
	assert.Equal(t, 3, removed)
}

// entryStorage refuses a batch that doesn't fit in a log entry, as replicated storage does.
type entryStorage struct{ engineStorage }

func (s entryStorage) Write(ctx context.Context, rc *kvrpcpb.Context, b *engine.Batch) error {
	if b.Size() > logentry.MaxSize {
		return engine.ErrTooLarge
	}
	return s.engineStorage.Write(ctx, rc, b)
}

// The keys have the maximum size. Each sweep batch must still fit in a log entry.
func TestSweepRemovesManyLongKeys(t *testing.T) {
	storage, _ := newEngineStorage(t)
	clk := &clock{}
	server := New(entryStorage{storage}, Options{Now: clk.now})
	const pairs = 1024
	for i := range pairs {
		_, err := server.RawPut(t.Context(),
			&kvrpcpb.RawPutRequest{Key: fmt.Appendf(nil, "%0*d", raw.MaxKeySize, i), Ttl: 5})
		require.NoError(t, err)
	}
	clk.seconds.Add(5)
	removed, err := server.SweepExpired(t.Context(), nil)
	require.NoError(t, err)
	assert.Equal(t, pairs, removed)
}

// The context is cancelled after the second pair. The iterator checks its context every checkSteps
// steps, so it must stop long before the last pair.
func TestScanStopsWhenItsContextEnds(t *testing.T) {
	storage, _ := newEngineStorage(t)
	server := New(storage, Options{})
	var pairs []*kvrpcpb.KvPair
	for i := range 4 * checkSteps {
		pairs = append(pairs, &kvrpcpb.KvPair{Key: fmt.Appendf(nil, "%05d", i)})
	}
	_, err := server.RawBatchPut(t.Context(), &kvrpcpb.RawBatchPutRequest{Pairs: pairs})
	require.NoError(t, err)
	snap, err := storage.Engine.Snapshot()
	require.NoError(t, err)
	defer snap.Close()
	ctx, leave := context.WithCancelCause(t.Context())
	defer leave(nil)
	it, err := limited(ctx, snap).Iterator(engine.Raw, engine.IterOptions{})
	require.NoError(t, err)
	seen := 0
	for ok := it.First(); ok; ok = it.Next() {
		seen++
		if seen == 2 {
			leave(errDeadlineExceeded)
		}
	}
	assert.LessOrEqual(t, seen, checkSteps+1)
	assert.Nil(t, it.Key(), "an iterator that has stopped is on no pair")
	assert.Nil(t, it.Value())
	assert.ErrorIs(t, it.Err(), errDeadlineExceeded)
	assert.ErrorIs(t, it.Close(), errDeadlineExceeded)
}

func TestFailedDiskAcknowledgesNoWrite(t *testing.T) {
	storage, disk := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	disk.FailSync(errors.New("the disk is full"))
	for i := range 3 {
		resp, err := srv.kv.RawPut(srv.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("k"), Value: []byte("v")})
		require.NoError(t, err, "put %d on a failed disk", i)
		assert.NotEmpty(t, resp.GetError(), "put %d on a failed disk", i)
		swap, err := srv.kv.RawCompareAndSwap(srv.ctx(),
			&kvrpcpb.RawCASRequest{Key: []byte("x"), PreviousNotExist: true})
		require.NoError(t, err, "swap %d on a failed disk", i)
		assert.NotEmpty(t, swap.GetError(), "swap %d on a failed disk", i)
		assert.False(t, swap.GetSucceed(), "swap %d on a failed disk", i)
	}
}

func TestUnknownCallsAreUnimplemented(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	_, err := srv.kv.UnsafeDestroyRange(srv.ctx(), &kvrpcpb.UnsafeDestroyRangeRequest{}) // this storage has no regions
	assert.Equal(t, codes.Unimplemented, status.Code(err))
}

func TestPanicEndsTheProcess(t *testing.T) {
	storage, _ := newEngineStorage(t)
	server := New(storage, Options{})
	assert.PanicsWithValue(t, "invariant 7 is broken", func() {
		_, _, _ = server.serve(t.Context(), "RawGet", nil, func(context.Context) (any, error) {
			panic("invariant 7 is broken")
		})
	})
}
