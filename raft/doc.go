// Package raft implements one member of a Raft group as a pure state machine. Messages, ticks and
// requests go in. A Ready comes out: a value that says what to write, send, apply and answer. The
// package has no goroutine, clock, lock, file or global randomness, so the same code runs in a
// server and, reproducible bit by bit, in a simulation.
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
// extended version), cited as §5.2, with the extensions of Ongaro's dissertation ("Consensus:
// Bridging Theory and Practice") that production systems use, cited as dissertation §9.6. Each file
// holds one concept. Start with raft.go, election.go, replication.go, commit.go and ready.go; then
// read read.go, snapshot.go, transfer.go and membership.go. batch.go, inflights.go and parallel.go
// make replication fast.
//
// # Names in the paper
//
// The names in this package follow etcd. Figures 2 and 13 of the paper use these:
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
// This package differs from the paper in these ways:
//
//   - A request and its response are separate messages, not an RPC.
//   - A heartbeat is a message of its own, not an empty AppendEntries request.
//   - A snapshot is one message. Dividing it into chunks is up to the caller.
//   - The commit index is stored with the term and the vote.
//   - A configuration takes effect when its entry is applied, not when it is appended.
//
// # The loop
//
//	for {
//		// Tick, Step, Propose, ... as events arrive
//		for node.HasReady() {
//			rd, err := node.Ready()       // an error comes from Storage
//			send(rd.Immediate())
//			write(rd.Snapshot, rd.HardState, rd.Entries) // one atomic write; sync if rd.MustSync
//			send(rd.Deferred())
//			apply(rd.CommittedEntries)    // ApplyConfChange for configuration changes
//			answer(rd.ReadStates)         // each one once its index is applied
//			node.Advance()
//		}
//	}
//
// The examples run this loop: for a single node, and for a group of three.
//
// # What must be durable before what is sent
//
// After a crash a node knows only what was durable. It must still keep every promise that it made
// to other nodes. So the caller must follow seven rules:
//
//  1. The Snapshot, HardState and Entries of a Ready are one atomic write, and writes keep the
//     order of Readies. A write with MustSync counts as done when it is durable. (A store that
//     can't write atomically writes Snapshot, Entries, HardState in this order. A restart tolerates
//     losing the last parts: it derives from the entries the term, and as much of the commit index
//     as safety needs. See restart_commit.go.)
//  2. The messages of Deferred are sent after the write of their own Ready and all earlier writes
//     are durable. They are promises: a vote (§5.2), an acknowledgement of entries or of a snapshot
//     (§5.3), or any message that reveals a new term.
//  3. The messages of Immediate may be sent at any time, also before the write. A leader's appends
//     promise nothing about its own disk: it counts itself towards a quorum when Advance says that
//     the entries are durable (dissertation §10.2.1). They are immediate only if the leader's term
//     is durable; otherwise a crash could lead to two leaders in one term.
//  4. CommittedEntries are applied in order, after the write of their Ready. Applying needs no
//     sync, because the log is the redo log. The log may be compacted only up to the index whose
//     effects are durable in the application.
//  5. A ReadState is answered from a state that includes all entries up to its Index.
//  6. Advance is called after the write (rule 1) and after applying (rule 4), and before the next
//     Ready.
//  7. If the application deletes the state of removed members, a commit index that reaches a
//     configuration change is synced, although MustSync is false. Otherwise a node could restart
//     with members that no longer exist. See [RawNode.LastConfIndex].
//
// With Config.AsyncStorage the loop doesn't wait for the disk. Advance then only means that the
// caller has accepted the Ready, and the next one may be taken immediately. The caller reports
// progress separately: Persisted(n) when the writes of all Readies up to number n are durable, and
// Applied(i) when the application has reached index i. Rule 2 still holds. A Ready then holds only
// committed entries that are durable on this node. A Snapshot may supersede committed entries that
// the caller has not applied yet: once it is installed, the caller drops the entries that it
// covers.
//
// # Ownership
//
// Once a value is passed to this package or returned by it, neither side may change it. Propose
// takes ownership of its bytes. Step takes the message's slices, which the sender may still hold in
// the same process. Slices from Storage and in a Ready or a Message are shared. When the log
// truncates, it continues in a new array. So nothing is copied, and a message in a queue never
// changes.
//
// # Bad input
//
// A message is input from the network. The following messages have no effect, and Step returns the
// reason:
//
//   - ErrNotForUs: the message is addressed to another node.
//   - ErrUnknownPeer: a response, or a request to the leader, from a node that isn't in the
//     configuration. (Vote requests and appends of unknown nodes are served: the sender's
//     configuration may be newer than ours, §6.)
//   - ErrBadMessage: an unknown type; a term more than 2^32 ahead; entries with a gap, out of
//     order, or of a higher term than the leader's; an append from a second leader of the term; an
//     acknowledgement of entries that this node doesn't have, or a heartbeat that commits such
//     entries; a snapshot without a voter; bytes that don't encode a configuration change.
//
// Step ignores the following without an error: a snapshot that isn't ahead of the commit index, the
// entries of an append that begins before the commit index, the part of a commit index that exceeds
// the known matching prefix, and stale responses. A request of an earlier term is rejected with the
// current term. A configuration change that would leave no voter is rejected with ErrBadConfChange
// when it is proposed, and again if it is ever applied.
//
// A caller that breaks the order of Ready and Advance gets a panic with ErrReadyTwice or
// ErrAdvanceWithoutReady.
//
// # Compatibility
//
// Within version 1.x, the exported names of this package keep their signatures and their meaning.
// The hooks that only our multi-Raft store needs are exempt, and may change in any release:
// [RawNode.MissTick], [RawNode.ForgetReads], [RawNode.RequestSnapshot] and
// [RawNode.SkipLeaseRenewal]. So is Config.LinearBacktrack, which exists only for a measurement.
//
// # What it leaves out
//
// The caller owns the encoding of messages, the network, files, the application's state and request
// timeouts. There are no witnesses and no flexible quorums.
package raft
