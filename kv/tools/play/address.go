// Addresses that belong to a cluster while it exists.

package play

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"time"

	"tinykv/kv/sys/listener"
)

// Ports are chosen below those that systems use for outgoing connections (Linux from 32768, others from 49152), so that no
// connection takes the port of a store that is down.
const firstPort, lastPort = 22000, 31999

// address is a port of this machine. A UDP socket with the same port number reserves it, because other clusters bind the UDP port
// first. So the reservation holds while the servers of this cluster stop and restart.
type address struct {
	string
	reservation net.PacketConn
}

func reserveAddress() (*address, error) {
	var last error
	for range 100 {
		addr := fmt.Sprintf("127.0.0.1:%d", firstPort+rand.IntN(lastPort-firstPort+1))
		reservation, err := net.ListenPacket("udp", addr)
		if last = err; err != nil {
			continue
		}
		conn, err := net.DialTimeout("tcp", addr, time.Second) // a listener could outlive its Close: see listen
		if err != nil {
			return &address{addr, reservation}, nil
		}
		last = syscall.EADDRINUSE
		conn.Close()
		reservation.Close()
	}
	return nil, fmt.Errorf("cannot find a free port: %w", last)
}

// listen waits until the port is free, or until ctx ends. A child process has copies of all sockets between its fork and its exec,
// so a listener that was just closed may still hold the port.
func listen(ctx context.Context, limit *listener.Limit, addr string) (net.Listener, error) {
	for {
		lis, err := limit.Listen(addr)
		if !errors.Is(err, syscall.EADDRINUSE) || ctx.Err() != nil {
			return lis, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (a *address) release() {
	if a != nil {
		a.reservation.Close()
	}
}
