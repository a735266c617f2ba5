// The Raft view: each node's role, term and log.

package main

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"tinykv/internal/simkit"
	"tinykv/labs/scene"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// raftPlayer runs the rafttest.Script commands, plus two more:
//
//	write ID    proposes a new value
//	read ID     asks for a read index, with a new request id
type raftPlayer struct {
	violations
	script        rafttest.Script
	votes         ballotBox
	inFlight      []packet // as of the last call to Moves
	writes, reads int      // counts of these commands
}

func newRaftPlayer() scene.Player {
	p := &raftPlayer{votes: ballotBox{}}
	p.script.Check(func(f simkit.Failure) { p.violate(f.Invariant, "%s", f.Text) })
	return p
}

// expand translates a command into the notation of package rafttest.
func (p *raftPlayer) expand(command string) string {
	switch words := strings.Fields(command); {
	case words[0] == "write":
		p.writes++
		return fmt.Sprintf("propose %s v%d", words[1], p.writes)
	case words[0] == "read" && len(words) == 2:
		p.reads++
		return fmt.Sprint(command, " ", p.reads)
	}
	return command
}

// Patterns in the output of a rafttest.Script.
var (
	// messageLine matches "1->2 VoteResp t2 yes", optionally preceded by "lost ".
	messageLine = regexp.MustCompile(`^(lost)? ?(\d+)->(\d+) (.*)`)
	// nodeLine matches a node's Ready or error, such as "n1: term 2 vote 1 commit 1".
	nodeLine = regexp.MustCompile(`^n(\d+): (.*)`)
	// hardState matches "term 2 vote 1" in such a line.
	hardState = regexp.MustCompile(`term \d+ vote \d+`)
	// readState matches "read 1 at 5" in such a line.
	readState = regexp.MustCompile(`(read \d+) at (\d+)`)
)

// Do implements scene.Player. It extracts the messages from the command's output.
func (p *raftPlayer) Do(command string) []scene.Message {
	var n network
	command = p.expand(command)
	words := strings.Fields(command)
	if slices.Contains([]string{"crash", "restart", "propose", "read"}, words[0]) {
		// "propose 1 x" becomes the event "propose x" at node 1.
		withoutNode := append([]string{words[0]}, words[2:]...)
		n.event("node "+words[1], strings.Join(withoutNode, " "))
	}
	for _, line := range p.script.MustDo(command) {
		if m := messageLine.FindStringSubmatch(line); m != nil {
			p.showMessage(&n, m)
		} else if m := nodeLine.FindStringSubmatch(line); m != nil {
			node, text := "node "+m[1], m[2]
			if problem, isError := strings.CutPrefix(text, "raft: "); isError {
				n.event(node, problem)
			} else if hard := hardState.FindString(text); hard != "" {
				n.event(node, "Ready: write "+hard)
			}
			for _, read := range readState.FindAllStringSubmatch(text, -1) {
				n.event(node, read[1]+" is confirmed at index "+read[2])
			}
		} else if strings.HasPrefix(line, "unknown") {
			panic(line)
		}
	}
	return n.sent
}

// showMessage adds the message that messageLine matched. A message to a node that is down is lost.
func (p *raftPlayer) showMessage(n *network, match []string) {
	fate := match[1]
	from, to := match[2], match[3]
	message := parseMessage(match[4])
	isDown := func(node rafttest.ScriptNode) bool { return node.ID == number(to) && node.Node == nil }
	if slices.ContainsFunc(p.script.Nodes(), isDown) {
		fate = "lost"
	}
	if fate == "" {
		p.votes.arrive(number(from), number(to), message)
	}
	n.send("node "+from, "node "+to, message.String(), fate)
}

// State implements scene.Player. For a node that is down, it shows the state on disk.
func (p *raftPlayer) State() (s scene.State) {
	for _, n := range p.script.Nodes() {
		hard, _, err := n.Disk.InitialState()
		must(err)
		down := n.Node == nil
		row := scene.Row{Name: nodeName(n.ID), Fault: fault(down, n.Cut)}
		var status raft.Status
		if !down {
			status = n.Node.Status()
			row.Role = status.SoftState.State.String()
			hard = status.HardState
		}
		row.Term = hard.Term
		p.votes.show(&row, n.ID, len(status.ConfState.Voters))
		row.Note = noteOf(status, hard.Vote, len(p.script.Nodes()))
		first, _ := n.Disk.FirstIndex()
		last, _ := n.Disk.LastIndex()
		entries, _ := n.Disk.Entries(first, last+1, math.MaxUint64) // an error just means the log is empty
		const initialSnapshot = 1                                   // its index
		row.Boxes = logBoxes(initialSnapshot, first-1, hard.Commit, entries, rafttest.FormatEntry)
		s.Rows = append(s.Rows, row)
	}
	return s
}

// Prefixes of a node's note.
const (
	matchByNode = "match, by node: "
	votedFor    = "voted for "
)

// noteOf returns the note for a node's row. If not all nodes are voters, the note lists the voters.
// Otherwise it shows a leader's match indexes or a non-leader's vote.
func noteOf(status raft.Status, vote uint64, nodes int) string {
	var parts []string
	if conf := status.ConfState; len(conf.Voters) > 0 && len(conf.Voters) != nodes {
		return "voters " + rafttest.FormatConf(conf)
	}
	for _, p := range status.Progress {
		parts = append(parts, fmt.Sprint(p.Match))
	}
	switch {
	case len(parts) > 0:
		return matchByNode + strings.Join(parts, " ")
	case vote != raft.None:
		return fmt.Sprint(votedFor, vote)
	}
	return ""
}

// fault returns the value for Row.Fault.
func fault(down, cut bool) string {
	switch {
	case down:
		return "down"
	case cut:
		return "cut off"
	}
	return ""
}

// logBoxes returns the boxes for a log, with each entry in the column for its index. Every log
// begins with an initial snapshot, which is not shown; start is both its index and its term. The
// compacted entries share one box, and compacted is the index of the last one. format returns an
// entry's position and content, separated by a space.
func logBoxes(start, compacted, commit uint64, log []raft.Entry, format func(*raft.Entry) string) (boxes []scene.Box) {
	if compacted > start {
		label := "compacted"
		if start == 1 { // a rafttest log; a store's log starts at a higher index
			label = "snapshot"
		}
		boxes = append(boxes, scene.Box{
			From:  int(start) + 1,
			To:    int(compacted) + 1,
			Look:  scene.Faint,
			Lines: []string{label, fmt.Sprint("up to ", compacted)},
		})
	}

	// Boxes are narrow, so strip quotes, braces and spaces from the entry's content.
	short := strings.NewReplacer(`"`, "", "{", "", "}", "", " ", "")
	for _, e := range log {
		position, content, _ := strings.Cut(format(&e), " ")
		content = short.Replace(content)
		if content == "-" {
			content = "no-op"
		} else if strings.HasPrefix(content, "CompactLog") {
			content = "compact"
		}
		look := scene.Dashed
		if e.Index <= commit {
			look = scene.Filled
		}
		boxes = append(boxes, scene.Box{
			From:   int(e.Index),
			To:     int(e.Index) + 1,
			Look:   look,
			Colour: e.Term - start, // the first term after the initial snapshot has colour 1
			Lines:  []string{position, content},
		})
	}
	return boxes
}

// Legend implements scene.Player.
func (*raftPlayer) Legend() []scene.Box {
	return []scene.Box{
		sample(scene.Filled, "committed"), sample(scene.Dashed, "not known to be committed"),
		{Lines: []string{"3/2 is index 3, term 2; one colour per term"}},
	}
}
