// Tests of the memory limit for responses. A response larger than smallBytes needs one of a few
// slots (memory_limit.go). Most tests take all the slots and then check which requests wait.

package server

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/kvrpcpb"
)

// largeBytes is the size of a value that needs a slot. It also exceeds gRPC's flow control window,
// so the server holds such a response until the client reads it.
const largeBytes = 4 * smallBytes

// countingStorage counts snapshots, writes, and the bytes that its snapshots return from Get.
type countingStorage struct {
	engineStorage
	snapshots, writes, bytesRead atomic.Int64
}

func (s *countingStorage) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	s.snapshots.Add(1)
	snap, err := s.engineStorage.Snapshot(ctx, rc)
	return countingSnapshot{snap, &s.bytesRead}, err
}

func (s *countingStorage) Write(ctx context.Context, rc *kvrpcpb.Context, b *engine.Batch) error {
	s.writes.Add(1)
	return s.engineStorage.Write(ctx, rc, b)
}

type countingSnapshot struct {
	engine.Snapshot
	bytesRead *atomic.Int64
}

func (s countingSnapshot) Get(cf engine.CF, key []byte) ([]byte, error) {
	value, err := s.Snapshot.Get(cf, key)
	s.bytesRead.Add(int64(len(value)))
	return value, err
}

// withLargeValue runs f in virtual time, with a server that has a large value under the key
// "large". The value is stored twice: as a raw pair and by a transaction that committed at 2. After
// f returns, all memory must be free.
func withLargeValue(t *testing.T, f func(t *testing.T, srv *testServer, storage *countingStorage)) {
	virtualtime.Test(t, func(t *testing.T) {
		storage := &countingStorage{}
		storage.engineStorage, _ = newEngineStorage(t)
		srv := newTestServer(t, storage, Options{Timestamp: func(context.Context) (uint64, error) { return 1, nil }})
		key := []byte("large")
		value := make([]byte, largeBytes)
		must(srv.kv.RawPut(srv.ctx(), &kvrpcpb.RawPutRequest{Key: key, Value: value}))
		must(srv.kv.KvPrewrite(srv.ctx(), &kvrpcpb.PrewriteRequest{
			StartVersion: 1, PrimaryLock: key, Mutations: []*kvrpcpb.Mutation{{Key: key, Value: value}},
		}))
		srv.commit(1, 2, "large")
		storage.snapshots.Store(0)
		storage.writes.Store(0)
		f(t, srv, storage)
		synctest.Wait()
		assert.True(t, srv.server.memory.slots.TryAcquire(responseSlots), "a slot was not freed")
		assert.Zero(t, srv.server.memory.returned.Load(), "the values of a write were not released")
	})
}

// must returns resp. A call in these tests can fail only by exceeding its deadline, which means it
// waited for memory.
func must[T any](resp T, err error) T {
	if err != nil {
		panic(fmt.Sprint("wanted a response, got ", err))
	}
	return resp
}

// takeSlots takes all the slots, as large reads from other clients would.
func (srv *testServer) takeSlots() (release func()) {
	require.True(srv.t, srv.server.memory.slots.TryAcquire(responseSlots))
	return func() { srv.server.memory.slots.Release(responseSlots) }
}

// rows returns n mutations that put value, along with their keys. The keys are the numbers first,
// first+1, and so on, padded to five digits.
func rows(first, n int, value []byte) (mutations []*kvrpcpb.Mutation, keys [][]byte) {
	for i := range n {
		keys = append(keys, fmt.Appendf(nil, "%05d", first+i))
		mutations = append(mutations, &kvrpcpb.Mutation{Key: keys[i], Value: value})
	}
	return mutations, keys
}

// No slot is free. A one-phase commit that reads more than smallBytes must still succeed, with one
// snapshot and one write.
func TestOnePhaseCommitRunsOnceWithoutMemory(t *testing.T) {
	withLargeValue(t, func(t *testing.T, srv *testServer, storage *countingStorage) {
		defer srv.takeSlots()()
		for round := range uint64(2) { // the second commit reads the versions written by the first
			mutations, keys := rows(0, 1000, make([]byte, 200))
			resp := must(srv.kv.KvPrewrite(srv.ctx(), &kvrpcpb.PrewriteRequest{
				Context:      &kvrpcpb.Context{MaxExecutionDurationMs: 1000},
				StartVersion: 10 + 10*round, PrimaryLock: keys[0], Mutations: mutations, TryOnePc: true,
			}))
			require.Nil(t, resp.GetRegionError())
			assert.NotZero(t, resp.GetOnePcCommitTs())
		}
		assert.EqualValues(t, 2, storage.snapshots.Load())
		assert.EqualValues(t, 2, storage.writes.Load())
	})
}

func TestCommitsOfALargeTransactionDontWaitForMemory(t *testing.T) {
	withLargeValue(t, func(t *testing.T, srv *testServer, storage *countingStorage) {
		defer srv.takeSlots()()
		const parts, each = 2 * responseSlots, 100 // each is the number of keys per part
		primary := make([]byte, 1<<10)             // every lock has a copy, so a commit reads more than smallBytes
		var wait sync.WaitGroup
		for part := range parts {
			wait.Go(func() {
				mutations, keys := rows(part*each, each, make([]byte, 1000))
				must(srv.kv.KvPrewrite(srv.ctx(),
					&kvrpcpb.PrewriteRequest{StartVersion: 10, PrimaryLock: primary, Mutations: mutations}))
				resp := must(srv.kv.KvCommit(srv.ctx(),
					&kvrpcpb.CommitRequest{StartVersion: 10, CommitVersion: 11, Keys: keys}))
				assert.Nil(t, resp.GetRegionError())
				assert.Nil(t, resp.GetError())
			})
		}
		wait.Wait()
		assert.EqualValues(t, 2*parts, storage.writes.Load())
	})
}

// No slot is free. Reads with small responses must not wait, even if they read many values.
func TestSmallReadsDontWaitForMemory(t *testing.T) {
	withLargeValue(t, func(t *testing.T, srv *testServer, _ *countingStorage) {
		defer srv.takeSlots()()
		var pairs []*kvrpcpb.KvPair
		for i := range 100 {
			pairs = append(pairs, &kvrpcpb.KvPair{Key: fmt.Append(nil, i), Value: make([]byte, smallBytes/2)})
		}
		must(srv.kv.RawBatchPut(srv.ctx(), &kvrpcpb.RawBatchPutRequest{Pairs: pairs}))
		assert.NotEmpty(t, must(srv.kv.RawGet(srv.ctx(), &kvrpcpb.RawGetRequest{Key: []byte("1")})).GetValue())
		assert.Len(t, must(srv.kv.RawScan(srv.ctx(), &kvrpcpb.RawScanRequest{Limit: 100, KeyOnly: true})).GetKvs(), 100)
		sum := must(srv.kv.RawChecksum(srv.ctx(),
			&kvrpcpb.RawChecksumRequest{Ranges: []*kvrpcpb.KeyRange{{EndKey: []byte("a")}}}))
		assert.EqualValues(t, 100, sum.GetTotalKvs())
	})
}

// call returns a function that makes a unary call.
func call[Req any, Resp proto.Message](
	srv *testServer, method func(context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) func() proto.Message {
	return func() proto.Message { return must(method(srv.ctx(), req)) }
}

// Each kind of read runs first with free slots, then with all slots taken for one second. The
// second run must wait for that second, take only one snapshot, and return the same response.
func TestLargeReadsWaitForASlotAndRunOnce(t *testing.T) {
	withLargeValue(t, func(t *testing.T, srv *testServer, storage *countingStorage) {
		// 20 locks with a long primary key make responses that report locks large.
		mutations, _ := rows(0, 20, nil)
		must(srv.kv.KvPrewrite(srv.ctx(), &kvrpcpb.PrewriteRequest{
			StartVersion: 3, PrimaryLock: make([]byte, txn.MaxKeySize), Mutations: mutations,
		}))
		kv := srv.kv
		key := []byte("large")
		for name, read := range map[string]func() proto.Message{
			"RawGet":      call(srv, kv.RawGet, &kvrpcpb.RawGetRequest{Key: key}),
			"RawBatchGet": call(srv, kv.RawBatchGet, &kvrpcpb.RawBatchGetRequest{Keys: [][]byte{key, key}}),
			"RawScan":     call(srv, kv.RawScan, &kvrpcpb.RawScanRequest{Limit: 2, Reverse: true}),
			"RawBatchScan": call(srv, kv.RawBatchScan,
				&kvrpcpb.RawBatchScanRequest{EachLimit: 2, Ranges: []*kvrpcpb.KeyRange{{}, {}}}),
			"Get":           call(srv, kv.KvGet, &kvrpcpb.GetRequest{Key: key, Version: 5}),
			"BatchGet":      call(srv, kv.KvBatchGet, &kvrpcpb.BatchGetRequest{Keys: [][]byte{key}, Version: 5}),
			"Scan":          call(srv, kv.KvScan, &kvrpcpb.ScanRequest{StartKey: key, Limit: 2, Version: 5}),
			"Scan of locks": call(srv, kv.KvScan, &kvrpcpb.ScanRequest{Limit: 20, Version: 5, KeyOnly: true}),
			"ScanLock":      call(srv, kv.KvScanLock, &kvrpcpb.ScanLockRequest{MaxVersion: 5}),
			"MvccGetByKey":  call(srv, kv.MvccGetByKey, &kvrpcpb.MvccGetByKeyRequest{Key: key}),
		} {
			want := read()
			require.Greater(t, proto.Size(want), smallBytes, name)
			synctest.Wait()
			storage.snapshots.Store(0)
			release := srv.takeSlots()
			time.AfterFunc(time.Second, release)
			begun := time.Now()
			assert.True(t, proto.Equal(want, read()), "%s has another response after a wait", name)
			require.Equal(t, time.Second, time.Since(begun), name)
			assert.EqualValues(t, 1, storage.snapshots.Load(), name)
		}
	})
}

// A limited iterator and the engine's own iterator make the same random moves and must find the
// same pairs. No slot is free at first, so for most seeds the limited iterator waits once.
func TestIteratorContinuesAfterAWait(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		waits := 0
		for seed := range uint64(200) {
			random := rand.New(rand.NewPCG(seed, 0))
			key := func() []byte { return []byte{byte('a' + random.IntN(12))} }
			storage, _ := newEngineStorage(t)
			var batch engine.Batch
			for range 10 {
				batch.Put(engine.Raw, key(), make([]byte, random.IntN(smallBytes/4)))
			}
			require.NoError(t, storage.Engine.Write(&batch, engine.Buffered))
			snap := must(storage.Engine.Snapshot())

			// One slot becomes free after a second.
			memory := newResponseMemory()
			require.True(t, memory.slots.TryAcquire(responseSlots))
			time.AfterFunc(time.Second, func() { memory.slots.Release(1) })
			connCtx := connectionStats{}.TagConn(t.Context(), nil)
			ctx, held := memory.reserve(connCtx, &kvrpcpb.RawScanRequest{})

			bounds := engine.IterOptions{Lower: []byte("b"), Upper: []byte("k")}
			want := must(snap.Iterator(engine.Raw, bounds))
			got := must(limited(ctx, snap).Iterator(engine.Raw, bounds))
			bounds.Lower[0], bounds.Upper[0] = 'a', 'z' // each iterator has its own copy of the bounds
			for step := range 40 {
				target := key()
				choice := random.IntN(8)
				move := func(it engine.Iterator) bool {
					switch choice {
					case 0:
						return it.First()
					case 1:
						return it.Last()
					case 2, 3:
						return it.Next()
					case 4, 5:
						return it.Prev()
					case 6:
						return it.SeekGE(target)
					}
					return it.SeekLT(target)
				}
				require.Equal(t, move(want), move(got), "seed %d, step %d", seed, step)
				require.Equal(t, want.Key(), got.Key(), "seed %d, step %d", seed, step)
				require.True(t, bytes.Equal(want.Value(), got.Value()), "seed %d, step %d: another value", seed, step)
			}
			require.NoError(t, got.Close())
			if held.slot {
				waits++
			}
		}
		assert.Greater(t, waits, 100)
	})
}

func TestWaitForASlotEndsWithItsRequest(t *testing.T) {
	withLargeValue(t, func(t *testing.T, srv *testServer, _ *countingStorage) {
		defer srv.takeSlots()()
		rc := &kvrpcpb.Context{MaxExecutionDurationMs: 1000}
		for range 2 * connectionSlots { // more requests than the connection has slots
			get := must(srv.kv.RawGet(srv.ctx(), &kvrpcpb.RawGetRequest{Context: rc, Key: []byte("large")}))
			assert.Equal(t, errDeadlineExceeded.Reason, get.GetRegionError().GetServerIsBusy().GetReason())
			scan := must(srv.kv.RawScan(srv.ctx(), &kvrpcpb.RawScanRequest{Context: rc, Limit: 1}))
			assert.Equal(t, errDeadlineExceeded.Reason, scan.GetRegionError().GetServerIsBusy().GetReason())
		}
	})
}

func TestLineOfReadsIsBounded(t *testing.T) {
	withLargeValue(t, func(t *testing.T, srv *testServer, _ *countingStorage) {
		defer srv.takeSlots()()
		srv.server.memory.waiting.Store(maxWaiting)
		scan := must(srv.kv.RawScan(srv.ctx(), &kvrpcpb.RawScanRequest{Limit: 1}))
		assert.Equal(t, errNoMemory.Reason, scan.GetRegionError().GetServerIsBusy().GetReason())
	})
}

func TestWriteThatReturnsLargeValuesIsRefusedBeforeItWrites(t *testing.T) {
	withLargeValue(t, func(t *testing.T, srv *testServer, storage *countingStorage) {
		defer srv.takeSlots()()
		key := []byte("large")
		swap := &kvrpcpb.RawCASRequest{Key: key, PreviousValue: make([]byte, largeBytes), Value: []byte("new")}
		lock := &kvrpcpb.PessimisticLockRequest{
			PrimaryLock:  key,
			StartVersion: 5,
			ForUpdateTs:  5,
			Mutations:    []*kvrpcpb.Mutation{{Key: key}},
			ReturnValues: true,
		}
		srv.server.memory.returned.Add(maxReturnedBytes)
		assert.NotNil(t, must(srv.kv.RawCompareAndSwap(srv.ctx(), swap)).GetRegionError().GetServerIsBusy())
		assert.NotNil(t, must(srv.kv.KvPessimisticLock(srv.ctx(), lock)).GetRegionError().GetServerIsBusy())
		assert.Zero(t, storage.writes.Load())
		srv.server.memory.returned.Add(-maxReturnedBytes)
		assert.True(t, must(srv.kv.RawCompareAndSwap(srv.ctx(), swap)).GetSucceed(), "a write needs no slot")
		assert.Len(t, must(srv.kv.KvPessimisticLock(srv.ctx(), lock)).GetValues(), 1, "a write needs no slot")
	})
}

// A client requests large values but never reads the responses, which must take exactly the
// connection's share of the slots. withLargeValue checks that they are freed when the stream ends.
func TestUnreadResponsesHoldMemoryUntilTheStreamEnds(t *testing.T) {
	for name, closes := range map[string]bool{"the client cancels it": false, "the connection breaks": true} {
		t.Run(name, func(t *testing.T) {
			withLargeValue(t, func(t *testing.T, srv *testServer, _ *countingStorage) {
				ctx, cancel := context.WithCancel(srv.ctx())
				defer cancel()
				stream := must(srv.kv.BatchCommands(ctx))
				for id := range uint64(100) {
					send(t, stream, id, getRequest("large")) // never reads the response
				}
				synctest.Wait()
				slots := srv.server.memory.slots
				require.True(t, slots.TryAcquire(responseSlots-connectionSlots),
					"the connection has more than its share")
				assert.False(t, slots.TryAcquire(1), "the responses hold no slots")
				slots.Release(responseSlots - connectionSlots)
				small := must(srv.kv.RawGet(srv.ctx(), &kvrpcpb.RawGetRequest{Key: []byte("none")}))
				assert.True(t, small.GetNotFound())
				if closes {
					require.NoError(t, srv.conn.Close())
				} else {
					cancel()
				}
				synctest.Wait()
			})
		})
	}
}

// If a scan's values don't fit in one response, every key is returned with an error, so that no
// client mistakes a missing value for an empty one. A locked key still reports its lock.
func TestScanOmitsValuesThatExceedOneResponse(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	mutations, keys := rows(0, txn.MaxResultSize/txn.MaxValueSize+3, make([]byte, txn.MaxValueSize))
	for i, key := range keys {
		prewrite := &kvrpcpb.PrewriteRequest{StartVersion: 1, PrimaryLock: key, Mutations: mutations[i : i+1]}
		require.Empty(t, must(srv.kv.KvPrewrite(srv.ctx(), prewrite)).GetErrors())
	}
	commit := &kvrpcpb.CommitRequest{StartVersion: 1, CommitVersion: 2, Keys: keys[1:]} // the first key stays locked
	require.Nil(t, must(srv.kv.KvCommit(srv.ctx(), commit)).GetError())

	scan := must(srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Limit: 100, Version: 5}))
	require.Nil(t, scan.GetError())
	require.Len(t, scan.GetPairs(), len(keys))
	assert.Equal(t, keys[0], scan.GetPairs()[0].GetError().GetLocked().GetKey())
	for i, pair := range scan.GetPairs()[1:] {
		assert.Equal(t, keys[i+1], pair.GetKey())
		assert.Equal(t, txn.ErrResultTooLarge.Error(), pair.GetError().GetAbort())
	}

	// An empty value is not omitted, because TiKV's Go client would skip its key.
	empty := []*kvrpcpb.Mutation{{Op: kvrpcpb.Op_Put, Key: keys[1]}}
	prewrite := &kvrpcpb.PrewriteRequest{StartVersion: 3, PrimaryLock: keys[1], Mutations: empty}
	require.Empty(t, must(srv.kv.KvPrewrite(srv.ctx(), prewrite)).GetErrors())
	commit = &kvrpcpb.CommitRequest{StartVersion: 3, CommitVersion: 4, Keys: keys[1:2]}
	require.Nil(t, must(srv.kv.KvCommit(srv.ctx(), commit)).GetError())
	scan = must(srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Limit: 100, Version: 5}))
	require.Len(t, scan.GetPairs(), len(keys))
	assert.Nil(t, scan.GetPairs()[1].GetError())
	assert.Equal(t, txn.ErrResultTooLarge.Error(), scan.GetPairs()[2].GetError().GetAbort())

	// The number of errors in one response is bounded.
	scan = must(srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Limit: raw.MaxScanLimit + 1, Version: 5}))
	require.Len(t, scan.GetPairs(), 1, "one pair without a key carries the error of the whole scan")
	assert.Empty(t, scan.GetPairs()[0].GetKey())
	assert.Contains(t, scan.GetPairs()[0].GetError().GetAbort(), txn.ErrResultTooLarge.Error())
}

// A scan must stop reading values once it knows that it will omit them. A standalone store has only
// one region, so nothing else bounds that work, and our client repeats it for every page.
func TestScanDoesNotReadTheValuesItOmits(t *testing.T) {
	storage := &countingStorage{}
	storage.engineStorage, _ = newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	mutations, keys := rows(0, txn.MaxResultSize/txn.MaxValueSize+2, make([]byte, txn.MaxValueSize))
	for i, key := range keys {
		prewrite := &kvrpcpb.PrewriteRequest{StartVersion: 1, PrimaryLock: key, Mutations: mutations[i : i+1]}
		require.Empty(t, must(srv.kv.KvPrewrite(srv.ctx(), prewrite)).GetErrors())
	}
	commit := &kvrpcpb.CommitRequest{StartVersion: 1, CommitVersion: 2, Keys: keys}
	require.Nil(t, must(srv.kv.KvCommit(srv.ctx(), commit)).GetError())

	storage.bytesRead.Store(0)
	scan := must(srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Limit: 100, Version: 5}))
	require.Len(t, scan.GetPairs(), len(keys))
	assert.LessOrEqual(t, storage.bytesRead.Load(), int64(txn.MaxResultSize+txn.MaxValueSize))
}

// The primary keys in the locks add up to more than txn.MaxResultSize. Requests that would return
// all these locks must fail.
func TestLocksCountTowardsTheSizeOfAResponse(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	primary := make([]byte, txn.MaxKeySize)
	mutations, keys := rows(0, txn.MaxResultSize/len(primary)+1, nil)
	for _, key := range keys {
		var batch engine.Batch
		mvcc.PutLock(&batch, mvcc.NewKey(key), mvcc.Lock{Kind: mvcc.KindDelete, Primary: primary, StartTS: 1})
		require.NoError(t, storage.Engine.Write(&batch, engine.Buffered))
	}
	for name, refusal := range map[string]*kvrpcpb.KeyError{
		"Scan":     must(srv.kv.KvScan(srv.ctx(), &kvrpcpb.ScanRequest{Limit: 10000, Version: 5})).GetError(),
		"BatchGet": must(srv.kv.KvBatchGet(srv.ctx(), &kvrpcpb.BatchGetRequest{Keys: keys, Version: 5})).GetError(),
		"ScanLock": must(srv.kv.KvScanLock(srv.ctx(), &kvrpcpb.ScanLockRequest{MaxVersion: 5})).GetError(),
		"CheckSecondaryLocks": must(srv.kv.KvCheckSecondaryLocks(srv.ctx(),
			&kvrpcpb.CheckSecondaryLocksRequest{Keys: keys, StartVersion: 1})).GetError(),
	} {
		assert.Contains(t, refusal.GetAbort(), txn.ErrResultTooLarge.Error(), name)
	}
	prewrite := must(srv.kv.KvPrewrite(srv.ctx(),
		&kvrpcpb.PrewriteRequest{StartVersion: 5, PrimaryLock: keys[0], Mutations: mutations}))
	require.NotEmpty(t, prewrite.GetErrors())
	assert.NotNil(t, prewrite.GetErrors()[0].GetLocked())
	assert.Less(t, proto.Size(prewrite), 2<<20, "a prewrite reports only the first locks")
}

func TestResponseAboveTheLimitOfAMessageIsRefused(t *testing.T) {
	server := New(nil, Options{})
	value := make([]byte, 1<<20)
	handle := func(ctx context.Context) (any, error) {
		reservationOf(ctx).count(engine.Raw, nil, value) // takes a slot
		resp := &kvrpcpb.RawScanResponse{}
		for range maxMessageSize / len(value) {
			resp.Kvs = append(resp.Kvs, &kvrpcpb.KvPair{Value: value})
		}
		return resp, nil
	}
	ctx := connectionStats{}.TagConn(t.Context(), nil)
	_, _, err := server.serve(ctx, "RawScan", &kvrpcpb.RawScanRequest{}, handle)
	assert.ErrorContains(t, err, txn.ErrResultTooLarge.Error())
	assert.True(t, server.memory.slots.TryAcquire(responseSlots), "its slot was not freed")
}
