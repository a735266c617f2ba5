package raft

// unstable is the part of the log that isn't known to be durable: a received snapshot, and the
// entries that follow the durable ones.
//
//	index:   ... offset-1 | offset ... inProgress | inProgress+1 ... last
//	state:   durable      | being written         | not in a Ready yet
//	held in: Storage      | unstable.entries      | unstable.entries
//
// Invariants:
//
//	U1. entries[i].Index == offset+i; the durable log ends at offset-1.
//	U2. offset-1 <= inProgress <= last: a Ready has returned the entries up to inProgress.
//	U3. Each slot in the backing array of entries is written once. Readies and messages share the
//	    array, so the log moves to a new one when it is truncated.
type unstable struct {
	snapshot           *Snapshot // received but not yet known to be durable, or nil
	snapshotInProgress bool      // a Ready has returned the most recently received snapshot

	entries    []Entry
	offset     uint64 // the index of entries[0] (U1)
	inProgress uint64 // the last index that a Ready has returned for writing (U2)

	// writes are the Readies whose writes aren't known to be durable, oldest first. They are
	// identified by number rather than by their entries, because a truncated entry may reappear in
	// a later write.
	writes []write

	chunk       int    // the spare capacity of a new array; it adapts to the load (grow, release)
	pinnedBytes uint64 // payload that the current array keeps in memory, including durable entries
}

const (
	// The first array is small, because most groups are idle. The capacity then doubles up to
	// maxChunkEntries, at which point the allocation cost per entry is low.
	minChunkEntries = 8
	maxChunkEntries = 128
	// maxPinnedBytes limits the durable payload that an array keeps in memory.
	maxPinnedBytes = 256 << 10
)

// last returns the index of the last log entry, unstable or not.
func (u *unstable) last() uint64 { return u.offset + uint64(len(u.entries)) - 1 }

// push appends one entry.
func (u *unstable) push(e Entry) {
	if len(u.entries) == cap(u.entries) {
		u.grow()
	}
	u.entries = append(u.entries, e)
	u.pinnedBytes += e.size()
}

// grow moves the entries to a new array with spare capacity, so that one allocation serves many
// entries even if each becomes durable before the next arrives.
func (u *unstable) grow() {
	u.chunk = min(max(2*u.chunk, minChunkEntries), maxChunkEntries)
	spare := max(u.chunk, len(u.entries))
	entries := make([]Entry, len(u.entries), len(u.entries)+spare)
	copy(entries, u.entries)
	u.entries = entries
	u.pinnedBytes = 0
}

// release frees the array if the log has no unstable entries, so that an idle group uses no memory
// for it.
func (u *unstable) release() {
	if len(u.entries) == 0 && u.entries != nil {
		u.entries, u.pinnedBytes = nil, 0
		u.chunk /= 4 // the group is less busy, so its next array can be smaller
	}
}

// truncate removes any entries from index onwards, including durable ones. Storage removes the
// durable entries when their replacements are written.
func (u *unstable) truncate(index uint64) {
	if index > u.last() {
		return
	}
	if index <= u.offset {
		u.entries = nil
		u.offset = index
	} else {
		n := index - u.offset
		u.entries = u.entries[:n:n] // U3: with no spare capacity, the next push allocates a new array
	}
	u.inProgress = min(u.inProgress, index-1)
	u.clipWrites(index - 1)
}

// stableTo records that the log is durable up to index.
func (u *unstable) stableTo(index uint64) {
	if index < u.offset {
		return
	}
	u.entries = u.entries[index+1-u.offset:]
	u.offset = index + 1

	// The array still references the durable entries' payloads. Drop it if they are large.
	if len(u.entries) == 0 && u.pinnedBytes > maxPinnedBytes {
		u.entries, u.pinnedBytes = nil, 0
	}
}

// slice returns as many of the entries [lo, hi) as fit in maxBytes. The entries must be unstable.
func (u *unstable) slice(lo, hi, maxBytes uint64) []Entry {
	return firstBytes(u.entries[lo-u.offset:hi-u.offset], maxBytes)
}
