// Addresses that are known before a server starts, and stay the same after its restart.

package process

import (
	"fmt"
	"math/rand/v2"
	"net"
)

// The ports are below the range of outgoing connections (from 32768 on Linux, elsewhere from 49152), so no connection takes a port
// while its server is down. They also differ from the servers' default ports.
const firstPort, lastPort = 22000, 31999

// address is a reserved port of the loopback interface. It is reserved by a UDP socket with the same number, also while no server
// runs.
type address struct {
	at   string // host:port
	hold net.PacketConn
}

// takeAddress reserves a free address.
func takeAddress() (*address, error) {
	var last error
	for range 100 {
		a := &address{at: fmt.Sprintf("127.0.0.1:%d", firstPort+rand.IntN(lastPort-firstPort+1))}
		if a.hold, last = net.ListenPacket("udp", a.at); last != nil {
			continue
		}
		var lis net.Listener
		if lis, last = net.Listen("tcp", a.at); last == nil {
			lis.Close()
			return a, nil
		}
		a.release()
	}
	return nil, fmt.Errorf("find a free port: %w", last)
}

// release ends the reservation. a may be nil.
func (a *address) release() {
	if a != nil {
		a.hold.Close()
	}
}
