// Package store implements all replicas in one process, and the loop that drives them, as a state
// machine: events go in, and each turn returns the combined effects to carry out for all regions.
//
//	requests  messages  snapshots  results of background work
//	     │        │         │         │
//	     ▼        ▼         ▼         ▼
//	   Handle(now, Event) ──► the peer of the region ──► queue of peers with work
//	   Turn(now) ──► the Ready of each queued peer ──► []Effect
//	                      Publish   revoked leases
//	                      Send      messages that promise nothing
//	                      WriteLog  one batch, one sync, all regions
//	                      Send      promises
//	                      WriteData
//	                      Answer
//	                      Publish
//	                      SyncData Stream Install Discard   (in the background)
//	   Done(now)
//
// Two drivers run it: kv/raftstore with real goroutines, files and sockets, and kv/sim/simstore
// with simulated ones. A driver just runs this loop and leaves all other decisions to the store:
//
//	s, err := store.Open(cfg)               // delete all snapshot files except s.SnapshotFiles()
//	for {
//		for ... { s.Handle(now(), event) }  // wait for events, until s.NextTick() at the latest
//		effects := s.Turn(now())
//		for _, e := range effects {
//			if err := carryOut(e); err != nil { s.Fail(err); break }
//		}
//		s.Done(now())                       // only if there were effects and none failed
//	}
//
// # Invariants
//
//  1. A turn writes to the log at most once, with at most one sync, across all regions.
//  2. A message, answer or published view depends only on the effects that precede it (package
//     replica, "Order of effects"), so the process may crash between any two effects.
//  3. Every request gets exactly one answer, even if its peer is removed, the store stops, or a
//     disk fails.
//  4. Messages from other stores are validated. A refused message affects only a counter
//     (Stats.Refused), although its sender may still receive a split notice (origin.go) and count
//     as alive.
//  5. A failed write stops the store: it no longer writes, sends or acknowledges anything. It
//     answers pending requests with errors and returns Stopped.
//  6. The same seed and the same calls produce the same effects. Map order never affects a
//     decision.
//
// # The life of a peer
//
// On each store, a region is in exactly one state, such as absent, normal or destroyed. state.go
// describes the states and what each one leaves on disk. It also gives the rules that bring a
// restarted store back to the same state.
//
// # Time
//
// now is the time since Open on a monotonic clock. Ticks are due at multiples of TickInterval and
// are processed the next time the store is called. Leases start when a tick was due, not when it
// was processed, so a delayed loop never extends a lease. After a long pause, the store processes
// only enough ticks to cover all timeouts, or fewer if it is overloaded (pace.go).
//
// # Splits
//
// The steps of a split (the SplitRegion event), and where each one runs:
//
//	leader         Replica.Split: revokes the lease, proposes command.Split
//	each store     applier.applySplit: the region shrinks; one batch has the records of all regions
//	               createLog: the logs of the new regions
//	               runPeer: their peers run. On the leader's store they campaign; elsewhere they handle the vote
//	               requests that arrived too early (keepEarlyVote)
//	client         EpochNotMatchError names all new regions (nameNeighbours)
//
// A lagging store refuses messages for the new regions until it has applied the split
// (SplitPending), so the new regions' leaders don't send it snapshots.
//
// If the old region's leader fails, its successor may not know that the split is committed. The
// stores that do know send it a split notice; see origin.go.
//
// # Merges
//
// The steps of a merge (the MergeRegion event), and where each one runs:
//
//	source's leader   Replica.Merge: revokes the lease, proposes command.PrepareMerge
//	each store        applyPrepareMerge: the source no longer serves anything
//	target's leader   advanceMerge: proposes command.CommitMerge
//	each store        applyCommitMerge: the target takes over the range and data in place
//	                  removeMerged: the source's peer is destroyed
//
// If the target has changed in the meantime, the source's leader proposes command.RollbackMerge,
// and the source resumes serving. See merge.go, here and in package replica, for what can go wrong.
//
// # Where a copy is deleted
//
// Every majority of a region's voters must always include one that can compute the region's latest
// state. A store deletes data or entries only in the following places.
//
//   - Replica.truncateLog deletes entries whose effects are already durable in this store's data.
//   - Replica.acceptSnapshot deletes the log, and the installation replaces the data. The snapshot
//     holds a later state of the same region. If the log contains the region's last split, the peer
//     has already applied that split.
//   - Replica.clearReplaced deletes the keys that no longer belong to a snapshot's region. Either
//     this store missed the split that moved them, so it was not in the majority that committed it,
//     or that split was not the last one, in which case its regions have committed entries of their
//     own.
//   - applier.applySplit deletes the keys of a new region for which no peer is created here. Either
//     this store is not a member of that region, or its peer has already received a snapshot.
//   - Store.endPeer destroys a removed peer. The removal is committed, so the remaining voters have
//     the log. No peer is removed while a new region depends on that log.
//   - Store.unknownRegion and Store.removeReplaced remove a peer whose keys all belong to newer
//     regions. If the peer is the source of a merge that this store has yet to apply, the target
//     has either left this store or committed a later split. The majority that acknowledged the
//     split has applied the merge. The target's peer on this store can't append the split. Until it
//     receives a snapshot, it therefore acknowledges nothing new, and the target is not merged
//     away. If the peer's region still exists with different keys, this store missed a merge and
//     the subsequent split, so it was not in the majority that committed the split.
//   - Store.removeMerged destroys the source of a merge, or a spare copy, when this store accepts a
//     snapshot with a later state of its keys.
//   - Store.gcLogs deletes the log of a destroyed or merged peer. Its tombstone is durable, so the
//     log is not needed for replay.
//
// Unsafe recovery runs while all stores are stopped, and keeps every copy of any key it rebuilds;
// see package recovery.
//
// # Idle regions
//
// A region with no requests hibernates: its peers aren't ticked, so it uses no CPU time and sends
// no messages. The next request or message wakes a peer. Two stores exchange a single heartbeat for
// all hibernating regions (hibernate.go). The following rules apply:
//
//   - A region hibernates only if all its members are responding and have the whole log, except for
//     a minority whose stores are down. The region wakes up when such a store comes back
//     (followers.go).
//   - Raft is safe without ticks, which only determine when a peer campaigns or steps down. The
//     lease is the exception. It expires by the clock, even for a hibernating leader, and the next
//     read then checks with a quorum.
//   - A follower treats heartbeats from its leader's store as the leader's own. If they stop, it
//     campaigns as soon as it would have if it had kept ticking. If the leader's store has
//     restarted, the follower wakes up immediately.
//   - A peer that wakes up alone doesn't depose the leader: it asks for pre-votes first, and the
//     others know that the leader's store is up.
//   - If an event affects many regions, they wake up a few at a time (pace.go). Requests don't wait
//     for this.
//   - Once started, log compaction and data syncs don't need ticks. A region with a large log wakes
//     up for compaction when the logs on its leader's store are too large in total (compact.go).
//
// # Writes in the background
//
// Two options let the loop keep running during disk I/O. With Config.AsyncApply, another thread
// applies client writes (async_apply.go). With Config.AsyncLogWrites, another thread syncs the log
// (async_log.go). Answers and promises that depend on such work are released in a later turn, once
// the work has finished.
//
// # What it leaves to the driver
//
// The driver decides how many events it handles before each turn: with more events, more writes
// share one sync, but each event waits longer for its turn.
package store
