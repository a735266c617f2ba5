// A node's host: its disk, its state machine, and the rules that every call must obey.

package stage6a_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"tinykv/internal/explain"
	"tinykv/labs/textbook/raft"
)

// host implements raft.Host. Its state machine is just the number of applied commands, which is
// enough because all nodes apply the same commands in the same order.
type host struct {
	c        *cluster
	id       int
	node     raft.Node // nil if the node is down
	starts   uint64    // the number of starts
	restores int       // the number of Restore calls
	disk     string    // the state from the last Save
	applied  int       // the number of applied commands

	term   uint64 // term and leader come from the last Status call
	leader bool
	newest string // the last command the node accepted since becoming leader, or ""

	fuse    int  // 1 means crash before the next Save, 2 before the second, and so on; 0 or less means never
	crashed bool // the node crashed during the current call, so the host ignores the rest of that call
}

// start starts or restarts the node from its disk, with an empty state machine.
func (h *host) start() {
	h.starts++
	h.applied = 0
	h.leader = false
	h.crashed = false
	h.fuse = 0
	// A node gets its own random number stream each time it starts.
	random := rand.New(rand.NewPCG(h.c.seed, h.starts<<8|uint64(h.id)))
	h.call(func() {
		h.node = raft.New(raft.Config{ID: h.id, Size: len(h.c.hosts), Saved: []byte(h.disk), Rand: random, Host: h})
	})
}

// call runs one of the node's methods. If the node crashed during the method, call restarts it.
// Otherwise it checks that the node's term has no other leader.
func (h *host) call(method func()) {
	c := h.c
	returned := false
	defer func() {
		if !returned { // a panic report also needs the story and the name of its file
			c.t.Logf("%s\n(%s)", c.report(), c.whereDetailsAre())
		}
	}()

	before := len(c.flying)
	method()
	term, leader := h.node.Status()
	returned = true

	// Sort the new messages by receiver so that a run is reproducible even if the node iterates
	// over a map of its peers.
	slices.SortStableFunc(c.flying[before:], func(a, b message) int { return cmp.Compare(a.to, b.to) })
	if h.crashed {
		h.start()
		return
	}

	ledThisTermBefore := h.leader && term == h.term
	if leader && !ledThisTermBefore {
		c.note(event{verb: "leads term", node: h.id, text: strconv.FormatUint(term, 10)})
		if first := c.leaders[term]; first != 0 {
			c.fail(oneLeader, fmt.Sprintf("term %d has no other leader after node %d has won it", term, first),
				"node %d becomes its leader", h.id)
		}
		c.leaders[term] = h.id
		h.newest = ""
	}
	h.term, h.leader = term, leader
}

// Save writes the state to disk, unless the countdown in h.fuse makes the node crash first.
func (h *host) Save(state []byte) {
	h.fuse--
	if h.fuse == 0 {
		h.crashed = true
		h.c.note(event{verb: "crashes before a Save and restarts", node: h.id})
	}
	if !h.crashed {
		h.disk = string(state)
		h.c.trace = append(h.c.trace, event{verb: "saves", node: h.id, text: h.disk})
	}
}

// maxFlying is far more than the number of messages a correct group has in flight.
const maxFlying = 5000

// Send puts a message in flight.
func (h *host) Send(to int, data []byte) {
	c := h.c
	m := message{from: h.id, to: to, data: string(data)}
	switch {
	case h.crashed:
		return
	case to < 1 || to > len(c.hosts) || to == h.id:
		c.fail(progress, fmt.Sprintf("messages go to other nodes, whose ids are 1 to %d", len(c.hosts)),
			"node %d sends to %d", h.id, to)
	case len(c.flying) > maxFlying:
		c.fail(stable, "a few messages in flight", "more than %d, such as this one from node %d to node %d: %.200s",
			maxFlying, h.id, to, explain.Text(m.data))
	}
	c.flying = append(c.flying, m)
	if c.sent != nil && !slices.Contains(c.sent[to], m) {
		c.sent[to] = append(c.sent[to], m)
	}
}

// Apply checks that the command is the next one in c.committed, the order shared by all nodes. The
// first node to reach a position determines the command there.
func (h *host) Apply(command string) {
	c := h.c
	if h.crashed {
		return
	}
	c.note(event{verb: "applies", node: h.id, text: command})
	at := slices.Index(c.committed, command) // -1 if no node has applied it yet
	switch {
	case !slices.Contains(c.accepted, command):
		c.fail(sameOrder,
			"only commands that a leader has accepted; entries of your own, such as a no-op, stay inside the node",
			"node %d applies %.40q", h.id, command)
	case at >= 0 && at < h.applied:
		c.fail(sameOrder, "each command once",
			"node %d applies %.40s, which its state machine already has", h.id, command)
	case h.applied == len(c.committed):
		c.committed = append(c.committed, command)
	case at != h.applied:
		rule := sameOrder
		if c.isProbe && at < 0 {
			rule = survives
		}
		c.fail(rule, fmt.Sprintf("command number %d is %.40s, because a node has applied it there",
			h.applied+1, c.committed[h.applied]),
			"node %d applies %.40s in its place", h.id, command)
	}
	h.applied++
}

// A snapshot consists of snapshotPrefix, the number of applied commands, and cluster.padding.
const snapshotPrefix = "the state after command number "

// Restore checks that the snapshot came from compact and doesn't roll the state machine back.
func (h *host) Restore(snapshot string) {
	c := h.c
	if h.crashed {
		return
	}
	c.note(event{verb: "restores", node: h.id, text: snapshot})
	number, whole := strings.CutSuffix(strings.TrimPrefix(snapshot, snapshotPrefix), c.padding)
	n, err := strconv.Atoi(number)
	switch {
	case err != nil || !whole || n > len(c.committed):
		c.fail(snapshots, "a snapshot that a node got from Compact", "node %d restores %.60q", h.id, snapshot)
	case n < h.applied:
		c.fail(snapshots, fmt.Sprintf("node %d keeps the %d commands it has applied", h.id, h.applied),
			"it restores %s", snapshot)
	}
	h.applied = n
	h.restores++
}

func (h *host) tick() { h.call(h.node.Tick) }

// compact gives the node a snapshot of its state machine, unless it has applied nothing.
func (h *host) compact() {
	if h.applied > 0 {
		h.c.note(event{verb: "compacts", node: h.id})
		h.call(func() { h.node.Compact(snapshotPrefix + strconv.Itoa(h.applied) + h.c.padding) })
	}
}

// propose proposes a new command that ends with suffix, and returns it. A node that isn't a leader
// is given the command "refused" and must refuse it.
func (h *host) propose(suffix string) string {
	c := h.c
	wasLeader := h.leader
	command := "c" + strconv.Itoa(len(c.accepted)+1) + suffix
	verb := "accepts"
	if wasLeader {
		c.accepted = append(c.accepted, command)
		h.newest = command
	} else {
		command = "refused"
		verb = "is not the leader but is given the command"
	}
	c.note(event{verb: verb, node: h.id, text: command})
	var accepted bool
	h.call(func() { accepted = h.node.Propose(command) })
	if accepted != wasLeader {
		c.fail(oneLeader, fmt.Sprintf("Propose returns %t, matching Status", wasLeader), "%t", accepted)
	}
	return command
}
