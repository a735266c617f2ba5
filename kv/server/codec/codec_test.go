// Tests for the limit on the number of parts in a message, and for Response.Release.

package codec

import (
	"bytes"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tinykv/proto/kvrpcpb"
	"tinykv/proto/storepb"
	"tinykv/proto/tikvpb"
)

// read decodes b as a gRPC server would and returns the number of bytes it allocated.
func read(b []byte, into proto.Message) (allocated uint64, err error) {
	c := codec{encoding.GetCodecV2(protocodec.Name)}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err = c.Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, into)
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc, err
}

// field encodes a field of type bytes.
func field(number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

// Each message has millions of empty parts. The codec must reject it without allocating the parts.
func TestMessageWithTooManyPartsIsRejectedBeforeDecoding(t *testing.T) {
	const n = 8 << 20 // twice maxParts

	// The field numbers of the repeated fields in the .proto files.
	const (
		messagesField = 2  // storepb.Frame
		entriesField  = 11 // storepb.Message
		pairsField    = 2  // kvrpcpb.RawBatchPutRequest
		keysField     = 2  // kvrpcpb.RawBatchGetRequest
		requestsField = 1  // tikvpb.BatchCommandsRequest
		unknownField  = 999
	)
	emptyFields := func(number protowire.Number, count int) []byte { return bytes.Repeat(field(number, nil), count) }
	messageWith := func(entries int) []byte { return field(messagesField, emptyFields(entriesField, entries)) }
	for name, c := range map[string]struct {
		bytes []byte
		into  proto.Message
	}{
		"messages of a frame":      {emptyFields(messagesField, n), new(storepb.Frame)},
		"entries":                  {messageWith(n), new(storepb.Frame)},
		"entries of many messages": {bytes.Repeat(messageWith(100), n/100), new(storepb.Frame)},
		"pairs":                    {emptyFields(pairsField, n), new(kvrpcpb.RawBatchPutRequest)},
		"keys":                     {emptyFields(keysField, n), new(kvrpcpb.RawBatchGetRequest)},
		"requests":                 {emptyFields(requestsField, n), new(tikvpb.BatchCommandsRequest)},
		"unknown fields":           {emptyFields(unknownField, n), new(kvrpcpb.RawGetRequest)},
	} {
		allocated, err := read(c.bytes, c.into)
		assert.ErrorIs(t, err, ErrTooManyParts, name)
		// Unmarshal may copy the input once to concatenate gRPC's buffers. Allow for that plus 1
		// MiB.
		assert.LessOrEqual(t, allocated, uint64(len(c.bytes))+1<<20,
			"%s, %d KiB were allocated for %d KiB", name, allocated>>10, len(c.bytes)>>10)
	}
}

func TestTruncatedMessageIsRejected(t *testing.T) {
	// Each field is 12 bytes: a tag, a length, and the value. Every cut falls within the last
	// field.
	whole := bytes.Repeat(field(2, make([]byte, 10)), 10_000)
	for _, cut := range []int{1, 5, 11} {
		_, err := read(whole[:len(whole)-cut], new(kvrpcpb.RawBatchPutRequest))
		assert.Error(t, err, "%d bytes less, no error", cut)
	}
}

// The codec must accept messages with as many parts as a store's other limits allow.
func TestLargeValidMessagesAreDecoded(t *testing.T) {
	frame := &storepb.Frame{}
	for range 1 << 16 {
		frame.Messages = append(frame.Messages, &storepb.Message{RegionId: 1, FromPeer: 2, ToPeer: 3,
			Entries: []*storepb.Entry{{Index: 1, Term: 1, Data: []byte("x")}}})
	}
	write := &kvrpcpb.RawBatchPutRequest{}
	for range 600_000 { // 16 MiB of 28-byte pairs
		write.Pairs = append(write.Pairs, &kvrpcpb.KvPair{Key: make([]byte, 16), Value: make([]byte, 12)})
	}
	for _, m := range []proto.Message{
		frame,
		write,
		&kvrpcpb.RawPutRequest{Key: []byte("k"), Value: make([]byte, 6<<20)},
		&kvrpcpb.RawGetRequest{Key: []byte("k")},
	} {
		encoded, err := proto.Marshal(m)
		require.NoError(t, err)
		got := m.ProtoReflect().New().Interface()
		_, err = read(encoded, got)
		require.NoError(t, err, "%s", m.ProtoReflect().Descriptor().Name())
		assert.Equal(t, len(encoded), proto.Size(got), "%s", m.ProtoReflect().Descriptor().Name())
	}
}

func TestCheckDoesNotAllocate(t *testing.T) {
	encoded, err := proto.Marshal(&kvrpcpb.RawPutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)})
	require.NoError(t, err)
	kind := new(kvrpcpb.RawPutRequest).ProtoReflect().Descriptor()
	n := testing.AllocsPerRun(100, func() {
		require.NoError(t, Check(encoded, kind))
	})
	assert.Zero(t, n)
}

func TestResponseIsReleasedWhenItsBufferIsFreed(t *testing.T) {
	c := codec{encoding.GetCodecV2(protocodec.Name)}
	for _, size := range []int{10, 100_000} {
		released := 0
		message := &kvrpcpb.RawGetResponse{Value: make([]byte, size)}
		encoded, err := c.Marshal(&Response{Message: message, Release: func() { released++ }})
		require.NoError(t, err)
		if size > minCheckedBytes { // Marshal releases only the small response immediately
			assert.Zero(t, released)
		}
		decoded := &kvrpcpb.RawGetResponse{}
		require.NoError(t, c.Unmarshal(encoded, decoded))
		assert.Len(t, decoded.GetValue(), size)
		encoded.Free()
		assert.Equal(t, 1, released, "%d bytes", size)
	}
}
