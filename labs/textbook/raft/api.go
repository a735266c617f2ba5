// The interface between a node and the program around it.

package raft

import "math/rand/v2"

// Config is everything a node knows when it starts.
type Config struct {
	ID    int        // identifies this node, from 1 to Size
	Size  int        // the number of nodes, at least 1; it never changes
	Saved []byte     // the state last passed to Host.Save before a crash; empty on first start
	Rand  *rand.Rand // the only source of randomness
	Host  Host
}

// Node is one member of a Raft group. The caller invokes one method at a time, and never from
// within a Host method. Commands and snapshots are UTF-8 text and are never empty.
type Node interface {
	// Tick tells the node that one unit of time has passed. An election timeout must be at most
	// MaxElectionTicks ticks.
	Tick()

	// Step processes a message that another node passed to Host.Send; from is that node's ID. The
	// receiving node may retain the slice.
	Step(from int, message []byte)

	// Propose asks the node to replicate a command. If the node believes that it is the leader, it
	// appends the command to its log and returns true. Otherwise it drops the command and returns
	// false.
	//
	// Even if Propose returns true, the command may be lost. Only a call to Host.Apply shows that
	// the command is committed.
	Propose(command string) bool

	// Compact gives the node a snapshot of the state machine. The snapshot includes everything the
	// node has passed to Host.Apply and Host.Restore so far. The node saves the snapshot and
	// removes the commands it covers from the log.
	Compact(snapshot string)

	// Status returns the node's current term and whether the node believes it is the leader for
	// that term.
	Status() (term uint64, leader bool)
}

// Host is a node's disk, network and state machine. The node must call the Host only from within
// New and the node's own methods. The process may crash between any two calls. The Host doesn't
// retain a slice after the call returns.
type Host interface {
	// Save atomically replaces the node's state on disk. The state is durable when Save returns.
	Save(state []byte)

	// Send sends a message to another node; to is that node's ID. The message may be lost. It may
	// also arrive late, out of order, or more than once, even after the sender or the receiver
	// restarts. It is never corrupted.
	Send(to int, message []byte)

	// Apply executes the next committed command. The state machine is empty after each start.
	Apply(command string)

	// Restore replaces the state machine with a snapshot that this or another node received through
	// Compact. The snapshot must include every command this node has applied since it started. The
	// next call to Apply must pass the first command after the snapshot.
	Restore(snapshot string)
}

// MaxElectionTicks is the longest election timeout a node may use. On a healthy network, a message
// takes one tick.
const MaxElectionTicks = 50
