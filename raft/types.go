package raft

// The protocol's value types, which are plain structs. Their slices are immutable once they have
// been passed to or returned by this package (see doc.go, "Ownership").

// None is the node id that means "no node": no vote cast, or no known leader. No node may have this
// id.
const None uint64 = 0

// EntryType says how to interpret an entry's data.
type EntryType uint8

const (
	// EntryNormal carries an application command. If Data is empty, it is the no-op that a leader
	// appends at the start of its term (§8).
	EntryNormal EntryType = iota
	// EntryConfChange carries an encoded ConfChange. The caller passes it to
	// RawNode.ApplyConfChange when it applies the entry.
	EntryConfChange
)

// String returns the name used in traces.
func (t EntryType) String() string {
	switch t {
	case EntryNormal:
		return "normal"
	case EntryConfChange:
		return "conf"
	}
	return "unknown"
}

// Entry is one record in the replicated log, identified by Index and Term. If two logs contain an
// entry with the same index and term, they hold the same command there and are identical up to that
// index (Log Matching, §5.3).
type Entry struct {
	Term  uint64
	Index uint64
	Type  EntryType
	Data  []byte
}

// size returns the size of an entry as counted by all byte limits: its payload plus a constant
// overhead. Because even an empty entry counts, a byte limit also bounds the number of entries.
func (e *Entry) size() uint64 { return uint64(len(e.Data)) + entryOverheadBytes }

// entryOverheadBytes approximates the encoded size of an entry's term, index, type and length.
const entryOverheadBytes = 16

// HardState must survive a crash, together with the log and the snapshot (figure 2, "persistent
// state"). Safety doesn't depend on Commit; it lets a restarted node apply its log before it hears
// from a leader. The paper calls the fields currentTerm, votedFor and commitIndex.
type HardState struct {
	Term   uint64
	Vote   uint64
	Commit uint64
}

// IsEmpty reports whether h is the zero value, which means "unchanged" in a Ready.
func (h HardState) IsEmpty() bool { return h == HardState{} }

// SoftState is volatile state that is useful for logging and for routing requests. It doesn't need
// to be persisted.
type SoftState struct {
	Lead  uint64 // the leader of the current term, or None if this node knows of none
	State StateType
}

// StateType is the role of a node in its current term (§5.1; pre-candidate: dissertation §9.6).
type StateType uint8

const (
	// StateFollower responds to leaders and candidates.
	StateFollower StateType = iota
	// StatePreCandidate asks whether it could win an election, without increasing any node's term.
	StatePreCandidate
	// StateCandidate requests votes in a new term.
	StateCandidate
	// StateLeader appends commands to the log during its term and replicates them.
	StateLeader
)

// String returns the name used in traces.
func (s StateType) String() string {
	switch s {
	case StateFollower:
		return "follower"
	case StatePreCandidate:
		return "pre-candidate"
	case StateCandidate:
		return "candidate"
	case StateLeader:
		return "leader"
	}
	return "unknown"
}

// ConfState is a configuration as kept in snapshots and Storage. The ids in each list are sorted
// and distinct.
//
//	Voters          the voters; in a joint configuration, the new voters
//	VotersOutgoing  only in a joint configuration: the old voters; a quorum
//	                then needs a majority of each list (§6)
//	Learners        receive the log but never count toward a quorum
//	                (dissertation §4.2.1)
//	LearnersNext    still vote in VotersOutgoing, and become learners when
//	                the joint configuration ends
//	AutoLeave       the leader ends the joint configuration by itself once it
//	                is applied
//
// The paper writes a joint configuration as C_old,new: VotersOutgoing is C_old, and Voters is
// C_new.
type ConfState struct {
	Voters         []uint64
	VotersOutgoing []uint64
	Learners       []uint64
	LearnersNext   []uint64
	AutoLeave      bool
}

// SnapshotMetadata identifies the log prefix that a snapshot replaces: all entries up to Index, the
// last of which has term Term, and the configuration at that index (§7). The paper calls Index and
// Term lastIncludedIndex and lastIncludedTerm.
type SnapshotMetadata struct {
	Index     uint64
	Term      uint64
	ConfState ConfState
}

// Snapshot is the application's state after applying a prefix of the log. Data belongs to the
// application, and this package only carries it. If the state is large, Data can be a reference to
// data sent outside the Raft messages.
type Snapshot struct {
	Data     []byte
	Metadata SnapshotMetadata
}

// ReadState is the answer to a ReadIndex request. Once the state machine has applied all entries up
// to Index, a read from it is linearizable (dissertation §6.4).
type ReadState struct {
	RequestID uint64
	Index     uint64
}

// SnapshotStatus is the transport's report on a snapshot it was asked to deliver.
type SnapshotStatus uint8

const (
	// SnapshotFinish means that the snapshot was delivered. The follower's own response shows
	// whether it was installed.
	SnapshotFinish SnapshotStatus = iota
	// SnapshotFailure means that the snapshot was not delivered and must be sent again.
	SnapshotFailure
)
