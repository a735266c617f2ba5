package listener

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"tinykv/internal/sys/virtualtime"
)

const anyPort = "127.0.0.1:0"

func listen(t *testing.T, l *Limit) net.Listener {
	t.Helper()
	lis, err := l.Listen(anyPort)
	require.NoError(t, err)
	t.Cleanup(func() { lis.Close() })
	return lis
}

func dial(t *testing.T, lis net.Listener) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", lis.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func accept(t *testing.T, lis net.Listener) net.Conn {
	t.Helper()
	c, err := lis.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestListenersShareTheLimit(t *testing.T) {
	var log bytes.Buffer
	limit := NewLimit(2, slog.New(slog.NewTextHandler(&log, nil)))
	store, status := listen(t, limit), listen(t, limit)

	// One connection per listener is enough to reach the limit.
	dial(t, store)
	first := accept(t, store)
	dial(t, status)
	accept(t, status)
	assert.Equal(t, 2, limit.Open())

	// Accept closes the third connection and keeps waiting for another.
	refused := dial(t, status)
	accepted := make(chan net.Conn, 1)
	go func() {
		c, _ := status.Accept()
		accepted <- c
	}()
	_, err := refused.Read(make([]byte, 1))
	assert.ErrorIs(t, err, io.EOF)
	assert.Equal(t, uint64(1), limit.Refused())
	assert.Contains(t, log.String(), "ulimit -n")

	// Closing a connection on one listener makes room on the other.
	require.NoError(t, first.Close())
	require.Error(t, first.Close(), "a second Close must not count")
	dial(t, status)
	(<-accepted).Close()
	assert.Equal(t, 1, limit.Open())
}

func TestRefusalsAreLoggedNowAndThen(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		limit := NewLimit(0, slog.New(slog.NewTextHandler(&log, nil)))
		for range 100 {
			assert.False(t, limit.acquire(&net.TCPAddr{}))
		}
		assert.Equal(t, 1, bytes.Count(log.Bytes(), []byte("\n")))
		time.Sleep(warningInterval)
		limit.acquire(&net.TCPAddr{})
		assert.Equal(t, 2, bytes.Count(log.Bytes(), []byte("\n")))
	})
}

// Two clients never finish their handshake. The only server timeout that applies to them is gRPC's
// default of two minutes, so if GracefulStop returns within a minute, the listener must have closed
// their connections.
func TestSilentConnectionsDoNotDelayGracefulStop(t *testing.T) {
	limit := NewLimit(10, nil)
	lis := listen(t, limit)
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	served := make(chan error, 1)
	go func() { served <- server.Serve(lis) }()
	dial(t, lis)                                               // sends nothing
	_, err := dial(t, lis).Write([]byte("PRI * HTTP/2.0\r\n")) // sends part of the HTTP/2 preface
	require.NoError(t, err)
	// Once a later client gets a response, the server has accepted both silent connections.
	client, err := grpc.NewClient(lis.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer client.Close()
	_, err = grpc_health_v1.NewHealthClient(client).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{})
	require.NoError(t, err)

	begun := time.Now()
	server.GracefulStop()
	assert.NoError(t, <-served)
	assert.Less(t, time.Since(begun), time.Minute)
	assert.Zero(t, limit.Open())
}

// pipeListener returns the same connection from every Accept.
type pipeListener struct {
	net.Listener
	conn net.Conn
}

func (l pipeListener) Accept() (net.Conn, error) { return l.conn, nil }
func (l pipeListener) Close() error              { return nil }

func TestHandshakeThatEndsSoonAfterCloseKeepsItsConnection(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		lis := NewLimit(1, nil).Wrap(pipeListener{conn: server})
		accepted := accept(t, lis)

		require.NoError(t, lis.Close())
		time.Sleep(closeGrace / 2)
		require.NoError(t, accepted.SetDeadline(time.Time{}), "the end of the handshake")
		time.Sleep(closeGrace)

		go io.Copy(io.Discard, client)
		_, err := accepted.Write([]byte("a response"))
		assert.NoError(t, err)
	})
}

func TestConnectionsLeaveDescriptorsForTheEngines(t *testing.T) {
	// Between the two bounds, want is (descriptors - engineFiles) / 2.
	for _, c := range []struct {
		descriptors uint64
		want        int
	}{
		{16, leastConnections}, {64, 8}, {256, 104}, {1024, 488}, {1 << 20, mostConnections},
		{1<<64 - 1, mostConnections},
	} {
		assert.Equal(t, c.want, connectionsFor(c.descriptors), "%d descriptors", c.descriptors)
	}
	assert.Positive(t, MaxConnections())
}
