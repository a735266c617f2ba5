// Tests of how each kind of error is reported to the client (errors.go).

package server

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/kv/region"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/metapb"
	"tinykv/proto/tikvpb"
)

func TestRegionErrors(t *testing.T) {
	current := region.Region{
		ID:    4,
		Epoch: region.Epoch{ConfVer: 1, Version: 2},
		Peers: []region.Peer{{ID: 5, StoreID: 1}},
	}
	for _, c := range []struct {
		err  error
		want *errorpb.Error
	}{
		{
			err:  &region.NotFoundError{RegionID: 9},
			want: &errorpb.Error{RegionNotFound: &errorpb.RegionNotFound{RegionId: 9}},
		},
		{
			err:  &region.NotLeaderError{RegionID: 9},
			want: &errorpb.Error{NotLeader: &errorpb.NotLeader{RegionId: 9}},
		},
		{
			err: &region.NotLeaderError{RegionID: 9, Leader: region.Peer{ID: 3, StoreID: 2}},
			want: &errorpb.Error{
				NotLeader: &errorpb.NotLeader{RegionId: 9, Leader: &metapb.Peer{Id: 3, StoreId: 2}},
			},
		},
		{
			err: &region.EpochNotMatchError{Current: []region.Region{current}},
			want: &errorpb.Error{
				EpochNotMatch: &errorpb.EpochNotMatch{
					CurrentRegions: []*metapb.Region{{
						Id:          4,
						RegionEpoch: &metapb.RegionEpoch{ConfVer: 1, Version: 2},
						Peers:       []*metapb.Peer{{Id: 5, StoreId: 1}},
					}},
				},
			},
		},
		{
			err:  &region.MissingEpochError{RegionID: 9},
			want: &errorpb.Error{},
		},
		{
			err:  &region.StoreNotMatchError{Requested: 1, Actual: 2},
			want: &errorpb.Error{StoreNotMatch: &errorpb.StoreNotMatch{RequestStoreId: 1, ActualStoreId: 2}},
		},
		{
			err:  &region.PeerNotMatchError{Requested: 1, Actual: 2},
			want: &errorpb.Error{MismatchPeerId: &errorpb.MismatchPeerId{RequestPeerId: 1, StorePeerId: 2}},
		},
		{
			err: &region.KeyNotInRegionError{
				Key:      []byte("k"),
				RegionID: 7,
				Range:    region.Range{End: []byte("e")},
			},
			want: &errorpb.Error{
				KeyNotInRegion: &errorpb.KeyNotInRegion{Key: []byte("k"), RegionId: 7, EndKey: []byte("e")},
			},
		},
		{
			err:  &region.BusyError{Reason: "r", Backoff: time.Second},
			want: &errorpb.Error{ServerIsBusy: &errorpb.ServerIsBusy{Reason: "r", BackoffMs: 1000}},
		},
		{
			err:  &region.StaleCommandError{},
			want: &errorpb.Error{StaleCommand: &errorpb.StaleCommand{}},
		},
		{
			err:  engine.ErrClosed,
			want: &errorpb.Error{ServerIsBusy: &errorpb.ServerIsBusy{Reason: "the store is stopping"}},
		},
		{
			err:  errDeadlineExceeded,
			want: &errorpb.Error{ServerIsBusy: &errorpb.ServerIsBusy{Reason: "deadline is exceeded"}},
		},
	} {
		got := regionError(fmt.Errorf("attempted: %w", c.err), nil)
		require.NotNil(t, got, "%T", c.err)
		c.want.Message = "attempted: " + c.err.Error()
		assert.Equal(t, c.want.String(), got.String())
	}

	// These errors are not region errors.
	for _, err := range []error{
		raw.ErrEmptyKey, engine.ErrUnknownCF, engine.ErrFailed, engine.ErrCorrupt, &region.UndeterminedError{},
		&region.APIVersionError{},
	} {
		assert.Nil(t, regionError(err, nil), "%v", err)
	}
}

// failingStorage fails every request.
type failingStorage struct{ err error }

func (s failingStorage) Snapshot(context.Context, *kvrpcpb.Context) (engine.Snapshot, error) {
	return nil, s.err
}
func (s failingStorage) Write(context.Context, *kvrpcpb.Context, *engine.Batch) error { return s.err }

func TestErrorsOfUnaryCallsAndFrames(t *testing.T) {
	for _, c := range []struct {
		err    error      // the error the storage returns
		region bool       // the response has a region error
		text   string     // the error text in the response
		code   codes.Code // the unary call's status; there is a response only with codes.OK
	}{
		{err: &region.StaleCommandError{}, region: true, code: codes.OK},
		{err: engine.ErrCorrupt, text: engine.ErrCorrupt.Error(), code: codes.OK},
		{err: context.Canceled, text: "context canceled", code: codes.Canceled},
	} {
		srv := newTestServer(t, failingStorage{c.err}, Options{})
		unary, err := srv.kv.RawGet(srv.ctx(), &kvrpcpb.RawGetRequest{Key: []byte("k")})
		assert.Equal(t, c.code, status.Code(err), "%v", c.err)
		stream := srv.stream()
		send(t, stream, 1, getRequest("k"))
		answers, _ := receive(t, stream, 1)
		responses := []*kvrpcpb.RawGetResponse{answers[1].GetRawGet()}
		if c.code == codes.OK {
			responses = append(responses, unary)
		}
		for _, resp := range responses {
			assert.Equal(t, c.region, resp.GetRegionError() != nil, "%v", c.err)
			assert.Equal(t, c.text, resp.GetError())
			assert.False(t, resp.GetNotFound())
		}
	}
}

// These responses have no field for error text, so the error must appear in the region error and in
// a pair. The scan's limit is too large, and the batch get names an unknown column family.
func TestInvalidScanIsReportedInBothErrorFields(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	scan, err := srv.kv.RawScan(srv.ctx(), &kvrpcpb.RawScanRequest{Limit: 1 << 31})
	require.NoError(t, err)
	batch, err := srv.kv.RawBatchGet(srv.ctx(), &kvrpcpb.RawBatchGetRequest{Cf: "nosuch", Keys: [][]byte{{1}}})
	require.NoError(t, err)
	for name, got := range map[string]struct {
		region *errorpb.Error
		pairs  []*kvrpcpb.KvPair
	}{"RawScan": {scan.RegionError, scan.Kvs}, "RawBatchGet": {batch.RegionError, batch.Pairs}} {
		require.NotNil(t, got.region.GetRaftEntryTooLarge(), name)
		assert.NotEmpty(t, got.region.GetMessage(), name)
		require.Len(t, got.pairs, 1, name)
		assert.NotEmpty(t, got.pairs[0].GetError().GetAbort(), name)
	}
}

func TestResultTooLargeCarriesItsSize(t *testing.T) {
	for err, want := range map[error]uint64{raw.ErrResultTooLarge: raw.MaxResultSize, raw.ErrBadLimit: 0} {
		resp := &kvrpcpb.RawScanResponse{}
		setError(resp.ProtoReflect(), fmt.Errorf("scan: %w", err), nil)
		assert.Equal(t, want, resp.GetRegionError().GetRaftEntryTooLarge().GetEntrySize(), "%v", err)
	}
}

// limitedStorage has a lower batch size limit than its engine, as replicated storage does.
type limitedStorage struct {
	engineStorage
	limit int // maximum batch size, in bytes
}

func (n limitedStorage) Write(ctx context.Context, rc *kvrpcpb.Context, b *engine.Batch) error {
	if b.Size() > n.limit {
		return fmt.Errorf("%w: %d bytes, the limit is %d", engine.ErrTooLarge, b.Size(), n.limit)
	}
	return n.engineStorage.Write(ctx, rc, b)
}

// The storage accepts batches of up to 1000 bytes. Larger writes are refused, both as unary calls
// and in a frame. Small requests in the same frame still succeed.
func TestBatchTooLargeIsRaftEntryTooLarge(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, limitedStorage{storage, 1000}, Options{})
	large := &kvrpcpb.RawBatchPutRequest{Context: &kvrpcpb.Context{RegionId: 4}}
	for i := range 10 {
		large.Pairs = append(large.Pairs, &kvrpcpb.KvPair{Key: fmt.Append(nil, i), Value: make([]byte, 100)})
	}
	check := func(how string, e *errorpb.Error, text string) {
		t.Helper()
		assert.Equal(t, uint64(4), e.GetRaftEntryTooLarge().GetRegionId(), how)
		assert.GreaterOrEqual(t, e.GetRaftEntryTooLarge().GetEntrySize(), uint64(1000), how)
		assert.Contains(t, e.GetMessage(), "the limit is 1000", how)
		assert.Empty(t, text, how)
	}
	put, err := srv.kv.RawBatchPut(srv.ctx(), large)
	require.NoError(t, err)
	check("batch put", put.GetRegionError(), put.GetError())
	swap, err := srv.kv.RawCompareAndSwap(srv.ctx(), &kvrpcpb.RawCASRequest{Context: large.Context, Key: []byte("k"),
		PreviousNotExist: true, Value: make([]byte, 1000)})
	require.NoError(t, err)
	check("compare-and-swap", swap.GetRegionError(), swap.GetError())

	// Request 2 is too large. Requests 1 and 3 are small.
	stream := srv.stream()
	send(t, stream, 1, putRequest("a", "1"),
		&batchRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_RawBatchPut{RawBatchPut: large}}, putRequest("b", "2"))
	answers, _ := receive(t, stream, 3)
	check("in a frame", answers[2].GetRawBatchPut().GetRegionError(), answers[2].GetRawBatchPut().GetError())
	for _, id := range []uint64{1, 3} {
		got := answers[id].GetRawPut()
		require.NotNil(t, got, "%v", answers[id])
		assert.Nil(t, got.GetRegionError())
		assert.Empty(t, got.GetError())
	}
}

func TestDeleteRangeTooLargeIsAnErrorText(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, limitedStorage{storage, 0}, Options{})
	got, err := srv.kv.RawDeleteRange(srv.ctx(),
		&kvrpcpb.RawDeleteRangeRequest{StartKey: []byte("a"), EndKey: []byte("b")})
	require.NoError(t, err)
	assert.Nil(t, got.GetRegionError())
	assert.Contains(t, got.GetError(), "the limit is 0")
}

// A blocked put holds the latch on its key. A compare-and-swap waits for that latch until its 5 ms
// execution limit expires.
func TestExecutionLimitIsServerIsBusy(t *testing.T) {
	g := newBlockingStorage(t)
	defer close(g.open)
	srv := newTestServer(t, g, Options{})
	go srv.kv.RawPut(srv.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("slow")})
	<-g.waiting
	resp, err := srv.kv.RawCompareAndSwap(srv.ctx(), &kvrpcpb.RawCASRequest{
		Context: &kvrpcpb.Context{MaxExecutionDurationMs: 5}, Key: []byte("slow"), PreviousNotExist: true,
	})
	require.NoError(t, err)
	assert.Equal(t, "deadline is exceeded", resp.GetRegionError().GetServerIsBusy().GetReason())
	assert.False(t, errors.Is(errDeadlineExceeded, context.DeadlineExceeded))
}

// A client retries its request after a region error, so transactional commands get a region error
// for an undetermined write, but a raw put doesn't.
func TestOnlyTransactionsRepeatAnUndeterminedWrite(t *testing.T) {
	srv := newTestServer(t, failingStorage{&region.UndeterminedError{}}, Options{})
	assert.NotNil(t, srv.prewrite(10, "a").GetRegionError().GetStaleCommand())
	commit, err := srv.kv.KvCommit(srv.ctx(), &kvrpcpb.CommitRequest{Context: ourClient(), StartVersion: 10})
	require.NoError(t, err)
	assert.NotNil(t, commit.GetRegionError().GetStaleCommand())
	put, err := srv.kv.RawPut(srv.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("a")})
	require.NoError(t, err)
	assert.Nil(t, put.GetRegionError())
}

func TestRegionErrorOfUnsafeDestroyRangeIsAText(t *testing.T) {
	resp := &kvrpcpb.UnsafeDestroyRangeResponse{}
	setError(resp.ProtoReflect(), &region.NotLeaderError{}, nil)
	assert.NotEmpty(t, resp.GetError())
}
