package rafttest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"tinykv/raft"
)

// Script is a test in the protocol's notation, with the expected output next to the commands:
//
//	# what it shows
//	> campaign 1
//	1->2 PreVote t1 log ends 0/0
//	...
//
// A line that begins with > is a command, followed by its output; -rewrite updates the output.
// After each command, all nodes process their Readies, and that work appears in the output.
// Messages wait in the network until a command delivers them.
//
//	cluster N [switch ...]       start voters 1 to N; switches: no-prevote no-checkquorum eager-commit lease linear
//	                             window=N apply-bytes=N message-bytes=N
//	join ID                      start a node with an empty log and no configuration
//	log ID TERM ...              restart a node whose log has entries with these terms
//	campaign ID | tick ID|all N | propose ID TEXT ... | read ID REQUEST | transfer ID TO
//	change ID [explicit] [+N ~N -N ...]        +N adds a voter, ~N adds a learner, -N removes a node; with none
//	                                           of these, the group leaves the joint configuration
//	settle                       deliver messages until none are left
//	deliver [FROM->TO] [TYPE]    deliver the matching messages currently waiting
//	drop [FROM->TO] [TYPE]       drop them
//	duplicate [FROM->TO] [TYPE]  add a copy of each; in these three commands, a trailing #N selects only the
//	                             Nth matching message
//	show                         list the messages in the network
//	cut ID ... | heal [ID]       drop all messages to and from these nodes
//	crash ID | restart ID        the disk loses nothing
//	compact ID INDEX             create a snapshot at the index and compact the log up to it
//	report ID TO ok|failed | unreachable ID TO
//	step FROM->TO TYPE tTERM [index=N] [logterm=N] [commit=N] [reject] [force] [terms=T,T]
//	status | logs | progress ID
type Script struct {
	opts      raft.Config
	nodes     []*scriptNode
	inTransit []raft.Message // the messages waiting in the network
	cut       []uint64       // the ids of the nodes that are cut off
	out       []string       // the output of the current command
	checks    *scriptChecker // nil unless Check was called
}

// scriptNode is one node in a script.
type scriptNode struct {
	id   uint64
	rn   *raft.RawNode // nil while the node is down
	disk *raft.MemoryStorage
	app  app
}

// RunScript runs a script's commands. It returns the script with the old output replaced by the
// output the commands produce now.
func RunScript(text string) string {
	s := &Script{}
	var b strings.Builder
	for _, line := range strings.Split(text, "\n") {
		switch {
		case strings.HasPrefix(line, "#"):
			b.WriteString(line + "\n")
		case strings.HasPrefix(line, "> "):
			b.WriteString(line + "\n")
			output := s.Do(strings.TrimPrefix(line, "> "))
			for _, outputLine := range output {
				b.WriteString("  " + outputLine + "\n")
			}
		}
	}
	return b.String()
}

// Do runs a command and returns its output. The zero Script has no nodes yet; the "cluster" command
// starts them. A panic caused by a node or an invalid argument ends the output.
func (s *Script) Do(command string) (output []string) {
	defer func() {
		if p := recover(); p != nil {
			output = append(s.out, fmt.Sprintf("PANIC %v", p))
		}
	}()
	return s.MustDo(command)
}

// MustDo is like Do, but doesn't recover from panics.
func (s *Script) MustDo(command string) []string {
	s.out = nil
	s.command(strings.Fields(command))
	return s.out
}

// ScriptNode is the state of a node, for programs that draw a script.
type ScriptNode struct {
	ID   uint64
	Node *raft.RawNode // nil while the node is down
	Disk raft.Storage
	Cut  bool // the "cut" command has cut the node off
}

// Nodes returns the nodes in the order they joined.
func (s *Script) Nodes() (nodes []ScriptNode) {
	for _, n := range s.nodes {
		nodes = append(nodes, ScriptNode{
			ID:   n.id,
			Node: n.rn,
			Disk: scriptDisk{n.disk, n},
			Cut:  slices.Contains(s.cut, n.id),
		})
	}
	return nodes
}

func (s *Script) printf(format string, args ...any) {
	s.out = append(s.out, fmt.Sprintf(format, args...))
}

// command runs one command. The helpers panic if an argument is invalid.
func (s *Script) command(words []string) {
	name, args := words[0], words[1:]
	// Each method runs the command if it recognizes the name, and reports whether it did.
	known := s.onNetwork(name, args) || s.onCluster(name, args) || s.onNode(name, args)
	if !known {
		s.printf("unknown command %s", name)
	}
	s.handleReadies()
}

// onCluster runs a cluster-wide command. It reports whether it recognizes the name.
func (s *Script) onCluster(name string, args []string) bool {
	switch name {
	case "cluster":
		s.startCluster(number(args[0]), args[1:])
	case "join":
		n := &scriptNode{id: number(args[0]), disk: raft.NewMemoryStorage()}
		s.nodes = append(s.nodes, n)
		s.startNode(n)
	case "status":
		s.status()
	case "logs":
		s.logs()
	default:
		return false
	}
	return true
}

// startCluster starts voters 1 to n. Each has a snapshot at index 1 that holds their configuration.
func (s *Script) startCluster(n uint64, switches []string) {
	for _, sw := range switches {
		key, value, _ := strings.Cut(sw, "=")
		switch key {
		case "no-prevote":
			s.opts.DisablePreVote = true
		case "no-checkquorum":
			s.opts.DisableCheckQuorum = true
		case "eager-commit":
			s.opts.EagerCommit = true
		case "linear":
			s.opts.LinearBacktrack = true
		case "lease":
			s.opts.ReadMode = raft.ReadLease
		case "window":
			s.opts.MaxInflightMessages = int(number(value))
		case "message-bytes":
			s.opts.MaxMessageBytes = number(value)
		case "apply-bytes":
			s.opts.MaxApplyBytes = number(value)
		default:
			s.printf("unknown switch %s", sw)
		}
	}
	var conf raft.ConfState
	for id := range n {
		conf.Voters = append(conf.Voters, id+1)
	}
	for id := range n {
		node := &scriptNode{id: id + 1, disk: raft.NewMemoryStorage(), app: app{applied: 1, conf: conf}}
		node.disk.Bootstrap(conf)
		s.nodes = append(s.nodes, node)
		s.startNode(node)
	}
}

// startNode starts a node from its disk. The application's state survives.
func (s *Script) startNode(n *scriptNode) {
	cfg := s.opts
	cfg.ID = n.id
	cfg.Storage = scriptDisk{n.disk, n}
	cfg.Applied = n.app.applied
	cfg.Rand = rand.New(rand.NewPCG(n.id, 42)) // a fixed seed keeps the output the same across runs
	rn, err := raft.NewRawNode(cfg)
	if err != nil {
		s.printf("n%d fails to start: %v", n.id, err)
	}
	n.rn = rn
}

// scriptDisk is a node's Storage. Its InitialState returns the configuration the node's application
// has applied, which may be newer than the one in the snapshot.
type scriptDisk struct {
	*raft.MemoryStorage
	n *scriptNode
}

// InitialState implements raft.Storage.
func (d scriptDisk) InitialState() (raft.HardState, raft.ConfState, error) {
	hard, _, err := d.MemoryStorage.InitialState()
	return hard, d.n.app.conf, err
}

func number(s string) uint64 {
	v, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		panic(fmt.Sprintf("not a number: %q", s))
	}
	return v
}

func (s *Script) node(id string) *scriptNode {
	for _, n := range s.nodes {
		if n.id == number(id) {
			return n
		}
	}
	panic("no node " + id)
}

// onNode runs a command whose first argument is a node. It reports whether it recognizes the name.
func (s *Script) onNode(name string, args []string) bool {
	if len(args) == 0 {
		return false
	}
	if name == "tick" { // its first argument may be "all" instead of a node
		s.tick(args[0], number(args[1]))
		return true
	}
	n := s.node(args[0])
	args = args[1:]
	var err error
	switch name {
	case "campaign":
		err = n.rn.Campaign()
	case "propose":
		for _, a := range args {
			err = errors.Join(err, n.rn.Propose([]byte(a)))
		}
	case "read":
		s.checks.beginRead(number(args[0]))
		err = n.rn.ReadIndex(number(args[0]))
	case "transfer":
		err = n.rn.TransferLeader(number(args[0]))
	case "change":
		err = n.rn.ProposeConfChange(parseChange(args))
	case "progress":
		s.progress(n)
	case "log":
		s.setLog(n, args)
	case "crash":
		n.rn = nil
	case "restart":
		s.startNode(n)
	case "compact":
		s.compact(n, number(args[0]))
	case "report":
		status := raft.SnapshotFinish
		if args[1] == "failed" {
			status = raft.SnapshotFailure
		}
		n.rn.ReportSnapshot(number(args[0]), status)
	case "unreachable":
		n.rn.ReportUnreachable(number(args[0]))
	default:
		return false
	}
	if err != nil {
		s.printf("n%d: %v", n.id, err)
	}
	return true
}

// tick advances the clock of the node whose id is target, or of every node if target is "all".
func (s *Script) tick(target string, times uint64) {
	for range times {
		for _, n := range s.nodes {
			isTarget := target == "all" || target == strconv.FormatUint(n.id, 10)
			if n.rn != nil && isTarget {
				n.rn.Tick()
			}
		}
		s.handleReadies()
	}
}

// parseChange parses the arguments to the "change" command, such as "explicit +4 -1".
func parseChange(args []string) raft.ConfChange {
	var cc raft.ConfChange
	for _, a := range args {
		if a == "explicit" {
			cc.Transition = raft.ConfChangeJointExplicit
			continue
		}
		change, ok := parseSign(a)
		if !ok {
			panic(fmt.Sprintf("not a change such as +4, ~4 or -4: %q", a))
		}
		cc.Changes = append(cc.Changes, change)
	}
	return cc
}

// setLog gives the node a log with one entry per element of terms and restarts the node.
func (s *Script) setLog(n *scriptNode, terms []string) {
	const firstIndex = 2 // the initial snapshot is at index 1
	var ents []raft.Entry
	for i, t := range terms {
		ents = append(ents, raft.Entry{Index: firstIndex + uint64(i), Term: number(t)})
	}
	if err := n.disk.Append(ents); err != nil {
		panic(err)
	}
	n.disk.SetHardState(raft.HardState{Term: ents[len(ents)-1].Term, Commit: 1})
	s.startNode(n)
}

func (s *Script) compact(n *scriptNode, index uint64) {
	if err := n.disk.CreateSnapshot(index, n.app.conf, nil); err != nil {
		panic(err)
	}
	if err := n.disk.Compact(index); err != nil {
		panic(err)
	}
}

// handleReadies processes the Readies of all nodes.
func (s *Script) handleReadies() {
	const maxReadies = 1000 // a node with more Readies in a row would probably never stop
	for _, n := range s.nodes {
		for i := 0; n.rn != nil && n.rn.HasReady(); i++ {
			if i == maxReadies {
				panic(fmt.Sprintf("node %d keeps producing Readies without any input", n.id))
			}
			s.handleReady(n)
		}
	}
}

// handleReady processes one of the node's Readies and puts its messages on the network.
func (s *Script) handleReady(n *scriptNode) {
	rd, err := n.rn.Ready()
	if err != nil {
		panic(err)
	}
	if text := FormatReady(&rd); text != "" {
		s.printf("n%d: %s", n.id, text)
	}
	if rd.Snapshot != nil {
		n.app = appOf(rd.Snapshot)
	}
	if err := writeTo(n.disk, &rd); err != nil {
		panic(err)
	}
	for i := range rd.CommittedEntries {
		s.apply(n, &rd.CommittedEntries[i])
	}
	n.rn.Advance()
	s.checks.checkReady(n, &rd)
	s.checks.checkLeaders(s.nodes)
	s.inTransit = append(s.inTransit, rd.Messages...)
}

func (s *Script) apply(n *scriptNode, e *raft.Entry) {
	n.app.applied = e.Index
	if e.Type != raft.EntryConfChange {
		return
	}
	cc, err := raft.DecodeConfChange(e.Data)
	if err == nil {
		n.app.conf, err = n.rn.ApplyConfChange(cc)
	}
	if err != nil {
		s.printf("n%d: %v", n.id, err)
		return
	}
	s.printf("n%d: voters %s", n.id, FormatConf(n.app.conf))
}

func (s *Script) status() {
	for _, n := range s.nodes {
		if n.rn == nil {
			s.printf("n%d down", n.id)
			continue
		}
		st := n.rn.Status()
		s.printf("n%d %v term %d vote %d leader %d last %d/%d commit %d voters %s", n.id, st.SoftState.State,
			st.HardState.Term, st.HardState.Vote, st.SoftState.Lead, st.LastIndex, st.LastTerm, st.HardState.Commit,
			FormatConf(st.ConfState))
	}
}

// logs prints the terms in every log, starting at the first entry after the snapshot.
func (s *Script) logs() {
	for _, n := range s.nodes {
		first, _ := n.disk.FirstIndex()
		last, _ := n.disk.LastIndex()
		var terms []string
		for i := first; i <= last; i++ {
			t, _ := n.disk.Term(i)
			terms = append(terms, strconv.FormatUint(t, 10))
		}
		s.printf("n%d from %d: %s", n.id, first, strings.Join(terms, " "))
	}
}

func (s *Script) progress(n *scriptNode) {
	for _, p := range n.rn.Status().Progress {
		s.printf("n%d match %d next %d %v inflight %d", p.ID, p.Match, p.Next, p.State, p.Inflight)
	}
}
