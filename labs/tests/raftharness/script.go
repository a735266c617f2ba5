// Generated scripts: the events, and the program that drives the nodes. model.go says what each
// call must do.

package raftharness

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tinykv/labs/tests/explain"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// Script says what the generated test of a stage is about.
type Script struct {
	Stage string
	// Rules are the rules of the stage. A failure cites the one that its check names, if any.
	Rules []explain.Rule
	// Events are added to ticks, campaigns, proposals, restarts and faults of the network. Repeat
	// one to make it more likely.
	Events []Event
	// Spares is the number of nodes that begin outside the configuration.
	Spares int
	// Leases lets half of the cases use ReadLease.
	Leases bool
}

// Event is one step of a script. It draws its own arguments.
type Event func(*world)

const (
	electionTicks = 5   // in a small case
	untilIdle     = 200 // rounds of messages; a large case gets more for each request
)

// Run runs generated scripts on a few nodes, and compares each call of a node with a model of the
// contracts. After the script all faults end, and the cluster must make progress.
func (s Script) Run(t *testing.T) {
	t.Helper()
	events := slices.Concat([]Event{
		propose, propose, propose, tick, tick, campaign, campaign, cut, cut, heal, late, late, restart,
	}, s.Events)
	explain.Generate(t, s.Stage, explain.Cases(600), func(c *explain.Case) {
		w := newWorld(c, s)
		events := events
		steps := 35
		if c.Large() {
			events, steps = withLargeEvents(events), largeSteps
		}
		for range c.Steps(steps) {
			w.details = nil
			rounds := explain.Pick(c, untilIdle, untilIdle, untilIdle, untilIdle, 0, 0, 1, 2, 3)
			explain.Pick(c, events...)(w)
			if rounds != untilIdle {
				w.story[len(w.story)-1] += fmt.Sprintf("; only %d rounds of messages follow", rounds)
			}
			w.run(rounds)
			w.checkReadies(w.readies[max(0, len(w.readies)-20):])
		}
		w.recover()
		w.checkReadies(w.readies)
	})
	explain.Generate(t, s.Stage, explain.Cases(100), s.checkQuorums)
}

// world is one generated case.
type world struct {
	*explain.Case
	script  Script
	cfg     raft.Config
	members []*member
	grows   growth
	lagging *member // the node that most events concern, or nil

	queue, sent, lost []raft.Message
	isolated          set
	muted             raft.MessageType // the network loses this type
	serial            uint64           // numbers proposals, reads and starts

	committed []raft.Entry      // by index
	leaders   map[uint64]uint64 // by term
	readies   []handedOut

	story   []string        // one line for each step
	details []func() string // the calls of the last step
}

// member is a node with its disk and its application. It is also the node's Storage.
type member struct {
	*world
	*raft.MemoryStorage
	id   uint64
	node *raft.RawNode

	syncedHard          raft.HardState
	applied             uint64
	appliedConf         raft.ConfState
	batches             map[uint64]uint64 // the start in which each batch of reads was sent
	slowDisk, slowApply bool
	flaky, busy         bool // see member.ready; Snapshot is unavailable
	failingRead         int  // if above 0, the number of the call of Entries that fails

	model // begins anew with each start
}

var errRead = errors.New("the disk can't be read")

func (m *member) InitialState() (raft.HardState, raft.ConfState, error) {
	hard, _, err := m.MemoryStorage.InitialState()
	return hard, m.appliedConf, err
}

func (m *member) Entries(lo, hi, maxBytes uint64) ([]raft.Entry, error) {
	if m.failingRead--; m.failingRead == 0 {
		return nil, errRead
	}
	return m.MemoryStorage.Entries(lo, hi, maxBytes)
}

func (m *member) Snapshot() (raft.Snapshot, error) {
	if m.busy {
		return raft.Snapshot{}, raft.ErrSnapshotTemporarilyUnavailable
	}
	return m.MemoryStorage.Snapshot()
}

func newWorld(c *explain.Case, s Script) *world {
	w := &world{Case: c, script: s, leaders: map[uint64]uint64{}, committed: []raft.Entry{{}}}
	conf := explain.Pick(c, Voters(1, 2, 3), Voters(1, 2, 3), Voters(1, 2, 3), Voters(1, 2), Voters(1, 2, 3, 4),
		raft.ConfState{Voters: []uint64{1}, Learners: []uint64{2}},
		raft.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}},
		raft.ConfState{Voters: []uint64{1, 2, 3}, VotersOutgoing: []uint64{1, 4}})
	w.grows = explain.Grows(c, longLog, manyReadies, longLog, manyNodes, manyReadies, longTimeouts)
	if w.grows == manyNodes {
		conf = explain.Pick(c, Voters(1, 2, 3, 4, 5, 6, 7, 8, 9, 10),
			raft.ConfState{Voters: []uint64{1, 9, 10}, Learners: []uint64{2, 3, 4, 5, 6, 7, 8}})
	}
	w.cfg = raft.Config{
		ElectionTicks:       electionTicks,
		MaxMessageBytes:     1 << 20,
		MaxApplyBytes:       1 << 20,
		MaxUncommittedBytes: 1 << 20,
		MaxInflightMessages: 256,
	}
	options, fewBytes := "", uint64(40)
	if w.grows == longLog {
		fewBytes = 1500
	} else if w.grows == longTimeouts {
		w.cfg.ElectionTicks = explain.Pick(c, 70, 110, 130)
		options = fmt.Sprint(", ElectionTicks ", w.cfg.ElectionTicks)
	}
	option := func(name string, possible bool, oneIn int, set func()) {
		if c.OneIn(oneIn) && possible {
			options += ", " + name
			set()
		}
	}
	option("AsyncStorage", true, 2, func() { w.cfg.AsyncStorage = true })
	if w.grows == manyReadies { // only then can writes pile up
		option("AsyncStorage", !w.cfg.AsyncStorage, 2, func() { w.cfg.AsyncStorage = true })
	}
	option("DisablePreVote", true, 2, func() { w.cfg.DisablePreVote = true })
	option("ReadLease", s.Leases, 2, func() { w.cfg.ReadMode = raft.ReadLease })
	option("DisableCheckQuorum", s.Spares == 0 && w.cfg.ReadMode != raft.ReadLease, 2, func() {
		w.cfg.DisableCheckQuorum = true
	})
	option(fmt.Sprint("MaxMessageBytes ", fewBytes), true, 2, func() { w.cfg.MaxMessageBytes = fewBytes })
	option("MaxInflightMessages 2", true, 3, func() { w.cfg.MaxInflightMessages = 2 })
	option(fmt.Sprint("MaxApplyBytes ", fewBytes), true, 3, func() { w.cfg.MaxApplyBytes = fewBytes })
	option("MaxUncommittedBytes 70", !c.Large(), 4, func() { w.cfg.MaxUncommittedBytes = 70 })
	w.sayf("voters %s%s", rafttest.FormatConf(conf), options)

	founders := uint64(len(members(conf)))
	bootstrap := s.Spares > 0 // nodes that join learn the configuration from a snapshot
	if bootstrap {
		w.committed = append(w.committed, raft.Entry{Index: 1, Term: 1})
	}
	for id := uint64(1); id <= founders+uint64(s.Spares); id++ {
		m := &member{world: w, id: id, MemoryStorage: raft.NewMemoryStorage(), batches: map[uint64]uint64{}}
		if !bootstrap {
			m.SetConfState(conf)
		} else if id <= founders {
			m.Bootstrap(conf)
		}
		m.syncedHard, _, _ = m.InitialState()
		if c.Large() && id <= founders { // the terms soon need more than 16 bits
			m.syncedHard.Term = 1<<16 - 3
			m.SetHardState(m.syncedHard)
		}
		m.loadSnapshot()
		w.members = append(w.members, m)
		m.start()
	}
	if c.IntN(8) < 7 {
		w.sayf("ticks until a leader is elected")
		for i := 0; i < 4*w.cfg.ElectionTicks && w.leader() == nil; i++ {
			for _, m := range w.members {
				m.tick()
			}
			w.members[0].campaign()
			w.run(untilIdle)
		}
	}
	return w
}

// sayf adds a step to the report.
func (w *world) sayf(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
	w.Logf("%s", w.story[len(w.story)-1])
}

// leader returns the leader of the highest term, or nil.
func (w *world) leader() (newest *member) {
	for _, m := range w.members {
		if m.leads() && (newest == nil || m.term > newest.term) {
			newest = m
		}
	}
	return newest
}

func (w *world) anyNode() *member {
	if w.lagging != nil && !w.OneIn(3) {
		return w.lagging
	}
	return explain.Pick(w.Case, w.members...)
}

// mostlyLeader draws the node that gets a request.
func (w *world) mostlyLeader() *member {
	m, other := w.anyNode(), w.OneIn(4)
	if leader := w.leader(); leader != nil && !other {
		return leader
	}
	return m
}

func propose(w *world) {
	m := w.mostlyLeader()
	n := explain.Pick(w.Case, 1, 1, 2, 4)
	size := explain.Pick(w.Case, 1, 1, 1, 30)
	m.proposeMany(n, size)
}

func (m *member) proposeMany(n, size int) {
	m.burst(fmt.Sprintf("node %d: Propose", m.id), n, func() {
		m.serial++
		m.propose(raft.Entry{Data: fmt.Appendf(nil, "%0*d", size, m.serial)})
	})
}

// tick ticks one node or all. Leases rely on clocks that run alike.
func tick(w *world) {
	nodes, who := w.members, "all nodes"
	if m := w.anyNode(); w.OneIn(2) && w.cfg.ReadMode != raft.ReadLease {
		nodes, who = []*member{m}, fmt.Sprint("node ", m.id)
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

func campaign(w *world) {
	m := w.anyNode()
	w.sayf("node %d: Campaign()", m.id)
	if m.campaign(); w.grows == longTimeouts { // its term runs away from the others
		w.burst("and again", w.Scale(0, 270), m.campaign)
	}
}

func cut(w *world) {
	switch m := w.anyNode(); w.IntN(4) {
	case 0:
		w.isolated = setOf(m.id)
	case 1:
		w.isolated |= setOf(m.id)
	case 2:
		w.isolated = setOf(w.mostlyLeader().id)
	default:
		w.muted = explain.Pick(w.Case, raft.MsgAppResp, raft.MsgApp, raft.MsgVoteResp, raft.MsgSnap,
			raft.MsgHeartbeatResp,
			raft.MsgTimeoutNow, raft.MsgReadIndexResp)
		w.sayf("the network loses each %v", w.muted)
		return
	}
	w.sayf("nodes %v are isolated", w.isolated)
}

func heal(w *world) {
	w.isolated, w.muted = 0, 0
	lost := w.lost[max(0, len(w.lost)-12):]
	w.lost = nil
	order := w.IntN(3)
	w.sayf("all links work%s",
		[...]string{"", "; the last lost messages arrive", "; the last lost messages arrive in reverse"}[order])
	if order == 2 {
		slices.Reverse(lost)
	}
	if order > 0 {
		w.queue = append(w.queue, lost...)
	}
}

// late delivers an earlier message, whether or not it has arrived before. It draws the type first,
// so that rare types count.
func late(w *world) {
	var newest [raft.MsgReadIndexResp + 1][]*raft.Message
	for i := len(w.sent) - 1; i >= 0; i-- {
		newest[w.sent[i].Type] = append(newest[w.sent[i].Type], &w.sent[i])
	}
	types := slices.DeleteFunc(newest[:], func(list []*raft.Message) bool { return list == nil })
	if len(types) == 0 {
		w.sayf("nothing happens")
		return
	}
	list := explain.Pick(w.Case, types...)
	msg := *list[w.IntN(1+w.IntN(len(list)))]
	w.sayf("late or again: %s", rafttest.FormatMessage(&msg))
	w.members[msg.To-1].receive(msg)
}

func restart(w *world) {
	m, lose := w.anyNode(), w.OneIn(2)
	w.sayf("node %d restarts%s", m.id,
		map[bool]string{true: ", and loses its application's state and an unsynced commit index"}[lose])
	if lose {
		m.SetHardState(m.syncedHard)
		m.loadSnapshot()
	}
	m.start()
}

// SlowDisk delays the writes or the application of a node, lets one write end, or repeats an old
// report.
func SlowDisk(w *world) {
	switch m := w.mostlyLeader(); w.IntN(7) {
	case 0, 1:
		m = explain.Pick(w.Case, m, w.anyNode())
		m.slowDisk = !m.slowDisk
		w.sayf("node %d: writes wait: %v", m.id, m.slowDisk)
	case 2:
		m = explain.Pick(w.Case, m, w.anyNode())
		m.slowApply = !m.slowApply
		w.sayf("node %d: committed entries wait: %v", m.id, m.slowApply)
		m.pause(m.slowApply && !w.cfg.AsyncStorage)
	case 3, 4:
		w.sayf("the oldest write of each node ends")
		for _, m := range w.members {
			m.write(min(1, len(m.writes)))
		}
	case 5:
		w.sayf("node %d repeats old reports", m.id)
		if w.cfg.AsyncStorage {
			m.reportPersisted(uint64(w.IntN(1 + int(m.number) - len(m.writes))))
			m.reportApplied(uint64(w.IntN(1 + int(m.reported))))
		}
	default:
		m.flaky = true
		w.sayf("node %d: from now on Ready fails at its first read of entries, then at its second, until it succeeds",
			m.id)
	}
}

// Unreachable reports lost messages to a leader.
func Unreachable(w *world) {
	m, to := w.mostlyLeader(), w.anyNode().id
	w.sayf("node %d: ReportUnreachable(%d)", m.id, to)
	m.do(nil, func() { m.node.ReportUnreachable(to) }, func() { m.probing &^= setOf(to) })
}

// Compact compacts the logs, or makes a node's snapshot unavailable for a while.
func Compact(w *world) {
	if m := w.mostlyLeader(); w.OneIn(6) {
		m.busy = !m.busy
		w.sayf("node %d: its snapshot is unavailable: %v", m.id, m.busy)
		return
	}
	keep := uint64(w.Scale(explain.Pick(w.Case, 0, 0, 1, 2), 1100))
	w.sayf("all nodes compact their logs, and keep %d applied entries", keep)
	for _, m := range w.members {
		old, _ := m.MemoryStorage.Snapshot()
		first, _ := m.FirstIndex()
		err := m.createSnapshot()
		m.check((err == nil) == (m.applied > old.Metadata.Index), "2ca.8",
			"CreateSnapshot(%d) succeeds only if it is newer", m.applied)
		upTo := m.applied - min(keep, m.applied)
		err = m.Compact(upTo)
		m.check((err == nil) == (upTo >= first), "2ca.8", "Compact(%d) succeeds only if it deletes an entry", upTo)
		now, _ := m.FirstIndex()
		term, err := m.Term(now - 1)
		m.check(now == max(first, upTo+1) && err == nil && term == w.committed[now-1].Term, "2ca.8",
			"after Compact(%d) the log begins there, and knows that term", upTo)
	}
}

// createSnapshot stores the application's state. The configuration belongs to the caller, so all
// its lists are overwritten afterwards.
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
		"its snapshot has %s after the caller of CreateSnapshot has cleared its lists, and not %s", want, got)
	return nil
}

// Snapshot gives a node a snapshot of its leader's state, whether or not it needs one. The node may
// have the entries, and not know that they are committed.
func Snapshot(w *world) {
	from, to := w.leader(), w.anyNode()
	if from == nil || from == to || from.durableTerm != from.term || !from.conf.members().has(to.id) ||
		from.applied == 0 {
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
	w.sayf("unrequested: %s", rafttest.FormatMessage(&msg))
	to.receive(msg)
}

// Transfer requests a leadership transfer.
func Transfer(w *world) {
	m, to := w.mostlyLeader(), w.anyNode().id
	w.sayf("node %d: TransferLeader(%d)", m.id, to)
	var err error
	m.do(nil, func() { err = m.node.TransferLeader(to) }, func() { m.transferRequested(to, err) })
}

// Reconfigure proposes a configuration change, which may be impossible.
func Reconfigure(w *world) {
	m := w.mostlyLeader()
	var cc raft.ConfChange
	n := explain.Pick(w.Case, 1, 1, 1, 2, 3, 0)
	if w.grows == manyNodes {
		n = w.Scale(n, 20)
	}
	if m.conf.outgoing != 0 && !w.OneIn(3) {
		n = 0
	}
	for range n {
		cc.Changes = append(cc.Changes, explain.Pick(w.Case, AddVoter, Remove, AddLearner, AddVoter)(w.anyNode().id))
		cc.Transition = explain.Pick(w.Case, raft.ConfChangeAuto, raft.ConfChangeAuto, raft.ConfChangeAuto,
			raft.ConfChangeJointImplicit,
			raft.ConfChangeJointExplicit)
	}
	w.sayf("node %d: ProposeConfChange(%v)%s",
		m.id, cc.Changes, [...]string{"", ", joint", ", joint until it is left"}[cc.Transition])
	m.propose(raft.Entry{Type: raft.EntryConfChange, Data: cc.Encode()})
}

// Read requests read indexes.
func Read(w *world) {
	m := explain.Pick(w.Case, w.anyNode(), w.mostlyLeader())
	n := explain.Pick(w.Case, 1, 1, 2)
	m.readMany(n)
}

func (m *member) readMany(n int) {
	m.burst(fmt.Sprintf("node %d, from read %d on: ReadIndex", m.id, m.serial+1), n, m.read)
}

// run lets each node handle a Ready and delivers the messages, for some rounds or until nothing
// happens.
func (w *world) run(rounds int) {
	limit := rounds
	if rounds == untilIdle && w.grows != 0 {
		limit += 5 * int(w.serial)
	}
	for range limit {
		busy := false
		for _, m := range w.members {
			busy = m.work() || busy
		}
		queue := w.queue
		if w.queue = nil; !busy && len(queue) == 0 {
			return
		}
		for _, msg := range queue {
			status := raft.SnapshotFinish
			if w.isolated&setOf(msg.From, msg.To) != 0 || msg.Type == w.muted {
				w.lost = append(w.lost, msg)
				status = raft.SnapshotFailure
			} else {
				w.members[msg.To-1].receive(msg)
			}
			if msg.Type == raft.MsgSnap {
				w.members[msg.From-1].reportSnapshot(msg.To, status)
			}
		}
	}
	w.members[0].check(rounds < untilIdle, "", "the nodes become idle without further input")
}

func (w *world) send(list []raft.Message) {
	w.queue = append(w.queue, list...)
	w.sent = append(w.sent, list...)
}

// work does what a correct caller does next, unless the disk is slow. It reports whether there was
// anything to do.
func (m *member) work() bool {
	busy := m.takeReady()
	if !m.slowDisk && len(m.writes) > 0 {
		m.write(len(m.writes))
		busy = true
	}
	if m.cfg.AsyncStorage && !m.slowApply && len(m.toApply) > 0 {
		m.apply()
		m.reportApplied(m.applied)
		busy = true
	}
	return busy
}

// write ends the oldest n writes.
func (m *member) write(n int) {
	if n == 0 {
		return
	}
	for _, w := range m.writes[:n] {
		if w.Snapshot != nil {
			m.check(m.ApplySnapshot(*w.Snapshot) == nil, "2ca.4", "a snapshot that is newer than the one in Storage")
			m.loadSnapshot()
		}
		m.check(m.Append(w.Entries) == nil, "2ac.2", "entries that follow the log in Storage, or replace its end")
		if !w.HardState.IsEmpty() {
			m.SetHardState(w.HardState)
		}
		if w.MustSync {
			m.syncedHard, _, _ = m.InitialState()
		}
		m.send(w.Deferred())
	}
	if m.cfg.AsyncStorage {
		m.reportPersisted(m.writes[n-1].Number)
		return
	}
	m.apply()
	m.advance()
}

// loadSnapshot replaces the application's state by the snapshot in Storage.
func (m *member) loadSnapshot() {
	snap, _ := m.MemoryStorage.Snapshot()
	m.applied = snap.Metadata.Index
	m.appliedConf = snap.Metadata.ConfState
}

func (m *member) apply() {
	for _, e := range m.toApply {
		if e.Index <= m.applied {
			continue // a snapshot covers it
		}
		if m.applied = e.Index; e.Type == raft.EntryConfChange {
			m.applyChange(e)
		}
	}
	m.toApply = nil
}

// start starts the node from its disk.
func (m *member) start() {
	m.serial++
	cfg := m.cfg
	cfg.ID, cfg.Storage, cfg.Applied, cfg.Rand = m.id, m, m.applied, rand.New(rand.NewPCG(m.id, m.serial))
	m.slowApply = m.slowApply && cfg.AsyncStorage
	var err error
	m.node, err = raft.NewRawNode(cfg)
	m.check(err == nil, "2ac.9", "NewRawNode succeeds, but it returns %v", err)
	m.started()
}

// recover ends all faults. The cluster must elect a leader and bring all members up to date. Then
// it serves a proposal and reads without a tick.
func (w *world) recover() {
	w.details = nil
	w.sayf("all faults end, and all nodes tick")
	w.isolated, w.muted = 0, 0
	for _, m := range w.members {
		m.slowDisk = false
		m.slowApply = false
		m.busy = false
		m.pause(false)
	}
	for ticks := 0; ticks == 0 || !w.upToDate(); ticks++ {
		w.members[0].check(ticks < 100*w.cfg.ElectionTicks, "2aa.13 2ab.12 2ca.3 3aa.11 3ab.10 5a.7",
			"a leader with a vote, whose members have applied its whole log and answered all reads")
		w.details = nil
		w.tickAll()
	}
	leader := w.leader()
	ids := leader.conf.members().ids()
	last := leader.last()
	w.details = nil
	w.sayf("node %d: Propose", ids[len(ids)-1])
	w.members[ids[len(ids)-1]-1].propose(raft.Entry{Data: []byte("last")})
	w.run(untilIdle)
	leader.check(leader.applied == last+1, "2ab.12 5a.1 5b.4", "the leader applies the proposal without a tick")
	w.sayf("each member: ReadIndex")
	for _, id := range ids {
		m := w.members[id-1]
		m.read()
		w.run(untilIdle)
		m.check(len(m.reads) == 0, "5c.1", "a read index without a tick")
	}
	if last := w.members[ids[len(ids)-1]-1]; w.has("5c.3") && last != leader {
		w.readAfterRestart(last)
	}
}

// readAfterRestart gives a restarted follower all earlier responses while its first batch of reads
// is in flight.
func (w *world) readAfterRestart(m *member) {
	w.details = nil
	w.sayf("node %d restarts; 1 tick; ReadIndex; all earlier responses to its reads arrive again", m.id)
	m.start()
	w.tickAll()
	m.read()
	m.work()
	for _, msg := range w.sent {
		if msg.Type == raft.MsgReadIndexResp && msg.To == m.id {
			m.receive(msg)
		}
	}
	w.run(untilIdle)
	m.check(len(m.reads) == 0, "5c.1", "a read index without a tick")
}

func (w *world) upToDate() bool {
	leader := w.leader()
	if leader == nil || !leader.conf.isVoter(leader.id) || leader.conf.autoLeave || leader.transferee != raft.None {
		return false
	}
	return !slices.ContainsFunc(leader.now.Progress, func(p raft.ProgressStatus) bool {
		m := w.members[p.ID-1]
		return p.Match != leader.last() || m.applied != p.Match || m.term != leader.term ||
			m.now.SoftState.Lead != leader.id || len(m.reads) > 0
	})
}

// has reports whether the stage has this rule. It guards the checks that later stages leave open.
func (w *world) has(id string) bool {
	return slices.ContainsFunc(w.script.Rules, func(r explain.Rule) bool { return r.ID[len("INV-"):] == id })
}

// check fails the test unless ok. rules lists the rules of all stages that demand it.
func (m *member) check(ok bool, rules, want string, args ...any) {
	if ok {
		return
	}
	const lastCalls = 12
	steps := slices.Clone(m.story)
	for _, line := range m.details[max(0, len(m.details)-lastCalls):] {
		steps = append(steps, "    "+line())
	}
	var got []string
	for _, o := range m.members {
		if o.node != nil {
			got = append(got,
				(&Node{RawNode: o.node, ID: o.id}).Describe()+fmt.Sprint(", applied ", o.node.Status().Applied))
		}
	}
	explain.Cite(m.Case, m.script.Rules, rules, strings.Join(steps, "\n"),
		fmt.Sprintf("node %d: ", m.id)+fmt.Sprintf(want, args...),
		strings.Join(got, "\n"))
}
