// Sending and receiving snapshots.
//
//	SendSnapshot ─ Source.Next ─► rate limit ─► chunk ─ flow control ─► next ─ ReceiveSnapshot
//	             ◄────────────── taken, busy, or refused with a reason ──────────────
//
// Each side holds one chunk in memory.

package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"tinykv/kv/raftstore/snapshot"
)

// snapshotBurstBytes is the rate limiter's burst size.
const snapshotBurstBytes = 1 << 20

// ErrSnapshotStalled means that no chunk was transferred for Options.SnapshotStallTimeout.
var ErrSnapshotStalled = errors.New("the snapshot stalled")

// ErrSnapshotBackoff means that a snapshot was not sent, because the last one to that store failed
// only a short time ago.
var ErrSnapshotBackoff = errors.New("backing off after a failed snapshot")

// errBusy refuses a snapshot that would exceed Options.SnapshotReceives.
var errBusy = errors.New("too many snapshots are being received; send it again later")

// Source returns a snapshot's chunks, followed by io.EOF; see snapshot.Source.
type Source interface {
	Next() (snapshot.Chunk, error)
}

// transfer is a snapshot in progress, in either direction.
type transfer struct {
	store  uint64 // the other store
	ctx    context.Context
	cancel context.CancelCauseFunc
	stall  *time.Timer // cancels the transfer if it makes no progress for SnapshotStallTimeout
	chunks uint64
	bytes  uint64
}

func (x *transfer) cancelWith(cause error) { x.cancel(cause) }

// beginTransfer registers a transfer so that Cut or a stall will cancel it. cancel must cancel ctx.
// The caller must call endTransfer.
func (t *Transport) beginTransfer(
	ctx context.Context, cancel context.CancelCauseFunc, store uint64,
) (*transfer, error) {
	x := &transfer{store: store, ctx: ctx, cancel: cancel}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return nil, ErrClosed
	case t.cut[store]:
		return nil, ErrCut
	}
	x.stall = time.AfterFunc(t.options.SnapshotStallTimeout, func() { x.cancelWith(ErrSnapshotStalled) })
	t.running.Add(1)
	t.transfers[x] = true
	return x, nil
}

// chunkMoved counts a chunk and restarts the stall timer.
func (t *Transport) chunkMoved(x *transfer, bytes int) {
	x.chunks++
	x.bytes += uint64(bytes)
	x.stall.Reset(t.options.SnapshotStallTimeout)
}

func (t *Transport) endTransfer(x *transfer) {
	x.stall.Stop()
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.transfers, x)
	t.running.Done()
}

// cause replaces an error with the reason the transfer was cancelled. If the transfer was not
// cancelled, or if err is nil or io.EOF, it returns err.
func (x *transfer) cause(err error) error {
	if err != nil && err != io.EOF && x.ctx.Err() != nil {
		return context.Cause(x.ctx)
	}
	return err
}

// count adds a finished transfer to the counters for its direction.
func (x *transfer) count(to *Transfers, err error) {
	to.Ongoing--
	to.Chunks += x.chunks
	to.Bytes += x.bytes
	refusal, refused := errors.AsType[*RefusedError](err)
	switch {
	case err == nil:
		to.Done++
	case errors.Is(err, errBusy), refused && refusal.Busy:
		to.Busy++
	default:
		to.Failed++
	}
}

// SendSnapshot sends all chunks from source to a store over a dedicated connection, and returns nil
// once the snapshot is durable there. It waits for a free slot (Options.SnapshotSends) and for the
// shared rate limit. On error, the store keeps no partial snapshot, but it may have the whole
// snapshot if only its response was lost. The caller releases any resources that source uses.
// Errors: ErrCut, ErrClosed, ErrSnapshotBackoff, ErrSnapshotStalled, RefusedError, and errors from
// ctx, source and the network.
func (t *Transport) SendSnapshot(ctx context.Context, to uint64, source Source) error {
	if err := t.sendSnapshot(ctx, to, source); err != nil {
		return fmt.Errorf("send a snapshot to store %d: %w", to, err)
	}
	return nil
}

func (t *Transport) sendSnapshot(ctx context.Context, to uint64, source Source) error {
	ctx, cancel := t.joinContext(ctx)
	defer cancel(nil)
	if err := t.sending.acquire(ctx, to); err != nil {
		return err
	}
	defer t.sending.release(to)
	if t.isBackingOff(to) {
		// Don't wait for the backoff to end. The caller can keep only a few snapshots open, and it
		// needs them for the stores that accept snapshots.
		return ErrSnapshotBackoff
	}
	x, err := t.beginTransfer(ctx, cancel, to)
	if err != nil {
		return err
	}
	defer t.endTransfer(x)
	t.count(func(s *Stats) { s.SnapshotsSent.Ongoing++ })
	err = t.stream(x, source)
	err = x.cause(err)
	t.count(func(s *Stats) { x.count(&s.SnapshotsSent, err) })
	t.updateSnapshotBackoff(to, err)
	return err
}

// snapshotBackoff delays the next snapshot to a store after a failed transfer, because a snapshot
// is expensive to read and send, and the region's leader tries again after each heartbeat.
type snapshotBackoff struct {
	backoff backoff
	until   time.Time
}

// isBackingOff reports whether it is too early to send another snapshot to a store.
func (t *Transport) isBackingOff(store uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	delay := t.snapshotBackoffs[store]
	return delay != nil && time.Now().Before(delay.until)
}

// updateSnapshotBackoff starts a store's next backoff on error and clears it on success.
func (t *Transport) updateSnapshotBackoff(store uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		delete(t.snapshotBackoffs, store)
		return
	}
	if errors.Is(err, ErrCut) {
		return // the store didn't refuse anything
	}

	delay := t.snapshotBackoffs[store]
	if delay == nil {
		if len(t.snapshotBackoffs) >= maxPeers {
			return
		}
		first := t.options.SnapshotMinBackoff
		most := t.options.SnapshotMaxBackoff
		delay = &snapshotBackoff{
			backoff: backoff{min: first, max: most, rand: rand.New(rand.NewPCG(t.options.Seed, store))},
		}
		t.snapshotBackoffs[store] = delay
	}
	delay.until = time.Now().Add(delay.backoff.next())
}

// stream opens the connection and sends the chunks.
func (t *Transport) stream(x *transfer, source Source) error {
	addr, err := t.resolve(x.ctx, x.store)
	if err != nil {
		return err
	}
	out, err := t.network.openSnapshot(x.ctx, t.hello(x.store), addr)
	if err != nil {
		return err
	}
	defer out.close()
	for {
		chunk, err := source.Next()
		if err == io.EOF {
			return out.finish()
		}
		if err != nil {
			return err
		}
		err = t.sendChunk(x, out, chunk)
		if err == io.EOF {
			return out.finish() // the receiver ended the stream; its response says why
		}
		if err != nil {
			return err
		}
	}
}

// sendChunk waits for the rate limit and sends a chunk.
func (t *Transport) sendChunk(x *transfer, out outboundSnapshot, chunk snapshot.Chunk) error {
	size := len(chunk)
	// The limiter grants at most one burst at a time, so a larger chunk waits in several steps.
	for rest := size; rest > 0; rest -= snapshotBurstBytes {
		if err := t.limiter.WaitN(x.ctx, min(rest, snapshotBurstBytes)); err != nil {
			return err
		}
	}
	if err := out.send(chunk); err != nil {
		return err
	}
	t.chunkMoved(x, size)
	return nil
}

// receiveSnapshot passes a snapshot to the handler. next returns the chunks and fails once ctx is
// done. cancel must cancel ctx. The error is meant for the sender: either errBusy or the reason the
// snapshot was refused.
func (t *Transport) receiveSnapshot(
	ctx context.Context, cancel context.CancelCauseFunc, from uint64, next func() (snapshot.Chunk, error),
) error {
	if !t.receiving.tryAcquire(from) {
		t.count(func(s *Stats) { s.SnapshotsReceived.Busy++ })
		return errBusy
	}
	defer t.receiving.release(from)
	x, err := t.beginTransfer(ctx, cancel, from)
	if err != nil {
		return err
	}
	defer t.endTransfer(x)
	t.count(func(s *Stats) { s.SnapshotsReceived.Ongoing++ })
	countedNext := func() (snapshot.Chunk, error) {
		chunk, err := next()
		if err == nil {
			t.chunkMoved(x, len(chunk))
		}
		return chunk, x.cause(err)
	}
	err = t.handler.ReceiveSnapshot(ctx, from, countedNext)
	err = x.cause(err)
	t.count(func(s *Stats) { x.count(&s.SnapshotsReceived, err) })
	return err
}
