//go:build !race

// Tests of a store's memory use when clients request far more data than fits in memory.

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"tinykv/kv/client"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

var largeReads = flag.Int("reads", 100, "number of concurrent gets in TestLargeReadsTakeBoundedMemory")

const (
	largeValue = 6 << 20
	// maxReadMiB bounds the store's peak memory. It leaves room for the engine's caches and for
	// garbage, since Go's collector lets the heap double.
	maxReadMiB = 900
	// largeReadTimeout catches a request that never completes. A slow machine takes a long time to
	// read all the large values.
	largeReadTimeout = 5 * time.Minute
)

// patiently returns a context for a request that waits for large reads.
func patiently(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), largeReadTimeout)
	t.Cleanup(cancel)
	return ctx
}

// putPatiently retries a put as long as its outcome is unknown. On a busy machine, a large put can
// take longer than the client allows for one attempt.
func putPatiently(t *testing.T, kv client.Raw, key, value []byte) {
	t.Helper()
	ctx := patiently(t)
	err := kv.Put(ctx, key, value)
	for errors.Is(err, client.ErrUndetermined) && ctx.Err() == nil {
		err = kv.Put(ctx, key, value)
	}
	require.NoError(t, err)
}

// One client requests 100 values of 6 MiB each and never reads the responses. A second client reads
// another 100 concurrently, for a total of 1200 MiB. The store's memory must stay below maxReadMiB,
// and a third client's small requests must still be served.
func TestLargeReadsTakeBoundedMemory(t *testing.T) {
	p, scheduler := serveStandalone(t, program, t.TempDir(), "pebble")
	newClient := func() *client.Client {
		c, err := client.New(client.Options{Scheduler: []string{scheduler}})
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	c := newClient()
	other := newClient().Raw()
	kv := c.Raw()
	for i := range 4 {
		putPatiently(t, kv, fmt.Append(nil, "large", i), make([]byte, largeValue))
	}

	// The client that never reads is a plain gRPC stream to the store. It sends all its gets in one
	// frame.
	info, _, err := c.Scheduler().Region(t.Context(), []byte("large0"))
	require.NoError(t, err)
	store, err := c.Scheduler().Store(t.Context(), info.Leader.StoreID)
	require.NoError(t, err)
	conn, err := grpc.NewClient("passthrough:///"+store.Store.Address,
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	stream, err := tikvpb.NewTikvClient(conn).BatchCommands(t.Context())
	require.NoError(t, err)
	frame := &tikvpb.BatchCommandsRequest{}
	for id := range uint64(100) {
		rc := &kvrpcpb.Context{
			RegionId:    info.Region.ID,
			RegionEpoch: regionpb.FromEpoch(info.Region.Epoch),
			Peer:        regionpb.FromPeer(info.Leader),
		}
		get := &kvrpcpb.RawGetRequest{Context: rc, Key: fmt.Append(nil, "large", id%4)}
		frame.RequestIds = append(frame.RequestIds, id)
		cmd := &tikvpb.BatchCommandsRequest_Request_RawGet{RawGet: get}
		frame.Requests = append(frame.Requests, &tikvpb.BatchCommandsRequest_Request{Cmd: cmd})
	}
	require.NoError(t, stream.Send(frame))

	// The second client does read its responses.
	var wait sync.WaitGroup
	for i := range *largeReads {
		wait.Go(func() {
			value, found, err := kv.Get(patiently(t), fmt.Append(nil, "large", i%4))
			if assert.NoError(t, err) {
				assert.True(t, found)
				assert.Len(t, value, largeValue)
			}
		})
	}
	done := make(chan struct{})
	go func() {
		wait.Wait()
		close(done)
	}()

	// The third client makes small requests until the large gets are done.
	for i := 0; ; i++ {
		require.NoError(t, other.Put(patiently(t), []byte("small"), fmt.Append(nil, i)))
		_, _, err := other.Get(patiently(t), []byte("small"))
		require.NoError(t, err)
		select {
		case <-done:
			peak := memory(t, p.PID(), "VmHWM") // peak resident memory
			t.Logf("%d small writes meanwhile; the store took %.0f MiB", i, peak)
			assert.Less(t, peak, float64(maxReadMiB), "in MiB")
			return
		default:
		}
	}
}
