// The virtual cluster's network. It behaves like TCP: a connection either delivers its bytes in
// order, however late, or breaks. A partition therefore delays bytes, and messages are lost only
// when their connection is.

package node

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
)

// minDelay is the minimum packet delay. With no delay at all, a client that retries without pausing
// would never block, and virtual time would stand still.
const minDelay = 50 * time.Microsecond

// network connects machines, which are identified by IP address.
type network struct {
	mu        sync.Mutex // guards the fields below and all sockets, listeners and connections
	random    *rand.Rand
	maxDelay  time.Duration
	distant   string // the machine, if any, whose incoming bytes are delayed by an extra distantDelay
	cutUntil  map[link]time.Time
	listeners map[string]*virtualListener // by address
	sent      map[link]int                // byte counts
}

// link is one direction between two machines.
type link struct{ from, to string }

// anyMachine is a wildcard for use in a link. It matches every machine.
const anyMachine = "*"

func newNetwork(random *rand.Rand) *network {
	return &network{
		random:    random,
		cutUntil:  map[link]time.Time{},
		listeners: map[string]*virtualListener{},
		sent:      map[link]int{},
	}
}

// cut blocks one direction of a link for d. Bytes sent in the meantime arrive when the cut ends.
func (n *network) cut(from, to string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cutUntil[link{from, to}] = later(n.cutUntil[link{from, to}], time.Now().Add(d))
}

// isolate cuts all links to and from a machine for d.
func (n *network) isolate(machine string, d time.Duration) {
	n.cut(machine, anyMachine, d)
	n.cut(anyMachine, machine, d)
}

// bytesBetween returns the number of bytes exchanged among the machines whose addresses begin with
// prefix.
func (n *network) bytesBetween(prefix string) (total int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for l, bytes := range n.sent {
		if strings.HasPrefix(l.from, prefix) && strings.HasPrefix(l.to, prefix) {
			total += bytes
		}
	}
	return total
}

// distantDelay is long enough that flow control limits a connection to a few MiB per second.
const distantDelay = 400 * time.Millisecond

// setDistant delays everything sent to a machine by distantDelay. "" means no machine is distant.
func (n *network) setDistant(machine string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.distant = machine
}

// arrival returns the arrival time of bytes sent now: the end of all cuts on the link, plus a
// random delay. The caller must hold n.mu.
func (n *network) arrival(from, to string) time.Time {
	at := time.Now()
	for _, l := range []link{{from, to}, {from, anyMachine}, {anyMachine, to}} {
		at = later(at, n.cutUntil[l])
	}
	if to == n.distant {
		at = at.Add(distantDelay)
	}
	jitter := time.Duration(n.random.Int64N(int64(n.maxDelay) + 1))
	return at.Add(minDelay + jitter)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// sockets holds a process's listeners and connections.
type sockets struct {
	*network
	machine string
	closed  bool // the process has exited
	conns   map[*virtualConn]bool
}

func (n *network) newSockets(machine string) *sockets {
	return &sockets{network: n, machine: machine, conns: map[*virtualConn]bool{}}
}

// closeAll closes all sockets, as if their process had exited.
func (s *sockets) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for c := range s.conns {
		c.close()
	}
	for _, l := range s.listeners {
		if l.owner == s {
			l.close()
		}
	}
}

// resetAll breaks all connections and drops any bytes in flight.
func (s *sockets) resetAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		for _, end := range []*virtualConn{c, c.peer} {
			end.broken = syscall.ECONNRESET
			end.inbox = nil
			end.signal()
		}
	}
}

func (s *sockets) dialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithContextDialer(s.dial)}
}

func (s *sockets) httpTransport() http.RoundTripper {
	return &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return s.dial(ctx, addr) },
	}
}

// dial connects to a listener. Like a TCP handshake, it first waits until the link works in both
// directions.
func (s *sockets) dial(ctx context.Context, addr string) (net.Conn, error) {
	to, _, _ := net.SplitHostPort(addr)
	s.mu.Lock()
	answered := later(s.arrival(s.machine, to), s.arrival(to, s.machine))
	s.mu.Unlock()
	if !every(ctx, time.Until(answered)) {
		return nil, ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.listeners[addr]
	if l == nil || s.closed {
		return nil, syscall.ECONNREFUSED
	}

	// near is the dialer's end, and far is the end that the listener accepts.
	near := &virtualConn{owner: s, wake: make(chan struct{}, 1)}
	far := &virtualConn{owner: l.owner, wake: make(chan struct{}, 1)}
	near.peer, far.peer = far, near
	select {
	case l.backlog <- far:
		s.conns[near] = true
		l.owner.conns[far] = true
		return near, nil
	default:
		return nil, syscall.ECONNREFUSED
	}
}

func (s *sockets) listen(_, addr string) (net.Listener, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.listeners[addr] != nil {
		return nil, syscall.EADDRINUSE
	}
	s.listeners[addr] = &virtualListener{owner: s, addr: addr, backlog: make(chan *virtualConn, 128)}
	return s.listeners[addr], nil
}

type virtualListener struct {
	owner   *sockets
	addr    string
	backlog chan *virtualConn
}

func (l *virtualListener) Accept() (net.Conn, error) {
	if c, open := <-l.backlog; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *virtualListener) Close() error {
	l.owner.mu.Lock()
	defer l.owner.mu.Unlock()
	l.close()
	return nil
}

// close closes the listener and any connections it hasn't accepted yet. The caller must hold the
// network's mutex.
func (l *virtualListener) close() {
	if l.owner.listeners[l.addr] != l {
		return
	}
	delete(l.owner.listeners, l.addr)
	close(l.backlog)
	for c := range l.backlog {
		c.close()
	}
}

func (l *virtualListener) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(l.addr))
}

// virtualConn is one end of a connection. Writes never block.
type virtualConn struct {
	owner    *sockets
	peer     *virtualConn
	inbox    []packet
	broken   error         // why this end is no longer usable
	deadline time.Time     // for reads
	wake     chan struct{} // wakes a blocked Read
}

// packet holds the bytes from one write. A packet with nil data marks the end of the connection.
type packet struct {
	data    []byte
	arrives time.Time
}

func (c *virtualConn) signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// send puts a packet in the other end's inbox. The caller must hold the network's mutex.
func (c *virtualConn) send(data []byte) {
	if c.broken != nil || c.peer.broken != nil {
		return
	}
	from, to := c.owner.machine, c.peer.owner.machine
	c.owner.sent[link{from, to}] += len(data)
	c.peer.inbox = append(c.peer.inbox, packet{data: data, arrives: c.owner.arrival(from, to)})
	c.peer.signal()
}

func (c *virtualConn) Write(p []byte) (int, error) {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	if c.broken != nil {
		return 0, c.broken
	}
	if len(p) == 0 {
		return 0, nil // an empty packet would end the connection
	}
	c.send(bytes.Clone(p))
	return len(p), nil
}

func (c *virtualConn) Read(p []byte) (int, error) {
	for {
		n, next, err := c.tryRead(p)
		if n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
		var timeout <-chan time.Time
		if !next.IsZero() {
			timeout = time.After(time.Until(next))
		}
		select {
		case <-c.wake:
		case <-timeout:
		}
	}
}

// tryRead reads whatever has arrived, without blocking. If nothing has, next is when Read should
// retry: the first packet's arrival time or the deadline. If next is zero, Read waits only for
// c.wake.
func (c *virtualConn) tryRead(p []byte) (n int, next time.Time, err error) {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	now := time.Now()
	hasDeadline := !c.deadline.IsZero()
	switch {
	case c.broken != nil:
		return 0, next, c.broken
	case hasDeadline && !now.Before(c.deadline):
		return 0, next, os.ErrDeadlineExceeded
	case len(c.inbox) == 0, hasDeadline && c.deadline.Before(c.inbox[0].arrives):
		return 0, c.deadline, nil
	case now.Before(c.inbox[0].arrives):
		return 0, c.inbox[0].arrives, nil
	case c.inbox[0].data == nil:
		return 0, next, io.EOF
	}
	first := &c.inbox[0]
	n = copy(p, first.data)
	first.data = first.data[n:]
	if len(first.data) == 0 {
		c.inbox = c.inbox[1:]
	}
	return n, next, nil
}

func (c *virtualConn) Close() error {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	c.close()
	return nil
}

func (c *virtualConn) close() {
	c.send(nil) // the other end reads io.EOF
	c.broken = net.ErrClosed
	c.signal()
	delete(c.owner.conns, c)
}

func (c *virtualConn) SetReadDeadline(t time.Time) error {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	c.deadline = t
	c.signal()
	return nil
}

func (c *virtualConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *virtualConn) SetWriteDeadline(time.Time) error { return nil }
func (c *virtualConn) LocalAddr() net.Addr              { return &net.TCPAddr{IP: net.ParseIP(c.owner.machine)} }
func (c *virtualConn) RemoteAddr() net.Addr             { return c.peer.LocalAddr() }
