// Why messages and snapshots from other stores are refused.

package replica

import (
	"errors"
	"fmt"
)

// Reason says why a message or snapshot was refused. Each reason has a counter.
type Reason uint8

// The reasons. In the comments below, "it" is the refused message or snapshot.
const (
	// OtherCluster means that the snapshot comes from another cluster.
	OtherCluster Reason = iota
	// OtherStore means that it is addressed to another store.
	OtherStore
	// UnknownRegion means that the store has no peer for the region and the message can't create
	// one.
	UnknownRegion
	// StalePeer means that it is addressed to a peer that was removed or replaced.
	StalePeer
	// StaleEpoch means that its epoch is older than the region's and, for a message, that the
	// sender is no longer a member.
	StaleEpoch
	// BadMessage means that no correct peer would send it. This includes messages that fail raft's
	// term and index checks.
	BadMessage
	// BadEntry means that an entry has a bad checksum or is larger than any command.
	BadEntry
	// NewerEntry means that a command is from a newer version of this program. Upgrade this store.
	NewerEntry
	// UnknownSender means that a response comes from a peer that is not a member.
	UnknownSender
	// Uninitialized means that the peer is waiting for its first snapshot and can't use this
	// message.
	Uninitialized
	// Installing means that the peer is installing another snapshot.
	Installing
	// BadSnapshot means that the snapshot's header contradicts itself.
	BadSnapshot
	// Overlap means that another region on this store holds keys in the snapshot's range.
	Overlap
	// SplitPending means that another region on this store holds keys of the message's region. The
	// message probably comes from a new region whose split is not yet applied here, or not yet
	// durable. For a snapshot, it can mean that the peer must first apply a split in its log.
	SplitPending
	// TooMany means that the store has Limits.MaxPeers peers, or Limits.MaxUninitialized peers
	// without data.
	TooMany
	// Stopped means that the store has stopped.
	Stopped
	// Retired means that the peer has stopped working and is waiting to be replaced. retire.go
	// explains why.
	Retired
	// NumReasons is the number of reasons.
	NumReasons
)

var reasonNames = [NumReasons]string{
	OtherCluster: "other_cluster", OtherStore: "other_store", UnknownRegion: "unknown_region",
	StalePeer: "stale_peer", StaleEpoch: "stale_epoch", BadMessage: "bad_message", BadEntry: "bad_entry",
	NewerEntry: "newer_entry", UnknownSender: "unknown_sender", Uninitialized: "uninitialized",
	Installing: "installing", BadSnapshot: "bad_snapshot", Overlap: "overlap", SplitPending: "split_pending",
	TooMany: "too_many", Stopped: "stopped", Retired: "retired",
}

// String returns the reason's name as used in metrics.
func (r Reason) String() string {
	if r >= NumReasons {
		return "unknown"
	}
	return reasonNames[r]
}

// RefusedError is the error for a refused message or snapshot. The message or snapshot had no
// effect.
type RefusedError struct {
	Reason Reason
	Err    error // details; may be nil
}

func (e *RefusedError) Error() string {
	if e.Err == nil {
		return "refused: " + e.Reason.String()
	}
	return fmt.Sprintf("refused: %v: %v", e.Reason, e.Err)
}

// Unwrap returns the details.
func (e *RefusedError) Unwrap() error { return e.Err }

// IsRefused reports whether err is a RefusedError with the given reason.
func IsRefused(err error, reason Reason) bool {
	var refused *RefusedError
	return errors.As(err, &refused) && refused.Reason == reason
}

func refuse(reason Reason, err error) error { return &RefusedError{Reason: reason, Err: err} }
