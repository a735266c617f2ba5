// Package replica implements one peer of one region: a member of a Raft group with a data engine
// behind it. A Replica proposes, persists, applies and reads, compacts its log, and sends and
// installs snapshots. It performs no I/O itself: each turn of the store's loop collects what its
// replicas need in one Work value and carries that out.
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
// appliedState. It has the region, its members, a merge that has frozen the region, and the applied
// position. Applying a write needs only this struct, so asynchronous apply gives a copy of it to
// another goroutine. Other kinds of entries also change the Replica, so only the loop applies them
// (applier).
//
// # Rules
//
// R1 - Epochs. Only the leader proposes a write, and only if the request names the right peer and
// epoch and all keys are in the region. The region may change before the write is applied, so every
// replica checks Version and keys again when it applies the entry. A write that no longer fits
// changes nothing, on any replica, and its caller gets EpochNotMatchError.
//
// R2 - Proposals. A caller waits for the entry with the index and term of its proposal. When that
// entry is applied, the caller gets its result. When an entry of a later term is applied first, the
// proposal is lost: StaleCommandError.
//
// R3 - One answer. Proposals keep waiting after the peer loses leadership, because the next leader
// may commit them. If a caller cancels, or the store stops, the outcome is unknown:
// UndeterminedError. While the peer still leads in the term of the proposal, a cancelled write
// keeps waiting: its outcome will be known soon, and the caller may hold latches.
//
// R4 - Exactly once. The effect of an entry and the applied position are written in one batch. The
// data engine does not sync it: the log is its redo log, and after a crash the replica applies the
// entries after the recorded position again.
//
// R5 - Reads. A leader answers a read after a quorum has confirmed its leadership, and after it has
// applied everything that was committed when the read arrived. Readers outside the loop may rely on
// a lease instead; see View. On request a follower serves a read, at an index that its leader has
// confirmed; see follower_read.go.
//
// R6 - Compaction. The log is truncated only up to an index that a committed CompactLog allows and
// that is durable in the data engine.
//
// R7 - Sending snapshots. Position, region and configuration are read from the engine snapshot that
// is sent. The number of open snapshots is bounded.
//
// R8 - Receiving snapshots. One synced write accepts a snapshot: it drops the log and records the
// file to install. Until the data is installed and durable, the peer votes and accepts entries but
// applies and serves nothing. After a crash it either has the old state or installs the file again.
//
// R9 - Splits. A log entry splits the region on every replica at the same index, without copying
// data. One batch records all regions, so a crash leaves the whole split or nothing. Requests that
// the client routed by the old range fail with EpochNotMatchError. The leader gives up its lease
// before it sends the entry, because a new region may have another leader as soon as the entry is
// applied anywhere. A peer that has the entry applies it, even if the old region goes on without
// that peer: see last_split.go.
//
// R10 - Merges. A log entry freezes the source, and an entry in the target's log decides whether
// the merge takes place. The target takes over the source's data on each store when the source's
// peer there has applied all entries before PrepareMerge. See merge.go. A follower appends no
// command of a Version that it has not reached: see early_append.go.
//
// R11 - Members. The leader proposes no change that would leave the responding voters without a
// majority. A joint change replaces a voter with a learner. The commit of a change is synced before
// anything relies on it. See member.go and joint.go.
//
// R12 - Checksums. A log entry makes every replica compute the checksum of its data at that index.
// See checksum.go.
//
// R13 - Lost writes. If a heartbeat of the leader shows that a peer has lost entries that it has
// acknowledged, the peer retires: it stops working, and waits to be replaced. See retire.go.
//
// # Order of effects
//
// Work is carried out in the order of its fields:
//
//  1. revoke a lease before sending a message that may let another peer lead;
//  2. send a promise (a vote, an acknowledgement) after the log has it;
//  3. answer a request after writing the data it depends on;
//  4. publish a view after the state it describes is applied;
//  5. call Done last. It reports to raft, which may then have more to do.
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
// Creating and destroying replicas, and time, belong to package store.
package replica
