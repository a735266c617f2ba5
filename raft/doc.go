// Package raft implements one member of a Raft group as a pure state machine. Messages, ticks and
// requests go in. A Ready comes out: a value that says what to write, send, apply and answer. The
// package uses no goroutines, clocks, locks, files or global randomness, so the same code runs in a
// server and, with bit-for-bit reproducibility, in a simulation.
//
//	            Tick   Step(Message)   Propose  ReadIndex  TransferLeader ...
//	              |         |             |         |           |
//	              v         v             v         v           v
//	         +-------------------------------------------------------+
//	         |  raft: term, vote, role, log, configuration           |
//	         +-------------------------------------------------------+
//	                                 |
//	                                 v
//	Ready:  HardState Entries Snapshot | Messages | CommittedEntries | ReadStates
//	            write, sync            |   send   |      apply       |   answer
//
// The algorithm comes from the Raft paper ("In Search of an Understandable Consensus Algorithm",
// extended version), cited as §5.2, with the extensions that production systems use from Ongaro's
// dissertation ("Consensus: Bridging Theory and Practice"), cited as dissertation §9.6. Each file
// covers one concept. Start with raft.go, election.go, replication.go, commit.go and ready.go; then
// read read.go, snapshot.go, transfer.go and membership.go. batch.go, inflights.go and parallel.go
// make replication fast.
//
// # Names in the paper
//
// The names in this package follow etcd. They map to Figures 2 and 13 of the paper as follows:
//
//	RequestVote                  MsgVote, MsgVoteResp
//	  lastLogIndex, lastLogTerm    Index, LogTerm
//	AppendEntries                MsgApp, MsgAppResp
//	  prevLogIndex, prevLogTerm    Index, LogTerm
//	  leaderCommit                 Commit
//	InstallSnapshot              MsgSnap, MsgAppResp
//	  lastIncludedIndex            SnapshotMetadata.Index
//	  lastIncludedTerm             SnapshotMetadata.Term
//	currentTerm, votedFor        HardState.Term, HardState.Vote
//	commitIndex, lastApplied     raftLog.committed, raftLog.applied
//	nextIndex, matchIndex        progress.next, progress.match
//
// The main differences from the paper are:
//
//   - A request and its response are separate messages, not an RPC.
//   - A heartbeat is its own message type, not an empty AppendEntries request.
//   - A snapshot is one message. Splitting it into chunks is up to the caller.
//   - The commit index is stored with the term and the vote.
//   - Election messages carry the sender's commit index and the term of that entry.
//   - A configuration takes effect when its entry is applied, not when it is appended.
//
// # The loop
//
//	for {
//		// Tick, Step, Propose, ... as events arrive
//		for node.HasReady() {
//			rd, err := node.Ready()       // any error comes from Storage
//			send(rd.Immediate())
//			write(rd.Snapshot, rd.HardState, rd.Entries) // one atomic write; sync if rd.MustSync
//			send(rd.Deferred())
//			apply(rd.CommittedEntries)    // ApplyConfChange for configuration changes
//			answer(rd.ReadStates)         // each one once its index is applied
//			node.Advance()
//		}
//	}
//
// The examples run this loop for a single node and for a group of three.
//
// # What must be durable before what is sent
//
// After a crash, a node knows only what was durable, but it must still keep every promise it made
// to other nodes. The caller must therefore follow seven rules:
//
//  1. Write a Ready's Snapshot, HardState and Entries atomically, and write Readies in order. A
//     write with MustSync is complete once it is durable. (A store that can't write atomically must
//     write Snapshot, Entries and HardState in that order. A restart tolerates losing the later
//     parts: it uses the entries to derive the term and as much of the commit index as safety
//     requires. See restart_commit.go.)
//  2. Send the Deferred messages only after their own Ready's write and all earlier writes are
//     durable. They are promises: a vote (§5.2), an acknowledgement of entries or of a snapshot
//     (§5.3), or any message that reveals a new term.
//  3. The Immediate messages may be sent at any time, even before the write. A leader's appends
//     promise nothing about its own disk: it counts itself towards a quorum when Advance reports
//     that the entries are durable (dissertation §10.2.1). Appends are immediate only if the
//     leader's term is durable; otherwise a crash could result in two leaders in one term.
//  4. Apply CommittedEntries in order, after writing their Ready. Applying doesn't require a sync,
//     because the log is the redo log. The log may be compacted only up to the index whose effects
//     are durable in the application.
//  5. Answer a ReadState from a state that includes all entries up to its Index.
//  6. Call Advance after writing (rule 1) and applying (rule 4), and before the next Ready.
//  7. If the application deletes the state of removed members, it must sync a commit index that
//     reaches a configuration change, even though MustSync is false. Otherwise a node could restart
//     with members that no longer exist. See [RawNode.LastConfIndex].
//
// With Config.AsyncStorage, the loop doesn't wait for the disk. Advance then means only that the
// caller has accepted the Ready, and the next one may be taken immediately. The caller reports
// progress separately: Persisted(n) when the writes for all Readies up to number n are durable, and
// Applied(i) when the application has reached index i. Rule 2 still holds. In this mode, a Ready
// includes committed entries only if they are durable on this node. A Snapshot may supersede
// committed entries that the caller has not applied yet: once it is installed, the caller must drop
// the entries it covers.
//
// # Ownership
//
// Once a value is passed to this package or returned by it, neither side may modify it. Propose
// takes ownership of its bytes. Step takes the message's slices, which a sender in the same process
// may still hold. Slices from Storage and in a Ready or a Message are shared. When the log is
// truncated, it switches to a new array. As a result, nothing is copied, and a queued message never
// changes.
//
// # Bad input
//
// Messages are input from the network. The following ones have no effect, and Step returns the
// reason:
//
//   - ErrNotForUs: the message is addressed to another node.
//   - ErrUnknownPeer: a response, or a request to the leader, from a node that isn't in the
//     configuration. (Vote requests and appends from unknown nodes are handled, because the
//     sender's configuration may be newer than ours, §6.)
//   - ErrBadMessage: an unknown type; a term more than 2^32 ahead; entries that have a gap, are out
//     of order, or have a higher term than the leader's; an append from a second leader in the same
//     term; an acknowledgement of entries that this node doesn't have, or a heartbeat that commits
//     such entries; a snapshot with no voters; a proposed configuration change that can't be
//     decoded.
//
// Step silently ignores the following: a snapshot that isn't ahead of the commit index, the entries
// in an append that starts before the commit index, the part of a commit index that exceeds the
// known matching prefix, and stale responses. A request from an earlier term is rejected with the
// current term. A configuration change that would leave no voters is rejected with ErrBadConfChange
// when it is proposed, and again if it is ever applied.
//
// Calling Ready and Advance out of order causes a panic with ErrReadyTwice or
// ErrAdvanceWithoutReady.
//
// # Compatibility
//
// Within version 1.x, this package's exported names keep their signatures and meaning. The hooks
// that only our multi-Raft store needs are exempt and may change in any release:
// [RawNode.MissTick], [RawNode.ForgetReads], [RawNode.RequestSnapshot] and
// [RawNode.SkipLeaseRenewal]. The same applies to Config.LinearBacktrack, which exists only for
// measurement.
//
// # What it leaves out
//
// The caller is responsible for message encoding, networking, files, application state and request
// timeouts. Witnesses and flexible quorums are not supported.
package raft
