// Package replica implements one peer of one region: a member of a Raft group, backed by a data
// engine. A Replica proposes, persists and applies entries, serves reads, compacts its log, and
// sends and installs snapshots. It performs no I/O itself: on each turn, the store's loop collects
// what its replicas need in one Work value and carries it out.
//
//	  Tick  Step(Message)  Propose  Read  ChangePeer ...   Installed  SnapshotSent  DataSynced
//	    │        │            │       │        │                │          │            │
//	    ▼        ▼            ▼       ▼        ▼                ▼          ▼            ▼
//	┌──────────────────────────────────────────────────────────────────────────────────────────┐
//	│ Replica:  raft.RawNode · pending proposals · pending reads · log compaction · snapshots  │
//	└──────────────────────────────────────────────────────────────────────────────────────────┘
//	    │ Ready                                                                          ▲ Done
//	    ▼                                                                                │
//	Work:  Revoked │ Immediate │ Log, one sync │ Deferred │ Data │ Answers │ Views │ Streams, Installs, Discards
//
// A Replica reads the log and the data engine but never writes them. It has no goroutine, clock,
// lock or global randomness: the same calls produce the same Work.
//
// # The peer and its applied state
//
// Replica is the Raft peer. The state that results from applying the log is a separate struct,
// appliedState. It holds the region, its members, any merge that has frozen it, and the applied
// position. Applying a write needs only this struct, so asynchronous apply hands a copy to another
// goroutine. Other kinds of entries also change the Replica, so only the loop applies them
// (applier).
//
// # Rules
//
// R1 - Epochs. Only the leader proposes a write, and only if the request names the right peer and
// epoch and all its keys are in the region. The region may change before the write is applied, so
// every replica rechecks the Version and keys when it applies the entry. A write that no longer
// matches has no effect on any replica, and its caller gets EpochNotMatchError.
//
// R2 - Proposals. A caller waits for the entry with its proposal's index and term. When that entry
// is applied, the caller gets its result. If an entry from a later term is applied first, the
// proposal is lost and fails with StaleCommandError.
//
// R3 - One answer. Proposals keep waiting after the peer loses leadership, because the next leader
// may commit them. If a caller cancels or the store stops, the outcome is unknown
// (UndeterminedError). While the peer is still leader in the proposal's term, a cancelled write
// keeps waiting, because its outcome will be known soon and the caller may hold latches.
//
// R4 - Exactly once. An entry's effect and the applied position are written in one batch. The data
// engine does not sync it: the log serves as its redo log, and after a crash the replica reapplies
// the entries after the recorded position.
//
// R5 - Reads. A leader answers a read once a quorum has confirmed its leadership and it has applied
// everything that was committed when the read arrived. Readers outside the loop may rely on a lease
// instead; see View. On request, a follower serves a read at an index confirmed by its leader; see
// follower_read.go.
//
// R6 - Compaction. The log is truncated only up to an index that a committed CompactLog allows and
// that is durable in the data engine.
//
// R7 - Sending snapshots. The position, region and configuration are read from the engine snapshot
// being sent. The number of open snapshots is bounded.
//
// R8 - Receiving snapshots. A snapshot is accepted in one synced write, which drops the log and
// records the file to install. Until the data is installed and durable, the peer votes and accepts
// entries but doesn't apply or serve anything. After a crash it either has the old state or
// reinstalls the file.
//
// R9 - Splits. A log entry splits the region on every replica at the same index, without copying
// data. One batch records all the regions, so the split is atomic across a crash. Requests that the
// client routed using the old range fail with EpochNotMatchError. The leader gives up its lease
// before sending the entry, because a new region may have a different leader as soon as the entry
// is applied anywhere. A peer that has the entry applies it, even if the old region continues
// without that peer; see last_split.go.
//
// R10 - Merges. A log entry freezes the source, and an entry in the target's log decides whether
// the merge happens. On each store, the target takes over the source's data once the local source
// peer has applied all entries before PrepareMerge. See merge.go. A follower never appends a
// command from a Version it has not reached; see early_append.go.
//
// R11 - Members. The leader never proposes a change that would leave the responsive voters without
// a majority. A joint change replaces a voter with a learner. The commit of a change is synced
// before anything relies on it. See member.go and joint.go.
//
// R12 - Checksums. A log entry makes every replica compute the checksum of its data at that index.
// See checksum.go.
//
// R13 - Lost writes. If a heartbeat from the leader shows that a peer has lost entries it had
// acknowledged, the peer retires: it stops working and waits to be replaced. See retire.go.
//
// # Order of effects
//
// Work is carried out in the order of its fields:
//
//  1. revoke a lease before sending a message that may let another peer lead;
//  2. send a promise (a vote or an acknowledgement) after it is in the log;
//  3. answer a request after writing the data it depends on;
//  4. publish a view after the state it describes is applied;
//  5. call Done last. It notifies raft, which may then have more to do.
//
// # Example
//
//	r, err := replica.Open(cfg, data, record)
//	_, err = r.Propose(id, &request, 0, batch)
//	err = r.Ready(&work)
//	...                    // carry out work, in order
//	r.Done()
//	work.Reset()
//
// Package store creates and destroys replicas and keeps track of time.
package replica
