// Misbehaving clients: a store must survive anything they send.

package transport

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/server/codec"
	"tinykv/proto/storepb"
	"tinykv/raft"
)

// messagesTag is the protobuf tag for a frame's messages: field 2, length-delimited.
const messagesTag = 2<<3 | 2

// dialStore returns a client that can send anything to a store.
func dialStore(t *testing.T, addr string) (*grpc.ClientConn, storepb.StoreClient) {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn, storepb.NewStoreClient(conn)
}

// goodHello returns a valid hello from store 3, the test's own client, to store 2.
func goodHello() *storepb.Hello {
	return &storepb.Hello{ClusterId: 7, FromStore: 3, ToStore: 2, Version: protocolVersion}
}

// frameOf returns a frame with the given messages and, if h is not nil, the hello h.
func frameOf(h *storepb.Hello, messages ...replica.Message) *storepb.Frame {
	f := toFrame(messages)
	f.Hello = h
	return f
}

// A client sends invalid frames to store 2. The store must close that stream with a helpful status
// and count the refusal. The stream from the well-behaved store 1 must keep working.
func TestMisbehavingStreamsAreClosed(t *testing.T) {
	helloWith := func(change func(*storepb.Hello)) *storepb.Hello {
		h := goodHello()
		change(h)
		return h
	}
	broken := frameOf(nil, heartbeat(3, 2, 9))
	broken.Messages[0].Type = 77
	wrongHello := func(change func(*storepb.Hello)) []*storepb.Frame {
		return []*storepb.Frame{frameOf(helloWith(change), heartbeat(3, 2, 9))}
	}
	for _, test := range []struct {
		name   string
		frames []*storepb.Frame
		code   codes.Code
		want   string               // part of the status message
		count  func(Refused) uint64 // selects the counter that must be 1
	}{
		{"no_hello", []*storepb.Frame{frameOf(nil, heartbeat(3, 2, 9))}, codes.InvalidArgument,
			"hello: missing from the first frame", func(r Refused) uint64 { return r.Malformed }},
		{"second_hello", []*storepb.Frame{frameOf(goodHello()), frameOf(goodHello())}, codes.InvalidArgument,
			"hello: in a frame other than the first", func(r Refused) uint64 { return r.Malformed }},
		{"other_cluster", wrongHello(func(h *storepb.Hello) { h.ClusterId = 8 }),
			codes.FailedPrecondition, "you belong to cluster 8", func(r Refused) uint64 { return r.Cluster }},
		{"other_store", wrongHello(func(h *storepb.Hello) { h.ToStore = 5 }),
			codes.FailedPrecondition, "you want store 5", func(r Refused) uint64 { return r.Store }},
		{"our_own_id", wrongHello(func(h *storepb.Hello) { h.FromStore = 2 }),
			codes.FailedPrecondition, "give each store its own id", func(r Refused) uint64 { return r.Store }},
		{"later_version", wrongHello(func(h *storepb.Hello) { h.Version++ }),
			codes.FailedPrecondition, "run the same release", func(r Refused) uint64 { return r.Version }},
		{"garbage_after_a_good_start", []*storepb.Frame{frameOf(goodHello()), broken}, codes.InvalidArgument,
			"messages[0]: type: unknown, 77", func(r Refused) uint64 { return r.Malformed }},
	} {
		t.Run(test.name, func(t *testing.T) {
			cluster := newTestCluster(t, nil)
			one, two := cluster.start(1), cluster.start(2)
			one.connectTo(t, two)
			_, client := dialStore(t, two.addr)
			stream, err := client.Raft(t.Context())
			require.NoError(t, err)
			for _, f := range test.frames {
				err := stream.Send(f)
				if err != nil {
					require.Equal(t, io.EOF, err) // the store has already closed the stream
				}
			}
			_, err = stream.CloseAndRecv()
			s := status.Convert(err)
			assert.Equal(t, test.code, s.Code())
			assert.Contains(t, s.Message(), test.want)
			assert.Equal(t, uint64(1), test.count(two.Stats().Refused), "%+v", two.Stats().Refused)
			one.sendOne(2, 5)
			got := numbers(two.waitForMessages(t, 1))
			require.Len(t, got, 1)
			assert.Equal(t, uint64(5), got[0])
			assert.Zero(t, one.Stats().Lost, "the well-behaved store lost its stream")
		})
	}
}

// One invalid message invalidates its whole frame.
func TestMalformedFrameIsDiscarded(t *testing.T) {
	cluster := newTestCluster(t, nil)
	two := cluster.start(2)
	_, client := dialStore(t, two.addr)
	stream, err := client.Raft(t.Context())
	require.NoError(t, err)
	f := frameOf(goodHello(), heartbeat(3, 2, 1), heartbeat(3, 2, 2))
	f.Messages[1].RegionId = 0
	require.NoError(t, stream.Send(f))
	_, err = stream.CloseAndRecv()
	assert.Equal(t, codes.InvalidArgument, status.Code(err))
	assert.Empty(t, two.waitForMessages(t, 0))
}

func TestRaftDoneCountsReceivedMessages(t *testing.T) {
	cluster := newTestCluster(t, nil)
	two := cluster.start(2)
	_, client := dialStore(t, two.addr)
	stream, err := client.Raft(t.Context())
	require.NoError(t, err)
	for i := range uint64(3) {
		f := frameOf(nil, heartbeat(3, 2, i), heartbeat(3, 2, i))
		if i == 0 {
			f.Hello = goodHello()
		}
		require.NoError(t, stream.Send(f))
	}
	done, err := stream.CloseAndRecv()
	require.NoError(t, err)
	assert.Equal(t, uint64(3*2), done.Messages) // three frames of two messages each
}

func TestMisbehavingSnapshotStreamsAreClosed(t *testing.T) {
	for _, test := range []struct {
		name   string
		chunks []*storepb.SnapshotChunk
		code   codes.Code
		want   string
	}{
		{"no_hello", []*storepb.SnapshotChunk{{Data: []byte("x")}},
			codes.InvalidArgument, "hello: missing from the first chunk"},
		{"second_hello", []*storepb.SnapshotChunk{
			{Hello: goodHello(), Data: []byte("x")}, {Hello: goodHello(), Data: []byte("x")},
		}, codes.InvalidArgument, "hello: in a chunk other than the first"},
		{"no_data", []*storepb.SnapshotChunk{{Hello: goodHello()}}, codes.InvalidArgument, "data: missing"},
		{"too_large", []*storepb.SnapshotChunk{{Hello: goodHello(), Data: make([]byte, snapshot.MaxChunkBytes+1)}},
			codes.InvalidArgument, "data: "},
		{"nothing", nil, codes.InvalidArgument, "hello: missing from the first chunk"},
	} {
		t.Run(test.name, func(t *testing.T) {
			cluster := newTestCluster(t, nil)
			two := cluster.start(2)
			two.onSnapshot(readAll(new(bytes.Buffer)))
			_, client := dialStore(t, two.addr)
			stream, err := client.Snapshot(t.Context())
			require.NoError(t, err)
			for _, c := range test.chunks {
				err := stream.Send(c)
				if err != nil {
					require.Equal(t, io.EOF, err)
				}
			}
			answer, err := stream.CloseAndRecv()
			s := status.Convert(err)
			assert.Equal(t, test.code, s.Code(), "answer %v", answer)
			assert.Contains(t, s.Message(), test.want, "answer %v", answer)
			await(t, "end of the transfer", func() bool { return two.Stats().SnapshotsReceived.Ongoing == 0 })
		})
	}
}

// gRPC or protobuf rejects most random bytes, and the conversion rejects the rest.
func TestRandomBytesAreRejected(t *testing.T) {
	cluster := newTestCluster(t, nil)
	one, two := cluster.start(1), cluster.start(2)
	one.connectTo(t, two)
	conn, _ := dialStore(t, two.addr)
	rng := rand.New(rand.NewPCG(1, 2))
	hello, err := proto.Marshal(frameOf(goodHello()))
	require.NoError(t, err)
	for range 200 {
		desc := &grpc.StreamDesc{ClientStreams: true}
		ctx, cancel := context.WithCancel(t.Context())
		stream, err := conn.NewStream(ctx, desc, storepb.Store_Raft_FullMethodName, grpc.ForceCodec(rawCodec{}))
		require.NoError(t, err)
		noise := make([]byte, rng.IntN(200))
		for i := range noise {
			noise[i] = byte(rng.Uint32())
		}
		if rng.IntN(2) == 0 { // random bytes inside a frame field
			noise = protowire.AppendBytes([]byte{messagesTag}, noise)
		}
		for _, bytes := range [][]byte{hello, noise} {
			err := stream.SendMsg(bytes)
			if err != nil {
				require.Equal(t, io.EOF, err)
			}
		}
		require.NoError(t, stream.CloseSend())
		var answer []byte
		_ = stream.RecvMsg(&answer) // waits for the stream to end
		cancel()
	}
	one.sendOne(2, 5)
	two.waitFor(t, "message of the well-behaved store", func() bool {
		for i := range two.messages {
			if m := &two.messages[i]; m.From.StoreID == 1 && m.Raft.Context == 5 {
				return true
			}
		}
		return false
	})
	assert.Zero(t, one.Stats().Lost, "the well-behaved store lost its stream")
}

// rawCodec sends bytes without encoding them.
type rawCodec struct{}

func (rawCodec) Marshal(v any) ([]byte, error) { return v.([]byte), nil }
func (rawCodec) Unmarshal(b []byte, v any) error {
	*v.(*[]byte) = bytes.Clone(b)
	return nil
}
func (rawCodec) Name() string { return "proto" }

// A small frame can contain a huge number of empty messages, which would take a hundred times as
// much memory to decode. The store rejects it before decoding, even without a hello.
func TestOversizedFrameIsRejectedBeforeDecoding(t *testing.T) {
	// messages encodes n empty messages of two bytes each: the tag and a length of 0.
	messages := func(n int) []byte { return bytes.Repeat([]byte{messagesTag, 0}, n) }
	for name, c := range map[string]struct {
		frame []byte
		want  string
	}{
		"messages": {messages(4 << 20), "too many parts"},
		// A single 65 MiB field with field number 5. The test server accepts up to 64 MiB.
		"bytes": {protowire.AppendBytes([]byte{5<<3 | 2}, make([]byte, 65<<20)), "larger than max"},
		// The last message claims to be 9 bytes long but has no data.
		"ends within a message": {append(messages(1<<16), messagesTag, 9), "unexpected EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newTestCluster(t, nil)
			two := cluster.start(2)
			conn, _ := dialStore(t, two.addr)
			stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true},
				storepb.Store_Raft_FullMethodName,
				grpc.ForceCodec(rawCodec{}))
			require.NoError(t, err)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err = stream.SendMsg(c.frame)
			if err != nil {
				require.Equal(t, io.EOF, err)
			}
			var answer []byte
			err = stream.RecvMsg(&answer)
			runtime.ReadMemStats(&after)
			assert.ErrorContains(t, err, c.want)
			// gRPC sends this status itself, before the store learns of the error.
			await(t, "counted refusal", func() bool { return two.Stats().Refused.Malformed == 1 })
			got := after.TotalAlloc - before.TotalAlloc
			assert.LessOrEqual(t, got, uint64(300<<20),
				"%d MiB were allocated for a frame of %d MiB", got>>20, len(c.frame)>>20)
		})
	}
}

// Receivers accept the largest frames that senders build.
func TestLargestFramesAreAccepted(t *testing.T) {
	small := make([]replica.Message, maxFrameMessages)
	for i := range small {
		small[i] = heartbeat(1, 2, 1)
	}
	long := heartbeat(1, 2, 1)
	long.Raft.Type = raft.MsgApp
	long.Raft.Entries = make([]raft.Entry, maxEntries)
	for name, messages := range map[string][]replica.Message{"messages": small, "entries": {long, long}} {
		encoded, err := proto.Marshal(toFrame(messages))
		require.NoError(t, err)
		assert.NoError(t, codec.Check(encoded, new(storepb.Frame).ProtoReflect().Descriptor()), name)
	}
}

func TestStreamWithoutHelloTimesOut(t *testing.T) {
	cluster := newTestCluster(t, nil)
	o := cluster.options(2)
	o.HelloTimeout = 20 * time.Millisecond
	o.SnapshotStallTimeout = 20 * time.Millisecond
	two := cluster.startWith(o)
	_, client := dialStore(t, two.addr)
	frames, err := client.Raft(t.Context())
	require.NoError(t, err)
	chunks, err := client.Snapshot(t.Context())
	require.NoError(t, err)
	for name, err := range map[string]error{
		"frames": frames.RecvMsg(new(storepb.RaftDone)), "chunks": chunks.RecvMsg(new(storepb.SnapshotDone)),
	} {
		assert.Equal(t, codes.DeadlineExceeded, status.Code(err), name)
		assert.ErrorContains(t, err, "hello", name)
	}
	assert.Equal(t, uint64(2), two.Stats().Refused.HelloTimeout)
}

func TestInboundStreamsAreLimited(t *testing.T) {
	cluster := newTestCluster(t, nil)
	one, two := cluster.start(1), cluster.start(2)
	one.connectTo(t, two)
	_, client := dialStore(t, two.addr)
	ctx, cancel := context.WithCancel(t.Context())
	streams := make([]storepb.Store_RaftClient, maxInbound+50)
	for i := range streams {
		var err error
		streams[i], err = client.Raft(ctx)
		require.NoError(t, err)
	}
	// The 50 surplus streams are refused, plus one more because store 1 already has a stream.
	await(t, "refusals", func() bool { return two.Stats().Refused.TooMany == 51 })
	one.sendOne(2, 5)
	got := numbers(two.waitForMessages(t, 1))
	require.Len(t, got, 1)
	assert.Equal(t, uint64(5), got[0])
	cancel()
	three := cluster.start(3)
	three.connectTo(t, two) // a slot is free again
}
