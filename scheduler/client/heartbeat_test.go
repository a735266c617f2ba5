// Tests of the region heartbeat stream, in virtual time.

package client_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"tinykv/internal/sys/virtualtime"
	"tinykv/scheduler/client"
)

// lossyConn stays open but delivers nothing while cut is true, like a connection to a machine that
// has lost power.
type lossyConn struct {
	net.Conn
	cut *atomic.Bool
}

func (c lossyConn) Write(p []byte) (int, error) {
	if c.cut.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// Send doesn't wait for a response, so only gRPC's keepalive pings can detect a dead connection.
// The pings must end the stream while the connection is cut, but must leave an idle stream open.
func TestHeartbeatStreamEndsWhenTheSchedulerIsSilent(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		n, ctx := newNetwork(), t.Context()
		n.scheduler(t, addr, newMember())
		var cut atomic.Bool
		dial := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := n.dial(ctx, addr)
			return lossyConn{conn, &cut}, err
		})
		c, err := client.New(client.Options{Addrs: []string{addr}, DialOptions: []grpc.DialOption{dial}})
		require.NoError(t, err)
		defer c.Close()
		bootstrap(t, c)
		hb := c.Heartbeats(nil, nil) // no log, and no orders are expected
		defer hb.Close()
		report := client.RegionInfo{Region: firstRegion(), Leader: firstRegion().Peers[0]}
		require.NoError(t, hb.Send(ctx, report))
		time.Sleep(time.Minute)
		require.NoError(t, hb.Send(ctx, report), "an idle stream stays open")

		cut.Store(true)
		time.Sleep(time.Minute)
		assert.Error(t, hb.Send(ctx, report))
		cut.Store(false)
		assert.NoError(t, hb.Send(ctx, report), "on a new stream")
	})
}
