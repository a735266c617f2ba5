// Randomized runs in which each step is one message. The large steps in generated_test.go reach
// deep states, but they deliver a node's messages in bursts. Some bugs appear only if one message
// overtakes another at the right moment, and that moment depends on the design.

package stage6a_test

import (
	"slices"
	"testing"

	"tinykv/internal/explain"
)

// The leader doesn't change, and no node crashes. Messages stay in flight and arrive one at a time,
// in any order. Nodes compact soon after applying.
func TestGeneratedSingleMessages(t *testing.T) {
	run(t, 1000, func(t *explain.Case) {
		c := newCluster(t, 3)
		leader := c.agree(c.hosts)
		c.pass(4, c.hosts)
		c.flying = nil
		for range t.Steps(1 + t.IntN(50)) {
			kind := t.IntN(10)
			position := t.IntN(60)
			compacts := t.OneIn(2)
			switch {
			case kind < 7 && len(c.flying) > 0:
				c.deliverOne(position%len(c.flying), compacts)
			case kind < 9:
				c.proposeAndSend(leader)
			default:
				c.say("time passes for node %d until it sends something", leader.id)
				c.timeout(leader)
			}
		}
		c.probeWeakest()
		c.say("the other messages are lost")
		c.flying = nil
		c.settle(c.hosts)
		c.agree(c.hosts)
	})
}

// Long runs of single messages, mixed with elections, restarts, losses and duplicates. Then all
// nodes, or a bare majority, must make progress without a restart.
func TestGeneratedMessagesAmongElections(t *testing.T) {
	run(t, 500, func(t *explain.Case) {
		c := newCluster(t, explain.Pick(t, 3, 3, 3, 5))
		c.agree(c.hosts)
		for range t.Steps(explain.Pick(t, 20, 60, 150)) {
			c.takeSmallStep()
		}
		c.probeAll()
		if t.OneIn(2) {
			c.say("the messages in flight are lost")
			c.flying = nil
		}
		g := c.hosts
		if t.OneIn(2) {
			first := t.IntN(len(g))
			g = slices.Concat(g[first:], g[:first])[:len(g)/2+1]
		}
		c.settle(g)
		c.agree(g)
	})
}

// takeSmallStep draws one of 100 kinds of step and runs it. If that kind isn't currently possible,
// it uses the next one that is. Each step draws the same number of choices: see takeStep.
func (c *cluster) takeSmallStep() {
	kind := c.t.IntN(100)
	h := explain.Pick(c.t, c.hosts...)
	position := c.t.IntN(1000) // selects a message or the voters
	compacts := c.t.OneIn(3)
	leader := c.leaderFrom(h)
	flying := len(c.flying)
	switch {
	case kind < 35 && flying > 0: // one of the newest messages, so that the others are delayed
		c.deliverOne(flying-1-position%min(3, flying), compacts)
	case kind < 60 && flying > 0:
		c.deliverOne(position%flying, compacts)
	case kind < 66 && flying > 0:
		m := c.flying[position%flying]
		c.say("a message from node %d to node %d is lost: %.120s", m.from, m.to, explain.Text(m.data))
		c.flying = slices.Delete(c.flying, position%flying, position%flying+1)
	case kind < 70 && len(c.sent[h.id]) > 0: // a copy of any earlier message
		c.flying = append(c.flying, c.sent[h.id][position%len(c.sent[h.id])])
		c.deliverOne(flying, compacts)
	case kind < 82 && leader != nil:
		c.propose(leader, 1)
	case kind < 94:
		if kind < 90 && leader != nil {
			h = leader
		}
		c.say("time passes for node %d until it sends something", h.id)
		c.timeout(h)
	case kind < 98 && !h.leader: // a whole election while the older messages stay in flight
		older := c.flying
		others := c.hosts.without(h)
		first := position % len(others)
		voters := slices.Concat(others[first:], others[:first])[:len(c.hosts)/2]
		c.elect(append(group{h}, voters...))
		c.flying = append(older, c.flying...)
	case kind == 99:
		c.restart(h)
	}
}

// proposeAndSend proposes a command to a leader and waits until it sends something. Some designs
// hold new entries until the next heartbeat.
func (c *cluster) proposeAndSend(leader *host) {
	before := len(c.flying)
	c.propose(leader, 1)
	if len(c.flying) == before {
		c.timeout(leader)
	}
}

// deliverOne delivers the in-flight message at the given position. If compacts is true and the
// receiver applies a command, the receiver then compacts its log.
func (c *cluster) deliverOne(position int, compacts bool) {
	m := c.flying[position]
	c.flying = slices.Delete(c.flying, position, position+1)
	h := c.hosts[m.to-1]
	before, inFlight := *h, len(c.flying)

	c.say("node %d receives from node %d: %.120s", m.to, m.from, explain.Text(m.data))
	c.deliver(m)
	if len(c.flying) == inFlight && h.applied == before.applied {
		h.tick() // some designs act only on ticks
	}
	// The next message could bring dropped entries back, so check for lost entries now.
	if h.restores > before.restores || len(h.disk) < len(before.disk) {
		c.probeAll()
	}
	if compacts && h.applied > before.applied {
		c.compact(h)
	}
}
