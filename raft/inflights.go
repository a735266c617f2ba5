package raft

// Pipelining (dissertation §10.2.2). The leader sends appends without waiting for responses to
// earlier ones. A window limits them so that a slow follower doesn't fill the leader's memory.

// inflights holds the appends in flight to one follower, oldest first, in a ring buffer that grows
// up to its limit.
type inflights struct {
	ring     []inflight
	start    int    // position of the oldest append in ring
	count    int    // appends in flight; Status reports it
	bytes    uint64 // their total size
	maxCount int    // Config.MaxInflightMessages
	maxBytes uint64 // Config.MaxInflightBytes
}

// inflight is one append. It is acknowledged once the follower has its last entry, whose index is
// stored in last.
type inflight struct {
	last  uint64
	bytes uint64
}

func (w *inflights) reset() {
	w.start = 0
	w.count = 0
	w.bytes = 0
}

// full reports whether the next append must wait because the window has reached one of its limits.
// An empty window is never full.
func (w *inflights) full() bool {
	return w.count >= w.maxCount || w.count > 0 && w.bytes >= w.maxBytes
}

// add records an append of size bytes that ends at lastIndex, after all appends in flight. The
// window must not be full.
//
// Most groups are idle, so the window's memory use is proportional to the highest count so far, not
// to the limit.
func (w *inflights) add(lastIndex, size uint64) {
	if w.count == len(w.ring) {
		w.grow()
	}
	w.ring[(w.start+w.count)%len(w.ring)] = inflight{last: lastIndex, bytes: size}
	w.count++
	w.bytes += size
}

// grow doubles the ring, to at least 4 elements and at most w.maxCount, but always makes room for
// one more append. The oldest append moves to position 0.
func (w *inflights) grow() {
	doubled := max(2*len(w.ring), 4)
	limit := max(w.maxCount, w.count+1)
	ring := make([]inflight, min(doubled, limit))
	for i := range w.count {
		ring[i] = w.ring[(w.start+i)%len(w.ring)]
	}
	w.ring, w.start = ring, 0
}

// freeTo removes the appends fully covered by an acknowledgement of index. The acknowledgement may
// be stale.
func (w *inflights) freeTo(index uint64) {
	for w.count > 0 && w.ring[w.start].last <= index {
		w.freeFirst()
	}
}

// freeFirst removes the oldest append, if any. The leader needs this when a whole window is lost,
// because no acknowledgement would arrive to make room.
func (w *inflights) freeFirst() {
	if w.count == 0 {
		return
	}
	w.bytes -= w.ring[w.start].bytes
	w.start = (w.start + 1) % len(w.ring)
	w.count--
}
