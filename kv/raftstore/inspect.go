// Reading the raft log of a running store, for people to look at.

package raftstore

import (
	"context"
	"errors"

	"tinykv/kv/raftstore/raftlog"
)

// InspectLog calls read between two turns, because only the loop may use the log. The store waits
// for read, which must therefore be brief. If InspectLog fails, read may still run later.
func (s *RaftStore) InspectLog(ctx context.Context, read func(raftlog.Log)) error {
	done := make(chan struct{})
	inspect := func() {
		read(s.opts.Log)
		close(done)
	}
	// As a message, the call waits if the queue is full, so that a stuck loop can't collect any
	// number of them.
	if err := s.queue.addWaiting(ctx, queued{inspect: inspect, kind: message}); err != nil {
		return err
	}
	select {
	case <-done:
		return nil
	case <-s.stopped:
		return errors.New("the store has stopped")
	case <-ctx.Done():
		return ctx.Err()
	}
}
