// Processing a Ready in the order that package raft requires: write, apply, send, Advance.

package raftharness

import (
	"errors"
	"fmt"
	"strings"

	"tinykv/internal/explain"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// MaxReadies limits the number of Readies after one input, so that a node that is never idle fails
// the test.
const MaxReadies = 1000

// mustReady returns the next Ready.
func (n *Node) mustReady() raft.Ready {
	n.Cluster.T.Helper()
	rd, err := n.Ready()
	if c := n.Cluster; errors.Is(err, raft.ErrUnavailable) && c.Durability.ID != "" {
		last, _ := n.Disk.LastIndex() // a MemoryStorage never fails
		c.Durability.Broken(c.T, c.LastSteps(),
			fmt.Sprintf("node %d reads only written entries from Storage, which ends at %d", n.ID, last),
			"Ready treats a later entry as durable and returns the "+explain.Error(err))
	}
	if err != nil {
		n.Cluster.interrupted("Ready fails", "no error, because Storage hasn't failed", explain.Error(err))
	}
	return rd
}

// TakeReady returns the next Ready and adds it to the report, without processing it.
func (n *Node) TakeReady() raft.Ready {
	n.Cluster.T.Helper()
	rd := n.mustReady()
	n.Cluster.Logf("node %d: Ready: %s", n.ID, FormatReady(&rd))
	return rd
}

// WriteReady stores a Ready's Snapshot, Entries and HardState.
func (n *Node) WriteReady(rd raft.Ready) {
	n.Cluster.T.Helper()
	if n.Cluster.BeforeWrite != nil {
		n.Cluster.BeforeWrite(n, rd)
	}
	if rd.Snapshot != nil {
		if err := n.Disk.ApplySnapshot(*rd.Snapshot); err != nil {
			n.Cluster.interrupted("Storage rejects the snapshot in a Ready",
				"a snapshot newer than the last one", explain.Error(err))
		}
		n.Installed = rd.Snapshot
		n.Applied = nil
	}
	if err := n.Disk.Append(rd.Entries); err != nil {
		n.Cluster.interrupted("Storage rejects the entries in a Ready",
			"entries that extend the log or replace its tail",
			explain.Error(err))
	}
	if !rd.HardState.IsEmpty() {
		n.Disk.SetHardState(rd.HardState)
	}
	if n.Cluster.AfterWrite != nil {
		n.Cluster.AfterWrite(n, rd)
	}
}

// ApplyReady applies a Ready's committed entries and collects its read states.
func (n *Node) ApplyReady(rd raft.Ready) {
	n.Cluster.T.Helper()
	for _, e := range rd.CommittedEntries {
		n.Applied = append(n.Applied, e)
		if n.Cluster.AtApply != nil {
			n.Cluster.AtApply(n, e)
		}
	}
	n.Reads = append(n.Reads, rd.ReadStates...)
}

// finishReady processes a Ready except for its messages.
func (n *Node) finishReady(rd raft.Ready) {
	n.Cluster.T.Helper()
	n.WriteReady(rd)
	n.ApplyReady(rd)
	n.Advance()
}

// FinishReady writes and applies a Ready, then calls Advance.
func (n *Node) FinishReady(rd raft.Ready) {
	n.Cluster.T.Helper()
	n.finishReady(rd)
	n.Cluster.Logf("node %d: written, applied, Advance", n.ID)
}

// HandleReady takes and processes one Ready.
func (n *Node) HandleReady() raft.Ready {
	n.Cluster.T.Helper()
	rd := n.TakeReady()
	n.FinishReady(rd)
	return rd
}

// HandleReadies processes all Readies, adds each to the report, and returns their messages.
func (n *Node) HandleReadies() []raft.Message {
	n.Cluster.T.Helper()
	var out []raft.Message
	for rd := range n.Readies {
		out = append(out, rd.Messages...)
	}
	return out
}

// Readies processes each Ready, adds it to the report, and then yields it.
func (n *Node) Readies(yield func(raft.Ready) bool) {
	n.Cluster.T.Helper()
	n.each(n.HandleReady, yield)
}

// Drain processes all Readies, adds their messages to the report, and returns the messages.
func (n *Node) Drain() []raft.Message {
	n.Cluster.T.Helper()
	out := n.drain()
	for i := range out {
		n.Cluster.Logf("     sends %s", formatMessage(&out[i]))
	}
	return out
}

// drain processes all Readies and returns their messages. It adds nothing to the report.
func (n *Node) drain() []raft.Message {
	n.Cluster.T.Helper()
	var out []raft.Message
	handle := func() raft.Ready {
		n.Cluster.T.Helper()
		rd := n.mustReady()
		n.finishReady(rd)
		return rd
	}
	collect := func(rd raft.Ready) bool {
		out = append(out, rd.Messages...)
		return true
	}
	n.each(handle, collect)
	return out
}

// each calls handle as long as the node has a Ready and passes each result to yield. It stops if
// yield returns false, and fails the test if the Readies never end.
func (n *Node) each(handle func() raft.Ready, yield func(raft.Ready) bool) {
	n.Cluster.T.Helper()
	var last raft.Ready
	for i := 0; n.HasReady(); i++ {
		if i == MaxReadies {
			n.Cluster.interrupted("The node is never idle", "no more Readies without further input",
				fmt.Sprintf("%d Readies, and HasReady is still true. The last one has:\n%s",
					MaxReadies, describeReady(&last)))
		}
		last = handle()
		if !yield(last) {
			return
		}
	}
}

// describeReady formats a Ready with one line per message.
func describeReady(rd *raft.Ready) string {
	lines := []string{rafttest.FormatReady(rd)}
	for i := range rd.Messages {
		lines = append(lines, formatMessage(&rd.Messages[i]))
	}
	return strings.TrimSpace(strings.Join(lines, "\n"))
}
