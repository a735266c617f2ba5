// Memory for responses: how much of it the process takes, and which request waits.
//
//	read ──► reserve, before each copy ──► response ──► encoded ──► taken by the client ──► released
//	  ▲              │ nothing left
//	  └── wait in line, read again
//
// Each response is bounded, and so is the number of requests, but their product is more than a machine has. So all large
// responses share a quota. Small ones need no reservation and never wait for large ones.
//
// A request never waits for memory while it holds a reservation or a latch: it releases both, waits, and starts again.

package server

import (
	"context"
	"runtime"
	"sync"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/stats"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/raw"
	"tinykv/kv/region"
	"tinykv/kv/server/codec"
)

const (
	// responseBytes bounds all large responses together: four of the largest.
	responseBytes = 4 * raw.MaxResultSize
	// unreservedBytes is what a request may hold without a reservation. For all requests together it is 128 MiB.
	unreservedBytes = 32 << 10
	// maxReservation is the most that one request reserves: a scan may read one value more than it returns.
	maxReservation = raw.MaxResultSize + raw.MaxValueSize
	// reservationStep is how much a request reserves at once while its response grows.
	reservationStep = 1 << 20
	// minReaders is how many requests may read at once on a machine with few processors.
	minReaders = 16
)

// responseMemory is the memory that all responses of the process share.
type responseMemory struct {
	bytes int64
	quota *semaphore.Weighted // of bytes
	most  int64               // the largest reservation of one request
	// readers has one element for each request that reads. Such a request may hold one value for which it has no reservation
	// yet: its size is known only when it was read.
	readers chan struct{}
	// direct is for requests that came without a connection.
	direct *connectionMemory
}

func newResponseMemory(bytes int64) *responseMemory {
	m := &responseMemory{
		bytes: bytes, quota: semaphore.NewWeighted(bytes), most: min(maxReservation, bytes/2),
		readers: make(chan struct{}, max(minReaders, 2*runtime.GOMAXPROCS(0))),
	}
	m.direct = m.newConnection()
	return m
}

// connectionMemory is the memory that the responses on one connection hold. A connection gets no more than half of the memory, so
// that a client that doesn't read its responses leaves the rest to others.
type connectionMemory struct {
	all   *responseMemory
	quota *semaphore.Weighted

	mu     sync.Mutex // guards all below
	held   int64
	closed bool
}

func (m *responseMemory) newConnection() *connectionMemory {
	return &connectionMemory{all: m, quota: semaphore.NewWeighted(m.bytes / 2)}
}

// acquire waits for n bytes. Error: that of ctx.
func (c *connectionMemory) acquire(ctx context.Context, n int64) error {
	if err := c.quota.Acquire(ctx, n); err != nil {
		return err
	}
	if err := c.all.quota.Acquire(ctx, n); err != nil {
		c.quota.Release(n)
		return err
	}
	c.hold(n)
	return nil
}

// tryAcquire takes n bytes if they are free and no other request waits for memory.
func (c *connectionMemory) tryAcquire(n int64) bool {
	if !c.quota.TryAcquire(n) {
		return false
	}
	if !c.all.quota.TryAcquire(n) {
		c.quota.Release(n)
		return false
	}
	c.hold(n)
	return true
}

func (c *connectionMemory) hold(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		c.all.quota.Release(n)
		return
	}
	c.held += n
}

func (c *connectionMemory) release(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.quota.Release(n)
	if c.closed {
		return
	}
	c.held -= n
	c.all.quota.Release(n)
}

// close releases everything: gRPC drops the responses to a broken connection silently.
func (c *connectionMemory) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.all.quota.Release(c.held)
}

// requestMemory is what one request holds. It belongs to the goroutine that works on the request.
type requestMemory struct {
	connection *connectionMemory
	used       int64 // read so far
	reserved   int64
	exhausted  bool // a reservation failed: the request must wait and start again
	reading    int  // Gets and iterators in progress
	streaming  bool // the response contains none of the pairs that the request reads
}

type (
	connectionKey    struct{}
	requestMemoryKey struct{}
)

// newRequest returns the memory of a request that ctx belongs to.
func (m *responseMemory) newRequest(ctx context.Context) *requestMemory {
	if c, ok := ctx.Value(connectionKey{}).(*connectionMemory); ok {
		return &requestMemory{connection: c}
	}
	return &requestMemory{connection: m.direct}
}

func withMemory(ctx context.Context, m *requestMemory) context.Context {
	return context.WithValue(ctx, requestMemoryKey{}, m)
}

// memoryOf returns the memory of the request that ctx belongs to, or nil for the process's own background work.
func memoryOf(ctx context.Context) *requestMemory {
	m, _ := ctx.Value(requestMemoryKey{}).(*requestMemory)
	return m
}

// errNoMemory ends the first attempt of a request. No client gets to see it.
var errNoMemory = &region.BusyError{Reason: "no memory for a large response"}

// reserve takes memory for n more bytes. Error: errNoMemory; then the request must end.
func (m *requestMemory) reserve(n int) error {
	if m == nil {
		return nil
	}
	if m.streaming {
		m.used = max(m.used, int64(n))
	} else {
		m.used += int64(n)
	}
	most := m.connection.all.most
	need := min(m.used, most)
	if need <= unreservedBytes || need <= m.reserved {
		return nil
	}
	grow := min(max(need-m.reserved, reservationStep), most-m.reserved)
	if !m.connection.tryAcquire(grow) {
		m.exhausted = true
		return errNoMemory
	}
	m.reserved += grow
	return nil
}

// restart releases everything, and waits until the request gets the largest possible reservation. Error: that of ctx.
func (m *requestMemory) restart(ctx context.Context) error {
	m.release()
	most := m.connection.all.most
	if err := m.connection.acquire(ctx, most); err != nil {
		return err
	}
	m.reserved, m.used, m.exhausted = most, 0, false
	return nil
}

// keep releases what the response doesn't need.
func (m *requestMemory) keep(resp proto.Message) {
	if m.reserved == 0 {
		return
	}
	size := int64(proto.Size(resp))
	if size <= unreservedBytes {
		size = 0
	}
	if extra := m.reserved - size; extra > 0 {
		m.reserved = size
		m.connection.release(extra)
	}
}

// release releases everything. It may be called again.
func (m *requestMemory) release() {
	if m.reserved > 0 {
		m.connection.release(m.reserved)
		m.reserved = 0
	}
}

// untilTaken wraps a message for gRPC, so that the memory is released when the client has received the message.
func untilTaken(message proto.Message, memory ...*requestMemory) any {
	reserved := false
	for _, m := range memory {
		reserved = reserved || m.reserved > 0
	}
	if !reserved {
		return message
	}
	return &codec.Response{Message: message, Release: func() {
		for _, m := range memory {
			m.release()
		}
	}}
}

// beginRead waits until the request may read. Calls nest: a request counts once. Error: why ctx ended.
func (m *requestMemory) beginRead(ctx context.Context) error {
	if m != nil && m.reading == 0 {
		select {
		case m.connection.all.readers <- struct{}{}:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if m != nil {
		m.reading++
	}
	return nil
}

// endRead ends what beginRead began.
func (m *requestMemory) endRead() {
	if m == nil {
		return
	}
	if m.reading--; m.reading == 0 {
		<-m.connection.all.readers
	}
}

// connectionStats is a stats.Handler that gives each connection its share of the memory.
type connectionStats struct{ memory *responseMemory }

// TagConn implements stats.Handler.
func (s connectionStats) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	return context.WithValue(ctx, connectionKey{}, s.memory.newConnection())
}

// HandleConn implements stats.Handler.
func (s connectionStats) HandleConn(ctx context.Context, event stats.ConnStats) {
	if _, ended := event.(*stats.ConnEnd); ended {
		ctx.Value(connectionKey{}).(*connectionMemory).close()
	}
}

// TagRPC implements stats.Handler.
func (connectionStats) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// HandleRPC implements stats.Handler.
func (connectionStats) HandleRPC(context.Context, stats.RPCStats) {}
