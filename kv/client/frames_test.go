// The frames the writer builds, tested on a fake stream.

package client

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

// silentStore is both a store and its stream. It takes a second to connect and never responds.
type silentStore struct {
	tikvpb.TikvClient
	tikvpb.Tikv_BatchCommandsClient
	ctx  context.Context
	sent chan *tikvpb.BatchCommandsRequest // Send blocks until the test receives the frame
}

func (s *silentStore) BatchCommands(
	ctx context.Context, _ ...grpc.CallOption,
) (tikvpb.Tikv_BatchCommandsClient, error) {
	time.Sleep(time.Second)
	s.ctx = ctx
	return s, nil
}

func (s *silentStore) Send(frame *tikvpb.BatchCommandsRequest) error {
	select {
	case s.sent <- frame:
	case <-s.ctx.Done():
	}
	return nil
}

func (s *silentStore) Recv() (*tikvpb.BatchCommandsResponse, error) {
	<-s.ctx.Done()
	return nil, s.ctx.Err()
}

// withSilentStore runs a test in virtual time. The put function sends a value to the store and
// gives up after the timeout.
func withSilentStore(t *testing.T, test func(t *testing.T, s *silentStore, put func([]byte, time.Duration) error)) {
	virtualtime.Test(t, func(t *testing.T) {
		s := &silentStore{sent: make(chan *tikvpb.BatchCommandsRequest)}
		f := newFrames(s)
		defer f.close()
		test(t, s, func(value []byte, timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			_, err := f.send(ctx, rawPut(&kvrpcpb.RawPutRequest{Key: []byte("k"), Value: value}))
			return err
		})
	})
}

func TestQueuedRequestsAreDividedIntoBoundedFrames(t *testing.T) {
	withSilentStore(t, func(t *testing.T, s *silentStore, put func([]byte, time.Duration) error) {
		const requests = 12
		for range requests {
			go func() { _ = put(make([]byte, maxFrameBytes/2), time.Minute) }()
		}
		synctest.Wait()
		for n := 0; n < requests; {
			frame := <-s.sent
			assert.Less(t, proto.Size(frame), 2*maxFrameBytes)
			n += len(frame.Requests)
		}
	})
}

func TestRequestIsUnsentWhileTheStreamOpens(t *testing.T) {
	withSilentStore(t, func(t *testing.T, _ *silentStore, put func([]byte, time.Duration) error) {
		assert.ErrorAs(t, put(nil, time.Millisecond), new(unsent))
	})
}

func TestCallerMayReuseItsValueAfterATimeout(t *testing.T) {
	withSilentStore(t, func(t *testing.T, s *silentStore, put func([]byte, time.Duration) error) {
		value := []byte("first")
		require.Error(t, put(value, time.Minute))
		copy(value, "other")
		wire, err := proto.Marshal(<-s.sent)
		require.NoError(t, err)
		assert.Contains(t, string(wire), "first")
	})
}

// endingStore is a store whose stream ends with an error after the first frame.
type endingStore struct {
	silentStore
	end error
}

func (s *endingStore) BatchCommands(
	ctx context.Context, _ ...grpc.CallOption,
) (tikvpb.Tikv_BatchCommandsClient, error) {
	s.ctx = ctx
	return s, nil
}

func (s *endingStore) Recv() (*tikvpb.BatchCommandsResponse, error) {
	<-s.sent
	return nil, s.end
}

func TestRequestInFlightHasNoEffectOnlyIfTheStreamIsDrained(t *testing.T) {
	drained := status.Error(codes.Unavailable, regionpb.StreamDrained)
	for _, end := range []error{
		drained,
		status.Error(codes.Unavailable, "connection reset"),
		status.Error(codes.Internal, regionpb.StreamDrained),
		io.EOF,
	} {
		f := newFrames(&endingStore{silentStore{sent: make(chan *tikvpb.BatchCommandsRequest)}, end})
		_, err := f.send(t.Context(), rawPut(&kvrpcpb.RawPutRequest{Key: []byte("k")}))
		f.close()
		require.Error(t, err)
		assert.Equal(t, end == drained, errors.As(err, new(unsent)), "after %v", end)
	}
}
