// Events: requests, messages, and the results of background work.

package store

import (
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Event is the input to Handle. The driver must not modify an event after handing it over.
//
// The driver chooses each request's ID, which must be unique among pending requests. Each request
// gets exactly one Answer with its ID, in this turn or a later one.
type Event interface{ event() }

// RequestContext identifies the region, peer and epoch that a client wants to reach. A request that
// doesn't match is answered with ClusterError or an error from package region.
type RequestContext = replica.RequestContext

// Write replicates a batch and applies it atomically. An empty batch is only checked against the
// region.
//
// The answer is nil once the batch is durable on a quorum and applied locally. After
// region.UndeterminedError, the write may or may not take effect. After any other error it never
// does: ClusterError, the other errors from package region, engine.ErrTooLarge, engine.ErrEmptyKey,
// engine.ErrUnknownCF.
type Write struct {
	ID uint64
	RequestContext
	Term  uint64 // if nonzero, the write fails with region.StaleCommandError unless the leader is in this term
	Batch *engine.Batch
}

// Read asks to read the latest state of a region.
//
// If the answer is nil, the engine holds every write that was acknowledged before the Read arrived.
// The driver takes the engine snapshot while processing the Answer. Errors: ClusterError,
// ErrCancelled, errors from package region.
type Read struct {
	ID uint64
	RequestContext
	AnyReplica bool // a follower or learner may also serve it; its answer has term 0
}

// Cancel reports that the client has given up on a request. A pending read is answered with
// ErrCancelled. A pending write is answered with its result as long as this peer is the leader in
// the proposal's term, and with region.UndeterminedError after that. A request whose merge has
// already begun gets region.UndeterminedError immediately. If the request has already been
// answered, Cancel has no effect.
type Cancel struct {
	ID       uint64
	RegionID uint64
}

// Receive is a message from another store.
type Receive struct{ *replica.Message }

// SnapshotReceived reports that a complete snapshot is in a durable file. The store takes ownership
// of the file. It installs the file (Install) and deletes it (Discard), possibly after a restart
// (SnapshotFiles).
type SnapshotReceived struct {
	Header snapshot.Header
	File   string
}

// StreamEnded reports that a Stream has ended. OK is true if the receiver has the whole snapshot.
// Every Stream must be reported, because the receiver is sent nothing else until then, and the
// number of streams is limited.
type StreamEnded struct {
	ID uint64
	OK bool
}

// Unreachable reports that messages to a store were lost.
type Unreachable struct{ StoreID uint64 }

// InstallEnded reports that an Install has finished. If Err is nil, the data is durable; otherwise
// the store stops.
type InstallEnded struct {
	RegionID uint64
	File     string
	Err      error
}

// DataSynced reports that a SyncData has completed.
type DataSynced struct{ Token uint64 }

// Applied reports that an Apply has completed: all its batches are in the data engine.
type Applied struct{}

// LogSynced reports that a SyncLog has completed.
type LogSynced struct{}

// TransferLeader asks the leader to transfer leadership to another peer. The answer is nil once the
// transfer has started; Views show whether it succeeds. Errors: any error from package region;
// raft.ErrBadTransfer if To is not a voter.
type TransferLeader struct {
	ID uint64
	RequestContext
	To uint64 // a peer id
}

// ChangePeer asks the leader for a membership change. The answer is nil once the change is applied
// locally. Errors: any error from package region; raft.ErrConfChangePending or ErrNoQuorum (retry
// later); raft.ErrBadConfChange if the change is impossible.
type ChangePeer struct {
	ID uint64
	RequestContext
	Type raft.ConfChangeType
	Peer region.Peer
}

// ReplaceVoter asks the leader to promote Learner and demote Voter in one joint change. The answer
// is nil once the joint configuration is applied locally; the region leaves it automatically. The
// errors are the same as for ChangePeer.
type ReplaceVoter struct {
	ID uint64
	RequestContext
	Voter, Learner region.Peer
}

// CheckConsistency asks the leader to have all replicas compute a checksum at the same index (the
// Checksum effect). The answer is nil once the entry is applied locally. Errors come from package
// region.
type CheckConsistency struct {
	ID uint64
	RequestContext
}

// SplitRegion asks the leader to split a region at one or more keys (command.Split). The answer is
// nil once the split is applied locally. The new regions exist at that point, but elect their
// leaders slightly later. Errors: any error from package region; ErrBadSplit.
type SplitRegion struct {
	ID uint64
	RequestContext
	Regions []command.NewRegion
}

// MergeRegion asks the leader to merge a region into its left neighbour, Target, which must have
// peers on the same stores. The answer arrives once the merge has finished locally: nil if Target
// has taken over, or region.EpochNotMatchError if the merge was rolled back because Target changed.
// Until then, the region serves no requests. Other errors: any error from package region, including
// BusyError if a peer is missing entries (retry later) or is a learner where Target has a voter
// (promote it); ErrBadMerge.
type MergeRegion struct {
	ID uint64
	RequestContext
	Target uint64 // a region id
}

// Used reports that clients are reading a region under its lease, bypassing the store's loop. This
// postpones the region's hibernation, unless the store's leaders hibernate early (pace.go). It
// doesn't wake any peer. The driver reports it once per heartbeat interval.
type Used struct{ RegionID uint64 }

// CurrentRegion is a region's latest state known to the scheduler. If it proves that this store's
// peer was removed, the store destroys the peer. The driver reports it for regions whose View is
// Leaderless, and occasionally for all the others, because a hibernating peer doesn't notice that
// it has no leader.
type CurrentRegion struct{ Region region.Region }

// UnknownRegion reports that a region is unknown to the scheduler (see StaleCheck). Holders are the
// regions that now hold its keys, in key order. If they prove that the region was merged into
// another one, the store destroys its peer.
type UnknownRegion struct {
	RegionID uint64
	Holders  []region.Region
}

// DiskSpace reports whether the cluster's disks have room for long logs, which let a lagging member
// catch up without snapshots. The driver reports it about once per second. Until the first report,
// the store assumes there is no room.
type DiskSpace struct{ HasRoom bool }

// Stop stops the store: the next Turn answers all pending requests and ends with Stopped. Later
// events have no effect, but requests are still answered.
type Stop struct{}

// RequestOf returns the ids of a request and its region, or false if the event is not a request.
func RequestOf(e Event) (id, regionID uint64, ok bool) {
	switch e := e.(type) {
	case Write:
		return e.ID, e.RegionID, true
	case Read:
		return e.ID, e.RegionID, true
	case TransferLeader:
		return e.ID, e.RegionID, true
	case ChangePeer:
		return e.ID, e.RegionID, true
	case ReplaceVoter:
		return e.ID, e.RegionID, true
	case CheckConsistency:
		return e.ID, e.RegionID, true
	case SplitRegion:
		return e.ID, e.RegionID, true
	case MergeRegion:
		return e.ID, e.RegionID, true
	}
	return 0, 0, false
}

func (Write) event()            {}
func (Read) event()             {}
func (Cancel) event()           {}
func (Receive) event()          {}
func (SnapshotReceived) event() {}
func (StreamEnded) event()      {}
func (Unreachable) event()      {}
func (InstallEnded) event()     {}
func (DataSynced) event()       {}
func (Applied) event()          {}
func (LogSynced) event()        {}
func (TransferLeader) event()   {}
func (ChangePeer) event()       {}
func (ReplaceVoter) event()     {}
func (CheckConsistency) event() {}
func (SplitRegion) event()      {}
func (Used) event()             {}
func (MergeRegion) event()      {}
func (CurrentRegion) event()    {}
func (UnknownRegion) event()    {}
func (DiskSpace) event()        {}
func (Stop) event()             {}
