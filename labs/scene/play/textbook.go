// Scenes for project 6. In that project the student designs the messages and the stored data, so
// the scenes show only what is visible through the labs/textbook interfaces.

package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"tinykv/kv/engine"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/scene"
	"tinykv/labs/textbook/percolator"
	"tinykv/labs/textbook/raft"
)

// textbookRaft drives stage 6a nodes. Time passes only on the node named in a command.
//
//	cluster N | campaign ID | propose ID TEXT | heartbeat ID | crash ID | restart ID
type textbookRaft struct {
	network
	hosts     []*host  // node n's host is hosts[n-1]
	inTransit []func() // each function delivers one message
}

// host implements raft.Host for one node. It is the node's disk, network and state machine.
type host struct {
	*textbookRaft
	id      int
	node    raft.Node // nil while the node is down
	saved   []byte
	applied []string
}

// Do implements scene.Player.
func (p *textbookRaft) Do(command string) []scene.Message {
	p.sent = nil
	words := strings.Fields(command)
	n := int(number(words[1])) // the node count for cluster, otherwise a node id
	if words[0] == "cluster" {
		for id := range n {
			p.hosts = append(p.hosts, &host{textbookRaft: p, id: id + 1})
		}
		for _, h := range p.hosts {
			h.start()
		}
		return nil
	}
	switch h := p.hosts[n-1]; words[0] {
	case "campaign":
		h.tickUntil(h.leads)
	case "propose":
		h.node.Propose(words[2])
		h.tickUntil(func() bool { return slices.Contains(h.applied, words[2]) })
	case "heartbeat":
		h.tickUntil(h.othersHaveCaughtUp)
	case "crash":
		h.node, h.applied = nil, nil
	case "restart":
		h.start()
	default:
		panic("unknown command " + words[0])
	}
	return slices.Compact(p.sent) // consecutive identical messages are shown once
}

func (h *host) name() string { return fmt.Sprint("node ", h.id) }

func (h *host) leads() bool {
	_, leads := h.node.Status()
	return leads
}

// othersHaveCaughtUp reports whether every running node has applied as much as this one.
func (h *host) othersHaveCaughtUp() bool {
	lags := func(other *host) bool { return other.node != nil && len(other.applied) < len(h.applied) }
	return !slices.ContainsFunc(h.hosts, lags)
}

func (h *host) start() {
	random := rand.New(rand.NewPCG(uint64(h.id), 0))
	h.node = raft.New(raft.Config{ID: h.id, Size: len(h.hosts), Saved: h.saved, Rand: random, Host: h})
}

// tickUntil ticks this node until done returns true, for at most two election timeouts. It delivers
// all messages before each call to done.
func (h *host) tickUntil(done func() bool) {
	for range 2 * raft.MaxElectionTicks {
		// A delivery may send more messages. The limit stops an endless exchange.
		for i := 0; i < min(len(h.inTransit), 1000); i++ {
			h.inTransit[i]()
		}
		h.inTransit = nil
		if done() {
			return
		}
		h.node.Tick()
	}
}

func (h *host) Save(state []byte) {
	h.saved = slices.Clone(state)
	h.event(h.name(), "Save")
}

func (h *host) Send(id int, message []byte) {
	to := h.hosts[id-1]
	message = slices.Clone(message)
	if to.node == nil {
		h.send(h.name(), to.name(), "Send", "lost")
		return
	}
	h.send(h.name(), to.name(), "Send", "")
	h.inTransit = append(h.inTransit, func() { to.node.Step(h.id, message) })
}

func (h *host) Apply(command string) {
	h.applied = append(h.applied, command)
	h.event(h.name(), "Apply "+command)
}

func (*host) Restore(string) { panic("Restore was called, but no node has called Compact") }

// State implements scene.Player.
func (p *textbookRaft) State() (s scene.State) {
	for _, h := range p.hosts {
		const cutOff = false // this player has no command to cut off a node
		row := scene.Row{Name: h.name(), Fault: fault(h.node == nil, cutOff)}
		if h.node != nil {
			term, leads := h.node.Status()
			row.Term = term
			row.Role = "not leader"
			if leads {
				row.Role = "leader"
			}
		}
		for i, command := range h.applied {
			row.Boxes = append(row.Boxes, scene.Box{
				From:   i,
				To:     i + 1,
				Lines:  []string{command},
				Look:   scene.Filled,
				Colour: 1,
			})
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}

// Legend implements scene.Player.
func (*textbookRaft) Legend() []scene.Box {
	return []scene.Box{sample(scene.Filled, "a command in the state machine")}
}

// textbookPercolator drives stage 6b transactions and implements percolator.Cluster for them.
//
//	T1: Begin | T1: Get KEY | T1: Commit KEY=VALUE...
type textbookPercolator struct {
	network
	engine       engine.Engine
	clock        uint64                            // the last timestamp allocated
	client       string                            // the name of the client whose command is running
	transactions map[string]percolator.Transaction // by client name
	rows         []scene.Row                       // one per client, with the result of its last command
}

func newTextbookPercolator() scene.Player {
	return &textbookPercolator{
		engine:       scripttest.New(harness{}).Engine,
		transactions: map[string]percolator.Transaction{},
	}
}

// Do implements scene.Player. Each command begins at the next multiple of ten on the clock, so the
// timestamps in a figure don't depend on how many the student's code allocates.
func (p *textbookPercolator) Do(line string) []scene.Message {
	name, command, _ := strings.Cut(line, ": ")
	first := p.clock/10*10 + 10 // this command's first timestamp
	p.sent = nil
	p.client = name
	p.clock = first - 1
	words := strings.Fields(command)
	t := p.transactions[name]
	var result string
	switch words[0] {
	case "Begin":
		p.transactions[name] = percolator.Begin(p, p.Timestamp())
		result = fmt.Sprint(first)
	case "Get":
		value, _, err := t.Get(words[1])
		must(err)
		result = value
	case "Commit":
		for _, pair := range words[1:] {
			key, value, _ := strings.Cut(pair, "=")
			t.Set(key, value)
		}
		result = "ok"
		if _, err := t.Commit(); err != nil {
			result = "fails"
		}
	default:
		panic("unknown command " + words[0])
	}
	p.clock = max(p.clock, first) // a command uses up its ten even if it allocates none

	i := slices.IndexFunc(p.rows, func(r scene.Row) bool { return r.Name == name })
	if i < 0 {
		i = len(p.rows)
		p.rows = append(p.rows, scene.Row{Name: name})
	}
	p.rows[i].Note = command + " → " + result
	return p.sent
}

func (p *textbookPercolator) Timestamp() uint64 {
	p.clock++
	p.event(p.client, fmt.Sprint("Timestamp → ", p.clock))
	return p.clock
}

func (*textbookPercolator) Wait() error { return errors.New("no other transaction is running") }

func (p *textbookPercolator) Send(key string, request []byte) (reply []byte, err error) {
	execute(p.engine, func(snap engine.Snapshot) (batch *engine.Batch) {
		reply, batch, err = percolator.Execute(snap, request)
		return batch
	})
	p.send(p.client, "key "+key, "Send", "")
	return reply, err
}

// State implements scene.Player. The format of the stored data is unknown, so State finds the
// versions of keys a and b by reading them at past timestamps.
func (p *textbookPercolator) State() scene.State {
	// The first client only sets up the keys, so it has no row.
	shownClients := p.rows[min(1, len(p.rows)):]
	s := scene.State{Rows: slices.Clone(shownClients)}
	for _, key := range []string{"a", "b"} {
		row := scene.Row{Name: "key " + key}
		// Read at the last of each command's ten timestamps.
		for ts := uint64(9); ts < p.clock+10; ts += 10 {
			value, found, err := percolator.Begin(p, ts).Get(key)
			must(err)
			n := len(row.Boxes)
			isNew := n == 0 || row.Boxes[n-1].Lines[0] != value
			if found && isNew {
				row.Boxes = append(row.Boxes, scene.Box{From: n, To: n + 1, Look: scene.Filled, Colour: 1,
					Lines: []string{value, fmt.Sprint("from ", ts-9)}})
			}
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}

// Legend implements scene.Player.
func (*textbookPercolator) Legend() []scene.Box {
	return []scene.Box{sample(scene.Filled, "a value visible to reads")}
}
