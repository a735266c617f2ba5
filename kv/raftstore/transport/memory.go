// An in-process network for tests.

package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
)

// Memory connects transports within one process, without sockets or clocks. The sender's goroutine
// delivers each frame, so a slow receiver blocks its senders immediately. Addresses are ignored.
// The zero value is ready to use.
type Memory struct {
	mu     sync.Mutex
	stores map[uint64]*Transport
}

// Address implements Resolver.
func (m *Memory) Address(context.Context, uint64) (string, error) { return "", nil }

func (m *Memory) join(t *Transport) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stores == nil {
		m.stores = map[uint64]*Transport{}
	}
	m.stores[t.options.StoreID] = t
}

func (m *Memory) leave(t *Transport) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stores[t.options.StoreID] == t {
		delete(m.stores, t.options.StoreID)
	}
}

func (m *Memory) find(store uint64) (*Transport, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.stores[store]; t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("connect to store %d: it isn't running", store)
}

// memoryStream is an in-process stream. The sender calls the receiver's session directly.
type memoryStream struct{ session *session }

func (m *Memory) open(ctx context.Context, h hello, _ string) (outboundStream, error) {
	target, err := m.find(h.to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := target.joinContext(ctx)
	s, err := target.acceptSession(ctx, cancel, h)
	if err != nil {
		cancel(err)
		return nil, memoryRefusal(h.to, err)
	}
	return &memoryStream{s}, nil
}

// memoryRefusal returns the receiver's error as gRPC would report it; see refusal.
func memoryRefusal(store uint64, err error) error {
	for _, known := range []error{errOtherCluster, errOtherStore, errOtherVersion} {
		if errors.Is(err, known) {
			return &RefusedError{Store: store, Reason: err.Error()}
		}
	}
	return fmt.Errorf("store %d: %w", store, err)
}

func (s *memoryStream) send(messages []replica.Message) error {
	// The sender reuses its slice.
	copied := append([]replica.Message(nil), messages...)
	if !s.session.receive(copied) {
		return s.err()
	}
	return nil
}

func (s *memoryStream) ended() <-chan struct{} { return s.session.ctx.Done() }
func (s *memoryStream) err() error             { return context.Cause(s.session.ctx) }

func (s *memoryStream) close() {
	s.session.cancel(nil)
	s.session.end()
}

// memorySnapshot is a snapshot being sent. The receiver runs in its own goroutine.
type memorySnapshot struct {
	to     uint64
	ctx    context.Context // also ends when the receiver cancels
	cancel context.CancelCauseFunc
	chunks chan snapshot.Chunk
	done   chan struct{} // closed when the receiver has returned
	answer error         // the receiver's result; valid after done is closed
}

func (m *Memory) openSnapshot(ctx context.Context, h hello, _ string) (outboundSnapshot, error) {
	target, err := m.find(h.to)
	if err != nil {
		return nil, err
	}
	if err := target.checkHello(h); err != nil {
		return nil, memoryRefusal(h.to, err)
	}
	s := &memorySnapshot{to: h.to, chunks: make(chan snapshot.Chunk), done: make(chan struct{})}
	s.ctx, s.cancel = target.joinContext(ctx)
	go func() {
		defer close(s.done)
		s.answer = target.receiveSnapshot(s.ctx, s.cancel, h.from, s.next)
	}()
	return s, nil
}

// next returns the next chunk to the receiver, or io.EOF once the sender has called finish.
func (s *memorySnapshot) next() (snapshot.Chunk, error) {
	select {
	case chunk, ok := <-s.chunks:
		if !ok {
			return nil, io.EOF
		}
		return chunk, nil
	case <-s.ctx.Done():
		return nil, context.Cause(s.ctx)
	}
}

func (s *memorySnapshot) send(chunk snapshot.Chunk) error {
	select {
	case s.chunks <- chunk:
		return nil
	case <-s.done:
		return io.EOF
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	}
}

func (s *memorySnapshot) finish() error {
	close(s.chunks)
	<-s.done
	if s.answer == nil {
		return nil
	}
	answer := toAnswer(s.answer)
	if answer == nil { // the error is not a refusal
		return s.answer
	}
	return toRefusal(s.to, answer)
}

func (s *memorySnapshot) close() {
	s.cancel(nil)
	<-s.done
}
