// Generated scripts: the program that drives the nodes. events.go defines the steps of a script,
// and model.go says what each call must do.

package raftharness

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// Script describes what a stage's generated test covers.
type Script struct {
	Stage string
	// Rules are the stage's rules. A failure cites the one named by the failed check, if any.
	Rules []explain.Rule
	// Events occur in addition to ticks, campaigns, proposals, restarts and network faults. Repeat
	// an event to make it more likely.
	Events []Event
	// Extra is the number of nodes that start outside the configuration.
	Extra int
	// Leases makes half of the cases use ReadLease.
	Leases bool
}

// Event is one step of a script. It draws its own arguments.
type Event func(*world)

const (
	electionTicks = 5 // in a small case

	// untilIdle, as a number of message rounds, means "until the nodes are idle". It is also the
	// limit on those rounds. A large case has a higher limit: see world.run.
	untilIdle = 200
)

// Run runs generated scripts on a few nodes and compares each call to a node with a model of the
// contracts. After the script, all faults are cleared and the cluster must make progress.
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
			events = withLargeEvents(events)
			steps = largeSteps
		}
		for range c.Steps(steps) {
			w.details = nil
			rounds := explain.Pick(c, untilIdle, untilIdle, untilIdle, untilIdle, 0, 0, 1, 2, 3)
			event := explain.Pick(c, events...)
			event(w)
			if rounds != untilIdle {
				w.story[len(w.story)-1] += fmt.Sprintf("; message rounds that follow: %d", rounds)
			}
			w.run(rounds)
			w.checkReadies(w.readies[max(0, len(w.readies)-20):]) // the latest 20; all are checked at the end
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
	lagging *member // the node that most events target, or nil

	queue, sent, lost []raft.Message // the messages in flight, all messages so far, and the lost ones
	isolated          set
	muted             raft.MessageType // the network drops messages of this type
	serial            uint64           // a counter that numbers proposals, reads and starts

	committed []raft.Entry      // by index: the entries that any node has committed
	leaders   map[uint64]uint64 // the id of each term's leader
	readies   []handedOut       // all Readies so far

	story   []string        // one line per step
	details []func() string // the calls made in the last step
}

// member is a node with its disk and application. It is also the node's Storage.
type member struct {
	*world
	*raft.MemoryStorage
	id   uint64
	node *raft.RawNode

	syncedHard          raft.HardState    // the hard state as of the last sync
	applied             uint64            // the application's state: the index of the last applied entry
	appliedConf         raft.ConfState    // the configuration at that index
	batches             map[uint64]uint64 // for each batch of forwarded reads: model.startID when it was sent
	slowDisk, slowApply bool              // writes are delayed; applying committed entries is delayed
	flaky               bool              // reads fail during Ready: see member.ready
	busy                bool              // Snapshot is unavailable
	failingRead         int               // if above 0, the number of the Entries call that fails

	model // reset on each start
}

var errRead = errors.New("the disk can't be read")

// InitialState implements raft.Storage. It returns the configuration at the applied index.
func (m *member) InitialState() (raft.HardState, raft.ConfState, error) {
	hard, _, err := m.MemoryStorage.InitialState()
	return hard, m.appliedConf, err
}

// Entries implements raft.Storage. It decrements failingRead and fails when that reaches 0.
func (m *member) Entries(lo, hi, maxBytes uint64) ([]raft.Entry, error) {
	m.failingRead--
	if m.failingRead == 0 {
		return nil, errRead
	}
	return m.MemoryStorage.Entries(lo, hi, maxBytes)
}

// Snapshot implements raft.Storage.
func (m *member) Snapshot() (raft.Snapshot, error) {
	if m.busy {
		return raft.Snapshot{}, raft.ErrSnapshotTemporarilyUnavailable
	}
	return m.MemoryStorage.Snapshot()
}

// newWorld draws a cluster and starts its nodes. Most clusters then elect a leader.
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
	options := w.drawConfig()
	w.sayf("voters %s%s", rafttest.FormatConf(conf), options)
	w.startMembers(conf)
	if !c.OneIn(8) {
		w.electFirstLeader()
	}
	return w
}

// drawConfig draws the configuration for all nodes. It returns the unusual fields as text.
func (w *world) drawConfig() (options string) {
	w.cfg = raft.Config{
		ElectionTicks:       electionTicks,
		MaxMessageBytes:     1 << 20,
		MaxApplyBytes:       1 << 20,
		MaxUncommittedBytes: 1 << 20,
		MaxInflightMessages: 256,
	}
	fewBytes := uint64(40) // a low limit: two small entries fit
	switch w.grows {
	case longLog:
		fewBytes = 1500
	case longTimeouts:
		w.cfg.ElectionTicks = explain.Pick(w.Case, 70, 110, 130)
		options = fmt.Sprint(", ElectionTicks ", w.cfg.ElectionTicks)
	}
	// option decides whether to set an option, with a one in oneIn chance. If the last argument is
	// false, the option is never set.
	option := func(name string, oneIn int, possible bool) bool {
		set := w.OneIn(oneIn) && possible
		if set {
			options += ", " + name
		}
		return set
	}
	const always = true // for that last argument
	w.cfg.AsyncStorage = option("AsyncStorage", 2, always)
	if w.grows == manyReadies && option("AsyncStorage", 2, !w.cfg.AsyncStorage) {
		w.cfg.AsyncStorage = true // drawn a second time, because writes pile up only with AsyncStorage
	}
	w.cfg.DisablePreVote = option("DisablePreVote", 2, always)
	if option("ReadLease", 2, w.script.Leases) {
		w.cfg.ReadMode = raft.ReadLease
	}
	needsCheckQuorum := w.script.Extra > 0 || w.cfg.ReadMode == raft.ReadLease
	w.cfg.DisableCheckQuorum = option("DisableCheckQuorum", 2, !needsCheckQuorum)
	if option(fmt.Sprint("MaxMessageBytes ", fewBytes), 2, always) {
		w.cfg.MaxMessageBytes = fewBytes
	}
	if option("MaxInflightMessages 2", 3, always) {
		w.cfg.MaxInflightMessages = 2
	}
	if option(fmt.Sprint("MaxApplyBytes ", fewBytes), 3, always) {
		w.cfg.MaxApplyBytes = fewBytes
	}
	if option("MaxUncommittedBytes 70", 4, !w.Large()) {
		w.cfg.MaxUncommittedBytes = 70
	}
	return options
}

// startMembers starts a configuration's members and the extra nodes.
func (w *world) startMembers(conf raft.ConfState) {
	founders := uint64(len(members(conf)))
	bootstrap := w.script.Extra > 0 // joining nodes learn the configuration from a snapshot
	if bootstrap {
		w.committed = append(w.committed, raft.Entry{Index: 1, Term: 1}) // Bootstrap's snapshot covers it
	}
	for id := uint64(1); id <= founders+uint64(w.script.Extra); id++ {
		m := &member{world: w, id: id, MemoryStorage: raft.NewMemoryStorage(), batches: map[uint64]uint64{}}
		if !bootstrap {
			m.SetConfState(conf)
		} else if id <= founders {
			m.Bootstrap(conf)
		}
		m.syncedHard, _, _ = m.InitialState()
		if w.Large() && id <= founders { // after a few elections the term needs more than 16 bits
			m.syncedHard.Term = 1<<16 - 3
			m.SetHardState(m.syncedHard)
		}
		m.loadSnapshot()
		w.members = append(w.members, m)
		m.start()
	}
}

// electFirstLeader ticks all nodes and makes node 1 campaign until there is a leader. It gives up
// after four election timeouts.
func (w *world) electFirstLeader() {
	w.sayf("ticks until a leader is elected")
	for range 4 * w.cfg.ElectionTicks {
		if w.leader() != nil {
			return
		}
		for _, m := range w.members {
			m.tick()
		}
		w.members[0].campaign()
		w.run(untilIdle)
	}
}

// healLinks clears the network faults.
func (w *world) healLinks() {
	w.isolated = 0
	w.muted = 0
}

// sayf adds a step to the report.
func (w *world) sayf(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
	w.Logf("%s", w.story[len(w.story)-1])
}

// leader returns the leader with the highest term, or nil.
func (w *world) leader() (newest *member) {
	for _, m := range w.members {
		if m.leads() && (newest == nil || m.term > newest.term) {
			newest = m
		}
	}
	return newest
}

// run lets each node handle a Ready and delivers the messages, for the given number of rounds or
// until nothing happens.
func (w *world) run(rounds int) {
	limit := rounds
	isLargeCase := w.grows != 0
	if rounds == untilIdle && isLargeCase {
		limit += 5 * int(w.serial) // five more rounds per request so far
	}
	for range limit {
		busy := false
		for _, m := range w.members {
			busy = m.work() || busy
		}
		queue := w.queue
		w.queue = nil
		if !busy && len(queue) == 0 {
			return
		}
		for _, msg := range queue {
			w.deliver(msg)
		}
	}
	// The nodes are still busy. That is a failure only if they were supposed to run until idle.
	w.members[0].check(rounds < untilIdle, "", "the nodes become idle without further input")
}

// deliver delivers or drops a message. The sender of a snapshot is told whether it arrived.
func (w *world) deliver(msg raft.Message) {
	w.Spend(1)
	status := raft.SnapshotFinish
	if w.isolated.has(msg.From) || w.isolated.has(msg.To) || msg.Type == w.muted {
		w.lost = append(w.lost, msg)
		status = raft.SnapshotFailure
	} else {
		w.members[msg.To-1].receive(msg)
	}
	if msg.Type == raft.MsgSnap {
		w.members[msg.From-1].reportSnapshot(msg.To, status)
	}
}

func (w *world) send(list []raft.Message) {
	w.queue = append(w.queue, list...)
	w.sent = append(w.sent, list...)
}

// work does what a correct caller would do next, unless the disk is slow. It reports whether there
// was anything to do.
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

// write completes the n oldest writes.
func (m *member) write(n int) {
	if n == 0 {
		return
	}
	for _, w := range m.writes[:n] {
		if w.Snapshot != nil {
			m.check(m.ApplySnapshot(*w.Snapshot) == nil, "2ca.4", "a snapshot newer than the one in Storage")
			m.loadSnapshot()
		}
		m.check(m.Append(w.Entries) == nil, "2ac.2", "entries that extend the log in Storage or replace its tail")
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

// loadSnapshot replaces the application's state with the snapshot in Storage.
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
		m.applied = e.Index
		if e.Type == raft.EntryConfChange {
			m.applyChange(e)
		}
	}
	m.toApply = nil
}

// start starts the node from its disk.
func (m *member) start() {
	m.serial++
	cfg := m.cfg
	cfg.ID = m.id
	cfg.Storage = m
	cfg.Applied = m.applied
	cfg.Rand = rand.New(rand.NewPCG(m.id, m.serial))
	m.slowApply = m.slowApply && cfg.AsyncStorage
	var err error
	m.node, err = raft.NewRawNode(cfg)
	m.check(err == nil, "2ac.9", "NewRawNode succeeds (it returned %v)", err)
	m.started()
}

// recover clears all faults. The cluster must elect a leader and bring all members up to date. It
// must then serve a proposal and reads without a tick.
func (w *world) recover() {
	w.details = nil
	w.sayf("all faults end, and all nodes tick")
	w.healLinks()
	for _, m := range w.members {
		m.slowDisk = false
		m.slowApply = false
		m.busy = false
		m.pause(false)
	}
	for ticks := 0; ticks == 0 || !w.upToDate(); ticks++ {
		cmp.Or(w.leader(), w.members[0]).check(ticks < 100*w.cfg.ElectionTicks,
			onlyIf(w.leader() == nil, "2aa.13")+"2ab.12",
			"a leader that is a voter and whose members have applied its whole log and answered all reads")
		w.details = nil
		w.tickAll()
	}

	// The member with the highest id proposes. The leader must apply that entry without a tick.
	leader := w.leader()
	ids := leader.conf.members().ids()
	last := leader.last()
	proposer := w.members[slices.Max(ids)-1]
	w.details = nil
	w.sayf("node %d: Propose", proposer.id)
	proposer.propose(raft.Entry{Data: []byte("last")})
	w.run(untilIdle)
	leader.check(leader.applied == last+1, "2ab.12 5a.1", "the leader applies the proposal without a tick")

	w.sayf("each member: ReadIndex")
	for _, id := range ids {
		m := w.members[id-1]
		m.read()
		w.run(untilIdle)
		m.check(len(m.reads) == 0, "5c.1", "a read index without a tick")
	}
	if w.has("5c.3") && proposer != leader {
		w.readAfterRestart(proposer)
	}
}

// readAfterRestart restarts a follower and makes it forward a read. While that request is in
// flight, the follower receives all the responses to its earlier requests again. It must not
// mistake any of them for the answer.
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

// upToDate reports whether the cluster has a stable leader and no member is missing anything.
func (w *world) upToDate() bool {
	leader := w.leader()
	if leader == nil {
		return false
	}
	willStepDown := !leader.conf.isVoter(leader.id) || leader.transferee != raft.None
	if willStepDown || leader.conf.autoLeave {
		return false
	}
	for _, p := range leader.now.Progress {
		m := w.members[p.ID-1]
		follows := m.term == leader.term && m.now.SoftState.Lead == leader.id
		hasApplied := p.Match == leader.last() && m.applied == p.Match
		if !follows || !hasApplied || len(m.reads) > 0 {
			return false
		}
	}
	return true
}

// has reports whether the stage under test has the rule with the given id, such as "2ab.7". Some
// checks apply only in the stage that has their rule.
func (w *world) has(id string) bool { return explain.Find(w.script.Rules, id).ID != "" }

// onlyIf returns rules if the condition holds, and otherwise none. Its results can be concatenated.
func onlyIf(condition bool, rules string) string {
	if !condition {
		return ""
	}
	return rules + " "
}

// check fails the test unless ok is true. rules lists the rules, from all stages, that are broken
// if the check fails, such as "2aa.1 2ac.9"; it may be empty. want and args say what should hold.
// The actual result is what the node shows, followed by the state of the other nodes.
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
	if rd := m.compared; rd != nil {
		got = append(got, fmt.Sprintf("Ready %d, MustSync %v: %s", rd.Number, rd.MustSync, FormatReady(rd)))
	}
	got = append(got, m.describe()...)
	for _, p := range m.now.Progress {
		got = append(got, fmt.Sprintf("    its progress for node %d: %v, match %d, next %d, %d in flight",
			p.ID, p.State, p.Match, p.Next, p.Inflight))
	}
	for _, other := range m.members {
		if other != m {
			got = append(got, other.describe()...)
		}
	}
	want = fmt.Sprintf("node %d: ", m.id) + fmt.Sprintf(want, args...)
	explain.Find(m.script.Rules, rules).Failed(m.Case, strings.Join(steps, "\n"), want, strings.Join(got, "\n"))
}

// describe returns a line with the node's state, or no line if the node hasn't started.
func (m *member) describe() []string {
	if m.node == nil {
		return nil
	}
	node := &Node{RawNode: m.node, ID: m.id}
	line := fmt.Sprintf("%s, applied %d", node.Describe(), node.Status().Applied)
	if m.node.InLease() {
		line += ", has a lease"
	}
	return []string{line}
}
