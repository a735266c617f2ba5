// Limit and the listeners that share it.

package listener

import (
	"log/slog"
	"net"
	"sync"
	"time"
)

// HandshakeTimeout is how long a client has to complete its handshake. Pass it to gRPC as
// ConnectionTimeout so that a client that connects and stays silent is disconnected.
const HandshakeTimeout = 10 * time.Second

// closeGrace is how long a handshake may continue after its listener is closed.
const closeGrace = 500 * time.Millisecond

// warningInterval is the minimum time between log lines about refused connections.
const warningInterval = 10 * time.Second

// Limit bounds the number of connections across the listeners it creates. It is safe for concurrent
// use.
type Limit struct {
	max int
	log *slog.Logger

	mu       sync.Mutex // guards the fields below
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

// Refused returns how many connections were closed immediately because of the limit.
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

// Wrap returns a listener that accepts connections from lis and counts them towards the limit.
func (l *Limit) Wrap(lis net.Listener) net.Listener {
	return &listener{Listener: lis, limit: l, handshakes: map[*conn]bool{}}
}

// acquire reports whether another connection is allowed, and counts it as either open or refused.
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

// listener accepts connections within a Limit. It tracks connections that are still in their
// handshake so that Close can terminate them.
type listener struct {
	net.Listener
	limit *Limit

	mu         sync.Mutex // guards the fields below
	closed     bool
	handshakes map[*conn]bool // connections still in their handshake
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

// Close implements net.Listener. It returns immediately. After closeGrace, it closes any
// connections that are still in their handshake.
//
// A handshake completes on the client before it does on the server, so a request may already be in
// flight. If its connection were closed now, the client couldn't tell that the request never
// started.
func (l *listener) Close() error {
	err := l.Listener.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	time.AfterFunc(closeGrace, l.closeHandshakes)
	return err
}

// closeHandshakes closes any connections still in their handshake.
func (l *listener) closeHandshakes() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.handshakes {
		_ = c.Conn.Close() // its server gets a read error and then calls Close
	}
}

// begin records that c's handshake has begun. If Close has been called in the meantime, it closes
// c.
func (l *listener) begin(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.handshakes[c] = true
	if l.closed {
		_ = c.Conn.Close()
	}
}

// end records that c's handshake is over.
func (l *listener) end(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.handshakes, c)
}

// conn is an accepted connection. It counts towards the limit until it is closed.
type conn struct {
	net.Conn
	listener *listener
	closing  sync.Once
}

// SetDeadline implements net.Conn. gRPC sets a deadline for the handshake and clears it when the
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
