// Tests of which failed requests get no response because their transaction may have committed.

package server

import (
	"bytes"
	"cmp"
	"io"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/kv/txn"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

// ourClient returns the context that package client sends with a prewrite or a commit.
func ourClient() *kvrpcpb.Context { return &kvrpcpb.Context{RequestSource: regionpb.KnowsUndetermined} }

// tikvClient returns the context that TiKV's current Go client sends with them.
func tikvClient() *kvrpcpb.Context { return &kvrpcpb.Context{MaxExecutionDurationMs: 60_000} }

func commitOf(startTS, commitTS uint64, key string) *kvrpcpb.CommitRequest {
	return &kvrpcpb.CommitRequest{StartVersion: startTS, CommitVersion: commitTS, Keys: [][]byte{[]byte(key)}}
}

// assertWithheld checks whether a request's response is withheld. callErr is the error from its
// unary call, and req is the same request, to be sent in a frame.
func assertWithheld(t *testing.T, want bool, srv *testServer, callErr error, req *batchRequest) {
	t.Helper()
	wantCode := codes.OK
	if want {
		wantCode = codes.Unavailable
	}
	assert.Equal(t, wantCode, status.Code(callErr), "the status of the unary call")
	stream := srv.stream()
	send(t, stream, 1, req)
	answers, _ := receive(t, stream, 1)
	assert.Equal(t, want, answers[1].GetCmd() == nil, "the response in the frame is empty")
}

func TestFailedCommitGetsNoResponseIfACopyMayHaveSucceeded(t *testing.T) {
	for name, test := range map[string]struct {
		err      error
		context  *kvrpcpb.Context
		withheld bool
	}{
		"undetermined":      {err: &region.UndeterminedError{}, withheld: true},
		"failed disk":       {err: engine.ErrFailed, withheld: true},
		"corrupt file":      {err: engine.ErrCorrupt, withheld: true},
		"collected record":  {err: &txn.TooOldError{}, withheld: true},
		"unknown error":     {err: assert.AnError, withheld: true},
		"our client":        {err: engine.ErrFailed, context: ourClient()},
		"region error":      {err: &region.NotLeaderError{}},
		"rolled back":       {err: &txn.TxnLockNotFoundError{}},
		"timestamp too low": {err: &txn.CommitTSExpiredError{}},
		"invalid timestamp": {err: txn.ErrBadTimestamp},
		"wrong API":         {err: &region.APIVersionError{}},
	} {
		t.Run(name, func(t *testing.T) {
			srv := newTestServer(t, failingStorage{test.err}, Options{})
			req := commitOf(10, 15, "a")
			req.Context = cmp.Or(test.context, tikvClient())
			_, err := srv.kv.KvCommit(srv.ctx(), req)
			framed := &batchRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_Commit{Commit: req}}
			assertWithheld(t, test.withheld, srv, err, framed)
		})
	}
}

func TestFailedPrewriteGetsNoResponseIfItMayHaveCommitted(t *testing.T) {
	twoPhases := onePhase(10, "a")
	twoPhases.TryOnePc = false
	ours := onePhase(10, "a")
	ours.Context = ourClient()
	undetermined := &region.UndeterminedError{}
	for name, test := range map[string]struct {
		req      *kvrpcpb.PrewriteRequest
		err      error
		withheld bool
	}{
		"one phase":    {req: onePhase(10, "a"), err: undetermined, withheld: true},
		"async commit": {req: asyncCommit(10, "a"), err: undetermined, withheld: true},
		"two phases":   {req: twoPhases, err: undetermined},
		"our client":   {req: ours, err: undetermined},
		"failed read":  {req: onePhase(10, "a"), err: engine.ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			srv := newTestServer(t, failingStorage{test.err}, Options{})
			test.req.Context = cmp.Or(test.req.Context, tikvClient())
			_, err := srv.kv.KvPrewrite(srv.ctx(), test.req)
			framed := &batchRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_Prewrite{Prewrite: test.req}}
			assertWithheld(t, test.withheld, srv, err, framed)
		})
	}
}

// An empty response would crash such a client, and an error would make it report a failed commit.
func TestClientWithoutAnExecutionLimitReallyLosesAWithheldResponse(t *testing.T) {
	srv := newTestServer(t, failingStorage{&region.UndeterminedError{}}, Options{})
	stream := srv.stream()
	send(t, stream, 1, &batchRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_Commit{Commit: commitOf(10, 15, "a")}})
	send(t, stream, 2, getRequest("a"))
	require.NoError(t, stream.CloseSend())

	answers, _ := receive(t, stream, 1)
	assert.NotContains(t, answers, uint64(1))
	_, err := stream.Recv()
	assert.ErrorIs(t, err, io.EOF)
}

// An empty response can't carry a reason, so the store must log it.
func TestReasonOfAWithheldResponseIsLogged(t *testing.T) {
	for _, reason := range []error{engine.ErrCorrupt, &txn.TooOldError{}} {
		var log bytes.Buffer
		s := New(failingStorage{reason}, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		req := &batchRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_Commit{Commit: commitOf(10, 15, "a")}}
		resp, _ := s.dispatch(t.Context(), commandOf(req))
		require.Nil(t, resp.GetCmd())
		assert.Contains(t, log.String(), reason.Error())
	}
}
