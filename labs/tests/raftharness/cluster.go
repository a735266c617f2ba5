// The test cluster: the rule under test, the test's steps, and the failure report.

package raftharness

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
)

// Cluster is the state of one test: its nodes, the network between them, and its steps.
type Cluster struct {
	T     testing.TB
	Rule  explain.Rule // the rule cited on failure
	Steps []string     // the test's steps, for the report
	Note  string       // appended to the report, e.g. a replay command; may be empty

	// Durability is the stage's rule about what counts as durable, if it has one. A node breaks it
	// by asking Storage for an entry that hasn't been written.
	Durability explain.Rule

	Nodes []*Node                   // a restarted node replaces its predecessor
	Sent  []raft.Message            // all delivered messages
	Drop  func(m raft.Message) bool // selects the messages the network drops; may be nil

	// A stage's checks may set hooks: BeforeWrite is called before a Ready is written, AfterWrite
	// after the write but before its messages are sent, and AtApply after an entry is applied.
	BeforeWrite func(n *Node, rd raft.Ready)
	AfterWrite  func(n *Node, rd raft.Ready)
	AtApply     func(n *Node, e raft.Entry)

	options     []Option
	isolated    []uint64 // the ids of the nodes cut off by Isolate
	showNodes   bool     // a failure also shows the state of all nodes (Describe)
	loggedTicks int      // the tick count in the last step logTick wrote
}

// New returns an empty cluster. The options apply to every node it starts.
func New(t testing.TB, rule explain.Rule, options ...Option) *Cluster {
	return &Cluster{T: t, Rule: rule, options: options}
}

// Logf adds a step to the report.
func (c *Cluster) Logf(format string, args ...any) {
	c.Steps = append(c.Steps, fmt.Sprintf(format, args...))
}

// request matches the steps that the test itself initiates. All other steps result from these.
// Examples:
//
//	node 1: TransferLeader(3)
//	node 2 crashes
//	nodes [1 3] are isolated
var request = regexp.MustCompile(`^node \d+: \w+\(|^node \d+ crashes|^nodes .* isolated`)

// LastSteps returns the most recent steps and the test's last three requests, one per line and in
// order. A line says how many steps are left out at its place.
func (c *Cluster) LastSteps() string {
	const shownSteps, shownRequests = 20, 3
	var lines []string // the newest first
	requests, omitted := 0, 0
	for i, step := range slices.Backward(c.Steps) {
		isRequest := request.MatchString(step)
		if isRequest {
			requests++
		}
		isRecent := i >= len(c.Steps)-shownSteps
		if isRecent || isRequest && requests <= shownRequests {
			lines = append(lines, step)
			omitted = 0
			continue
		}
		if omitted > 0 {
			lines = lines[:len(lines)-1]
		}
		omitted++
		lines = append(lines, fmt.Sprintf("(%d earlier steps)", omitted))
	}
	slices.Reverse(lines)
	return strings.Join(lines, "\n")
}

// logTick adds a tick to the report. Consecutive ticks share one line, such as "node 1: 3 ticks".
// who is the line's prefix and may be empty.
func (c *Cluster) logTick(who string) {
	line := func() string {
		if c.loggedTicks == 1 {
			return who + "1 tick"
		}
		return fmt.Sprintf("%s%d ticks", who, c.loggedTicks)
	}
	n := len(c.Steps)
	extendsLastStep := c.loggedTicks > 0 && n > 0 && c.Steps[n-1] == line()
	if extendsLastStep {
		c.loggedTicks++
		c.Steps[n-1] = line()
		return
	}
	c.loggedTicks = 1
	c.Logf("%s", line())
}

// Citing returns a copy of the cluster for one check that is about another rule than its test.
func (c *Cluster) Citing(rule explain.Rule) *Cluster {
	other := *c
	other.Rule = rule
	return &other
}

// Broken fails the test because the last step produced the wrong result. Notes may suggest a cause.
func (c *Cluster) Broken(want, got string, notes ...string) {
	c.T.Helper()
	if c.showNodes {
		got += "\n" + c.Describe()
	}
	c.Rule.Failed(c.T, c.LastSteps(), want, got, append(notes, c.Note)...)
}

// interrupted fails the test because it can't continue. The cause may be a rule other than the one
// under test.
func (c *Cluster) interrupted(what, want, got string) {
	c.T.Helper()
	c.Rule.Interrupted(c.T, what, c.LastSteps(), want, got)
}

// Brokenf calls Broken with a formatted result.
func (c *Cluster) Brokenf(want, format string, args ...any) {
	c.T.Helper()
	c.Broken(want, fmt.Sprintf(format, args...))
}

// Check calls Brokenf if ok is false.
func (c *Cluster) Check(ok bool, want, format string, args ...any) {
	c.T.Helper()
	if !ok {
		c.Brokenf(want, format, args...)
	}
}

// Describe returns the state of all nodes.
func (c *Cluster) Describe() string {
	var lines []string
	for _, n := range c.Nodes {
		lines = append(lines, n.Describe())
	}
	return strings.Join(lines, "\n")
}

// Node returns the node with the given id, or nil.
func (c *Cluster) Node(id uint64) *Node {
	if i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.ID == id }); i >= 0 {
		return c.Nodes[i]
	}
	return nil
}

// Panics returns the value f panics with, or nil.
func Panics(f func()) (value any) {
	defer func() { value = recover() }()
	f()
	return nil
}
