// The size of the frames that the writer builds.

package client

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/raw"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

// sentFrames is a fake stream. It puts each frame that is sent into a channel.
type sentFrames struct {
	grpc.BidiStreamingClient[tikvpb.BatchCommandsRequest, tikvpb.BatchCommandsResponse]
	frames chan *tikvpb.BatchCommandsRequest
}

func (s sentFrames) Send(frame *tikvpb.BatchCommandsRequest) error {
	s.frames <- frame
	return nil
}

// Twelve puts of 6 MiB are queued before the writer starts. In one frame they would exceed a
// store's limit for a message, so the writer must divide them.
func TestFramesOfLargeRequestsFitIntoAMessage(t *testing.T) {
	const requests, storeLimit = 12, 64 << 20
	sent := sentFrames{frames: make(chan *tikvpb.BatchCommandsRequest, requests)}
	f := &frames{
		queue:    make(chan *pending, requests),
		inFlight: map[uint64]*pending{},
		stream:   &frameStream{Tikv_BatchCommandsClient: sent, cancel: func() {}},
	}
	f.ctx, f.cancel = context.WithCancel(t.Context())
	defer f.close()
	put := rawPut(&kvrpcpb.RawPutRequest{Key: []byte("k"), Value: make([]byte, raw.MaxValueSize)})
	for range requests {
		f.queue <- &pending{ctx: t.Context(), req: put}
	}
	f.goroutines.Go(f.write)
	for n := 0; n < requests; {
		frame := <-sent.frames
		assert.Less(t, proto.Size(frame), storeLimit)
		n += len(frame.Requests)
	}
}
