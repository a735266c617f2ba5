package raft

// Pipelining (dissertation §10.2.2). The leader sends appends without waiting for the responses to
// earlier ones. A window limits them, so that a slow follower doesn't fill the leader's memory.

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
// in the field last.
type inflight struct {
	last  uint64
	bytes uint64
}

func (w *inflights) reset() {
	w.start = 0
	w.count = 0
	w.bytes = 0
}

// full reports whether the window is full, so that the next append must wait.
//   - An empty window is never full. So an entry that is larger than w.maxBytes can be sent too.
//   - Any other window is full if w.count >= w.maxCount, or if w.bytes >= w.maxBytes.
func (w *inflights) full() bool {
	return w.count >= w.maxCount || w.count > 0 && w.bytes >= w.maxBytes
}

// add puts an append into the window. The leader has just sent that append. The argument lastIndex
// is the index of the append's last entry. The argument size is the size of the append, in bytes.
// w.count grows by one, and w.bytes grows by that size.
//
// You may assume that the window is not full, and that the new append ends at a higher index than
// every append in flight.
//
// The slice w.ring stores the appends in flight. Let w.ring grow only when it needs more room: its
// size must be in proportion to the highest w.count so far. Don't allocate room for w.maxCount
// appends at the start, because most Raft groups are idle.
func (w *inflights) add(lastIndex, size uint64) {
	if w.count == len(w.ring) {
		w.grow()
	}
	w.ring[(w.start+w.count)%len(w.ring)] = inflight{last: lastIndex, bytes: size}
	w.count++
	w.bytes += size
}

// grow doubles the ring, to at least 4 elements and at most w.maxCount. In any case it makes room
// for one more append. The oldest append moves to position 0.
func (w *inflights) grow() {
	doubled := max(2*len(w.ring), 4)
	limit := max(w.maxCount, w.count+1)
	ring := make([]inflight, min(doubled, limit))
	for i := range w.count {
		ring[i] = w.ring[(w.start+i)%len(w.ring)]
	}
	w.ring, w.start = ring, 0
}

// freeTo removes acknowledged appends from the window. The argument index is the highest log index
// that the acknowledgement covers. Remove each append that ends at or below that index. w.count and
// w.bytes no longer include the removed appends.
//
// Example: the appends end at 3, 6 and 9. freeTo(7) leaves only the append that ends at 9.
// freeTo(2), from an old acknowledgement, removes no append.
func (w *inflights) freeTo(index uint64) {
	for w.count > 0 && w.ring[w.start].last <= index {
		w.freeFirst()
	}
}

// freeFirst removes the oldest append from the window, so w.count and w.bytes no longer include
// that append. If the window is empty, nothing changes.
//
// The leader calls freeFirst to make room in a full window. Perhaps all appends in the window were
// lost, and then no acknowledgement would ever make room.
func (w *inflights) freeFirst() {
	if w.count == 0 {
		return
	}
	w.bytes -= w.ring[w.start].bytes
	w.start = (w.start + 1) % len(w.ring)
	w.count--
}
