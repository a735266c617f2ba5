// peer: the goroutine and stream that send to one other store. In this package, a peer is another
// store, not a member of a raft group.

package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"tinykv/kv/raftstore/replica"
)

// peer sends to one store. Each frame carries all the messages queued while the previous one was
// being sent.
type peer struct {
	t     *Transport
	store uint64
	ready chan struct{} // signals that the queue may have messages; capacity 1
	wake  chan struct{} // ends the backoff; capacity 1

	// Only the peer's goroutine uses these.
	stream outboundStream // nil if not connected
	opened time.Time      // when stream was opened
	warned bool           // fail has logged a warning since the last successful connect

	// Guarded by the transport's lock.
	queue      queue
	backoff    backoff
	nextReport time.Time          // the earliest time for the next call to Unreachable
	cancel     context.CancelFunc // cancels the stream or the attempt to open it; may be nil
}

// outboundStream is a stream to another store.
type outboundStream interface {
	// send sends a frame, blocking if the receiver is slow. It does not retain the slice.
	send(messages []replica.Message) error
	// ended returns a channel that is closed when the receiver ends the stream.
	ended() <-chan struct{}
	// err returns the reason the stream ended, once ended is closed.
	err() error
	// close releases all resources.
	close()
}

// RefusedError means that another store refused a stream or a snapshot. If Busy is set, retry
// later. Otherwise, Reason describes a configuration error that an operator must fix, or says why
// the store's Handler rejected the snapshot.
type RefusedError struct {
	Store  uint64
	Busy   bool
	Reason string
}

// Error implements error.
func (e *RefusedError) Error() string { return fmt.Sprintf("store %d refused: %s", e.Store, e.Reason) }

// run sends messages until the transport closes or the peer has been idle for IdleTimeout.
func (p *peer) run() {
	defer p.closeStream()
	idle := time.NewTimer(p.t.options.IdleTimeout)
	defer idle.Stop()
	for {
		idle.Reset(p.t.options.IdleTimeout)
		select {
		case <-p.t.ctx.Done():
			return
		case <-idle.C:
			if p.removeIdle() {
				return
			}
		case <-p.streamEnded():
			p.fail(p.stream.err())
		case <-p.ready:
			if err := p.deliver(); err != nil {
				p.fail(err)
			}
		}
	}
}

// streamEnded returns a channel that is closed when the stream ends, or nil if there is no stream.
func (p *peer) streamEnded() <-chan struct{} {
	if p.stream == nil {
		return nil
	}
	return p.stream.ended()
}

// queueEmpty reports whether the queue has no waiting messages. This can happen even after a signal
// on p.ready, because the messages may have been dropped or sent since.
func (p *peer) queueEmpty() bool {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	return len(p.queue.waiting) == 0
}

// removeIdle removes the peer from the transport unless it has messages. It reports whether the
// peer was removed.
func (p *peer) removeIdle() bool {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	if p.queue.messages > 0 {
		return false
	}
	delete(p.t.peers, p.store)
	return true
}

// deliver sends all queued messages, in as few frames as the limit allows.
func (p *peer) deliver() error {
	if p.queueEmpty() {
		return nil
	}
	if err := p.connect(); err != nil {
		return err
	}
	p.t.mu.Lock()
	batch := p.queue.take() // after connect, to include messages queued while connecting
	p.t.mu.Unlock()
	rest := batch
	for len(rest) > 0 {
		n := frameLength(rest, p.t.options.FrameBytes)
		if err := p.stream.send(rest[:n]); err != nil {
			p.dropRest(batch, rest)
			return err
		}
		p.sent(rest[:n])
		rest = rest[n:]
	}
	p.dropRest(batch, nil) // drops nothing; only recycles the batch
	return nil
}

// sent counts a frame's messages as sent and frees their space in the queue.
func (p *peer) sent(frame []replica.Message) {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	before := p.queue.bytes
	p.queue.release(frame)
	p.t.stats.Sent.Frames++
	p.t.stats.Sent.Messages += uint64(len(frame))
	p.t.stats.Sent.Bytes += uint64(before - p.queue.bytes)
}

// dropRest drops rest, the unsent messages in batch, and recycles the batch's memory.
func (p *peer) dropRest(batch, rest []replica.Message) {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	p.t.stats.Dropped.Unreachable += uint64(len(rest))
	p.queue.release(rest)
	p.queue.recycle(batch)
}

// connect opens the stream if there is none.
func (p *peer) connect() error {
	if p.stream != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(p.t.ctx)
	if !p.setCancel(cancel) {
		cancel()
		return ErrCut
	}

	// The stream keeps using ctx, so ctx can't have a deadline. A timer bounds the attempt instead.
	timer := time.AfterFunc(p.t.options.ConnectTimeout, cancel)
	stream, err := p.open(ctx)
	inTime := timer.Stop()
	if err != nil {
		if inTime {
			return err
		}
		return fmt.Errorf("connect to store %d: no response within %v: %w", p.store, p.t.options.ConnectTimeout, err)
	}
	p.stream = stream
	p.opened = time.Now()
	p.warned = false
	if !inTime { // the timer has cancelled the new stream; fail closes it
		return fmt.Errorf("connect to store %d: no response within %v", p.store, p.t.options.ConnectTimeout)
	}
	p.t.count(func(s *Stats) { s.Connected++ })
	p.t.log.Info("connected", "to_store", p.store)
	return nil
}

func (p *peer) open(ctx context.Context) (outboundStream, error) {
	addr, err := p.t.resolve(ctx, p.store)
	if err != nil {
		return nil, err
	}
	return p.t.network.open(ctx, p.t.hello(p.store), addr)
}

// setCancel sets the function that Cut calls. It returns false if the store is cut off.
func (p *peer) setCancel(cancel context.CancelFunc) bool {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	if p.t.cut[p.store] {
		return false
	}
	p.cancel = cancel
	return true
}

// cancelStream cancels the stream. Any goroutine may call it. The caller must hold the lock.
func (p *peer) cancelStream() {
	if p.cancel != nil {
		p.cancel()
	}
}

func (p *peer) closeStream() {
	p.t.mu.Lock()
	p.cancelStream()
	p.cancel = nil
	p.t.mu.Unlock()
	if p.stream != nil {
		p.stream.close()
		p.stream = nil
	}
}

// fail drops the queued messages, notifies the handler, and backs off. Dropping them is correct
// because they would be stale by the time the store is back, and raft resends whatever it still
// needs.
func (p *peer) fail(cause error) {
	wasOpen := p.stream != nil
	p.closeStream()
	if p.t.ctx.Err() != nil {
		return
	}
	level := slog.LevelDebug
	if wasOpen || !p.warned {
		level = slog.LevelWarn // once per outage
	}
	p.warned = true
	pause := p.noteFailure(wasOpen, cause)
	p.t.log.Log(p.t.ctx, level, "cannot reach a store, will retry", "to_store", p.store, "err", cause, "pause", pause)
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-p.t.ctx.Done():
	case <-timer.C:
	case <-p.wake:
	}
}

// noteFailure counts a failure, drops the queued messages, and schedules a call to Unreachable.
// wasOpen means that an open stream failed, rather than a connection attempt. It returns the delay
// before the next attempt.
func (p *peer) noteFailure(wasOpen bool, cause error) (pause time.Duration) {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	s := &p.t.stats
	s.Lost++
	if _, refused := errors.AsType[*RefusedError](cause); refused {
		s.RefusedByPeers++
	}
	s.Dropped.Unreachable += uint64(p.queue.drop())
	if wasOpen && time.Since(p.opened) > p.t.options.MaxBackoff {
		p.backoff.reset() // the stream worked, so this is a new outage
	}
	select {
	case <-p.wake: // discards a wake-up from before the failure
	default:
	}
	pause = p.backoff.next()
	if !p.t.cut[p.store] {
		p.t.reportUnreachable(p)
	}
	return pause
}

// resolve returns the address of a store.
func (t *Transport) resolve(ctx context.Context, store uint64) (string, error) {
	addr, err := t.options.Resolver.Address(ctx, store)
	if err != nil {
		return "", fmt.Errorf("look up the address of store %d: %w", store, err)
	}
	return addr, nil
}

// hello returns the hello to send to a store.
func (t *Transport) hello(to uint64) hello {
	return hello{
		cluster: t.options.ClusterID,
		from:    t.options.StoreID,
		to:      to,
		version: protocolVersion,
		promise: t.options.LeasePromise,
	}
}
