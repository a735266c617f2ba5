// Test clusters: stores connected by gRPC over the loopback interface, or in memory.

package transport

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/kv/server/codec"
	"tinykv/raft"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testTimeout bounds every wait in a test. A passing test needs far less time.
const testTimeout = 2 * time.Minute

// eachNetwork runs a test over both networks.
func eachNetwork(t *testing.T, test func(t *testing.T, cluster *testCluster)) {
	t.Run("memory", func(t *testing.T) { test(t, newTestCluster(t, new(Memory))) })
	t.Run("grpc", func(t *testing.T) { test(t, newTestCluster(t, nil)) })
}

// testCluster is a cluster of transports.
type testCluster struct {
	t      testing.TB
	memory *Memory // nil: gRPC

	mu        sync.Mutex
	addresses map[uint64]string
}

func newTestCluster(t testing.TB, memory *Memory) *testCluster {
	return &testCluster{t: t, memory: memory, addresses: map[uint64]string{}}
}

// Address implements Resolver.
func (cluster *testCluster) Address(_ context.Context, store uint64) (string, error) {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	if addr := cluster.addresses[store]; addr != "" || cluster.memory != nil {
		return addr, nil
	}
	return "", fmt.Errorf("store %d has no address", store)
}

func (cluster *testCluster) setAddress(store uint64, addr string) {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	cluster.addresses[store] = addr
}

// store is a running transport with its handler.
type store struct {
	*Transport
	*inbox
	addr  string
	close func()
}

// options returns a store's options, with short backoffs.
func (cluster *testCluster) options(id uint64) Options {
	o := Options{
		ClusterID: 7, StoreID: id, Resolver: cluster, Seed: id,
		MinBackoff: time.Millisecond, MaxBackoff: 10 * time.Millisecond,
		SnapshotMinBackoff: time.Millisecond, SnapshotMaxBackoff: 10 * time.Millisecond,
	}
	if cluster.memory != nil {
		o.Network = cluster.memory
	}
	return o
}

func (cluster *testCluster) start(id uint64) *store { return cluster.startWith(cluster.options(id)) }

// startWith starts a store with the given options and an inbox as its handler.
func (cluster *testCluster) startWith(o Options) *store {
	in := &inbox{open: make(chan struct{})}
	close(in.open) // Receive doesn't block initially
	in.changed = sync.NewCond(&in.mu)
	s := cluster.startHandler(o, in)
	s.inbox = in
	return s
}

// startHandler starts a store with a handler other than an inbox.
func (cluster *testCluster) startHandler(o Options, h Handler) *store {
	cluster.t.Helper()
	s := &store{Transport: New(o, h)}
	stopServer := func() {}
	if cluster.memory == nil {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(cluster.t, err)
		server := grpc.NewServer(codec.ServerOption(), grpc.MaxRecvMsgSize(64<<20))
		s.Register(server)
		var serving sync.WaitGroup
		serving.Go(func() {
			assert.NoError(cluster.t, server.Serve(listener))
		})
		stopServer = func() {
			server.Stop()
			serving.Wait()
		}
		s.addr = listener.Addr().String()
		cluster.setAddress(o.StoreID, s.addr)
	}
	s.close = sync.OnceFunc(func() {
		assert.NoError(cluster.t, s.Close())
		stopServer()
	})
	cluster.t.Cleanup(s.close)
	return s
}

// inbox is a Handler that records what it receives.
type inbox struct {
	mu          sync.Mutex
	changed     *sync.Cond // signalled on each call to Receive or Unreachable
	messages    []replica.Message
	calls       int            // number of calls to Receive
	unreachable map[uint64]int // number of calls to Unreachable per store
	open        chan struct{}  // Receive blocks until this is closed
	snapshots   func(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error
}

func (in *inbox) Receive(ctx context.Context, _ uint64, messages []replica.Message) {
	in.mu.Lock()
	in.messages = append(in.messages, messages...)
	in.calls++
	in.changed.Broadcast()
	open := in.open
	in.mu.Unlock()
	select {
	case <-open:
	case <-ctx.Done():
	}
}

func (in *inbox) ReceiveSnapshot(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
	in.mu.Lock()
	receive := in.snapshots
	in.mu.Unlock()
	return receive(ctx, from, next)
}

func (in *inbox) Unreachable(_ context.Context, store uint64) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.unreachable == nil {
		in.unreachable = map[uint64]int{}
	}
	in.unreachable[store]++
	in.changed.Broadcast()
}

// losses returns how many times the transport has reported a store as unreachable.
func (in *inbox) losses(store uint64) int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.unreachable[store]
}

// block makes Receive wait until unblock is called.
func (in *inbox) block() (unblock func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.open = make(chan struct{})
	return sync.OnceFunc(func() { close(in.open) })
}

// waitFor waits until a condition on the inbox holds.
func (in *inbox) waitFor(t testing.TB, what string, condition func() bool) {
	t.Helper()
	// The timer wakes the loop below. It starts after the deadline is set, so it never fires early.
	deadline := time.Now().Add(testTimeout)
	late := time.AfterFunc(testTimeout, func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.changed.Broadcast()
	})
	defer late.Stop()
	in.mu.Lock()
	defer in.mu.Unlock()
	for !condition() {
		require.False(t, time.Now().After(deadline),
			"no %s, %d messages in %d calls, unreachable %v", what, len(in.messages), in.calls, in.unreachable)
		in.changed.Wait()
	}
}

// waitForMessages waits for n messages and returns all that have arrived. If n is 0, it doesn't
// wait.
func (in *inbox) waitForMessages(t testing.TB, n int) []replica.Message {
	t.Helper()
	in.waitFor(t, fmt.Sprintf("%d messages", n), func() bool { return len(in.messages) >= n })
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clip(in.messages)
}

// await polls until a condition holds.
func await(t testing.TB, what string, condition func() bool) {
	t.Helper()
	deadline := time.After(testTimeout)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !condition() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("no %s after %v", what, testTimeout)
		}
	}
}

// heartbeat returns a message between peers on two stores, tagged with an identifying number.
func heartbeat(from, to, number uint64) replica.Message {
	return replica.Message{
		RegionID: 1,
		From:     region.Peer{ID: 10 + from, StoreID: from},
		To:       region.Peer{ID: 10 + to, StoreID: to},
		Raft:     raft.Message{Type: raft.MsgHeartbeat, From: 10 + from, To: 10 + to, Term: 1, Context: number},
	}
}

// sendOne sends a numbered heartbeat.
func (s *store) sendOne(to, number uint64) {
	s.Send([]replica.Message{heartbeat(s.options.StoreID, to, number)})
}

// connectTo opens the stream from s to the other store and leaves that store's inbox empty. It
// resends a greeting until one arrives, then sends a final heartbeat. Messages arrive in order, so
// once that heartbeat arrives, no greeting is still in flight.
func (s *store) connectTo(t testing.TB, other *store) {
	t.Helper()
	const greeting, last = 1 << 40, 1 << 41 // numbers that no test uses
	arrived := func(number uint64) bool {
		other.inbox.mu.Lock()
		defer other.inbox.mu.Unlock()
		return slices.Contains(numbers(other.messages), number)
	}
	await(t, "connection", func() bool {
		if s.waiting(other.options.StoreID) == 0 { // one at a time, so that a slow connect doesn't fill the queue
			s.sendOne(other.options.StoreID, greeting)
		}
		return arrived(greeting)
	})
	s.sendOne(other.options.StoreID, last)
	await(t, "last greeting", func() bool { return arrived(last) })
	other.inbox.mu.Lock()
	defer other.inbox.mu.Unlock()
	other.messages, other.calls = nil, 0
}

// waiting returns the number of messages queued for a store.
func (s *store) waiting(to uint64) int {
	s.Transport.mu.Lock()
	defer s.Transport.mu.Unlock()
	if p := s.peers[to]; p != nil {
		return p.queue.messages
	}
	return 0
}

// numbers returns the heartbeats' numbers.
func numbers(messages []replica.Message) []uint64 {
	var n []uint64
	for i := range messages {
		n = append(n, messages[i].Raft.Context)
	}
	return n
}

// withTimeout returns a context for one step of a test.
func withTimeout(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// logBuffer collects log lines.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
