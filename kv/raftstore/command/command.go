// The commands and their encoding errors.

package command

import (
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/region"
)

// Command is what one log entry asks every replica to do. It holds a value, such as a [Write], and
// never a pointer.
type Command interface{ command() }

// Write applies a batch. Epoch is the region's epoch when the write was proposed. The region may
// have been split since then, so replicas check the epoch when they apply the command.
type Write struct {
	Epoch region.Epoch
	Batch *engine.Batch
}

// CompactLog allows every replica to truncate its log up to Index, an entry from Term. Each replica
// first makes its applied data durable.
type CompactLog struct {
	Index, Term uint64
}

// Split splits a region at one or more keys. The region keeps its first part, up to the Start of
// the first new region. Each new region covers the keys from its Start to the next region's Start;
// the last region ends where the old region ended.
//
// Epoch is the region's epoch when the split was proposed. If the epoch has changed by the time the
// split is applied, the split has no effect, because PeerIDs may no longer match.
type Split struct {
	Epoch   region.Epoch
	Regions []NewRegion // at least one, sorted by ascending Start
}

// NewRegion is a region created by a Split. Its peers are on the same stores and have the same
// roles as those of the region being split.
type NewRegion struct {
	ID      uint64
	Start   []byte   // its first key
	PeerIDs []uint64 // one for each of the region's Peers, in the same order; never used before
}

// PrepareMerge freezes the region, the source of a merge, until the merge is committed or rolled
// back. The command has no effect if the region's epoch differs from Epoch when it is applied. The
// leader proposes it only once all peers have every earlier log entry.
type PrepareMerge struct {
	Epoch       region.Epoch // the source's epoch
	Target      uint64       // the neighbour that takes over the source
	TargetEpoch region.Epoch // the merge happens only if the target has this epoch
}

// CommitMerge merges a source into the target, the region whose log contains this command. The
// command has no effect if the target's epoch differs from Epoch when it is applied.
type CommitMerge struct {
	Epoch  region.Epoch // the target's epoch
	Source uint64       // the source's id
	// Index and Term identify the PrepareMerge in the source's log. The source must have applied
	// all entries before it.
	Index, Term uint64
}

// RollbackMerge cancels a merge, so the source resumes serving. Index and Term identify the
// PrepareMerge that started the merge.
type RollbackMerge struct {
	Index, Term uint64
}

// ComputeChecksum makes every replica compute the checksum of the region's data at this entry,
// unless the region's epoch differs from Epoch by then.
type ComputeChecksum struct {
	Epoch region.Epoch
}

func (Write) command()           {}
func (Split) command()           {}
func (CompactLog) command()      {}
func (PrepareMerge) command()    {}
func (CommitMerge) command()     {}
func (RollbackMerge) command()   {}
func (ComputeChecksum) command() {}

// MaxSize is the maximum size of an encoded command, in bytes. A command is one log entry, and an
// entry is a single value in the engine that stores the log. The engine's value size limit is lower
// than its batch size limit, so a replicated batch must be smaller than one written directly to the
// engine.
const MaxSize = engine.MaxValueSize - 1<<10

// Errors returned by this package. Their messages say what is wrong with the bytes.
var (
	// ErrCorrupt means that the bytes are not a command. Don't apply any part of the entry.
	ErrCorrupt = errors.New("command: corrupt")
	// ErrNewer means that a newer version of this program wrote the command. Upgrade this store.
	ErrNewer = errors.New("command: written by a newer version")
	// ErrTooLarge means that the command exceeds MaxSize. Split the batch.
	ErrTooLarge = errors.New("command: too large")
	// ErrNotAValue means that Encode was passed a pointer or nil.
	ErrNotAValue = errors.New("command: Encode needs a value, not a pointer or nil: pass Write{...}, not &Write{...}")
)
