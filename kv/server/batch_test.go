// Tests of BatchCommands streams. The send and receive helpers are in harness_test.go: the third
// argument to send is the id of the frame's first request, and receive returns responses by id.

package server

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tinykv/kv/engine"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

func TestBatchCommandsAnswersEachRequestByID(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	stream := srv.stream()
	const n = 300
	for i := range uint64(n) {
		send(t, stream, i, putRequest(fmt.Sprint("key", i), fmt.Sprint("value", i)))
	}
	receive(t, stream, n)

	// Read all the keys in one frame. The responses must share frames too.
	var gets []*batchRequest
	for i := range n {
		gets = append(gets, getRequest(fmt.Sprint("key", i)))
	}
	send(t, stream, 1000, gets...)
	answers, frames := receive(t, stream, n)
	for i := range uint64(n) {
		assert.Equal(t, fmt.Sprint("value", i), string(answers[1000+i].GetRawGet().GetValue()), "request %d", 1000+i)
	}
	assert.Less(t, frames, n)
	require.NoError(t, stream.CloseSend())
	_, err := stream.Recv()
	assert.Equal(t, io.EOF, err)
}

// blockingStorage blocks writes to keys that start with "slow" until open is closed.
type blockingStorage struct {
	engineStorage
	waiting chan struct{} // receives one value per blocked write
	open    chan struct{}
}

func (g blockingStorage) Write(ctx context.Context, rc *kvrpcpb.Context, b *engine.Batch) error {
	for op := range b.Ops() {
		if strings.HasPrefix(string(op.Key), "slow") {
			g.waiting <- struct{}{}
			<-g.open
		}
	}
	return g.engineStorage.Write(ctx, rc, b)
}

func newBlockingStorage(t *testing.T) blockingStorage {
	storage, _ := newEngineStorage(t)
	return blockingStorage{engineStorage: storage, waiting: make(chan struct{}, 100), open: make(chan struct{})}
}

func TestBatchCommandsRunsRequestsConcurrently(t *testing.T) {
	g := newBlockingStorage(t)
	stream := newTestServer(t, g, Options{}).stream()
	send(t, stream, 1, putRequest("slow", "1"), putRequest("fast", "2"))
	answers, _ := receive(t, stream, 1)
	require.NotNil(t, answers[2], "the slow request must not delay the other one")
	send(t, stream, 3, getRequest("fast"))
	answers, _ = receive(t, stream, 1)
	assert.Equal(t, "2", string(answers[3].GetRawGet().GetValue()))
	close(g.open)
	answers, _ = receive(t, stream, 1)
	assert.NotNil(t, answers[1].GetRawPut())
}

// The test holds the latch on one key. Request 1 waits for the latch and exceeds its 5 ms limit.
// Requests 2 and 3 share a 10-minute limit. Request 2 completes immediately, and request 3 must
// still succeed when the test releases the latch.
func TestEachRequestOfAFrameHasItsExecutionLimit(t *testing.T) {
	storage, _ := newEngineStorage(t)
	srv := newTestServer(t, storage, Options{})
	release, err := srv.server.latches.Exclusive(t.Context(), []byte("latched"))
	require.NoError(t, err)
	put := func(key string, millis uint64) *batchRequest {
		req := putRequest(key, "v")
		req.GetRawPut().Context = &kvrpcpb.Context{MaxExecutionDurationMs: millis}
		return req
	}
	stream := srv.stream()
	send(t, stream, 1, put("latched", 5), put("free", 600_000), put("latched", 600_000))
	answers, _ := receive(t, stream, 2)
	assert.Equal(t, "deadline is exceeded", answers[1].GetRawPut().GetRegionError().GetServerIsBusy().GetReason())
	release()
	answers, _ = receive(t, stream, 1)
	assert.Empty(t, answers[3].GetRawPut().String(), "the ends of requests 1 and 2 must not end request 3")
}

func TestStopDrainsBatchCommandsStreams(t *testing.T) {
	g := newBlockingStorage(t)
	srv := newTestServer(t, g, Options{})
	stream := srv.stream()
	send(t, stream, 1, putRequest("slow", "1"))
	<-g.waiting
	stopped := make(chan struct{})
	go func() {
		srv.stop()
		close(stopped)
	}()
	<-srv.server.stopping
	close(g.open)
	answers, _ := receive(t, stream, 1)
	require.NotNil(t, answers[1].GetRawPut())
	assert.Empty(t, answers[1].GetRawPut().Error)
	_, err := stream.Recv()
	assert.Equal(t, codes.Unavailable, status.Code(err))
	assert.Equal(t, regionpb.StreamDrained, status.Convert(err).Message())
	<-stopped
}

// losingStream is a stream that delivers one frame containing a put. It calls lost instead of
// sending the response.
type losingStream struct {
	batchStream
	ctx      context.Context
	received bool
	lost     func()
}

func (s *losingStream) Context() context.Context { return s.ctx }

func (s *losingStream) Recv() (*batchFrame, error) {
	if s.received {
		<-s.ctx.Done()
		return nil, s.ctx.Err()
	}
	s.received = true
	return &batchFrame{Requests: []*batchRequest{putRequest("a", "1")}, RequestIds: []uint64{1}}, nil
}

func (s *losingStream) SendMsg(any) error {
	s.lost()
	return io.ErrClosedPipe
}

func TestStreamThatHasLostAResponseIsNotDrained(t *testing.T) {
	storage, _ := newEngineStorage(t)
	server := New(storage, Options{})
	err := server.BatchCommands(&losingStream{ctx: t.Context(), lost: server.Stop})
	assert.ErrorIs(t, err, io.ErrClosedPipe)
}

func TestBatchCommandsRejectsMissingRequestIDs(t *testing.T) {
	storage, _ := newEngineStorage(t)
	stream := newTestServer(t, storage, Options{}).stream()
	require.NoError(t, stream.Send(&tikvpb.BatchCommandsRequest{Requests: []*batchRequest{getRequest("a")}}))
	_, err := stream.Recv()
	assert.Equal(t, codes.InvalidArgument, status.Code(err))
}

func TestBatchCommandsAcceptsEmptyFrames(t *testing.T) {
	storage, _ := newEngineStorage(t)
	stream := newTestServer(t, storage, Options{}).stream()
	send(t, stream, 1) // a frame with no requests

	// Request 1 has no command, and request 2 has the Empty command.
	send(t, stream, 1, &batchRequest{}, &batchRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_Empty{
		Empty: &tikvpb.BatchCommandsEmptyRequest{TestId: 9},
	}})
	answers, _ := receive(t, stream, 2)
	assert.Nil(t, answers[1].GetCmd())
	assert.Equal(t, uint64(9), answers[2].GetEmpty().GetTestId())
}

// The test sends an empty request for each command. The response must be for the same command. If
// the command has no handler, the response must contain an error that clients recognize.
func TestBatchCommandsRespondsWithMatchingType(t *testing.T) {
	storage, _ := newEngineStorage(t)
	server := New(storage, Options{})
	commands := (&batchRequest{}).ProtoReflect().Descriptor().Oneofs().ByName("cmd").Fields()
	unimplemented := 0
	for i := range commands.Len() {
		command := commands.Get(i)
		req := &batchRequest{}
		m := req.ProtoReflect()
		m.Set(command, m.NewField(command))
		resp, _ := server.dispatch(t.Context(), commandOf(req))
		answer := resp.ProtoReflect()
		answered := answer.WhichOneof(answer.Descriptor().Oneofs().ByName("cmd"))
		require.NotNil(t, answered, "the response to %s is %v", command.Name(), resp)
		require.Equal(t, command.Number(), answered.Number(), "the response to %s is %v", command.Name(), resp)
		inner := answer.Get(answered).Message() // for example, a RawGetResponse
		if _, err := server.route(t.Context(), req); status.Code(err) == codes.Unimplemented {
			unimplemented++
			assert.True(t, errorField(inner), "%s has no handler, and the response is %v", command.Name(), resp)
			assert.Contains(t, fmt.Sprint(inner.Interface()), "Unimplemented",
				"%s has no handler, and the response is %v", command.Name(), resp)
		}
	}
	t.Logf("%d commands, %d without a handler", commands.Len(), unimplemented)
}

// tikvpb has no Go types for these commands, so the test encodes the request and decodes the
// response by hand. 37 is the field number of TiKV's Flush, and 99 has no name.
func TestUnknownCommandIsRefusedByName(t *testing.T) {
	storage, _ := newEngineStorage(t)
	stream := newTestServer(t, storage, Options{}).stream()
	for number, name := range map[protowire.Number]string{37: "Flush", 99: "command 99"} {
		req := &batchRequest{}
		tag := protowire.AppendTag(nil, number, protowire.BytesType)
		req.ProtoReflect().SetUnknown(protowire.AppendBytes(tag, nil))
		send(t, stream, 1, req)
		answers, _ := receive(t, stream, 1)

		field := answers[1].ProtoReflect().GetUnknown()
		answered, _, n := protowire.ConsumeTag(field)
		require.Equal(t, number, answered)
		body, _ := protowire.ConsumeBytes(field[n:])
		var refusal kvrpcpb.PrewriteResponse // includes the fields of the Flush response
		require.NoError(t, proto.Unmarshal(body, &refusal))
		assert.Contains(t, refusal.GetRegionError().GetMessage(), name)
		assert.NotNil(t, refusal.GetRegionError().GetRaftEntryTooLarge(), "clients retry all other region errors")
	}
}

func TestHealthFeedbackComesWithTheFrame(t *testing.T) {
	storage, _ := newEngineStorage(t)
	stream := newTestServer(t, storage, Options{StoreID: 7}).stream()
	send(t, stream, 1, &batchRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_GetHealthFeedback{}})
	frame, err := stream.Recv()
	require.NoError(t, err)
	assert.Equal(t, uint64(7), frame.GetHealthFeedback().GetStoreId())
	assert.Equal(t, uint64(7), frame.GetResponses()[0].GetGetHealthFeedback().GetHealthFeedback().GetStoreId())
}

// errorField reports whether a response has an error in a field that all clients check.
func errorField(m protoreflect.Message) bool {
	for _, name := range []protoreflect.Name{"error", "errors", "region_error"} {
		if field := m.Descriptor().Fields().ByName(name); field != nil && m.Has(field) {
			return true
		}
	}
	return false
}

func TestServerIsBusyAboveMaxRequests(t *testing.T) {
	g := newBlockingStorage(t)
	srv := newTestServer(t, g, Options{MaxRequests: 1})
	stream := srv.stream()
	send(t, stream, 1, putRequest("slow", "1"))
	<-g.waiting
	send(t, stream, 2, getRequest("a"))
	answers, _ := receive(t, stream, 1)
	assert.NotNil(t, answers[2].GetRawGet().GetRegionError().GetServerIsBusy())
	got, err := srv.kv.RawGet(srv.ctx(), &kvrpcpb.RawGetRequest{Key: []byte("a")})
	require.NoError(t, err)
	assert.NotNil(t, got.GetRegionError().GetServerIsBusy())
	close(g.open)
}

// Every request gets a response, and none causes a panic.
func FuzzRequests(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 50 {
		seed := make([]byte, random.IntN(60))
		for i := range seed {
			seed[i] = byte(random.Uint32())
		}
		f.Add(seed)
	}
	for _, req := range []*batchRequest{putRequest("a", "b"), getRequest("a"), {}} {
		b, err := proto.Marshal(req)
		require.NoError(f, err)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		storage, _ := newEngineStorage(t)
		server := New(storage, Options{Timestamp: lateTimestamp})
		req := &batchRequest{}
		if err := proto.Unmarshal(data, req); err == nil {
			server.dispatch(t.Context(), commandOf(req))
		}
		// Decode the same bytes as each command.
		commands := req.ProtoReflect().Descriptor().Oneofs().ByName("cmd").Fields()
		for i := range commands.Len() {
			req := &batchRequest{}
			m := req.ProtoReflect()
			field := m.NewField(commands.Get(i))
			if err := proto.Unmarshal(data, field.Message().Interface()); err == nil {
				m.Set(commands.Get(i), field)
				resp, _ := server.dispatch(t.Context(), commandOf(req))
				assert.NotNil(t, resp.GetCmd(), "no response to %v", req)
			}
		}
		assert.NoError(t, storage.Close()) // blocks forever if a request left its snapshot open
	})
}

// A valid get and a get with an empty key are sent first in a frame and then as unary calls.
func TestMetricsCountUnaryAndBatchedRequestsTogether(t *testing.T) {
	storage, _ := newEngineStorage(t)
	metrics := NewMetrics()
	srv := newTestServer(t, storage, Options{Metrics: metrics})
	stream := srv.stream()
	send(t, stream, 1, getRequest("a"), getRequest(""))
	receive(t, stream, 2)
	for _, key := range []string{"a", ""} {
		_, err := srv.kv.RawGet(srv.ctx(), &kvrpcpb.RawGetRequest{Key: []byte(key)})
		require.NoError(t, err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.requests)
	families, err := registry.Gather()
	require.NoError(t, err)
	require.Len(t, families, 1)
	got := map[string]float64{}
	for _, m := range families[0].GetMetric() {
		method := m.GetLabel()[0].GetValue()
		outcome := m.GetLabel()[1].GetValue()
		got[method+" "+outcome] = m.GetCounter().GetValue()
	}
	assert.Equal(t, map[string]float64{"RawGet ok": 2, "RawGet error": 2}, got)
}
