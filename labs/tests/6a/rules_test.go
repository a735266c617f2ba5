// Package stage6a_test grades exercise 6a: Raft from an empty package.
//
// The tests know nothing about a node's messages, log or disk. They decide when it ticks, which
// messages arrive and when it crashes, and they observe what it applies.
package stage6a_test

import "tinykv/internal/explain"

// The rules from handout 6a.
var (
	oneLeader = explain.Rule{ID: "INV-6a.1",
		Says: "a term has at most one leader, and only a leader accepts commands"}
	sameOrder = explain.Rule{ID: "INV-6a.2",
		Says: "all nodes apply the same commands in the same order, once each, and only commands that a leader has " +
			"accepted"}
	survives = explain.Rule{ID: "INV-6a.3",
		Says: "once a node has applied a command, any majority can continue from its disks without losing the command"}
	progress = explain.Rule{ID: "INV-6a.4",
		Says: "if a majority can communicate, it elects a leader, and all of its nodes apply that leader's commands"}
	stable = explain.Rule{ID: "INV-6a.5",
		Says: "in a healthy network, the leader doesn't change and messages don't multiply"}
	snapshots = explain.Rule{ID: "INV-6a.6",
		Says: "on disk, a snapshot replaces the commands it covers. It never moves a state machine backwards"}
	repeatable = explain.Rule{ID: "INV-6a.7",
		Says: "the same calls and the same Config.Rand produce the same run"}
	linearizable = explain.Rule{ID: "INV-6a.8",
		Says: "a service running in three processes is linearizable, even if they are killed"}
)
