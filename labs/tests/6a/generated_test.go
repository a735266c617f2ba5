// Generated runs: random faults, random elections, and a search of all short three-node histories.
// The steps are in cluster_test.go. Passing an alternative to explain.Pick several times makes it
// more likely.

package stage6a_test

import (
	"crypto/sha256"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/textbook/raft"
)

// Values for the compacts argument to simulate and search.
const (
	withSnapshots    = true
	withoutSnapshots = false
)

func TestGeneratedFaults(t *testing.T) {
	run(t, 600, func(t *explain.Case) { simulate(t, explain.Pick(t, 3, 3, 3, 5, 4, 1), withoutSnapshots) })
}

func TestGeneratedFaultsWithSnapshots(t *testing.T) {
	run(t, 600, func(t *explain.Case) { simulate(t, explain.Pick(t, 3, 3, 3, 5), withSnapshots) })
}

// simulate runs 24 random steps on a group of the given size and then checks that the group
// recovers. If compacts is true, nodes also take snapshots. The steps are large (a whole election,
// for example) because ten such steps reach states that would take thousands of individual
// messages. Messages that a step doesn't deliver are either lost or delivered in a later step.
func simulate(t *explain.Case, size int, compacts bool) {
	c := newCluster(t, size)
	for range t.Steps(24) {
		h := c.takeStep()
		if compacts && t.OneIn(3) && h.applied > 0 {
			c.compact(h)
		}
		c.probeWeakest()
	}

	// Cancel the crashes scheduled by arm.
	for _, h := range c.hosts {
		h.fuse = 0
	}
	c.agree(c.hosts)
}

// stepKind is a kind of step in a simulation.
type stepKind int

const (
	stepReplicate stepKind = iota
	stepProposeAndReplicate
	stepPropose
	stepRestartLeader
	stepElect
	stepTimeout
	stepRepeat
	stepRestart
	stepArm
	stepPartition
	stepDisturb
)

// stepKinds lists some kinds more than once to make them more likely.
var stepKinds = []stepKind{
	stepReplicate, stepProposeAndReplicate, stepProposeAndReplicate, stepProposeAndReplicate, stepPropose,
	stepRestartLeader, stepElect, stepElect, stepTimeout, stepRepeat, stepRepeat, stepRepeat, stepRestart, stepArm,
	stepPartition, stepDisturb,
}

// needsLeader reports whether the step is taken by a leader. Those kinds come first in the list of
// constants.
func (k stepKind) needsLeader() bool { return k <= stepRestartLeader }

// takeStep draws a step and runs it. It returns the node that the step targets.
func (c *cluster) takeStep() *host {
	// After a failure, the framework shrinks the case by replaying it with smaller random choices.
	// Each step draws the same number of choices, so changing one step doesn't shift the choices of
	// later steps. Each kind of step derives its parameters from amount and variant.
	size := len(c.hosts)
	kind := explain.Pick(c.t, stepKinds...)
	h := explain.Pick(c.t, c.hosts...)
	bits := c.t.IntN(1 << size) // selects the other nodes that take part
	amount := c.t.IntN(60)
	variant := c.t.IntN(12)

	if kind.needsLeader() {
		if leader := c.leaderFrom(h); leader != nil {
			h = leader
		} else {
			kind = stepElect
		}
	}
	if kind == stepElect && size == 1 { // a single node has no voters
		kind = stepTimeout
	}
	commands := 1 + amount%3
	if len(c.accepted) < 40 { // keep the log short because a probe follows each step
		commands = c.t.Scale(commands, 20)
	}
	ticks := 1 + amount/2
	others := c.hosts.without(h)
	g := append(group{h}, others.subset(bits)...)

	switch kind {
	case stepProposeAndReplicate:
		c.propose(h, commands)
		fallthrough
	case stepReplicate:
		if len(g) == 1 {
			break
		}
		c.replicate(g, 1+variant/2)
		// One time in five, a follower restarts. It must have saved everything it acknowledged.
		if amount >= 48 {
			c.restart(g[1])
		}
	case stepPropose:
		c.propose(h, commands)
	case stepRestartLeader, stepRestart:
		c.restart(h)
	case stepElect:
		for len(g) <= size/2 { // until g is a majority
			rest := c.hosts.without(g...)
			g = append(g, rest[amount%len(rest)])
		}
		switch {
		case h.leader:
		// It doesn't need an election.
		case variant < 10: // five times out of six
			c.elect(g)
		default:
			c.stand(g)
		}
	case stepTimeout:
		c.say("time passes for node %d until it sends something", h.id)
		c.timeout(h)
		c.repeatSome(h, amount, variant)
	case stepRepeat:
		c.repeatSome(h, amount, variant)
	case stepArm:
		c.arm(h, 1+variant%3)
	case stepPartition:
		c.say("%d ticks pass, with a partition around %v", ticks, g)
		c.pass(ticks, g, c.hosts.without(g...))
	case stepDisturb:
		c.say("%d ticks pass while the network drops, delays and reorders messages", ticks)
		for i := range ticks {
			c.disturb(i + variant)
			c.pass(1, c.hosts)
		}
	}
	return h
}

// leaderFrom returns the first leader, starting at h and wrapping around, or nil. That leader may
// have been deposed.
func (c *cluster) leaderFrom(h *host) *host {
	for _, other := range slices.Concat(c.hosts[h.id-1:], c.hosts) {
		if other.leader {
			return other
		}
	}
	return nil
}

// Nodes 1 and 3 are candidates at the same time. Node 3 then does nothing while the others
// continue, and its vote requests arrive at the end. A node that has forgotten its vote then elects
// a second leader for the term. Random faults would be unlikely to find such a bug, especially with
// pre-vote.
func TestGeneratedElections(t *testing.T) {
	run(t, 1500, func(t *explain.Case) {
		c := newCluster(t, 3)
		if t.OneIn(2) { // node 2 leads first
			elected := c.elect(c.nodes(2, 1, 3))
			if elected {
				c.replicate(c.nodes(2, 1, 3), 6)
			}
		}
		c.stand(c.nodes(3, 1+t.IntN(2)))
		if !t.OneIn(4) {
			c.stand(c.nodes(1, 2))
		}
		if t.OneIn(2) && c.hosts[1].leader { // node 2 learns of the new term without voting
			c.replicate(c.nodes(2, 1), 2)
		}

		// Nodes 1 and 2 continue.
		for range t.Steps(6) {
			c.takeStepWithoutNode3()
		}

		// Node 3's requests arrive.
		c.resend(c.hosts[2], c.hosts[0])
		c.resend(c.hosts[2], c.hosts[1])
		if c.hosts[2].leader && len(c.committed) > 0 {
			c.agree(c.hosts)
		}
		if len(c.leaders) == 0 { // a run with no leader proves nothing
			c.awaitLeader(c.hosts)
		}
	})
}

// takeStepWithoutNode3 draws one of 8 kinds of step for nodes 1 and 2 and runs it. Kinds 5 and 6
// require g[0] to be the leader. If it isn't, they only exchange messages, like kind 7.
func (c *cluster) takeStepWithoutNode3() {
	kind := c.t.IntN(8)
	first := c.t.IntN(2)
	n := c.t.IntN(6)
	g := c.nodes(1+first, 2-first) // nodes 1 and 2, in either order
	switch {
	case kind < 2:
		c.resend(c.hosts[0], c.hosts[1]) // from node 1 to node 2
	case kind < 4:
		c.restart(g[0])
	case kind < 5:
		c.arm(g[0], 1+n%3)
	case kind < 6 && g[0].leader:
		c.say("node %d is cut off for a long time", g[0].id)
		for i := 0; i < 3*raft.MaxElectionTicks && g[0].leader; i++ {
			c.pass(1, g[:1])
		}
	case kind < 7 && g[0].leader:
		c.propose(g[0], 1)
		fallthrough
	default:
		c.replicate(g, 1+n)
	}
}

// resend delivers everything one node has ever sent to another, and the replies.
func (c *cluster) resend(from, to *host) {
	c.say("all messages that node %d has sent to node %d arrive, and so do the replies", from.id, to.id)
	c.flying = slices.DeleteFunc(slices.Clone(c.sent[to.id]), func(m message) bool { return m.from != from.id })
	c.round(group{from, to})
	c.round(group{from, to})
}

// arm makes a node crash during a call, before its nth Save from now. It does nothing if n is 0.
func (c *cluster) arm(h *host, n int) {
	h.fuse = n
	if n > 0 {
		ordinals := []string{"first", "second", "third"}
		c.say("node %d will crash before its %s Save from now", h.id, ordinals[n-1])
	}
}

// repeatSome delivers some of the messages ever sent to a node, in order or in reverse. position
// selects the first one. kind, from 0 to 11, selects the direction and whether 1, 3 or 30 messages
// are delivered.
func (c *cluster) repeatSome(h *host, position, kind int) {
	old := slices.Clone(c.sent[h.id])
	if kind%2 == 1 {
		slices.Reverse(old)
	}
	if len(old) > 0 {
		old = old[position%len(old):]
		counts := []int{1, 3, 30}
		count := min(len(old), counts[kind/4])
		c.repeat(old[:count])
	}
}

// disturb drops one of the messages in flight and reverses the order of the rest. It also resends
// the second most recent message sent to the dropped message's receiver.
func (c *cluster) disturb(choice int) {
	if len(c.flying) == 0 {
		return
	}
	i := choice % len(c.flying)
	old := c.sent[c.flying[i].to]
	c.flying = slices.Delete(c.flying, i, i+1)
	slices.Reverse(c.flying)
	if len(old) > 1 {
		c.flying = append(c.flying, old[len(old)-2])
	}
}

func TestSmallWorlds(t *testing.T) { search(t, 4, withoutSnapshots) }

func TestSmallWorldsWithSnapshots(t *testing.T) { search(t, 3, withSnapshots) }

// search explores, breadth first, all three-node histories with the given number of successive
// leaders. Each leader is elected by one other node, receives at most one command, and exchanges
// any number of messages with its voter. Then all nodes crash. A state is therefore just the three
// disks, and the search doesn't need to know a node's types. Three leaders, plus a check that every
// majority can continue (probeAll), are enough for figure 8 of the Raft paper.
func search(t *testing.T, leaders int, compacts bool) {
	maxStates := explain.Cases(500) // another design may have far more states than the reference
	var states, continued int       // the number of states found, and the number expanded
	run(t, 1, func(t *explain.Case) {
		s := &searcher{compacts: compacts, seen: map[[sha256.Size]byte]bool{}}
		const size, seed = 3, 1
		level := []*cluster{newSeededCluster(t, size, seed).fork()}
		continued = 0
		for depth := range leaders {
			level = level[:min(len(level), maxStates-continued)]
			continued += len(level)
			level = s.expand(level, depth)
		}
		states = len(s.seen)
		if s.commits == 0 {
			// Without a commit, the search proves nothing, so try a healthy network. A design that
			// is merely slow passes, and one that can't commit fails with an explanation.
			c := newSeededCluster(t, size, seed)
			c.agree(c.hosts)
		}
	})
	t.Logf("%d states, of which %d were expanded", states, continued)
}

// searcher holds the states that a search has found.
type searcher struct {
	compacts bool
	seen     map[[sha256.Size]byte]bool
	next     []*cluster // the new states for the next level
	commits  int        // number of states in which a node has applied a command
}

// expand returns the new states that one more leader can reach from the states in level.
func (s *searcher) expand(level []*cluster, depth int) []*cluster {
	pairs := []struct{ leader, voter int }{{1, 2}, {1, 3}, {2, 1}, {2, 3}, {3, 1}, {3, 2}}
	if depth == 0 { // initially, all nodes are equivalent
		pairs = pairs[:1]
	}
	s.next = nil
	for _, state := range level {
		for _, pair := range pairs {
			s.lead(state, pair.leader, pair.voter, 0) // without a command
			s.lead(state, pair.leader, pair.voter, 1) // with one command
		}
	}
	return s.next
}

// lead elects a leader in a copy of a state, proposes commands to it, and visits the state after
// each round of messages.
func (s *searcher) lead(from *cluster, leader, voter, commands int) {
	const maxRounds = 8
	c := from.fork()
	g := c.nodes(leader, voter)
	g[0].start()
	g[1].start()
	if len(c.leaders) == 0 {
		c.mustElect(g)
	} else if elected := c.elect(g); !elected {
		return
	}
	c.propose(g[0], commands)

	// Round 0 delivers no messages; it visits the state right after the proposals.
	for round := 0; round <= maxRounds; round++ {
		if round == 1 {
			c.say("%v exchange messages", g)
		}
		if round > 0 {
			c.exchange(g)
		}
		compactsNow := s.compacts && round%4 == 0
		for _, h := range g {
			if compactsNow && h.applied > 0 {
				h.compact()
			}
		}
		s.visit(c)
	}
}

// visit probes a state and adds it to the next level, unless the search has seen it before.
func (s *searcher) visit(c *cluster) {
	id := c.hosts.fingerprint(c.committed, len(c.accepted), c.leaders)
	if s.seen[id] {
		return
	}
	s.seen[id] = true
	c.probeAll()
	if len(c.committed) > 0 {
		s.commits++
	}
	state := c.fork()
	state.say("all nodes crash and restart")
	s.next = append(s.next, state)
}
