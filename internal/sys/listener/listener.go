// Limit and the listeners that share it.

package listener

import (
	"log/slog"
	"net"
	"sync"
	"time"
)

// HandshakeTimeout is how long a client may take for its handshake. Give it to gRPC as
// ConnectionTimeout: a client that connects and stays silent then loses its connection.
const HandshakeTimeout = 10 * time.Second

// closeGrace is how long a handshake may go on after the Close of its listener.
const closeGrace = 500 * time.Millisecond

// warningInterval is the shortest time between two log lines about refused connections.
const warningInterval = 10 * time.Second

// Limit bounds the connections of the listeners that it makes. It is safe for concurrent use.
type Limit struct {
	max int
	log *slog.Logger

	mu       sync.Mutex // guards all below
	open     int
	refused  uint64
	warnedAt time.Time
}

// NewLimit returns a limit on the number of open connections. A nil log discards the warnings.
func NewLimit(connections int, log *slog.Logger) *Limit {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Limit{max: connections, log: log}
}

// Refused returns how many connections were closed at once because of the limit.
func (l *Limit) Refused() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.refused
}

// Open returns how many connections are open.
func (l *Limit) Open() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open
}

// Listen listens on a TCP address. Errors come from net.Listen.
func (l *Limit) Listen(address string) (net.Listener, error) {
	lis, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return l.Wrap(lis), nil
}

// Wrap returns a listener that accepts the connections of lis, and counts them towards the limit.
func (l *Limit) Wrap(lis net.Listener) net.Listener {
	return &listener{Listener: lis, limit: l, handshakes: map[*conn]bool{}}
}

// acquire reports whether one more connection may be open. It counts the connection as open or as
// refused.
func (l *Limit) acquire(from net.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open < l.max {
		l.open++
		return true
	}
	l.refused++
	if now := time.Now(); now.Sub(l.warnedAt) >= warningInterval {
		l.warnedAt = now
		l.log.Warn("connection refused: the process has as many connections as its file descriptor limit allows; "+
			"raise the limit (ulimit -n) or close idle clients",
			"from", from, "limit", l.max, "refused_so_far", l.refused)
	}
	return false
}

func (l *Limit) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open--
}

// listener accepts connections within a Limit. It tracks the connections that are in their
// handshake, so that Close can end them.
type listener struct {
	net.Listener
	limit *Limit

	mu         sync.Mutex // guards all below
	closed     bool
	handshakes map[*conn]bool // connections whose handshake is not over
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		allowed := l.limit.acquire(c.RemoteAddr())
		if !allowed {
			_ = c.Close()
			continue
		}
		accepted := &conn{Conn: c, listener: l}
		l.begin(accepted)
		return accepted, nil
	}
}

// Close implements net.Listener. It returns at once, and closes the connections whose handshake is
// not over after closeGrace.
//
// A handshake ends earlier for the client than for the server, so a request may be on its way
// already. If its connection were closed now, the client could not know that it never began.
func (l *listener) Close() error {
	err := l.Listener.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	time.AfterFunc(closeGrace, l.closeHandshakes)
	return err
}

// closeHandshakes closes the connections that are in a handshake.
func (l *listener) closeHandshakes() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.handshakes {
		_ = c.Conn.Close() // its server reads an error, and then calls Close
	}
}

// begin records that the handshake of c has begun. If Close was called meanwhile, it closes c.
func (l *listener) begin(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.handshakes[c] = true
	if l.closed {
		_ = c.Conn.Close()
	}
}

// end records that the handshake of c is over.
func (l *listener) end(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.handshakes, c)
}

// conn is an accepted connection. It counts until it is closed.
type conn struct {
	net.Conn
	listener *listener
	closing  sync.Once
}

// SetDeadline implements net.Conn. gRPC sets a deadline for the handshake, and removes it when the
// handshake is over.
func (c *conn) SetDeadline(t time.Time) error {
	if t.IsZero() {
		c.listener.end(c)
	}
	return c.Conn.SetDeadline(t)
}

// Close implements net.Conn.
func (c *conn) Close() error {
	err := c.Conn.Close()
	c.closing.Do(func() {
		c.listener.end(c)
		c.listener.limit.release()
	})
	return err
}
