// Events for generated scripts. An event is one step: it draws its arguments, describes itself with
// sayf, and acts on the world (script.go). Repeating a value in a call to explain.Pick makes it
// more likely. A stage lists the exported events it wants in Script.Events.

package raftharness

import (
	"fmt"
	"slices"

	"tinykv/internal/explain"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// anyNode draws a node. During the lag event (large.go), it usually draws the lagging node.
func (w *world) anyNode() *member {
	if w.lagging != nil && !w.OneIn(3) {
		return w.lagging
	}
	return explain.Pick(w.Case, w.members...)
}

// mostlyLeader draws the node to receive a request: usually the leader, otherwise any node.
func (w *world) mostlyLeader() *member {
	m := w.anyNode()
	keepDrawn := w.OneIn(4)
	if leader := w.leader(); leader != nil && !keepDrawn {
		return leader
	}
	return m
}

// propose proposes a few entries.
func propose(w *world) {
	m := w.mostlyLeader()
	n := explain.Pick(w.Case, 1, 1, 2, 4)
	size := explain.Pick(w.Case, 1, 1, 1, 30)
	m.proposeMany(n, size)
}

// proposeMany proposes n entries, or many more in a large case. Each entry's data is a unique
// number, zero-padded to size bytes.
func (m *member) proposeMany(n, size int) {
	m.burst(fmt.Sprintf("node %d: Propose", m.id), n, func() {
		m.serial++
		m.propose(raft.Entry{Data: fmt.Appendf(nil, "%0*d", size, m.serial)})
	})
}

// tick ticks one node or all nodes. With ReadLease it always ticks all nodes, because a lease is
// safe only if the clocks run at the same rate.
func tick(w *world) {
	nodes := w.members
	who := "all nodes"
	m := w.anyNode()
	if w.OneIn(2) && w.cfg.ReadMode != raft.ReadLease {
		nodes = []*member{m}
		who = fmt.Sprint("node ", m.id)
	}
	n := explain.Pick(w.Case, 1, 1, 2, w.cfg.ElectionTicks-1, w.cfg.ElectionTicks, 2*w.cfg.ElectionTicks-1)
	w.sayf("%s: %d ticks", who, n)
	for i := range n {
		if i > 0 {
			w.run(untilIdle)
		}
		for _, m := range nodes {
			m.tick()
		}
	}
}

// campaign tells a node to start an election.
func campaign(w *world) {
	m := w.anyNode()
	w.sayf("node %d: Campaign()", m.id)
	m.campaign()
	if w.grows == longTimeouts { // so the node's term can get far ahead of the others'
		w.burst("and again", w.Scale(0, 270), m.campaign)
	}
}

// cut disrupts the network in one of four ways: it isolates just one node, adds a node to the
// isolated set, isolates just the node drawn by mostlyLeader, or drops all messages of one type.
func cut(w *world) {
	m := w.anyNode()
	switch w.IntN(4) {
	case 0:
		w.isolated = setOf(m.id)
	case 1:
		w.isolated |= setOf(m.id)
	case 2:
		w.isolated = setOf(w.mostlyLeader().id)
	default:
		w.muted = explain.Pick(w.Case, raft.MsgAppResp, raft.MsgApp, raft.MsgVoteResp, raft.MsgSnap,
			raft.MsgHeartbeatResp, raft.MsgTimeoutNow, raft.MsgReadIndexResp)
		w.sayf("the network drops every %v", w.muted)
		return
	}
	w.sayf("nodes %v are isolated", w.isolated)
}

// heal repairs the network. The last 12 lost messages may then arrive, in order or in reverse.
func heal(w *world) {
	w.healLinks()
	lost := w.lost[max(0, len(w.lost)-12):]
	w.lost = nil
	switch w.IntN(3) {
	case 0:
		w.sayf("all links are up")
	case 1:
		w.sayf("all links are up; the last lost messages arrive")
		w.queue = append(w.queue, lost...)
	default:
		w.sayf("all links are up; the last lost messages arrive in reverse")
		slices.Reverse(lost)
		w.queue = append(w.queue, lost...)
	}
}

// late delivers an earlier message, whether or not it was already delivered. It draws the type
// first and then a message of that type, so that rare types are as likely as common ones.
func late(w *world) {
	var newest [raft.MsgReadIndexResp + 1][]*raft.Message // by type, newest first
	for i := len(w.sent) - 1; i >= 0; i-- {
		newest[w.sent[i].Type] = append(newest[w.sent[i].Type], &w.sent[i])
	}
	types := slices.DeleteFunc(newest[:], func(list []*raft.Message) bool { return list == nil })
	if len(types) == 0 {
		w.sayf("nothing happens")
		return
	}
	list := explain.Pick(w.Case, types...)
	age := w.IntN(1 + w.IntN(len(list))) // newer messages are more likely
	msg := *list[age]
	w.sayf("late or duplicate: %s", formatMessage(&msg))
	w.members[msg.To-1].receive(msg)
}

// restart restarts a node, which may lose everything it hasn't synced.
func restart(w *world) {
	m := w.anyNode()
	if w.OneIn(2) {
		w.sayf("node %d restarts and loses its application state and any unsynced commit index", m.id)
		m.SetHardState(m.syncedHard)
		m.loadSnapshot()
	} else {
		w.sayf("node %d restarts", m.id)
	}
	m.start()
}

// SlowDisk does one of the following: delays a node's writes or the application of its committed
// entries; completes each node's oldest write; repeats old write and apply progress reports to a
// node; or makes a node's entry reads fail.
func SlowDisk(w *world) {
	m := w.mostlyLeader()
	switch w.IntN(7) {
	case 0, 1: // stall or resume writes
		m = explain.Pick(w.Case, m, w.anyNode())
		m.slowDisk = !m.slowDisk
		w.sayf("node %d: writes stalled: %v", m.id, m.slowDisk)
	case 2: // stall or resume applying committed entries
		m = explain.Pick(w.Case, m, w.anyNode())
		m.slowApply = !m.slowApply
		w.sayf("node %d: applying stalled: %v", m.id, m.slowApply)
		m.pause(m.slowApply && !w.cfg.AsyncStorage)
	case 3, 4:
		w.sayf("each node's oldest write completes")
		for _, m := range w.members {
			m.write(min(1, len(m.writes)))
		}
	case 5:
		w.sayf("node %d repeats old reports", m.id)
		if w.cfg.AsyncStorage {
			lastDurable := int(m.number) - len(m.writes) // a Ready number
			m.reportPersisted(uint64(w.IntN(1 + lastDurable)))
			m.reportApplied(uint64(w.IntN(1 + int(m.reported))))
		}
	default:
		m.flaky = true
		w.sayf("node %d: from now on Ready fails on its first read of entries, then on its second, until it succeeds",
			m.id)
	}
}

// Unreachable tells a node, usually the leader, that its messages to some node were lost.
func Unreachable(w *world) {
	m := w.mostlyLeader()
	to := w.anyNode().id
	w.sayf("node %d: ReportUnreachable(%d)", m.id, to)
	call := func() { m.node.ReportUnreachable(to) }
	follow := func() { m.probing &^= setOf(to) } // the model now allows another probe
	m.do(nil, call, follow)
}

// Compact compacts the logs or makes a node's snapshot temporarily unavailable.
func Compact(w *world) {
	m := w.mostlyLeader()
	if w.OneIn(6) {
		m.busy = !m.busy
		w.sayf("node %d: snapshot unavailable: %v", m.id, m.busy)
		return
	}

	few := explain.Pick(w.Case, 0, 0, 1, 2)
	keep := uint64(w.Scale(few, 1100))
	w.sayf("all nodes compact their logs, keeping %d applied entries", keep)
	for _, m := range w.members {
		old, _ := m.MemoryStorage.Snapshot()
		first, _ := m.FirstIndex()
		err := m.createSnapshot()
		m.check((err == nil) == (m.applied > old.Metadata.Index), "2ca.8",
			"CreateSnapshot(%d) succeeds only if it is newer", m.applied)

		upTo := m.applied - min(keep, m.applied)
		err = m.Compact(upTo)
		m.check((err == nil) == (upTo >= first), "2ca.8", "Compact(%d) succeeds only if it deletes an entry", upTo)

		newFirst, _ := m.FirstIndex()
		term, err := m.Term(newFirst - 1)
		m.check(newFirst == max(first, upTo+1) && err == nil && term == w.committed[newFirst-1].Term, "2ca.8",
			"after Compact(%d) the log starts there and knows that term", upTo)
	}
}

// createSnapshot stores the application's state as a snapshot. It also checks that CreateSnapshot
// copies the configuration: it passes in its own slices, clears them after the call, and reads the
// snapshot back.
func (m *member) createSnapshot() error {
	conf := m.appliedConf
	for _, ids := range []*[]uint64{&conf.Voters, &conf.VotersOutgoing, &conf.Learners, &conf.LearnersNext} {
		*ids = slices.Clone(*ids)
	}
	if err := m.CreateSnapshot(m.applied, conf, fmt.Append(nil, m.applied)); err != nil {
		return err
	}
	for _, ids := range [][]uint64{conf.Voters, conf.VotersOutgoing, conf.Learners, conf.LearnersNext} {
		clear(ids)
	}
	snap, _ := m.MemoryStorage.Snapshot()
	want := rafttest.FormatConf(m.appliedConf)
	got := rafttest.FormatConf(snap.Metadata.ConfState)
	m.check(got == want, "2ca.10",
		"its snapshot still has %s after the caller of CreateSnapshot clears its lists, not %s", want, got)
	return nil
}

// Snapshot gives a node a snapshot of its leader's state, whether or not the node needs one. This
// way, a snapshot can also reach a node that has the entries it covers but doesn't know they are
// committed.
func Snapshot(w *world) {
	from := w.leader()
	to := w.anyNode()
	if from == nil || !from.maySendSnapshot(to) {
		w.sayf("nothing happens")
		return
	}
	meta := raft.SnapshotMetadata{
		Index:     from.applied,
		Term:      w.committed[from.applied].Term,
		ConfState: from.appliedConf,
	}
	msg := raft.Message{Type: raft.MsgSnap, From: from.id, To: to.id, Term: from.term,
		Snapshot: &raft.Snapshot{Data: fmt.Append(nil, meta.Index), Metadata: meta}}
	w.sayf("unrequested: %s", formatMessage(&msg))
	to.receive(msg)
}

// maySendSnapshot reports whether Raft permits this leader to send a snapshot to a node.
func (m *member) maySendSnapshot(to *member) bool {
	isOtherMember := to != m && m.conf.members().has(to.id)
	return isOtherMember && m.durableTerm == m.term && m.applied > 0
}

// Transfer requests a leadership transfer.
func Transfer(w *world) {
	m := w.mostlyLeader()
	to := w.anyNode().id
	w.sayf("node %d: TransferLeader(%d)", m.id, to)
	var err error
	m.do(nil, func() { err = m.node.TransferLeader(to) }, func() { m.transferRequested(to, err) })
}

// Reconfigure proposes a configuration change, which may be invalid.
func Reconfigure(w *world) {
	m := w.mostlyLeader()
	var cc raft.ConfChange
	n := explain.Pick(w.Case, 1, 1, 1, 2, 3, 0) // the number of single changes
	if w.grows == manyNodes {
		n = w.Scale(n, 20)
	}
	if m.conf.outgoing != 0 && !w.OneIn(3) {
		n = 0 // an empty change leaves the joint configuration
	}
	for range n {
		change := explain.Pick(w.Case, AddVoter, Remove, AddLearner, AddVoter)
		cc.Changes = append(cc.Changes, change(w.anyNode().id))
		cc.Transition = explain.Pick(w.Case, raft.ConfChangeAuto, raft.ConfChangeAuto, raft.ConfChangeAuto,
			raft.ConfChangeJointImplicit, raft.ConfChangeJointExplicit)
	}
	notes := map[raft.ConfChangeTransition]string{
		raft.ConfChangeJointImplicit: ", joint",
		raft.ConfChangeJointExplicit: ", joint until left explicitly",
	}
	w.sayf("node %d: ProposeConfChange(%v)%s", m.id, cc.Changes, notes[cc.Transition])
	m.propose(raft.Entry{Type: raft.EntryConfChange, Data: cc.Encode()})
}

// Read requests read indexes.
func Read(w *world) {
	m := explain.Pick(w.Case, w.anyNode(), w.mostlyLeader())
	n := explain.Pick(w.Case, 1, 1, 2)
	m.readMany(n)
}

// readMany requests n read indexes, or many more in a large case.
func (m *member) readMany(n int) {
	m.burst(fmt.Sprintf("node %d, starting at read %d: ReadIndex", m.id, m.serial+1), n, m.read)
}
