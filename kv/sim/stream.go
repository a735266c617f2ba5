// The network between the two ends of a snapshot stream. It delays, corrupts and drops chunks, and
// sends some snapshots twice.

package sim

import (
	"errors"
	"io"
	"slices"
	"time"

	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/sim/simstore"
)

// chunkBytes is small enough that the few pairs in a simulated region take several chunks.
const chunkBytes = 150

// stream carries a snapshot's chunks, one at a time.
type stream struct {
	*simstore.Stream
	c        *Cluster
	from, to *process
	number   uint64 // identifies the stream in draw
	chunks   uint64 // counts the chunks sent
	resent   bool   // the snapshot is being sent for the second time
}

// StartStream schedules the first chunk of a snapshot.
func (p *process) StartStream(ends *simstore.Stream) {
	c := p.c
	header := &ends.Effect.Header
	c.cover("snapshot sent")
	c.streams++
	s := &stream{Stream: ends, c: c, from: p, to: c.process(header.To.StoreID), number: c.streams}
	s.Open(s.to.Store, chunkBytes)
	p.streams = append(p.streams, s)
	p.checkStreams()
	c.logf(p, "sends a snapshot of region %d at %v to store %d", header.RegionID, header.Position, s.to.id)
	p.later(s.delay(), s)
}

// chance returns a random number for each chunk.
func (s *stream) chance() randomBits { return s.c.draw(drawChunk, s.number, s.chunks) }

func (s *stream) delay() time.Duration { return s.c.network.latency(s.chance()) }

// step sends the next chunk.
func (s *stream) step() {
	held := s.to.heldFor(holdStream, s.Effect.Header.RegionID)
	if s.Ended() {
		return
	}
	if s.from.postpone(s, held) {
		return
	}
	if crashed := s.from.reachesCrashPoint("Chunk"); crashed {
		return
	}

	chunk, err := s.NextChunk()
	if errors.Is(err, io.EOF) {
		s.end(streamSucceeded)
		return
	}
	if err != nil {
		s.from.FailLater(err)
		s.end(streamFailed)
		return
	}
	s.chunks++
	chance := s.chance()
	lost := chance.below(1000)*4 < s.c.network.lossPerMille // a quarter of the loss of messages
	unreachable := s.c.network.link(s.from.id, s.to.id).cut || !s.to.Running()
	if lost || unreachable {
		s.c.cover("stream broken")
		s.end(streamFailed)
		return
	}
	if !slices.Contains(s.to.streams, s) {
		s.to.streams = append(s.to.streams, s)
	}
	damaged := s.c.faults && chance.skip(50).oneIn(200)
	if damaged {
		bit := chance.skip(20).below(8)
		chunk[chance.below(len(chunk))] ^= 1 << bit
	}
	s.to.later(s.delay(), &chunkDelivery{stream: s, chunk: chunk, damaged: damaged})
}

// chunkDelivery is a chunk in flight to a store.
type chunkDelivery struct {
	stream  *stream
	chunk   snapshot.Chunk
	damaged bool
}

// step delivers the chunk.
func (d *chunkDelivery) step() {
	s := d.stream
	if s.Ended() {
		return
	}
	if crashed := s.to.reachesCrashPoint("Chunk"); crashed {
		return
	}
	received, err := s.Accept(d.chunk)
	switch {
	case err != nil && !d.damaged:
		s.c.fail("snapshot", "store %d refuses a valid chunk: %v", s.to.id, err)
	case err != nil:
		s.c.cover("corrupt chunk refused")
		s.end(streamFailed)
	case d.damaged:
		s.c.fail("snapshot", "store %d accepts a corrupt chunk", s.to.id)
	case received != nil:
		s.complete(received)
	default:
		s.from.later(s.delay(), s)
	}
}

// complete passes a complete snapshot to its store. Some snapshots are sent twice.
func (s *stream) complete(received *store.SnapshotReceived) {
	s.c.cover("snapshot received")
	s.to.lastHeader = received.Header
	s.to.forgetStream(s)
	chance := s.chance()
	mayResend := s.c.faults && !s.resent
	if mayResend && chance.skip(30).oneIn(8) {
		s.c.cover("snapshot sent twice")
		s.resent = true
		s.Open(s.to.Store, chunkBytes)
		s.from.later(chance.upTo(20*tick), s)
	} else {
		responseLost := s.c.faults && chance.skip(40).oneIn(8)
		s.end(!responseLost)
	}
	s.to.Receive(*received)
}

// Arguments to end.
const (
	streamSucceeded = true
	streamFailed    = false
)

// end closes the stream on both sides. ok tells the sender whether the transfer succeeded.
func (s *stream) end(ok bool) {
	s.to.forgetStream(s)
	s.from.forgetStream(s)
	s.End(ok)
}

func (p *process) forgetStream(s *stream) { p.streams = removed(p.streams, s) }

// breakStreams breaks all streams to and from a process that has exited.
func (p *process) breakStreams() {
	for _, s := range slices.Clone(p.streams) {
		p.c.cover("stream broken")
		s.end(streamFailed)
	}
}

// snapshotsInUse returns how many engine snapshots the process needs: one for each snapshot it is
// sending.
func (p *process) snapshotsInUse() (n int) {
	for _, s := range p.streams {
		if s.from == p {
			n++
		}
	}
	return n
}
