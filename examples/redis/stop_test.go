// Tests of a front's planned shutdown. The MongoDB front shares this code (see package front).

package main

import (
	"context"
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/front"
	"tinykv/examples/internal/testcluster"
	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
)

// The front is told to stop in the middle of a commit.
func TestStoppingFrontAnswersWhatItHasRead(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	running, stop := context.WithCancel(t.Context())
	stopAtCommit := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		if rpc.Method == "KvPrewrite" {
			stop()
		}
		return rpc.Send(ctx)
	}
	c, err := client.New(client.Options{Scheduler: []string{cluster.SchedulerAddr()}, Interceptor: stopAtCommit})
	require.NoError(t, err)
	defer c.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()
	serving.Go(func() { front.Serve(running, listener, newServer(c)) })

	assert.Equal(t, ":1", dial(t, listener.Addr().String()).do("incr", "a"))
}

// The process reading the front's output has exited, as tee does on ctrl-C.
func TestFrontStopsInOrderWithoutAReaderOfItsOutput(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	addr, err := launcher.Reserve()
	require.NoError(t, err)
	defer addr.Release()
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer writer.Close()
	require.NoError(t, reader.Close())

	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	process := exec.CommandContext(ctx, os.Args[0], "-scheduler", cluster.SchedulerAddr(), "-addr", addr.String())
	process.Env = append(os.Environ(), beFront+"=1")
	process.Stdout, process.Stderr = writer, writer
	require.NoError(t, process.Start())
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", addr.String())
		return err == nil && conn.Close() == nil
	}, testcluster.Timeout, 20*time.Millisecond)
	require.NoError(t, process.Process.Signal(os.Interrupt))
	assert.NoError(t, process.Wait())
}
