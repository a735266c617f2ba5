// Network: how frames and chunks reach the other stores.

package transport

import (
	"context"

	"tinykv/kv/raftstore/snapshot"
)

// Network is either GRPC() or a Memory.
type Network interface {
	// open opens a raft message stream, which ends when ctx is done. If the store refuses the
	// hello, open may still succeed, in which case the stream reports the error later.
	open(ctx context.Context, h hello, addr string) (outboundStream, error)
	// openSnapshot starts sending a snapshot. The transfer is cancelled when ctx is done.
	openSnapshot(ctx context.Context, h hello, addr string) (outboundSnapshot, error)

	// join and leave are called when a transport starts and closes.
	join(t *Transport)
	leave(t *Transport)
}

// outboundSnapshot is a snapshot being sent.
type outboundSnapshot interface {
	// send sends a chunk, blocking if the receiver is slow. io.EOF means that the receiver has
	// already responded.
	send(chunk snapshot.Chunk) error
	// finish ends the snapshot and returns the receiver's response: nil if it has the whole
	// snapshot, or a RefusedError. Any other error means that the transfer itself failed.
	finish() error
	// close releases all resources, in any state.
	close()
}
