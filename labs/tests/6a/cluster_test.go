// A simulated group and the steps that all tests are built from. No step assumes a particular
// timeout or message.
//
// Each node's host is in host_test.go, and the story printed on failure is in story_test.go. Time
// passes and messages arrive only when a step says so. The group type is a list of nodes: either
// the whole Raft group or the subset that takes part in a step.

package stage6a_test

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/textbook/raft"
)

type message struct {
	from, to int
	data     string
}

// cost returns the cost of delivering the message, where a short message costs one unit.
func (m message) cost() int { return 1 + len(m.data)/512 }

// cluster is a group of nodes, their network, and what the tests have seen them do.
type cluster struct {
	t      *explain.Case
	seed   uint64
	hosts  group       // hosts[i] runs the node with id i+1
	flying []message   // the messages in flight
	sent   [][]message // every distinct message ever sent, by receiver; nil if no test needs them
	copies int         // a byte count: see countCopies

	leaders   map[uint64]int // the id of the node that won each term
	accepted  []string       // the commands accepted by a leader
	committed []string       // the commands that some node has applied, in order
	padding   string         // appended to each snapshot to make it large

	trace   []event                    // everything that has happened, for the report
	isProbe bool                       // the cluster is a copy that probe uses to simulate a crash
	probed  map[[sha256.Size]byte]bool // fingerprints of the probes that have passed
}

// run runs a test with n seeds and shrinks any failure.
func run(t *testing.T, n int, test func(t *explain.Case)) {
	t.Helper()
	explain.Generate(t, "6a", max(1, explain.Cases(n)), test)
}

func newCluster(t *explain.Case, size int) *cluster {
	return newSeededCluster(t, size, uint64(t.IntN(1000)))
}

func newSeededCluster(t *explain.Case, size int, seed uint64) *cluster {
	c := &cluster{
		t:       t,
		seed:    seed,
		sent:    make([][]message, size+1),
		leaders: map[uint64]int{},
		probed:  map[[sha256.Size]byte]bool{},
	}
	for i := range size {
		c.hosts = append(c.hosts, &host{c: c, id: i + 1})
	}
	c.say("a new group: %v", c.hosts)
	for _, h := range c.hosts {
		h.start()
	}
	return c
}

// nodes returns the nodes with the given ids, in that order. Many steps treat the first node in a
// group as the candidate or leader.
func (c *cluster) nodes(ids ...int) (g group) {
	for _, id := range ids {
		g = append(g, c.hosts[id-1])
	}
	return g
}

func (g group) without(others ...*host) group {
	return slices.DeleteFunc(slices.Clone(g), func(h *host) bool { return slices.Contains(others, h) })
}

// leader returns the leader with the highest term, or nil.
func (g group) leader() (leader *host) {
	for _, h := range g {
		if h.leader && (leader == nil || h.term > leader.term) {
			leader = h
		}
	}
	return leader
}

func (c *cluster) deliver(m message) {
	c.t.Spend(m.cost())
	h := c.hosts[m.to-1]
	c.trace = append(c.trace, event{node: m.to, from: m.from, text: m.data})
	h.call(func() { h.node.Step(m.from, []byte(m.data)) })
}

// take empties the network. It returns the messages whose sender and receiver are both in one of
// the given groups, and drops all others.
func (c *cluster) take(groups ...group) []message {
	all := c.flying
	c.flying = nil
	return slices.DeleteFunc(all, func(m message) bool { return !c.withinAGroup(m, groups) })
}

// withinAGroup reports whether any of the groups contains both the sender and the receiver of m.
func (c *cluster) withinAGroup(m message, groups []group) bool {
	for _, g := range groups {
		if slices.Contains(g, c.hosts[m.from-1]) && slices.Contains(g, c.hosts[m.to-1]) {
			return true
		}
	}
	return false
}

// pass runs the groups for the given number of ticks. Before each tick, it delivers the messages
// within each group. All other messages are dropped, and nodes outside the groups don't tick.
func (c *cluster) pass(ticks int, groups ...group) {
	for range ticks {
		c.t.Spend(1)
		messages := c.take(groups...)
		c.countCopies(messages)
		for _, m := range messages {
			c.deliver(m)
		}
		for _, h := range slices.Concat(groups...) {
			h.tick()
		}
	}
}

// round delivers the messages within a group and drops all others. A receiver that sends nothing in
// response gets a tick, because some designs send messages only on ticks.
func (c *cluster) round(g group) {
	messages := c.take(g)
	for _, m := range messages {
		c.deliver(m)
	}
	for _, h := range g {
		received := slices.ContainsFunc(messages, func(m message) bool { return m.to == h.id })
		if received && !c.sends(h) {
			h.tick()
		}
	}
}

// sends reports whether a message from the node is in flight.
func (c *cluster) sends(h *host) bool {
	return slices.ContainsFunc(c.flying, func(m message) bool { return m.from == h.id })
}

// timeout ticks one node until it sends something: a heartbeat or a vote request.
func (c *cluster) timeout(h *host) {
	before := len(c.flying)
	for range raft.MaxElectionTicks + 1 {
		h.tick()
		if len(c.flying) != before {
			return
		}
	}
}

// exchange runs one round in a group. If no message is in flight within the group, it first ticks
// the group's first node until that node sends something.
func (c *cluster) exchange(g group) {
	c.flying = c.take(g)
	if len(c.flying) == 0 {
		c.timeout(g[0])
	}
	c.round(g)
}

// replicate runs the given number of exchanges in a group.
func (c *cluster) replicate(g group, rounds int) {
	c.say("%v exchange messages; rounds: %d", g, rounds)
	for range rounds {
		c.exchange(g)
	}
}

// elect tries to make the first node in a group the leader, using the others' votes. When elect
// returns, the new leader's first messages are still in flight.
func (c *cluster) elect(g group) bool {
	c.say("node %d campaigns but reaches only %v", g[0].id, g[1:])
	c.campaign(g, func() bool { return g[0].leader })
	return g[0].leader
}

// mustElect calls elect and fails the test if the first node doesn't win. The caller passes a
// majority in which no log is ahead of that node's, so the node can win. Without this check, nodes
// that do nothing would pass a scenario because they break no safety rule.
func (c *cluster) mustElect(g group) {
	if !c.elect(g) {
		c.fail(progress, fmt.Sprintf("node %d wins an election", g[0].id), "it is not the leader, "+
			"in term %d", g[0].term)
	}
}

// stand makes the first node in a group a candidate in a new term but doesn't deliver its vote
// requests. They stay in c.sent, so a test can deliver them later.
func (c *cluster) stand(g group) {
	c.say("node %d becomes a candidate, but its requests are delayed", g[0].id)
	term := g[0].term
	c.campaign(g, func() bool { return g[0].term > term })
	if !c.sends(g[0]) {
		g[0].tick()
	}
	c.flying = nil
}

// campaign makes the first node in a group time out and talk to the others until done returns true.
// It gives up after five attempts.
func (c *cluster) campaign(g group, done func() bool) {
	const attempts, maxRounds = 5, 12
	for attempt := range attempts {
		if done() {
			return
		}
		// Voters may refuse as long as they believe there is a leader (dissertation §4.2.3), so
		// after three failed attempts, time passes for them too.
		if attempt == 3 {
			for _, voter := range g[1:] {
				c.forgetLeader(voter)
			}
		}

		c.flying = nil
		c.timeout(g[0])
		for range maxRounds {
			if len(c.flying) == 0 || done() {
				break
			}
			c.round(g)
		}
	}
}

// forgetLeader makes a node time out. A leader gets additional timeouts so that it can step down.
func (c *cluster) forgetLeader(h *host) {
	for range raft.MaxElectionTicks {
		c.timeout(h)
		if !h.leader {
			return
		}
	}
}

// propose calls Propose on a node with the given number of new commands.
func (c *cluster) propose(h *host, commands int) {
	if commands > 0 {
		c.say("a client calls Propose on node %d", h.id)
	}
	for range commands {
		h.propose("")
	}
}

// stream proposes many commands to a leader while it exchanges messages with the rest of a group.
// One tick passes after every fourth command.
func (c *cluster) stream(leader *host, g group, commands int) {
	if commands > 0 {
		c.say("clients call Propose on node %d (%d times), and the network is healthy for %v", leader.id, commands, g)
	}
	for i := range commands {
		leader.propose("")
		if i%4 == 3 {
			c.pass(1, g)
		}
	}
}

func (c *cluster) restart(g ...*host) {
	c.say("crash and restart of %v", group(g))
	for _, h := range g {
		h.start()
	}
}

// agree runs a group on a healthy network until all of its nodes have applied a new command. It
// returns the leader.
func (c *cluster) agree(g group) *host {
	c.say("the network is healthy for %v, and each new leader gets a command", g)
	return c.await(g, len(g))
}

// await advances time until enough nodes in a group have applied a new command, and returns the
// leader. The enough argument is the required number of nodes. await proposes a new command to each
// new leader because an earlier command may be lost.
func (c *cluster) await(g group, enough int) *host {
	var command string
	var term uint64
	c.passUntil(g, "there is a leader, and its command is applied", func() bool {
		leader := g.leader()
		if leader == nil {
			return false
		}
		if c.countApplied(g, command) >= enough {
			return true
		}
		if command == "" || leader.term != term {
			command, term = leader.propose(""), leader.term
		}
		return false
	})
	return g.leader()
}

// settle runs a group on a healthy network, with no new commands, until all of its nodes have
// applied what its leader has accepted. A new command would mask a leader that never resends a lost
// message. settle returns early if the leader is deposed, because the next leader may drop those
// commands.
func (c *cluster) settle(g group) {
	leader := g.leader()
	if leader == nil || leader.newest == "" {
		return
	}
	term, command := leader.term, leader.newest
	c.say("the network is healthy for %v, and no more commands arrive", g)
	want := fmt.Sprintf("these nodes apply %.40s, because node %d accepted it and is still the leader",
		command, leader.id)
	c.passUntil(g, want, func() bool {
		return !leader.leader || leader.term != term || c.countApplied(g, command) == len(g)
	})
}

// passUntil advances time for a group until done returns true, and fails the test if that takes too
// long. want describes the goal.
func (c *cluster) passUntil(g group, want string, done func() bool) {
	// Enough time for twenty elections, and for a follower to find its place in the log and catch
	// up one entry at a time.
	limit := 20*raft.MaxElectionTicks + 50*len(c.accepted)
	var watch livelock
	for ticks := 0; !done(); ticks++ {
		if ticks == limit || watch.stuck(c.flying) {
			var got []string
			for _, h := range g {
				got = append(got, fmt.Sprintf("node %d: term %d, leader: %t, commands applied: %d",
					h.id, h.term, h.leader, h.applied))
			}
			c.fail(progress, fmt.Sprintf("within %d ticks %s", ticks, want), "%s", strings.Join(got, "\n"))
		}
		c.pass(1, g)
	}
}

// countApplied returns the number of nodes in a group that have applied a command.
func (c *cluster) countApplied(g group, command string) (n int) {
	at := slices.Index(c.committed, command)
	if at < 0 {
		return 0
	}
	for _, h := range g {
		if h.applied > at {
			n++
		}
	}
	return n
}

// fork returns a copy of the cluster in which all nodes have crashed and all messages are lost.
func (c *cluster) fork() *cluster {
	f := &cluster{
		t:         c.t,
		seed:      c.seed,
		leaders:   maps.Clone(c.leaders),
		probed:    c.probed,
		padding:   c.padding,
		accepted:  slices.Clip(c.accepted),
		committed: slices.Clip(c.committed),
		trace:     slices.Clip(c.trace),
	}
	for _, h := range c.hosts {
		f.hosts = append(f.hosts, &host{c: f, id: h.id, disk: h.disk})
	}
	return f
}

// fingerprint returns a hash of a group's disks and the given facts. The tests use it to recognize
// states they have already seen.
func (g group) fingerprint(facts ...any) [sha256.Size]byte {
	text := fmt.Append(nil, facts...)
	for _, h := range g {
		text = fmt.Append(text, h.id, len(h.disk))
		text = append(text, h.disk...)
	}
	return sha256.Sum256(text)
}

// probe checks that a majority can continue on its own and has all committed commands. It works on
// a copy of the cluster in which all nodes have crashed. A command that was committed too early
// therefore fails the test immediately, even if the real run never crashes the nodes that have it.
// The first node in the majority campaigns first.
func (c *cluster) probe(majority group) {
	id := majority.fingerprint(len(c.committed), strings.Join(c.committed, " "))
	if len(c.committed) == 0 || c.probed[id] {
		return
	}

	f := c.fork()
	f.isProbe = true
	var g group
	for _, h := range majority {
		g = append(g, f.hosts[h.id-1])
	}
	f.say("all nodes crash; the group continues from the disks of %v", g)
	for _, h := range g {
		h.start()
	}
	f.campaign(g, func() bool { return g[0].leader })
	f.await(g, 1)
	c.probed[id] = true
}

// probeWeakest probes the majority that seems to know the least: the nodes that have applied the
// fewest commands, with ties going to those with the least data on disk.
func (c *cluster) probeWeakest() {
	g := slices.Clone(c.hosts)
	slices.SortStableFunc(g, func(a, b *host) int { return cmp.Or(a.applied-b.applied, len(a.disk)-len(b.disk)) })
	c.probe(g[:len(g)/2+1])
}

// probeAll probes every minimal majority. The node with the least data on disk campaigns first.
func (c *cluster) probeAll() {
	for bits := range 1 << len(c.hosts) {
		g := c.hosts.subset(bits)
		if len(g) == len(c.hosts)/2+1 {
			slices.SortStableFunc(g, func(a, b *host) int { return len(a.disk) - len(b.disk) })
			c.probe(g)
		}
	}
}

// subset returns the nodes whose bits are set. Bit 0 corresponds to the first node.
func (g group) subset(bits int) (some group) {
	for i, h := range g {
		if bits>>i&1 == 1 {
			some = append(some, h)
		}
	}
	return some
}

// repeat delivers previously sent messages, whether or not they have already been delivered.
func (c *cluster) repeat(messages []message) {
	for i, m := range messages {
		if len(messages) <= 2 {
			c.say("node %d receives an old message from node %d: %.120s", m.to, m.from, explain.Text(m.data))
		} else if i == 0 {
			c.say("node %d receives %d old messages", m.to, len(messages))
		}
		c.deliver(m)
	}
}
