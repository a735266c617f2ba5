// Package rafttest simulates whole Raft clusters on a single thread, in virtual time. A seed
// determines all randomness. The simulator checks Raft's invariants after every step.
//
//	seed ----> decisions: which node ticks, which messages are delayed, lost or duplicated, which links are cut,
//	           which writes a crash loses, at which point a node crashes, what clients propose and read
//	                |
//	                v
//	   node 1 ... node n, each with a raft.RawNode, a Disk that loses unsynced writes, and an application
//	                |
//	                v
//	   after every step: the invariants; at the end: a phase without faults, which must make progress
//
// The same seed produces the same run, event for event; Result.Hash covers all events. A failure
// names the invariant and prints the command to replay it.
//
// # Invariants
//
//	election-safety       a term has at most one leader (§5.2)
//	log-matching          entries with the same index and term are equal, and so are their predecessors (§5.3)
//	leader-completeness   a leader has every entry that was committed in earlier terms (§5.4)
//	state-machine-safety  no two nodes apply different entries at the same index (§5.4.3)
//	monotone              a node's term and commit index never decrease
//	persist-before-send   votes, acknowledgements and new terms are durable before they are sent (package raft)
//	durable-quorum        committed entries are durable on a majority (while the configuration is fixed)
//	one-change-behind     a restarted node has at most one uncommitted configuration change (dissertation §4.1)
//	linearizable-read     a read sees every write that was acknowledged, or read, before it began (§8)
//	one-answer            a node answers a read at most once
//	ready                 RawNode.Ready returns no error
//	liveness              after the faults, clients make progress within a bounded number of ticks
//	flood, rest           no request repeats forever (Flood), and a node without input becomes idle
//
// # Traces
//
// A run is a list of decisions (decision.go): node 2 ticks, the newest append from 1 to 3 arrives,
// node 3 crashes while handling that message. A trace is this list in text form (trace.go), and can
// be shortened and edited. It also replays against modified code, as far as its decisions still
// apply. Package simkit runs the seeds and writes, shrinks and draws the trace of a failure.
//
// An effect is a single action by a node, such as sending a message, writing to disk or applying an
// entry. A node can crash between any two effects.
//
// Scripts (script.go) are short tests in the protocol's notation, with the expected output next to
// the commands.
package rafttest
