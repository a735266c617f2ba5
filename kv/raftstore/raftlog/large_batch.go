// Batches larger than engine.MaxBatchSize are written in parts. Any prefix of the parts may survive
// a crash. In this example, regions 1, 2 and 3 each get entries and then a hard state:
//
//	updates    append 1   hard 1   append 2              hard 2   append 3   hard 3
//	parts      [..........................] [.....................] [..............]
//	written    Buffered                     Buffered                as requested
//
// Every prefix of the updates is a valid state, because a hard state follows the entries it commits
// (package raft, "What must be durable before what is sent", rule 1). If the entries include
// membership changes, Raft infers on restart which of them the lost hard state had committed. The
// store doesn't acknowledge anything to other stores until the last part is durable.

package raftlog

import "tinykv/kv/engine"

const (
	// maxPartBytes is the maximum size of a part. It is 1 KiB below the engine's limit, to leave
	// room for the regions' state records.
	maxPartBytes = engine.MaxBatchSize - 1<<10

	// maxRunBytes is the approximate size of the pieces that a large append is split into.
	maxRunBytes = 1 << 20

	// entryDiskBytes bounds the size of an entry, excluding its data. The type, term and checksum
	// take at most 16 bytes.
	entryDiskBytes = engine.OpOverhead + entryKeySize + 16

	// updateDiskBytes bounds the size of an update, excluding its entries. It allows for four
	// operations with up to two keys each, plus two 64-byte values.
	updateDiskBytes = 4*(engine.OpOverhead+2*entryKeySize) + 2*64
)

// splitUpdates splits updates so that each part fits in one engine batch. Usually there is only one
// part. An append may be split between two entries.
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

// diskBytes returns an upper bound on how much the update adds to an engine batch's Size.
func (u *update) diskBytes() int {
	size := updateDiskBytes + len(u.install.File) + len(u.install.Header)
	for i := range u.entries {
		size += entryDiskBytes + len(u.entries[i].Data)
	}
	return size
}

// pieces splits an append into smaller appends with the same result.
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
