// Addresses that are known before a server starts and stay the same across restarts.

package launcher

import (
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"time"
)

// Ports are chosen below the range that systems use for outgoing connections (from 32768 on Linux,
// from 49152 elsewhere), so that no connection takes a server's port while it is down.
const firstPort, lastPort = 22000, 31999

// Address is a reserved TCP port on the loopback interface. The reservation is a UDP socket with
// the same port number. Every call to ReserveAt, in any process, binds the UDP port first, so it
// fails while the reservation exists. The TCP port stays free for the server, and the reservation
// holds while the server stops and restarts.
type Address struct{ reservation net.PacketConn }

// Reserve returns a free address.
func Reserve() (a *Address, err error) {
	for range 100 {
		port := firstPort + rand.IntN(lastPort-firstPort+1)
		a, err = ReserveAt(fmt.Sprintf("127.0.0.1:%d", port))
		if err == nil {
			return a, nil
		}
	}
	return nil, fmt.Errorf("cannot find a free port: %w", err)
}

// ReserveAt reserves HOST:PORT. It returns an error if the address is already reserved or a server
// is listening on it.
func ReserveAt(addr string) (*Address, error) {
	reservation, err := net.ListenPacket("udp", addr)
	if err != nil {
		return nil, err
	}
	// Dial the port to find out whether a server is listening. Listening would be a worse test: a
	// child process started in the meantime briefly holds a copy of the listener, which would block
	// the port.
	if conn, err := net.DialTimeout("tcp", addr, time.Second); err == nil {
		conn.Close()
		reservation.Close()
		return nil, fmt.Errorf("%s: %w", addr, syscall.EADDRINUSE)
	}
	return &Address{reservation}, nil
}

// String returns HOST:PORT.
func (a *Address) String() string { return a.reservation.LocalAddr().String() }

// Release ends the reservation. It may be called on a nil Address.
func (a *Address) Release() {
	if a != nil {
		a.reservation.Close()
	}
}
