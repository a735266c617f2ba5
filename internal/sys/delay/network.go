// Connections whose bytes take time to arrive.

package delay

import (
	"bytes"
	"net"
	"time"
)

// Each direction of a connection buffers at most maxChunks reads of up to chunkBytes each. Beyond
// that, the sender blocks, as it does when the TCP window is full.
const (
	chunkBytes = 32 << 10
	maxChunks  = 4096
)

// linger is how long the peer of a closed connection may take to read the remaining bytes.
const linger = 10 * time.Second

// Listener returns a listener that adds roundTrip to each round trip on connections accepted by
// lis.
func Listener(lis net.Listener, roundTrip time.Duration) net.Listener {
	if roundTrip == 0 {
		return lis
	}
	return listener{Listener: lis, oneWay: roundTrip / 2}
}

type listener struct {
	net.Listener
	oneWay time.Duration
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	server, wire := net.Pipe()
	go relay(socket, wire, l.oneWay)
	go relay(wire, socket, l.oneWay)
	return conn{Conn: server, socket: socket}, nil
}

// conn is the server's end of a pipe, whose other end is relayed to the socket. The pipe provides
// the deadlines.
type conn struct {
	net.Conn
	socket net.Conn
}

// LocalAddr implements net.Conn.
func (c conn) LocalAddr() net.Addr { return c.socket.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c conn) RemoteAddr() net.Addr { return c.socket.RemoteAddr() }

// Close implements net.Conn. The relay closes the socket once the last bytes have arrived.
func (c conn) Close() error {
	_ = c.socket.SetWriteDeadline(time.Now().Add(linger)) // fails only if the socket is closed
	return c.Conn.Close()
}

// chunk is the result of one read.
type chunk struct {
	data []byte
	due  time.Time
}

// relay copies bytes, delaying each by oneWay from the time it was read. When the source ends,
// relay closes the target.
func relay(source, target net.Conn, oneWay time.Duration) {
	defer target.Close()
	inFlight := make(chan chunk, maxChunks)
	go readChunks(source, inFlight, oneWay)

	// A failed write means that the target is closed. The opposite relay then closes the source.
	// Until it does, this loop discards whatever arrives.
	var err error
	for c := range inFlight {
		time.Sleep(time.Until(c.due))
		if err == nil && len(c.data) > 0 {
			_, err = target.Write(c.data)
		}
	}
}

// readChunks fills inFlight until the source ends, and then closes the channel.
func readChunks(source net.Conn, inFlight chan<- chunk, oneWay time.Duration) {
	defer close(inFlight)
	buffer := make([]byte, chunkBytes)
	for {
		n, err := source.Read(buffer)
		inFlight <- chunk{data: bytes.Clone(buffer[:n]), due: time.Now().Add(oneWay)}
		if err != nil {
			return
		}
	}
}
