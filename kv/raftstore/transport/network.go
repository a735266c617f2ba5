// Network: how frames and chunks reach the other stores.

package transport

import (
	"context"

	"tinykv/kv/raftstore/snapshot"
)

// Network is GRPC() or a Memory.
type Network interface {
	// open opens a stream of raft messages, which ends with ctx. If the store refuses the hello,
	// open may still succeed, and the stream reports the error later.
	open(ctx context.Context, h hello, addr string) (outboundStream, error)
	// openSnapshot starts to send a snapshot, which is cancelled when ctx ends.
	openSnapshot(ctx context.Context, h hello, addr string) (outboundSnapshot, error)

	// join and leave are called when a transport starts and closes.
	join(t *Transport)
	leave(t *Transport)
}

// outboundSnapshot is a snapshot that is being sent.
type outboundSnapshot interface {
	// send sends a chunk, and waits while the receiver is slow. io.EOF means that the receiver has
	// already responded.
	send(chunk snapshot.Chunk) error
	// finish ends the snapshot and returns the receiver's response: nil if it has the whole
	// snapshot, or a RefusedError.
	finish() error
	// close releases everything, in any state.
	close()
}
