// A stream handler must return when its client goes away.

package server_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"tinykv/internal/sys/virtualtime"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/server"
)

// idleStream is a stream on which the client sends nothing.
type idleStream struct {
	grpc.BidiStreamingServer[pdpb.TsoRequest, pdpb.TsoResponse]
	ctx context.Context
}

func (s idleStream) Context() context.Context { return s.ctx }

func (s idleStream) Recv() (*pdpb.TsoRequest, error) {
	<-s.ctx.Done()
	return nil, s.ctx.Err()
}

func TestHandlerEndsWhenTheClientCancelsTheStream(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s, err := server.New(t.Context(), server.Options{Member: newMember()})
		require.NoError(t, err)
		defer s.Close(t.Context())
		// After cancellation, the error from Recv races with the stream's context being done. With
		// many streams, the test exercises both outcomes.
		const streams = 64
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, streams)
		for range streams {
			go func() { ended <- s.Tso(idleStream{ctx: ctx}) }()
		}
		synctest.Wait() // all handlers are waiting for a request
		cancel()
		synctest.Wait()
		assert.Len(t, ended, streams)
	})
}
