package raft

import "errors"

// Errors returned by this package. They are wrapped with the operation that failed, so use
// errors.Is.
var (
	// ErrProposalDropped means that the proposal was not appended because no leader is known, a
	// leadership transfer is in progress, or too many entries are uncommitted. Retry after a short
	// wait, possibly on another node.
	ErrProposalDropped = errors.New("raft: proposal dropped")

	// ErrNoLeader means that the request needs a leader and none is known, or that it was forwarded
	// to a node that isn't the leader. Retry after the next election.
	ErrNoLeader = errors.New("raft: no leader")

	// ErrConfChangePending means that only one configuration change may be pending at a time (§6).
	// Retry once it has been applied.
	ErrConfChangePending = errors.New("raft: a configuration change is pending")

	// ErrBadConfChange means that the current configuration doesn't permit the change: it would
	// leave no voters, has an unknown type, doesn't name a node, or conflicts with the joint state.
	// Retrying won't help.
	ErrBadConfChange = errors.New("raft: invalid configuration change")

	// ErrNotPromotable means that this node may not campaign because it is not a voter, has
	// committed configuration changes to apply or a snapshot to install, or must respect a leader's
	// lease. After a restart, every stored entry counts as a possible change.
	ErrNotPromotable = errors.New("raft: this node may not campaign")

	// ErrBadTransfer means that the target of the leadership transfer is not a voter.
	ErrBadTransfer = errors.New("raft: transfer target is not a voter")

	// ErrBadMessage means that the message is malformed or contradicts this node's state. It had no
	// effect. It doesn't prove that the sender is faulty: a leader that crashed before its own
	// write may receive acknowledgements of the lost entries, and a pre-vote may be rejected in
	// term 0.
	ErrBadMessage = errors.New("raft: invalid message")

	// ErrNotForUs means that the message is addressed to another node. It had no effect.
	ErrNotForUs = errors.New("raft: message is addressed to another node")

	// ErrUnknownPeer means that a response, or a request to the leader, came from a node outside
	// the configuration. It had no effect. This package doesn't notify a removed node, but the
	// caller may.
	ErrUnknownPeer = errors.New("raft: sender is not in the configuration")

	// ErrCompacted means that Storage no longer has the entry, because it is before FirstIndex. A
	// leader then sends a snapshot.
	ErrCompacted = errors.New("raft: entry has been compacted")

	// ErrUnavailable means that Storage doesn't have the entry, because it is after LastIndex.
	ErrUnavailable = errors.New("raft: entry is not in the log yet")

	// ErrSnapshotTemporarilyUnavailable means that Storage is still creating the snapshot. The
	// leader asks again after a heartbeat.
	ErrSnapshotTemporarilyUnavailable = errors.New("raft: snapshot is temporarily unavailable")

	// ErrBadConfig means that NewRawNode was given an invalid Config or inconsistent durable state.
	ErrBadConfig = errors.New("raft: invalid Config or durable state")
)

// Panic values. Calling Ready and Advance out of order is a programming error; continuing would
// lose or repeat effects.
var (
	// ErrReadyTwice means that Ready was called again before Advance.
	ErrReadyTwice = errors.New("raft: Ready called again before Advance")

	// ErrAdvanceWithoutReady means that Advance was called without an outstanding Ready.
	ErrAdvanceWithoutReady = errors.New("raft: Advance called without Ready")

	// ErrAckOutOfRange means that Persisted or Applied acknowledged more than the node had
	// returned.
	ErrAckOutOfRange = errors.New("raft: Persisted or Applied acknowledged more than Ready returned")

	// ErrAckInSyncMode means that Persisted or Applied was called without Config.AsyncStorage.
	// Without that option, Advance implies both.
	ErrAckInSyncMode = errors.New("raft: Persisted and Applied require AsyncStorage")
)
