// The nemesis, which injects faults, and the clients.

package rafttest

import (
	"slices"

	"tinykv/raft"
)

// nemesis injects one fault and schedules the next. If the run has a Bias, it favours that kind of
// fault.
func (c *Cluster) nemesis() {
	if !c.faults {
		return
	}
	c.horizons = nil // lift the limits that changeRole may have put on the leader's messages
	n := c.nodes[c.rnd.IntN(len(c.nodes))]
	maxInterval := int64(30 * tickMicros)
	switch c.opts.Bias {
	case BiasTransfers, BiasRestarts, BiasChanges, BiasTornWrites:
		maxInterval = 8 * tickMicros
	}

	switch {
	case c.opts.Bias == BiasTransfers && c.rnd.IntN(2) == 0:
		c.transfer(n)
	case c.opts.Bias == BiasRestarts && c.rnd.IntN(2) == 0:
		c.restart(n, 4*tickMicros)
	case c.opts.Bias == BiasLeaderFaults && c.rnd.IntN(5) > 0:
		c.disruptLeader()
	case (c.opts.Bias == BiasChanges || c.opts.Bias == BiasTornWrites) && c.rnd.IntN(3) > 0:
		c.changeRole(n)
	case c.opts.Bias == BiasLeases:
		untilNextPhase := c.stressLease()
		c.schedule(untilNextPhase, event{kind: evNemesis})
		return
	default:
		c.anyFault(n)
	}
	c.schedule(c.rnd.Int64N(maxInterval), event{kind: evNemesis})
}

// disruptLeader heals all links, then crashes or isolates the leader. An isolated leader appends
// entries that reach few nodes, and rejoins after another leader is elected.
func (c *Cluster) disruptLeader() {
	c.healLinks()
	for _, n := range c.nodes {
		if !n.leads() {
			continue
		}
		if c.rnd.IntN(3) == 0 {
			c.restart(n, 20*tickMicros)
			continue
		}

		// Cut each direction of each of the leader's links with probability 3/4.
		c.cover("leader isolated")
		for to := range c.nodes {
			if c.rnd.IntN(4) > 0 {
				c.cut(n.index(), to)
			}
			if c.rnd.IntN(4) > 0 {
				c.cut(to, n.index())
			}
		}
	}
}

// stressLease starts the next of three phases and returns the time until the following one.
//
// In phase 0, all links heal. In phase 1, a follower can't hear from the leader, so it wants to
// campaign. In phase 2, the leader is isolated from all other nodes, and some of them restart so
// that they forget it. The cycle then returns to phase 0. c.leasePhase is the phase started by the
// previous call.
func (c *Cluster) stressLease() int64 {
	leader := slices.IndexFunc(c.nodes, (*node).leads)
	if leader < 0 || c.leasePhase == 2 {
		c.healLinks()
		c.leasePhase = 0
		return tickMicros * (8 + c.rnd.Int64N(20))
	}
	c.leasePhase++
	if c.leasePhase == 1 {
		c.cutBoth(leader, c.rnd.IntN(len(c.nodes)))
		return tickMicros * (7 + c.rnd.Int64N(14))
	}
	c.cover("lease stressed")
	for i, n := range c.nodes {
		c.cutBoth(leader, i)
		if i != leader && c.rnd.IntN(2) == 0 {
			c.restart(n, 2*tickMicros)
		}
	}
	return tickMicros * (4 + c.rnd.Int64N(12))
}

// cutBoth cuts both directions of the link between c.nodes[a] and c.nodes[b].
func (c *Cluster) cutBoth(a, b int) {
	if a != b {
		c.cut(a, b)
		c.cut(b, a)
	}
}

func (c *Cluster) healLinks() { c.do(&Decision{At: c.now, Verb: VerbHeal}) }

// restart crashes a node, which restarts within the given time.
func (c *Cluster) restart(n *node, within int64) {
	if n.running() {
		c.crashNode(n)
		n.schedule(c.rnd.Int64N(within), evRestart)
	}
}

// anyFault injects a random fault. A fault with several case values is proportionally more likely.
func (c *Cluster) anyFault(n *node) {
	switch c.rnd.IntN(12) {
	case 0, 1:
		c.restart(n, 60*tickMicros)
	case 2:
		c.cover("partition")
		c.partition()
	case 3:
		c.cover("one-way cut")
		c.cut(c.rnd.IntN(len(c.nodes)), c.rnd.IntN(len(c.nodes)))
	case 4, 5, 6:
		c.healLinks()
	case 7:
		c.net.drawFaults(c.rnd)
	case 8, 9:
		keptEntries := c.rnd.IntN(20)
		c.do(&Decision{At: c.now, Verb: VerbFlush, Node: n.id, Count: keptEntries})
	case 10:
		c.transfer(n)
	case 11:
		c.changeConf(n)
	}
}

// flush makes a node's application state durable and compacts its log.
func (c *Cluster) flush(n *node, keep uint64) {
	if n.app.applied == 0 {
		return
	}
	if err := n.disk.flushApp(n.app, keep); err != nil {
		c.fail("disk", "node %d: %v", n.id, err)
	}
	c.cover("log compacted")
	c.hashEvent(n, "flush", n.app.applied)
}

// transfer asks n to transfer leadership to a random node.
func (c *Cluster) transfer(n *node) {
	c.do(&Decision{At: c.now, Verb: VerbTransfer, Node: n.id, To: uint64(1 + c.rnd.IntN(len(c.nodes)))})
}

// changeConf proposes a random configuration change, which may be invalid.
func (c *Cluster) changeConf(n *node) {
	if c.opts.Extra == 0 {
		return
	}
	const transitions = 3 // auto, implicit and explicit; numbered from 0
	const changeTypes = 3 // add a voter, add a learner and remove a node; numbered from 1
	cc := raft.ConfChange{Transition: raft.ConfChangeTransition(c.rnd.IntN(transitions))}
	for range c.rnd.IntN(4) {
		cc.Changes = append(cc.Changes, raft.ConfChangeSingle{
			Type:   raft.ConfChangeType(1 + c.rnd.IntN(changeTypes)),
			NodeID: uint64(1 + c.rnd.IntN(len(c.nodes))),
		})
	}
	c.do(&Decision{At: c.now, Verb: VerbChange, Node: n.id, Change: cc})
}

// changeRole asks the leader to promote n if it is a learner, or to make it a learner otherwise.
//
// In half of the calls, a client write follows before the change is committed, and each node is
// given a random horizon: a limit on the entries and the commit index that reach it. As a result,
// the nodes' logs and commit indexes stop at different points around the change.
func (c *Cluster) changeRole(n *node) {
	at := slices.IndexFunc(c.nodes, (*node).leads)
	if at < 0 || c.nodes[at] == n {
		return
	}
	leader := c.nodes[at]
	change := raft.ConfChangeSingle{Type: raft.ConfChangeAddLearner, NodeID: n.id}
	if slices.Contains(leader.app.conf.Learners, n.id) {
		change.Type = raft.ConfChangeAddNode
	}
	cc := raft.ConfChange{Changes: []raft.ConfChangeSingle{change}}
	c.healLinks()
	c.do(&Decision{At: c.now, Verb: VerbChange, Node: leader.id, Change: cc})
	if !leader.running() || c.rnd.IntN(2) == 0 { // the leader may have crashed while proposing
		return
	}

	beforeChange := leader.rn.LastIndex() - 1
	c.horizons = map[uint64]horizon{}
	for _, member := range c.nodes {
		c.horizons[member.id] = horizon{
			entries: beforeChange + c.rnd.Uint64N(3), // before the change, at the change, or at the write
			commit:  beforeChange + c.rnd.Uint64N(2), // before the change or at the change
		}
	}
	c.do(&Decision{At: c.now, Verb: VerbPropose, Node: leader.id, Value: c.nextID + 1, Count: 1})
	c.nextID++
}

// horizon limits what a node learns from the leader until the next fault. entries is the highest
// entry index that reaches the node, and commit is the highest commit index.
type horizon struct{ entries, commit uint64 }

// beyondHorizon reports whether m is a message from a leader that carries more than the receiver's
// horizon allows. The network drops such messages.
func (c *Cluster) beyondHorizon(m *raft.Message) bool {
	h, limited := c.horizons[m.To]
	fromLeader := m.Type == raft.MsgApp || m.Type == raft.MsgHeartbeat
	if !c.faults || !limited || !fromLeader {
		return false
	}
	return m.Commit > h.commit || m.Index+uint64(len(m.Entries)) > h.entries
}

// command returns the data for the nth proposal, such as "w0000042". The data is readable, unique,
// and the size of a small real command.
func command(n uint64) []byte {
	text := []byte("w0000000")
	for i := len(text) - 1; i > 0; i-- {
		text[i] = byte('0' + n%10)
		n /= 10
	}
	return text
}

// propose simulates a client that writes unique commands at a random node.
func (c *Cluster) propose() {
	n := c.nodes[c.rnd.IntN(len(c.nodes))]
	count := 1 + c.rnd.IntN(3)
	if c.leasePhase == 1 {
		// stressLease has cut a follower off from the leader to make it campaign. Don't propose
		// anything: the follower would miss the entries, and with a shorter log it would get no
		// votes.
		count = 0
	}
	c.do(&Decision{At: c.now, Verb: VerbPropose, Node: n.id, Value: c.nextID + 1, Count: count})
	c.nextID += uint64(count)
	c.schedule(c.rnd.Int64N(2*tickMicros), event{kind: evPropose})
}

// read simulates a client that reads at a random node.
func (c *Cluster) read() {
	n := c.nodes[c.rnd.IntN(len(c.nodes))]
	c.do(&Decision{At: c.now, Verb: VerbRead, Node: n.id})
	c.schedule(c.rnd.Int64N(3*tickMicros), event{kind: evRead})
}
