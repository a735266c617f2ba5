// A run is a list of decisions that determine everything that happens. They come either from a seed
// or from a trace, which holds an earlier run's decisions as text.

package rafttest

import (
	"slices"

	"tinykv/raft"
)

// Verb is the kind of a decision.
type Verb uint8

// The kinds of decisions, with the Decision fields that each one uses.
const (
	VerbStart       Verb = iota + 1 // Node starts from its disk; Value seeds its timeouts
	VerbTick                        // Node's clock ticks
	VerbDeliver                     // a message arrives: Type, Node -> To, Nth
	VerbDrop                        // a message is lost
	VerbDuplicate                   // a message is duplicated
	VerbSynced                      // Node's oldest write is durable
	VerbApply                       // Node applies the oldest batch of committed entries (AsyncStorage)
	VerbCrash                       // Node crashes; Crash says what its disk keeps
	VerbPropose                     // a client proposes Count commands at Node, numbered starting at Value
	VerbRead                        // a client reads at Node
	VerbTransfer                    // a client asks Node to transfer leadership to To
	VerbChange                      // a client proposes Change at Node
	VerbFlush                       // Node's application state becomes durable; log compaction keeps Count entries
	VerbReport                      // the transport tells Node whether its snapshot reached To; Value 1 means no
	VerbUnreachable                 // the transport reports to Node that To is unreachable
	VerbCut                         // the link Node -> To is cut; each lost message is a separate decision
	VerbHeal                        // all links work again
	VerbRecover                     // the faults end; from now on, clients must make progress
)

var verbNames = [...]string{"", "start", "tick", "deliver", "drop", "duplicate", "synced", "apply", "crash", "propose",
	"read", "transfer", "change", "flush", "report", "unreachable", "cut", "heal", "recover"}

// Decision is one step of a run. A trace should still replay after a code change, which may alter
// the contents of messages. A decision therefore identifies a message by its position: the Nth
// newest message of its type on its link.
type Decision struct {
	At     int64 // the virtual time in microseconds, for people reading a trace
	Verb   Verb
	Node   uint64
	To     uint64
	Type   raft.MessageType
	Nth    int // 0 is the newest message of Type in transit from Node to To
	Value  uint64
	Count  int
	Change raft.ConfChange
	Crash  *Crash // a crash between the decision's effects or, for VerbCrash, an immediate one

	Log []string // what happened, in the protocol's notation

	msg *raft.Message // the message, if already known
}

// Crash interrupts a node between two effects. An effect is an action the node takes, such as
// writing to its disk or sending a message.
type Crash struct {
	Effect int  // the crash happens at the nth point between effects, counting from 1
	Keep   int  // number of unsynced writes that survive, oldest first
	Torn   bool // the next write survives without its hard state
}

// do executes a decision and checks the affected node. It reports whether the decision was
// possible; for example, a node that is down can't tick.
func (c *Cluster) do(d *Decision) bool {
	c.current = d
	c.effects = 0
	if d.Verb == VerbDeliver {
		if found := c.pickMessage(d); !found {
			return false
		}
	}

	// VerbStart requires the node to be down. All other decisions about a node require it to be
	// running.
	n := c.target(d)
	needsRunningNode := d.Verb != VerbStart
	if n != nil && n.running() != needsRunningNode {
		return false
	}
	if c.recording {
		c.record(d)
	}
	switch d.Verb {
	case VerbDrop, VerbDuplicate:
		return c.dropOrDuplicate(d)
	case VerbCut:
		from, to := c.node(d.Node), c.node(d.To)
		if from == nil || to == nil {
			return false
		}
		c.net.cutLink(from.index(), to.index())
		return true
	case VerbHeal:
		c.net.healLinks()
		return true
	case VerbRecover:
		c.beginRecovery()
		return true
	}
	if n == nil {
		return false // the decision names a node that doesn't exist
	}
	return c.doAtNode(n, d)
}

// doAtNode implements do for a decision that affects one node.
func (c *Cluster) doAtNode(n *node, d *Decision) bool {
	if c.opts.logStates {
		defer n.logState() // even if an invariant is violated
	}
	if applies := c.perform(n, d); !applies {
		return false
	}
	if c.opts.logStates {
		n.logState() // so that the log shows a new role before the messages sent in that role
	}
	n.pump() // processes the node's Readies
	if n.running() {
		c.checkNode(n)
	}
	return true
}

// target returns the node a decision affects, or nil if it affects the network or all nodes.
func (c *Cluster) target(d *Decision) *node {
	switch d.Verb {
	case VerbDeliver:
		return c.node(d.To)
	case VerbDrop, VerbDuplicate, VerbCut:
		return nil
	}
	return c.node(d.Node)
}

// node returns the node with the given id, or nil.
func (c *Cluster) node(id uint64) *node {
	if id == 0 || id > uint64(len(c.nodes)) {
		return nil
	}
	return c.nodes[id-1]
}

// perform executes a decision on its node and reports whether it was possible.
func (c *Cluster) perform(n *node, d *Decision) bool {
	switch d.Verb {
	case VerbStart:
		n.start(d.Value)
	case VerbTick:
		n.rn.Tick()
	case VerbDeliver:
		c.hashMessage(n, d.msg)
		if err := n.rn.Step(*d.msg); err != nil && c.opts.LogEvents {
			c.logNode(n, "     refused: "+err.Error())
		}
	case VerbSynced:
		return n.finishReady()
	case VerbApply:
		return n.applyNext()
	case VerbCrash:
		n.crash(d.Crash)
	case VerbReport:
		c.unreported = slices.DeleteFunc(c.unreported, func(m *raft.Message) bool {
			return m.From == d.Node && m.To == d.To
		})
		n.rn.ReportSnapshot(d.To, raft.SnapshotStatus(d.Value))
	case VerbUnreachable:
		n.rn.ReportUnreachable(d.To)
	default:
		if c.opts.logStates {
			c.logNode(n, "request: "+d.withoutCrash())
		}
		c.request(n, d)
	}
	return true
}

// request passes a client's request to a node, which may reject it.
func (c *Cluster) request(n *node, d *Decision) {
	switch d.Verb {
	case VerbPropose:
		for i := range uint64(d.Count) {
			err := n.rn.Propose(command(d.Value + i))
			if err == nil && n.rn.IsLeader() {
				n.addProposal(proposal{index: n.rn.LastIndex(), term: n.rn.Term()})
			}
		}
	case VerbRead:
		id := uint64(len(c.reads))
		c.reads = append(c.reads, c.acknowledged)
		n.rn.ReadIndex(id)
	case VerbTransfer:
		if err := n.rn.TransferLeader(d.To); err == nil {
			c.cover("transfer requested")
			c.hashEvent(n, "transfer", d.To)
		}
	case VerbChange:
		if err := n.rn.ProposeConfChange(d.Change); err == nil {
			c.cover("change proposed")
			c.hashEvent(n, "change", uint64(len(d.Change.Changes)))
		}
	case VerbFlush:
		c.flush(n, uint64(d.Count))
	}
}

// beginRecovery ends the faults.
func (c *Cluster) beginRecovery() {
	c.faults = false
	c.recovering = true
	c.leasePhase = 0
	c.net.heal()
	c.acksAtRecovery = c.acks
	c.readsAtRecovery = c.readsDone
}

// progressed reports whether clients have made progress since the recovery began: at least three
// acknowledged writes and three served reads.
func (c *Cluster) progressed() bool {
	return c.acks >= c.acksAtRecovery+3 && c.readsDone >= c.readsAtRecovery+3
}
