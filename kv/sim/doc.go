// Package sim runs a cluster of stores on a single thread, in virtual time, from a single seed. It
// injects faults and checks after every step that the replicated store keeps its promises. This
// technique is called deterministic simulation testing.
//
//	seed ───► decisions: crashes, pauses, partitions, full disks, membership changes, splits, merges, client calls
//	            │
//	            ▼
//	clients ⇄ store 1 ... store n     each a store.Store, as in a real server (package simstore)
//	            │  effects, one by one: a crash may come between any two
//	            ▼
//	     network: messages and snapshots
//	            │
//	            ▼
//	after every step: the invariants; at the end: liveness, equal replicas, linearizable histories
//
// Package simstore carries out the effects. This package only decides when each step happens and
// which faults occur, and checks the results.
//
// The key space is divided into regions, each with its own Raft group. Regions split and merge, and
// their peers move between stores. Package regionmodel applies every entry once, and every replica
// is compared with that model.
//
// The seeds, flags, traces and coverage points come from package simkit:
//
//	res := sim.Run(17, sim.Options{Bias: sim.BiasSnapshots})    // one run
//	sim.RunSeeds(t, sim.Scenario{...})                          // a test: many runs; a failure prints how to replay it
//	m, err := sim.Measure(sim.Workload{...})                    // chosen delays and faults: latencies and counts
//
// # Words
//
//   - An effect is a piece of I/O that the store requests: a write, a message or an answer.
//   - A turn is one iteration of a store's loop: the store handles events and returns effects.
//   - A view is the peer state that the store publishes to readers (replica.View).
//   - An incarnation is the lifetime of a store's process, from a start to the next crash or stop.
//   - The nemesis is the part of the simulator that chooses faults.
//   - A bias is a kind of fault that the nemesis prefers (Options.Bias).
//   - A trace is the list of a run's decisions. With the seed, it reproduces the run.
//   - A coverage point is a named situation, such as "log compacted". Tests require some seed to
//     reach it.
//
// # Invariants
//
// Each invariant has one name. Package regionmodel and the graded tests use the names in this list.
//
//	one-answer            every request is answered exactly once, and soon after being cancelled
//	answers               errors are documented; reads and writes are not mixed up
//	acknowledged-applied  an acknowledged write is applied on the store that acknowledges it
//	refused-applied       a rejected write is never applied
//	applied-once          no write is applied twice
//	apply-order           entries are applied in order and without gaps
//	state-machine-safety  no two stores apply different entries at the same index (Raft §5.4.3)
//	election-safety       a region has at most one leader per term, and a peer at most one vote (§5.2)
//	election-quorum       a leader has votes from a majority of its region's voters
//	valid-entry           a committed entry is possible: its keys are in the region, the ids of new peers and regions
//	                      were never used, and a merge is prepared, and then either committed or rolled back
//	epoch                 published epochs never decrease, and the scheduler accepts every report
//	joint                 a change of several voters goes through a joint configuration, which needs both majorities
//	                      (§6)
//	checksum              a consistency check gives the same checksum on all replicas
//	replicas-equal        the data and the region on a store match the model at its applied position
//	coverage              the regions partition the key space, even during splits and merges; on one store they
//	                      never overlap
//	range                 a store has no data outside the ranges of its peers
//	swap-atomic           no write comes between the read and the write of a swap
//	atomic-batch          a batch is either fully visible or not visible at all
//	fresh                 a lease, and every read, covers all acknowledged writes, and all writes that an earlier read
//	                      has seen; no lease outlives a split or merge
//	isolation             transactions see snapshots and lose no updates: see package isolation
//	safe-point            a store has the safe point of every collection in its data, even after a snapshot, split,
//	                      merge or restart
//	locks                 locks left by dead clients can be resolved
//	linearizable          the calls on each key are linearizable (porcupine)
//	history-undecided     the checker has reached its time limit: make the run shorter
//	persist-before-send   votes, acknowledgements and terms are durable before they are sent
//	durable-quorum        an applied entry was durable on a majority of its region's voters
//	copies                each majority of a region's voters has one that can compute the region's newest state from
//	                      its own disks, even after splits and merges
//	durable               a restart finds what was durable: term, vote, log, data; no write empties a log
//	log-kept              the log contains every entry that the data engine may lose
//	monotone              terms and applied positions never decrease
//	published-applied     a view claims no more than is applied
//	one-lease             a region has at most one valid lease
//	fail-stop             after a disk has failed, nothing is written, sent or acknowledged
//	data-removed          a destroyed peer leaves no data and doesn't come back
//	removed-peer          a peer whose log was removed never has a live record or sends a message, even after a restart
//	install-alone         no installation runs while another peer on the store has keys in its range, or would have them
//	                      after a crash
//	view-withdrawn        a store deletes or replaces keys only when no reader can rely on a lease for them
//	snapshot              valid snapshots are accepted and installed; invalid ones are rejected
//	snapshots-closed      no engine snapshot stays open
//	disk                  a read returns what was written
//	rest                  an idle store has nothing to do
//	bounded               waiting requests, snapshots, snapshot files and logs stay within their limits
//	ticks                 a store asks for its next tick
//	address               messages go to other stores in the cluster and refer to regions that exist
//	stop                  a store stops only when it is asked to or when a disk fails
//	restart               a store with intact disks starts
//	flood                 no request repeats forever (rafttest.Flood)
//	liveness              after the faults, each region serves within a time limit, even if some stores stay down, as
//	                      long as a majority of its voters is running; doc/architecture/fault-model.md has rare
//	                      exceptions, which are reported too
//	converge              then all replicas reach the same state, all requests are answered, and destroyed peers leave
//	                      no log
//
// For election-quorum and durable-quorum, a peer counts only if it is in the configuration. After
// it is destroyed, it still counts with whatever it had made durable, because a slow leader may act
// on that state much later. This is safe only because a destroyed peer never acts again
// (removed-peer).
//
// # Faults
//
// Most biases spread their faults across all stores. BiasOneStore targets one store while regions
// split and merge. It delays the store's syncs, installations and snapshot streams, and messages
// for individual regions. It also crashes the store and moves peers off it and back. Each seed
// determines which of these faults occur and how low the limits are (swarm.go). Running "make bugs"
// reintroduces the project's past bugs and shows that this bias finds them.
//
// BiasAftermath targets the window after a split or merge, when few stores have applied the change
// (aftermath.go).
//
// # Which code is real
//
// Besides the store, the simulator runs this production code: the lease read checks (replica.View),
// the stale peer check (store.StaleCheck), the client's region cache (package routing), the
// scheduler's view, and its balancer, which orders every step of a move. This package's tests use
// the segmented log for half of the seeds (Options.OtherLog).
//
// Transactions use packages percolator and txn, connected by package txncluster. Package fastcommit
// decides which reads must wait for a fast commit.
//
// The simulator has its own latches and its own ordering of a request's steps (serve.go,
// commands.go), because the real server blocks goroutines there. Where the real server waits, the
// simulated one rejects the request and the client retries. It waits only during a measurement
// (measure_waits.go).
//
// # How realistic it is
//
// Time: a turn of a store's loop is instantaneous, but a sync takes time, during which events wait
// in the inbox. The loop may be preempted between two effects. Messages already sent then arrive
// before the store continues, and readers use the views already published. Clocks drift within the
// limits that leases allow, and jump if there are no leases. Processes may pause.
//
// Disks: a crash loses an arbitrary suffix of the unsynced writes and may tear the last one. A data
// sync takes effect when it completes, and covers only what was written before it started. A crash
// during the sync may lose all of that.
//
// Clients: a write that reaches its deadline has an unknown outcome. Values are unique, so every
// read identifies the write it saw. Transactional clients run the real client code (package
// percolator) and occasionally die. One of them collects garbage up to the current time. Package
// txntest covers more kinds of transactions and transaction faults, without Raft.
//
// Scheduler: leaders' reports reach it late or not at all, so clients and stores get stale
// responses.
//
// The simulation has no goroutines, sockets, message encoding or real engines. The in-process
// integration test does: see doc/testing/integration-tests.md.
package sim
