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

// Event is the input of Handle. The driver must not change an event after handing it over.
//
// The driver chooses the ID of each request; no two pending requests have the same one. Each
// request gets exactly one Answer with its ID, in this turn or a later one.
type Event interface{ event() }

// RequestContext names the region, peer and epoch that a client wants to reach. A request that
// doesn't match is answered with ClusterError or an error of package region.
type RequestContext = replica.RequestContext

// Write replicates a batch and applies it atomically. An empty batch is only checked against the
// region.
//
// The answer is nil once the batch is durable on a quorum and applied here. With
// region.UndeterminedError the write may or may not take effect. With any other error it never
// does: ClusterError, the other errors of package region, engine.ErrTooLarge, engine.ErrEmptyKey,
// engine.ErrUnknownCF.
type Write struct {
	ID uint64
	RequestContext
	Term  uint64 // if not 0, the write fails with region.StaleCommandError unless the leader has this term
	Batch *engine.Batch
}

// Read requests to read the newest state of a region.
//
// When the answer is nil, the engine holds every write that was acknowledged before the Read
// arrived. The driver takes the engine snapshot while it carries out the Answer. Errors:
// ClusterError, ErrCancelled, errors from package region.
type Read struct {
	ID uint64
	RequestContext
	AnyReplica bool // a follower or learner may serve it, too; its answer has the term 0
}

// Cancel reports that the client has given up on a request. A pending read is answered with
// ErrCancelled. A pending write is answered with its result as long as this peer leads in the
// term of the proposal, and with region.UndeterminedError after that. A request for a merge that
// has begun gets region.UndeterminedError at once. If the request has been answered already, Cancel
// has no effect.
type Cancel struct {
	ID       uint64
	RegionID uint64
}

// Receive is a message from another store.
type Receive struct{ *replica.Message }

// SnapshotReceived reports a complete snapshot in a durable file. The file belongs to the store
// from now on. The store installs it (Install) and deletes it (Discard), possibly after a restart
// (SnapshotFiles).
type SnapshotReceived struct {
	Header snapshot.Header
	File   string
}

// StreamEnded reports the end of a Stream; OK if the receiver has the whole snapshot. Every Stream
// must be reported: until then the receiver gets nothing else, and the number of streams is
// bounded.
type StreamEnded struct {
	ID uint64
	OK bool
}

// Unreachable reports that messages to a store were lost.
type Unreachable struct{ StoreID uint64 }

// InstallEnded reports the end of an Install. If Err is nil, the data is durable; otherwise the
// store stops.
type InstallEnded struct {
	RegionID uint64
	File     string
	Err      error
}

// DataSynced reports the end of a SyncData.
type DataSynced struct{ Token uint64 }

// Applied reports the end of an Apply: the data engine has all its batches.
type Applied struct{}

// LogSynced reports the end of a SyncLog.
type LogSynced struct{}

// TransferLeader asks the leader to transfer leadership to another peer. The answer is nil when the
// transfer has started; Views show whether it succeeds. Errors: any error from package region;
// raft.ErrBadTransfer if To has no vote.
type TransferLeader struct {
	ID uint64
	RequestContext
	To uint64 // a peer id
}

// ChangePeer asks the leader for a membership change. The answer is nil when the change is applied
// here. Errors: any error from package region; raft.ErrConfChangePending, ErrNoQuorum: retry later;
// raft.ErrBadConfChange: the change is impossible.
type ChangePeer struct {
	ID uint64
	RequestContext
	Type raft.ConfChangeType
	Peer region.Peer
}

// ReplaceVoter asks the leader to promote Learner and demote Voter in one joint change. The answer
// is nil when the joint configuration is applied here; the region leaves it by itself. The errors
// are the same as for ChangePeer.
type ReplaceVoter struct {
	ID uint64
	RequestContext
	Voter, Learner region.Peer
}

// CheckConsistency asks the leader to make all replicas compute a checksum at the same index
// (effect Checksum). The answer is nil when the entry is applied here. Errors come from package
// region.
type CheckConsistency struct {
	ID uint64
	RequestContext
}

// SplitRegion asks the leader to split a region at one or more keys (command.Split). The answer is
// nil when the split is applied here. Then the new regions exist, but elect their leaders a little
// later. Errors: any error from package region; ErrBadSplit.
type SplitRegion struct {
	ID uint64
	RequestContext
	Regions []command.NewRegion
}

// MergeRegion asks the leader to merge a region into its left neighbour Target, which needs peers
// on the same stores. The answer comes when the merge has ended here: nil if Target has taken over;
// region.EpochNotMatchError if the merge was rolled back, because Target has changed. Until then
// the region serves nothing. Other errors: any error from package region, with BusyError if a peer
// lacks entries (retry later), or is a learner where Target has a voter (promote it); ErrBadMerge.
type MergeRegion struct {
	ID uint64
	RequestContext
	Target uint64 // a region id
}

// Used reports that clients read a region without the store's loop, relying on its lease. That
// postpones its hibernation, unless the store's leaders hibernate early (pace.go). It wakes no
// peer. The driver reports it once in each heartbeat interval.
type Used struct{ RegionID uint64 }

// CurrentRegion is the newest state of a region that the scheduler knows. If it proves that this
// store's peer was removed, the store destroys the peer. The driver reports it for regions whose
// View is Leaderless, and for each other region now and then: a peer that hibernates doesn't notice
// that it has no leader.
type CurrentRegion struct{ Region region.Region }

// UnknownRegion reports that the scheduler doesn't know a region (see StaleCheck). Holders are the
// regions that have its keys now, in key order. If they prove that the region was merged into
// another one, the store destroys its peer.
type UnknownRegion struct {
	RegionID uint64
	Holders  []region.Region
}

// DiskSpace reports whether the disks of the cluster have room for long logs, which save a lagging
// member its snapshots. The driver reports it about once a second. Until the first report the store
// assumes that there is no room.
type DiskSpace struct{ HasRoom bool }

// Stop stops the store: the next Turn answers all pending requests and ends with Stopped. Later
// events have no effect, except that requests are answered.
type Stop struct{}

// RequestOf returns the ids of a request and of its region; false if the event is not a request.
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
