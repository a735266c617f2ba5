// A simulated group, and the steps from which all tests are made. No step assumes a certain timeout
// or a certain message.
//
// The host of each node is in host_test.go, and the story that a failure prints is in
// story_test.go. Time passes and messages arrive only when a step says so. The type group is a list
// of nodes: all nodes of the Raft group, or the part of them that takes part in a step.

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

// cost returns the work of delivering the message, in units of a short message.
func (m message) cost() int { return 1 + len(m.data)/512 }

// cluster is a group of nodes with its network, and what the tests have seen it do.
type cluster struct {
	t      *explain.Case
	seed   uint64
	hosts  group       // hosts[i] runs the node with the id i+1
	flying []message   // the messages in flight
	sent   [][]message // by receiver, each distinct message that was ever sent; nil if no test needs them
	copies int         // counts bytes: see countCopies

	leaders   map[uint64]int // by term: the id of the node that has won it
	accepted  []string       // the commands that a leader has accepted
	committed []string       // the commands that some node has applied, in order
	padding   string         // is appended to each snapshot, to make it large

	trace   []event                    // everything that has happened, for the report
	isProbe bool                       // the cluster is a copy on which the method probe tries a crash
	probed  map[[sha256.Size]byte]bool // the fingerprints of the probes that have passed
}

// run runs a test with n seeds, and shrinks a failure.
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

// nodes returns the nodes with these ids, in this order. Many steps treat the first node of a group
// as the candidate or the leader.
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
// the given groups. All other messages are lost.
func (c *cluster) take(groups ...group) []message {
	all := c.flying
	c.flying = nil
	return slices.DeleteFunc(all, func(m message) bool { return !c.withinAGroup(m, groups) })
}

// withinAGroup reports whether one of the groups has both the sender and the receiver of a message.
func (c *cluster) withinAGroup(m message, groups []group) bool {
	for _, g := range groups {
		if slices.Contains(g, c.hosts[m.from-1]) && slices.Contains(g, c.hosts[m.to-1]) {
			return true
		}
	}
	return false
}

// pass lets ticks pass for the groups. Before each tick, the messages within each group arrive. All
// other messages are lost, and nodes outside the groups get no ticks.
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

// round delivers the messages within a group, and loses all others. A receiver that sends nothing
// in response gets a tick, because a design may send its messages only at ticks.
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

// sends reports whether a message of the node is in flight.
func (c *cluster) sends(h *host) bool {
	return slices.ContainsFunc(c.flying, func(m message) bool { return m.from == h.id })
}

// timeout lets time pass for one node until it sends something: a heartbeat, or a request for
// votes.
func (c *cluster) timeout(h *host) {
	before := len(c.flying)
	for range raft.MaxElectionTicks + 1 {
		h.tick()
		if len(c.flying) != before {
			return
		}
	}
}

// exchange runs one round in a group. If no message is in flight there, it first lets time pass for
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

// elect tries to make the first node of a group the leader, with the votes of the others. When
// elect returns, the new leader's first messages are still in flight.
func (c *cluster) elect(g group) bool {
	c.say("node %d campaigns but reaches only %v", g[0].id, g[1:])
	c.campaign(g, func() bool { return g[0].leader })
	return g[0].leader
}

// mustElect calls elect, and fails the test if the first node doesn't win. The caller passes a
// majority in which no log is ahead of that node's log, so the node can win. Without this check,
// nodes that do nothing would pass a scenario, because they break no rule of safety.
func (c *cluster) mustElect(g group) {
	if !c.elect(g) {
		c.fail(progress, fmt.Sprintf("node %d wins an election", g[0].id), "it is not the leader, "+
			"in term %d", g[0].term)
	}
}

// stand makes the first node of a group a candidate in a new term, but lets no request for a vote
// arrive. The requests stay in c.sent, so a test can deliver them later.
func (c *cluster) stand(g group) {
	c.say("node %d becomes a candidate, but its requests are delayed", g[0].id)
	term := g[0].term
	c.campaign(g, func() bool { return g[0].term > term })
	if !c.sends(g[0]) {
		g[0].tick()
	}
	c.flying = nil
}

// campaign lets the first node of a group time out and talk to the others, until the function done
// reports true. It gives up after five attempts.
func (c *cluster) campaign(g group, done func() bool) {
	const attempts, maxRounds = 5, 12
	for attempt := range attempts {
		if done() {
			return
		}
		// Voters may refuse as long as they believe in a leader (dissertation §4.2.3). So after
		// three failed attempts, time passes for them too.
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

// forgetLeader lets a node time out. A node that leads gets more timeouts, so that it can step
// down.
func (c *cluster) forgetLeader(h *host) {
	for range raft.MaxElectionTicks {
		c.timeout(h)
		if !h.leader {
			return
		}
	}
}

// propose calls Propose on a node, with the given number of new commands.
func (c *cluster) propose(h *host, commands int) {
	if commands > 0 {
		c.say("a client calls Propose on node %d", h.id)
	}
	for range commands {
		h.propose("")
	}
}

// stream gives a leader many commands, while messages pass between it and the others of a group.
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

// agree gives a group a healthy network, until all of its nodes have applied a new command. It
// returns the leader.
func (c *cluster) agree(g group) *host {
	c.say("the network is healthy for %v, and each new leader gets a command", g)
	return c.await(g, len(g))
}

// await lets time pass until nodes of a group have applied a new command, and returns the leader.
// The argument enough says how many nodes must have applied it. It proposes a new command to each
// new leader, because an earlier command may be lost.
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

// settle gives a group a healthy network and no further command, until all of its nodes have
// applied what its leader has accepted. A new command would hide a leader that never repeats a lost
// message. It ends early if the leader is deposed, because the next one may drop those commands.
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

// passUntil lets time pass for a group until the function done reports true. If that takes too
// long, it fails the test. The argument want describes the goal.
func (c *cluster) passUntil(g group, want string, done func() bool) {
	// Time for twenty elections, and for a follower that finds its place in the log and catches up
	// one entry at a time.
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

// countApplied returns how many nodes of a group have applied a command.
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

// fork returns a copy of the cluster in which all nodes have crashed, and all messages are lost.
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

// fingerprint returns a hash of the disks of a group and of the given facts. The tests use it to
// recognize a state that they have already seen.
func (g group) fingerprint(facts ...any) [sha256.Size]byte {
	text := fmt.Append(nil, facts...)
	for _, h := range g {
		text = fmt.Append(text, h.id, len(h.disk))
		text = append(text, h.disk...)
	}
	return sha256.Sum256(text)
}

// probe checks that a majority can continue alone, and has all committed commands. It works on a
// copy of the cluster, in which all nodes have crashed. So a command that was committed too early
// fails the test at once, even if the real run never crashes the nodes that have it. The first node
// of the majority campaigns first.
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

// probeWeakest probes the majority that seems to know least: the nodes that have applied the fewest
// commands, and among equals the nodes with the least data on disk.
func (c *cluster) probeWeakest() {
	g := slices.Clone(c.hosts)
	slices.SortStableFunc(g, func(a, b *host) int { return cmp.Or(a.applied-b.applied, len(a.disk)-len(b.disk)) })
	c.probe(g[:len(g)/2+1])
}

// probeAll probes each smallest majority. The node with the least data on disk campaigns first.
func (c *cluster) probeAll() {
	for bits := range 1 << len(c.hosts) {
		g := c.hosts.subset(bits)
		if len(g) == len(c.hosts)/2+1 {
			slices.SortStableFunc(g, func(a, b *host) int { return len(a.disk) - len(b.disk) })
			c.probe(g)
		}
	}
}

// subset returns the nodes whose bit is set. Bit 0 stands for the first node.
func (g group) subset(bits int) (some group) {
	for i, h := range g {
		if bits>>i&1 == 1 {
			some = append(some, h)
		}
	}
	return some
}

// repeat delivers messages that were sent earlier, whether or not they have arrived before.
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
