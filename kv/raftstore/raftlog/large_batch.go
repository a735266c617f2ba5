// Batches that are larger than engine.MaxBatchSize are written in parts. A crash may keep any
// prefix of the parts:
//
//	updates    append 1   hard 1   append 2              hard 2   append 3   hard 3
//	parts      [..........................] [.....................] [..............]
//	written    Buffered                     Buffered                as requested
//
// Every prefix of the updates is a valid state, because a hard state follows the entries that it
// commits (package raft, "What must be durable before what is sent", rule 1). Nothing is promised
// to other stores before the last part is durable.

package raftlog

import "tinykv/kv/engine"

const (
	// maxPartBytes leaves room for the states of regions; a batch may count several versions of a
	// state.
	maxPartBytes = engine.MaxBatchSize - 1<<10

	// maxRunBytes is the approximate size of the pieces into which a large append is divided.
	maxRunBytes = 1 << 20

	entryDiskBytes  = engine.OpOverhead + entryKeySize + 16         // the size of an entry without its data
	updateDiskBytes = 4*(engine.OpOverhead+2*entryKeySize) + 2*1<<6 // the size of an update without its entries
)

// splitUpdates divides updates so that each part fits into one engine batch. Usually there is one
// part. An append may be divided between two entries.
func splitUpdates(updates []update) [][]update {
	total := 0
	for i := range updates {
		total += updates[i].diskBytes()
	}
	if total <= maxPartBytes {
		return [][]update{updates}
	}
	var all [][]update
	var part []update
	room := maxPartBytes
	for _, u := range updates {
		for _, piece := range u.pieces() {
			size := piece.diskBytes()
			if size > room && len(part) > 0 {
				all = append(all, part)
				part = nil
				room = maxPartBytes
			}
			part = append(part, piece)
			room -= size
		}
	}
	return append(all, part)
}

// diskBytes returns an upper bound of what the update adds to the Size of an engine batch.
func (u *update) diskBytes() int {
	size := updateDiskBytes + len(u.install.File) + len(u.install.Header)
	for i := range u.entries {
		size += entryDiskBytes + len(u.entries[i].Data)
	}
	return size
}

// pieces divides an append into smaller appends with the same result.
func (u *update) pieces() []update {
	if u.kind != appendEntries {
		return []update{*u}
	}
	var pieces []update
	for rest := u.entries; len(rest) > 0; {
		run := limitSize(rest, maxRunBytes)
		pieces = append(pieces, update{region: u.region, kind: appendEntries, entries: run})
		rest = rest[len(run):]
	}
	return pieces
}
