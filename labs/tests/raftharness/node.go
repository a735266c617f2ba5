// Nodes that a test drives step by step.

package raftharness

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"tinykv/internal/explain"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// Node is a node with its disk and application. Its methods do what a correct caller of package
// raft would do.
type Node struct {
	*raft.RawNode
	Cluster *Cluster
	ID      uint64
	Config  raft.Config
	Disk    *raft.MemoryStorage

	Applied   []raft.Entry     // the entries that the node has applied since the last snapshot
	Reads     []raft.ReadState // the answers to ReadIndex so far
	Installed *raft.Snapshot   // the last installed snapshot

	options []Option
}

// Option modifies a node's configuration.
type Option func(*raft.Config)

// With returns an option that replaces the configuration, except for ID, Storage and Rand.
func With(cfg raft.Config) Option {
	return func(own *raft.Config) {
		cfg.ID = own.ID
		cfg.Storage = own.Storage
		cfg.Rand = own.Rand
		*own = cfg
	}
}

// Start starts or restarts a node on the given disk.
func (c *Cluster) Start(id uint64, disk *raft.MemoryStorage, options ...Option) *Node {
	c.T.Helper()
	n := &Node{Cluster: c, ID: id, Disk: disk, options: options}
	n.Config = raft.Config{ID: id, Storage: disk, Rand: rand.New(rand.NewPCG(id, 7))}
	for _, o := range slices.Concat(c.options, options) {
		o(&n.Config)
	}
	hard, conf, _ := disk.InitialState()
	last, _ := disk.LastIndex()
	term, _ := disk.Term(last)
	c.Logf("node %d starts: %s, log ends at %d/%d, voters %s, Applied %d", id, FormatHardState(hard), last, term,
		rafttest.FormatConf(conf), n.Config.Applied)
	rn, err := raft.NewRawNode(n.Config)
	if err != nil {
		c.interrupted("The node doesn't start", "NewRawNode returns no error", explain.Error(err))
	}
	n.RawNode = rn
	if i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.ID == id }); i >= 0 {
		c.Nodes[i] = n
	} else {
		c.Nodes = append(c.Nodes, n)
	}
	return n
}

// StartEmpty starts a node with an empty log.
func (c *Cluster) StartEmpty(id uint64, conf raft.ConfState, options ...Option) *Node {
	c.T.Helper()
	return c.Start(id, LogOf(conf), options...)
}

// StartOutdated starts node 1 with the given log terms and a configuration that doesn't include
// node 2.
func (c *Cluster) StartOutdated(logTerms ...uint64) *Node {
	c.T.Helper()
	c.Logf("node 2 was added while node 1 was offline, so node 1 only knows of voters 1 3 4")
	return c.Start(1, LogOf(Voters(1, 3, 4), logTerms...))
}

// StartUnlisted starts node 1 with the given log terms and a configuration that doesn't include
// node 1.
func (c *Cluster) StartUnlisted(logTerms ...uint64) *Node {
	c.T.Helper()
	c.Logf("node 1 hasn't applied its own addition yet, so it only knows of voters 2 3 4")
	return c.Start(1, LogOf(Voters(2, 3, 4), logTerms...))
}

// Restart restarts the node from its disk.
func (n *Node) Restart() *Node {
	n.Cluster.T.Helper()
	n.Cluster.Logf("node %d crashes", n.ID)
	return n.Cluster.Start(n.ID, n.Disk, n.options...)
}

// Role returns the node's role.
func (n *Node) Role() raft.StateType { return n.Status().SoftState.State }

// Commit returns the node's commit index.
func (n *Node) Commit() uint64 { return n.Status().HardState.Commit }

// ProgressOf returns a member's progress as tracked by the leader.
func (n *Node) ProgressOf(id uint64) raft.ProgressStatus {
	for _, p := range n.Status().Progress {
		if p.ID == id {
			return p
		}
	}
	return raft.ProgressStatus{}
}

// Payloads returns the data of the applied commands.
func (n *Node) Payloads() []string {
	var out []string
	for _, e := range n.Applied {
		if e.Type == raft.EntryNormal && len(e.Data) > 0 {
			out = append(out, string(e.Data))
		}
	}
	return out
}

// Describe returns a description of the node's state.
func (n *Node) Describe() string {
	s := n.Status()
	var b strings.Builder
	fmt.Fprintf(&b, "node %d is %v in term %d, follows %d, vote %d, commit %d, log ends at %d/%d, voters %s", n.ID,
		s.SoftState.State, s.HardState.Term, s.SoftState.Lead, s.HardState.Vote, s.HardState.Commit,
		s.LastIndex, s.LastTerm,
		rafttest.FormatConf(s.ConfState))
	if s.Transferee != raft.None {
		fmt.Fprintf(&b, ", transferring leadership to %d", s.Transferee)
	}
	return b.String()
}

// MustBe fails the test unless the node has the given role and term.
func (n *Node) MustBe(role raft.StateType, term uint64) {
	n.Cluster.T.Helper()
	if n.Role() != role || n.Term() != term {
		if n.Role() == role && role == raft.StateLeader {
			n.Cluster.Rule = explain.NoRule // no rule says in which term an election is won
		}
		n.Cluster.Broken(fmt.Sprintf("node %d is %v in term %d", n.ID, role, term), n.Describe())
	}
}

// Must records a call and fails the test if the call returned an error.
func (n *Node) Must(did string, err error) {
	n.Cluster.T.Helper()
	n.Cluster.Logf("node %d: %s", n.ID, did)
	if err != nil {
		n.Cluster.interrupted("A call fails", "no error", explain.Error(err))
	}
}

// MustPropose proposes a command and fails the test if the node rejects it.
func (n *Node) MustPropose(data string) {
	n.Cluster.T.Helper()
	n.Must(fmt.Sprintf("Propose(%s)", explain.Bytes([]byte(data))), n.Propose([]byte(data)))
}

// MustCampaign starts an election and returns the node's messages.
func (n *Node) MustCampaign() []raft.Message {
	n.Cluster.T.Helper()
	n.Must("Campaign()", n.Campaign())
	return n.Drain()
}

// TickN ticks only this node and returns its messages.
func (n *Node) TickN(ticks int) []raft.Message {
	n.Cluster.T.Helper()
	var out []raft.Message
	for range ticks {
		n.Cluster.logTick(fmt.Sprintf("node %d: ", n.ID))
		n.Tick()
		out = append(out, n.Drain()...)
	}
	return out
}

// Receive delivers messages to this node, regardless of their To field. The node may reject them.
// Receive then processes all Readies and returns the messages the node sends.
func (n *Node) Receive(ms ...raft.Message) []raft.Message {
	n.Cluster.T.Helper()
	for _, m := range ms {
		n.receive(m)
	}
	return n.Drain()
}

func (n *Node) receive(m raft.Message) error {
	m.To = n.ID
	err := n.Step(m)
	refused := ""
	if err != nil {
		refused = fmt.Sprintf("  and rejects it: %v", err)
	}
	n.Cluster.Logf("node %d gets  %s%s", n.ID, formatMessage(&m), refused)
	return err
}

// MustStep delivers a message that the node must accept. Unlike Receive, it doesn't take a Ready.
func (n *Node) MustStep(m raft.Message) {
	n.Cluster.T.Helper()
	if err := n.receive(m); err != nil {
		n.Cluster.Broken("the node accepts the message", explain.Error(err))
	}
}

// WinElection makes the node the leader with votes from the given nodes and returns n. The term's
// empty entry hasn't been acknowledged yet.
func (n *Node) WinElection(others ...uint64) *Node {
	n.Cluster.T.Helper()
	n.Must("Campaign()", n.Campaign())
	for range 2 { // pre-votes and votes
		for _, m := range n.HandleReadies() {
			if !slices.Contains(others, m.To) {
				continue
			}
			switch m.Type {
			case raft.MsgPreVote:
				n.MustStep(raft.Message{Type: raft.MsgPreVoteResp, From: m.To, Term: m.Term})
			case raft.MsgVote:
				n.MustStep(raft.Message{Type: raft.MsgVoteResp, From: m.To, Term: m.Term})
			}
		}
	}
	if !n.IsLeader() {
		n.Cluster.interrupted("An election fails", "a leader: all voters have granted their votes", n.Describe())
	}
	return n
}

// AckAll makes the given followers acknowledge the leader's whole log.
func (n *Node) AckAll(followers ...uint64) {
	n.Cluster.T.Helper()
	n.HandleReadies()
	for _, id := range followers {
		n.MustStep(raft.Message{Type: raft.MsgAppResp, From: id, Term: n.Term(), Index: n.LastIndex()})
	}
	n.HandleReadies()
}
