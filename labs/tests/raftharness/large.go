// Large cases: the events that only they have, and groups of hundreds of voters.

package raftharness

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"tinykv/labs/tests/explain"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// growth says what is large in a case. It is 0 in a small one.
type growth int

const (
	longLog     growth = iota + 1 // hundreds of requests between two Readies
	manyReadies                   // hundreds of Readies, each with one request
	manyNodes
	longTimeouts
)

// largeSteps is the length of a large script, whose steps do much more than those of a small one.
const largeSteps = 14

// withLargeEvents returns the events of a large case. Half of them bring a burst together with a
// fault, which chance would seldom do in so few cases.
func withLargeEvents(events []Event) []Event {
	return slices.Concat(events, slices.Repeat([]Event{diverge, lag, lag}, len(events)/3))
}

// burst makes n requests, or many more in a large case. what names them in the story.
func (w *world) burst(what string, n int, request func()) {
	switch w.grows { // the longest bursts end, so that the case stays fast
	case longLog:
		n += explain.Pick(w.Case, 0, 70, 130, 270, 1100/(1+int(w.serial)/1000))
	case manyReadies:
		n += explain.Pick(w.Case, 0, 20, 20, 70, 270/(1+int(w.serial)/250))
		what += " and a round of messages"
	}
	w.sayf("%s, %d times", what, n)
	for range n {
		if request(); w.grows == manyReadies {
			w.run(1)
		}
	}
}

// diverge replaces a leader that has entries of its own. Its writes may end only afterwards.
func diverge(w *world) {
	old := w.mostlyLeader()
	slow := w.cfg.AsyncStorage && !w.OneIn(3)
	w.isolated = setOf(old.id)
	w.muted = 0
	old.slowDisk = slow
	w.sayf("only node %d is isolated; its writes wait: %v", old.id, slow)
	old.proposeMany(1, 1)
	w.electOtherThan(old)
	next := w.mostlyLeader()
	next.proposeMany(1, 1)
	if w.run(untilIdle); next != old && w.OneIn(2) { // the next leader must search for the common entry
		w.restartLeader(next, old)
	}
	w.reconnect(old)
}

func (w *world) electOtherThan(old *member) {
	w.sayf("ticks until a new leader is elected")
	for i := 0; i < 4*w.cfg.ElectionTicks && (w.leader() == nil || w.leader() == old); i++ {
		w.tickAll()
	}
}

// restartLeader waits for a new term. The leader of that term is not old, which may be nil.
func (w *world) restartLeader(leader, old *member) {
	w.sayf("node %d restarts", leader.id)
	leader.start()
	w.electOtherThan(old)
}

// lag lets requests pile up behind a node that is cut off or slow, or behind lost responses.
func lag(w *world) {
	m := w.anyNode()
	w.isolated, w.muted = 0, 0
	switch w.IntN(6) {
	case 0:
		w.isolated = setOf(m.id)
		w.sayf("only node %d is isolated", m.id)
	case 1:
		m.slowDisk = true
		w.sayf("all links work, and the writes of node %d wait", m.id)
	default:
		w.muted = explain.Pick(w.Case, raft.MsgAppResp, raft.MsgHeartbeatResp)
		w.sayf("the network loses each %v, and nothing else", w.muted)
	}
	w.lagging = m
	ownEvent := func() { // the stage's own events meet the backlog
		explain.Pick(w.Case, w.script.Events...)(w)
		w.run(untilIdle)
	}
	if ownEvent(); w.muted == raft.MsgHeartbeatResp {
		w.mostlyLeader().readMany(1)
	} else {
		w.mostlyLeader().proposeMany(1, 1)
	}
	w.run(untilIdle)
	if w.muted == raft.MsgAppResp && w.OneIn(2) { // a new leader inherits the backlog
		w.restartLeader(w.mostlyLeader(), nil)
	}
	ownEvent()
	ownEvent()
	if w.lagging = nil; w.grows == longTimeouts {
		w.sayf("all nodes: %d ticks", w.cfg.ElectionTicks)
		for range w.cfg.ElectionTicks {
			w.tickAll()
		}
	}
	w.reconnect(m)
}

// reconnect repairs the network, and lets the waiting writes of a node end in portions.
func (w *world) reconnect(m *member) {
	portion := explain.Pick(w.Case, 1, 1, 20, 1000)
	if w.OneIn(2) {
		w.sayf("the last lost messages arrive")
		w.queue = append(w.queue, w.lost[max(0, len(w.lost)-600):]...)
		w.lost = nil
		w.isolated, w.muted = 0, 0
		w.run(untilIdle)
	}
	w.sayf("all links work; 1 tick; the writes of node %d end, %d at a time", m.id, portion)
	w.isolated, w.muted = 0, 0
	w.tickAll()
	for left := len(m.writes); left > 0; left -= portion {
		m.write(min(portion, len(m.writes)))
		w.run(1)
	}
	m.slowDisk = false
}

func (w *world) tickAll() {
	for _, m := range w.members {
		m.tick()
	}
	w.run(untilIdle)
}

// group is one node among voters that exist only as messages. So there may be hundreds of them,
// with any ids.
type group struct {
	*explain.Case
	rules  []explain.Rule
	conf   raft.ConfState
	id     uint64
	others []uint64 // the other voters
	disk   *raft.MemoryStorage
	node   *raft.RawNode
	story  string
}

// checkQuorums checks that a node wins, loses and commits exactly when a quorum has responded.
func (s Script) checkQuorums(c *explain.Case) {
	size := explain.Grows(c, 270, 70, 18, 9) + 2 + c.IntN(4)
	distance := explain.Pick[uint64](c, 1, 64, 1<<32)
	g := &group{Case: c, rules: s.Rules, disk: raft.NewMemoryStorage()}
	var ids []uint64
	for i := range uint64(size) {
		ids = append(ids, 1+i*distance)
	}
	g.id, g.conf.Voters = explain.Pick(c, ids...), ids
	if c.OneIn(3) {
		g.conf.Voters = ids[size/3:]
		g.conf.VotersOutgoing = ids[:size-size/4]
	}
	g.others = slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return id == g.id })
	g.disk.SetConfState(g.conf)
	var err error
	g.node, err = raft.NewRawNode(raft.Config{ID: g.id, Storage: g.disk, ElectionTicks: 10,
		DisablePreVote: true, Rand: rand.New(rand.NewPCG(1, 1))})
	g.check(err == nil, "2ac.9", "NewRawNode succeeds", err)
	g.story = fmt.Sprintf("node %d campaigns; %d voters, %d outgoing voters; the ids are 1, %d, …",
		g.id, len(g.conf.Voters), len(g.conf.VotersOutgoing), 1+distance)
	g.Logf("%s", g.story)
	_ = g.node.Campaign()
	g.checkBroadcast(raft.MsgVote, "2aa.7")
	if g.elect() {
		g.replicate()
	}
}

func (g *group) check(ok bool, rules, want string, got any) {
	if !ok {
		explain.Cite(g.Case, g.rules, rules, g.story, want, fmt.Sprint(got))
	}
}

// quorum reports whether a condition holds for a quorum.
func (g *group) quorum(holds func(id uint64) bool) bool {
	for _, voters := range [][]uint64{g.conf.Voters, g.conf.VotersOutgoing} {
		n := 0
		for _, id := range voters {
			if holds(id) {
				n++
			}
		}
		if len(voters) > 0 && 2*n <= len(voters) {
			return false
		}
	}
	return true
}

// checkBroadcast handles all Readies. Each other voter must get a message of this type.
func (g *group) checkBroadcast(t raft.MessageType, rules string) {
	got := map[uint64]bool{}
	for i := 0; i < maxReadies && g.node.HasReady(); i++ {
		rd, err := g.node.Ready()
		g.check(err == nil && g.disk.Append(rd.Entries) == nil, "2ac.2", "a Ready that fits the log", err)
		for _, msg := range rd.Messages {
			got[msg.To] = got[msg.To] || msg.Type == t
		}
		g.node.Advance()
	}
	for _, id := range g.others {
		if !got[id] {
			g.check(false, rules, fmt.Sprintf("a %v for node %d", t, id), "none")
		}
	}
}

// respond delivers a response from each other voter in turn, some of them twice, until next
// returns false.
func (g *group) respond(response func(from uint64) raft.Message, next func() bool) {
	story, first := g.story, g.IntN(len(g.others))
	for i, from := range slices.Concat(g.others[first:], g.others[:first]) {
		msg := response(from)
		msg.From = from
		msg.To = g.id
		msg.Term = 1
		g.story = fmt.Sprintf("%s\n%d voters respond, the last one with %s", story, i+1, rafttest.FormatMessage(&msg))
		for range 1 + i%2 {
			err := g.node.Step(msg)
			g.check(err == nil, "", "Step accepts the message", err)
		}
		if !next() {
			return
		}
	}
}

// elect reports whether the node wins.
func (g *group) elect() (won bool) {
	granted := map[uint64]bool{g.id: true}
	rejectOneIn := explain.Pick(g.Case, 1000, 1000, 4, 1)
	if g.Large() {
		rejectOneIn = explain.Grows(g.Case, 4, 4, 4, 4, 1)
	}
	g.respond(func(from uint64) raft.Message {
		granted[from] = !g.OneIn(rejectOneIn)
		return raft.Message{Type: raft.MsgVoteResp, Reject: !granted[from]}
	}, func() bool {
		want := raft.StateCandidate
		if won = g.quorum(func(id uint64) bool { return granted[id] }); won {
			want = raft.StateLeader
		} else if !g.quorum(func(id uint64) bool { yes, responded := granted[id]; return yes || !responded }) {
			want = raft.StateFollower
		}
		got := g.node.Status().SoftState.State
		g.check(got == want, "2aa.4 3ab.6", fmt.Sprint("it is a ", want), got)
		return want == raft.StateCandidate
	})
	return won
}

func (g *group) replicate() {
	const last = 3
	g.story += "\nit appends the entries 1 to 3, and ticks"
	for range last - 1 {
		_ = g.node.Propose([]byte("x"))
	}
	g.checkBroadcast(raft.MsgApp, "2ab.12")
	g.node.Tick()
	g.checkBroadcast(raft.MsgHeartbeat, "2ab.12")
	match := map[uint64]uint64{g.id: last}
	g.respond(func(from uint64) raft.Message {
		match[from] = explain.Pick[uint64](g.Case, 3, 3, 2, 1)
		return raft.Message{Type: raft.MsgAppResp, Index: match[from]}
	}, func() bool {
		want := uint64(last)
		for want > 0 && !g.quorum(func(id uint64) bool { return match[id] >= want }) {
			want--
		}
		got := g.node.HardState().Commit
		g.check(got == want, "2ab.5 3ab.6", fmt.Sprint("commit ", want), got)
		return true
	})
}
