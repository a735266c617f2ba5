// The interface between a node and the program around it.

package raft

import "math/rand/v2"

// Config is all that a node knows when it starts.
type Config struct {
	ID    int        // identifies this node, from 1 to Size
	Size  int        // the number of nodes, at least 1; it never changes
	Saved []byte     // the argument of the last Host.Save before a crash; empty at the first start
	Rand  *rand.Rand // the only source of randomness
	Host  Host
}

// Node is one member of a Raft group. The caller calls one method at a time, and never calls a
// method from within a method of the Host. Commands and snapshots are UTF-8 text, and are never
// empty.
type Node interface {
	// Tick tells the node that one unit of time has passed. An election timeout must be at most
	// MaxElectionTicks ticks.
	Tick()

	// Step processes a message that another node has passed to Host.Send. The argument from is the
	// ID of that node. The node is allowed to keep the slice.
	Step(from int, message []byte)

	// Propose asks the node to replicate a command. If the node believes that it is the leader, it
	// appends the command to its log and returns true. Otherwise it drops the command and returns
	// false.
	//
	// Even after the result true, the command can be lost. Only a call of Host.Apply shows that the
	// command is committed.
	Propose(command string) bool

	// Compact gives the node a snapshot of the state machine. The snapshot includes everything that
	// the node has passed to Host.Apply and Host.Restore so far. The node saves the snapshot, and
	// removes the commands that the snapshot includes from its log.
	Compact(snapshot string)

	// Status returns the node's current term, and whether the node believes that it is the leader
	// of that term.
	Status() (term uint64, leader bool)
}

// Host is the disk, the network and the state machine of a node. The node must call the Host only
// from within New and the node's own methods. The process can crash between any two calls. The Host
// doesn't keep a slice after the call has returned.
type Host interface {
	// Save replaces what the node has on disk, atomically. The state is durable when Save returns.
	Save(state []byte)

	// Send sends a message to another node. The argument to is the ID of that node. The message can
	// be lost. It can also arrive late, out of order, or several times, even after a restart of the
	// sender or of the receiver. The message is never corrupted.
	Send(to int, message []byte)

	// Apply executes the next committed command. The state machine is empty after each start.
	Apply(command string)

	// Restore replaces the state machine by a snapshot that this node or another node got from
	// Compact. The snapshot must include every command that this node has applied since its start.
	// The next call of Apply must have the first command after the snapshot.
	Restore(snapshot string)
}

// MaxElectionTicks is the longest election timeout that a node is allowed to use. In a healthy
// network a message takes one tick.
const MaxElectionTicks = 50
