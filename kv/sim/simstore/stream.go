// Streams: a snapshot in flight from one store to another.

package simstore

import (
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
)

// Stream represents both ends of a snapshot transfer. The driver acts as the network between them
// and may delay, corrupt or drop any chunk:
//
//	Open ──► NextChunk ──► the network ──► Accept ──► again, until Accept returns the event ──► End
type Stream struct {
	Effect store.Stream

	from     *Store
	crashes  uint64 // the sender's Crashes when the stream started
	to       *Store
	source   *snapshot.Source
	receiver *snapshot.Receiver // nil unless a file is being received
	ended    bool
}

// Open prepares to send the snapshot from the beginning. Calling it again sends the snapshot a
// second time. If chunkBytes is 0, the default chunk size is used.
func (s *Stream) Open(to *Store, chunkBytes int) {
	s.to = to
	s.source = snapshot.NewSource(s.Effect.Source, s.Effect.Header, chunkBytes)
}

// NextChunk reads the next chunk on the sending store. After the last one, it returns io.EOF.
func (s *Stream) NextChunk() (snapshot.Chunk, error) { return s.source.Next() }

// Accept stores a chunk on the receiving store. If that completes the file, Accept returns the
// event that the driver must deliver to the receiving store. Otherwise it returns nil.
func (s *Stream) Accept(chunk snapshot.Chunk) (*store.SnapshotReceived, error) {
	if s.receiver == nil {
		expected := snapshot.Expected{ClusterID: s.to.ClusterID, StoreID: s.to.ID}
		s.receiver = snapshot.NewReceiver(s.to.Snapshots, expected)
	}
	complete, err := s.receiver.Accept(chunk)
	if err != nil {
		return nil, err
	}
	if !complete {
		return nil, nil
	}
	received := &store.SnapshotReceived{Header: s.receiver.Header(), File: s.receiver.Name()}
	s.closeReceiver()
	return received, nil
}

func (s *Stream) closeReceiver() {
	if s.receiver != nil {
		_ = s.receiver.Close()
		s.receiver = nil
	}
}

// End closes both ends and tells the sender whether the transfer succeeded. A sender that has
// crashed is not notified. A second call does nothing.
func (s *Stream) End(ok bool) {
	if s.ended {
		return
	}
	s.ended = true
	s.closeReceiver()
	_ = s.Effect.Source.Close()
	if s.from.crashes == s.crashes {
		s.from.env.Receive(store.StreamEnded{ID: s.Effect.ID, OK: ok})
	}
}

// Ended reports whether End has been called.
func (s *Stream) Ended() bool { return s.ended }
