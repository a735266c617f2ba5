// The commands, and the errors of their encoding.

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
// have been split since, so replicas compare it when they apply the command.
type Write struct {
	Epoch region.Epoch
	Batch *engine.Batch
}

// CompactLog allows every replica to truncate its log up to Index, an entry of Term. Each replica
// first makes its applied data durable.
type CompactLog struct {
	Index, Term uint64
}

// Split splits a region at one or more keys. The region keeps its first part, up to the Start of
// the first new region. Each new region covers the keys from its Start to the next region's Start;
// the last region ends where the old region ended.
//
// Epoch is the region's epoch when the split was proposed. If the epoch has changed when the split
// is applied, nothing changes: PeerIDs may no longer fit.
type Split struct {
	Epoch   region.Epoch
	Regions []NewRegion // ascending by Start, at least one
}

// NewRegion is a region that a Split creates. Its peers are on the same stores and have the same
// roles as the peers of the region that is split.
type NewRegion struct {
	ID      uint64
	Start   []byte   // its first key
	PeerIDs []uint64 // one for each of the region's Peers, in their order; never used before
}

// PrepareMerge freezes the region, the source of a merge, until the merge is committed or rolled
// back. If the region's epoch differs from Epoch when the command is applied, nothing changes. The
// leader proposes it only when all peers have every earlier entry of the log.
type PrepareMerge struct {
	Epoch       region.Epoch // the epoch of the source
	Target      uint64       // the neighbour that takes over the source
	TargetEpoch region.Epoch // the merge takes place only if the target has this epoch
}

// CommitMerge merges a source into the region whose log has this command, the target. If the
// target's epoch differs from Epoch when the command is applied, nothing changes.
type CommitMerge struct {
	Epoch  region.Epoch // the epoch of the target
	Source uint64       // the id of the source
	// Index and Term name the PrepareMerge in the source's log. The source must have applied all
	// entries before that entry.
	Index, Term uint64
}

// RollbackMerge cancels a merge, so the source serves again. Index and Term name the PrepareMerge
// that has begun the merge.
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

// MaxSize bounds an encoded command, in bytes. A command is one log entry, and an entry is one
// value of the engine that stores the log. The engine's limit for a value is below its limit for a
// batch. So a replicated batch must be smaller than a batch that is written directly to the engine.
const MaxSize = engine.MaxValueSize - 1<<10

// Errors of this package. Their text says what is wrong with the bytes.
var (
	// ErrCorrupt means that the bytes are not a command. Don't apply any part of the entry.
	ErrCorrupt = errors.New("command: corrupt")
	// ErrNewer means that a newer version of this program wrote the command. Upgrade this store.
	ErrNewer = errors.New("command: written by a newer version")
	// ErrTooLarge means that the command exceeds MaxSize. Split the batch.
	ErrTooLarge = errors.New("command: too large")
	// ErrNotAValue means that Encode has got a pointer or nil.
	ErrNotAValue = errors.New("command: Encode needs a value, not a pointer or nil: pass Write{...}, not &Write{...}")
)
