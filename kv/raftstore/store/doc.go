// Package store implements all replicas of one process and the loop that drives them, as a state
// machine: events go in, and each turn returns the effects to carry out, for all regions together.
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
//	                      SyncData Stream Install Discard   (in the background; an event reports the end)
//	   Done(now)
//
// Two drivers run it: kv/raftstore with goroutines, files and sockets, and kv/sim/simstore with
// simulated ones. A driver only runs this loop, and leaves all other decisions to the store:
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
//  1. A turn writes to the log at most once, with at most one sync, for all regions together.
//  2. A message, an answer or a published view depends only on effects that come before it (package
//     replica, "Order of effects"). So the process may crash between any two effects.
//  3. Every request gets exactly one answer, even if its peer is removed, the store stops, or a
//     disk fails.
//  4. Messages from other stores are checked. A refused one has no effect except on a counter
//     (Stats.Refused). Its sender may still get a split notice (origin.go), and count as alive.
//  5. A failed write stops the store: it writes, sends and acknowledges nothing more. It answers
//     pending requests with errors and returns Stopped.
//  6. Equal seeds and equal calls give equal effects. Map order never influences a decision.
//
// # The life of a peer
//
// On each store, a region is in exactly one state, such as absent, normal or destroyed. state.go
// describes the states and what each state leaves on disk. It also has the rules that bring a
// restarted store back to the same state.
//
// # Time
//
// now is the time since Open on a monotonic clock. Ticks are due at multiples of TickInterval and
// are processed when the store is called next. Leases start when a tick was due, not when it was
// processed, so a late loop never extends a lease. After a long pause the store processes only as
// many ticks as all timeouts need, or fewer if it is overloaded (pace.go).
//
// # Splits
//
// The steps of a split (event SplitRegion), and where each step runs:
//
//	leader         Replica.Split: revokes the lease, proposes command.Split
//	each store     applier.applySplit: the region shrinks; one batch has the records of all regions
//	               createLog: the logs of the new regions
//	               runPeer: their peers run. On the leader's store they campaign; elsewhere they handle the vote
//	               requests that came too early (keepEarlyVote)
//	client         EpochNotMatchError names all new regions (nameNeighbours)
//
// A store that lags behind refuses messages of the new regions until it has applied the split
// (SplitPending). So the leaders of the new regions send that store no snapshots.
//
// If the old region's leader fails, its successor may not know that the split is committed. The
// stores that know send it a split notice: see origin.go.
//
// # Merges
//
// The steps of a merge (event MergeRegion), and where each step runs:
//
//	source's leader   Replica.Merge: revokes the lease, proposes command.PrepareMerge
//	each store        applyPrepareMerge: the source no longer serves anything
//	target's leader   advanceMerge: proposes command.CommitMerge
//	each store        applyCommitMerge: the target takes over range and data, without a copy
//	                  removeMerged: the source's peer ends
//
// If the target has changed meanwhile, the source's leader proposes command.RollbackMerge, and the
// source serves again. merge.go, and the file of that name in package replica, say what can go
// wrong.
//
// # Where a copy is deleted
//
// Each majority of a region's voters must keep one that can compute the region's newest state. A
// store deletes data or entries in the following places, and nowhere else.
//
//   - Replica.truncateLog deletes entries. Their effect is durable in this store's data.
//   - Replica.acceptSnapshot deletes the log, and the installation replaces the data. The snapshot
//     has a later state of the same region. If the log has the region's last split, the peer has
//     applied that split first.
//   - Replica.clearReplaced deletes the keys that a snapshot's region no longer has. This store has
//     missed their split, so it was not in the majority that committed it. Or the split was not the
//     last one, and then its regions have committed entries of their own.
//   - applier.applySplit deletes the keys of a new region that gets no peer here. This store is no
//     member of that region, or its peer has had a snapshot already.
//   - Store.endPeer destroys a peer that was removed. The removal is committed, so the remaining
//     voters have the log. No peer is removed while a new region depends on that log.
//   - Store.unknownRegion and Store.removeReplaced remove a peer whose keys all belong to newer
//     regions. If the peer is the source of a merge that this store has yet to apply, the target
//     has left this store, or has committed a later split. The majority that has acknowledged the
//     split has applied the merge. This store's peer of the target can't append the split, so it
//     acknowledges nothing new, and the target is not merged away, until it has had a snapshot.
//     If the peer's region still exists, with other keys, this store has missed a merge and the
//     split after it. So it was not in the majority that committed the split.
//   - Store.removeMerged destroys the source of a merge, or a spare copy, when this store accepts a
//     snapshot that has a later state of its keys.
//   - Store.gcLogs deletes the log of a peer that was destroyed or merged. Its tombstone is
//     durable, so no replay needs the log.
//
// Unsafe recovery works while no store runs, and keeps every copy of a key that it rebuilds: see
// package recovery.
//
// # Idle regions
//
// A region without requests hibernates: its peers get no ticks, so it costs neither CPU time nor
// messages. The next request or message wakes a peer. Two stores exchange one heartbeat for all
// regions that hibernate (hibernate.go). These rules hold:
//
//   - A region hibernates only if all its members respond and have the whole log. The exception is
//     a minority whose stores are down. The region wakes up when such a store returns
//     (followers.go).
//   - Raft is safe without ticks: ticks only decide when a peer campaigns or steps down. The lease
//     is the exception. It ends by the clock, also for a leader that hibernates, and the first read
//     afterwards asks a quorum.
//   - A follower treats heartbeats from its leader's store as the leader's own. If they stop, it
//     campaigns as early as if it had ticked all the time. If the leader's store has restarted, the
//     follower wakes up immediately.
//   - A peer that wakes up alone deposes no leader: it asks for pre-votes first, and the others
//     know that the leader's store is up.
//   - If an event concerns many regions, they wake up a few at a time (pace.go). A request doesn't
//     wait for that.
//   - Log compaction and syncs of the data need no ticks once they have begun. A region with a
//     large log wakes up for a compaction when the logs of its leader's store are too large
//     together (compact.go).
//
// # Writes in the background
//
// Two switches let the loop continue while a disk works. With Config.AsyncApply another thread
// applies the writes of clients (async_apply.go). With Config.AsyncLogWrites another thread syncs
// the log (async_log.go). Answers and promises that depend on such work are released by a later
// turn, once the work has finished.
//
// # What it leaves to the driver
//
// The driver decides how many events it handles before each turn: with more events, more writes
// share one sync, but each event waits longer for its turn.
package store
