// The simulator's checks, applied to a script.

package rafttest

import (
	"tinykv/internal/simkit"
	"tinykv/raft"
)

// Check makes the script call report whenever it finds a violated invariant: election-safety,
// log-matching, leader-completeness, state-machine-safety or linearizable-read. The script then
// continues. Call Check before the first command. The "log" and "step" commands make up a history,
// so they can violate an invariant even with correct nodes.
func (s *Script) Check(report func(simkit.Failure)) {
	s.checks = &scriptChecker{checker: newChecker(), report: report, minReadIndex: map[uint64]uint64{}}
}

// scriptChecker checks a script. A nil scriptChecker checks nothing.
type scriptChecker struct {
	checker
	report       func(simkit.Failure)
	minReadIndex map[uint64]uint64 // by request id: checker.acknowledged when the read began
}

// try runs a check and reports any failure.
func (c *scriptChecker) try(check func()) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case simkit.Failure:
			c.report(p)
		default:
			panic(p)
		}
	}()
	check()
}

func (c *scriptChecker) beginRead(id uint64) {
	if c != nil {
		c.minReadIndex[id] = c.acknowledged
	}
}

// checkReady checks a Ready that the node has processed.
func (c *scriptChecker) checkReady(n *scriptNode, rd *raft.Ready) {
	if c == nil {
		return
	}
	c.try(func() { c.registerEntries(n.id, n.disk, rd.Entries) })
	for _, e := range rd.CommittedEntries {
		c.noteApplied(&e)
		c.acknowledged = max(c.acknowledged, e.Index)
		// Snapshots in a script have no hash chain, so each entry is compared individually.
		c.try(func() { c.checkChain(n.id, e.Index, hashEntry(&e)) })
	}
	for _, read := range rd.ReadStates {
		c.try(func() { c.checkReadIndex(n.id, read) })
	}
}

func (c *scriptChecker) checkReadIndex(id uint64, read raft.ReadState) {
	if applied := c.minReadIndex[read.RequestID]; read.Index < applied {
		c.fail("linearizable-read", "node %d may read at index %d, although %d was applied before the read began",
			id, read.Index, applied)
	}
}

// checkLeaders checks all leaders, not just new ones, because a deposed leader may commit an entry
// after its successor is elected.
func (c *scriptChecker) checkLeaders(nodes []*scriptNode) {
	if c == nil {
		return
	}
	var leaders []*scriptNode
	for _, n := range nodes {
		if n.rn != nil && n.rn.IsLeader() {
			leaders = append(leaders, n)
			c.noteCommit(n.rn.Term(), n.rn.HardState().Commit)
		}
	}
	for _, n := range leaders {
		c.try(func() { c.registerLeader(n.id, n.rn.Term()) })
		c.try(func() { c.checkLeaderComplete(n.id, n.rn) })
	}
}
