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

// Node is one member of a Raft group. Its methods are called one at a time, and never from within a method of its Host.
// Commands and snapshots are UTF-8 text, and never empty.
type Node interface {
	// Tick says that one unit of time has passed. Election timeouts are at most MaxElectionTicks.
	Tick()

	// Step processes a message that another node has passed to Host.Send. The node may keep the slice.
	Step(from int, message []byte)

	// Propose appends a command to the log and reports true if the node believes that it is the leader. The command may still be
	// lost: only Host.Apply says that it is committed. Any other node reports false, and drops the command.
	Propose(command string) bool

	// Compact gives the node a snapshot of the state machine, which includes all that the node has applied or restored so far.
	// The node saves it in place of those commands.
	Compact(snapshot string)

	// Status returns the node's current term, and whether it believes that it is the leader of that term.
	Status() (term uint64, leader bool)
}

// Host is the disk, the network and the state machine of a node. The node calls it only from within New and its own methods. The
// process may crash between any two calls. The host keeps no slice.
type Host interface {
	// Save replaces what the node has on disk, atomically. The state is durable when Save returns.
	Save(state []byte)

	// Send sends a message to another node. It may be lost, or arrive late, out of order, or several times, also after a restart
	// of either node. It is never damaged.
	Send(to int, message []byte)

	// Apply executes the next committed command. The state machine is empty after each start.
	Apply(command string)

	// Restore replaces the state machine by a snapshot that some node got from Compact. It must not lack a command that this
	// node has applied since its start. The next Apply continues after the snapshot.
	Restore(snapshot string)
}

// MaxElectionTicks bounds the election timeout. In a healthy network a message takes one tick.
const MaxElectionTicks = 50
