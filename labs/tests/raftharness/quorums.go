// Elections and commits in groups of any size.

package raftharness

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"tinykv/internal/explain"
	"tinykv/raft"
)

// group is one real node among voters that the test simulates by sending their responses. This
// allows hundreds of voters, with arbitrary ids.
type group struct {
	*explain.Case
	rules  []explain.Rule
	conf   raft.ConfState
	id     uint64
	others []uint64 // the other voters
	disk   *raft.MemoryStorage
	node   *raft.RawNode
	story  string // what the test has done, for the failure report
}

// checkQuorums checks that a node wins, loses and commits exactly when a quorum has responded.
func (s Script) checkQuorums(c *explain.Case) {
	// A small group has 2 to 5 voters. The ids may be far apart, which catches code that stores
	// them in a bit set or in 32 bits.
	size := explain.Grows(c, 270, 70, 18, 9) + 2 + c.IntN(4)
	distance := explain.Pick[uint64](c, 1, 64, 1<<32)
	g := &group{Case: c, rules: s.Rules, disk: raft.NewMemoryStorage()}
	var ids []uint64
	for i := range uint64(size) {
		ids = append(ids, 1+i*distance)
	}
	g.id = explain.Pick(c, ids...)
	g.conf.Voters = ids
	if c.OneIn(3) { // a joint configuration whose two halves overlap
		g.conf.Voters = ids[size/3:]
		g.conf.VotersOutgoing = ids[:size-size/4]
	}
	g.others = slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return id == g.id })

	// Start the node and make it campaign.
	g.disk.SetConfState(g.conf)
	var err error
	g.node, err = raft.NewRawNode(raft.Config{ID: g.id, Storage: g.disk, ElectionTicks: 10,
		DisablePreVote: true, Rand: rand.New(rand.NewPCG(1, 1))})
	g.check(err == nil, "2ac.9", "NewRawNode succeeds", err)
	g.story = fmt.Sprintf("node %d campaigns; %d voters, %d outgoing voters; the ids are 1, %d, …",
		g.id, len(g.conf.Voters), len(g.conf.VotersOutgoing), 1+distance)
	g.Logf("%s", g.story)
	g.note("Campaign", g.node.Campaign())
	g.checkBroadcast(raft.MsgVote, "2aa.7")
	if g.elect() {
		g.replicate()
	}
}

// check fails the case unless ok is true. For rules, see member.check.
func (g *group) check(ok bool, rules, want string, got any) {
	if !ok {
		explain.Find(g.rules, rules).Failed(g.Case, g.story, want, fmt.Sprint(got))
	}
}

func (g *group) ifJoint(rules string) string { return onlyIf(len(g.conf.VotersOutgoing) > 0, rules) }

// note adds a call's error to the story, because it explains why a later check fails.
func (g *group) note(call string, err error) {
	if err != nil {
		g.story += fmt.Sprintf("\n%s returns an error: %v", call, err)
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

// checkBroadcast handles all Readies. Each of the other voters must be sent a message of the given
// type.
func (g *group) checkBroadcast(t raft.MessageType, rules string) {
	got := map[uint64]bool{}
	for i := 0; i < MaxReadies && g.node.HasReady(); i++ {
		rd, err := g.node.Ready()
		g.check(err == nil && g.disk.Append(rd.Entries) == nil, "2ac.2", "a Ready whose entries can be appended "+
			"to the log", err)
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

// respond delivers a response from each of the other voters in turn, starting with a random one. It
// calls response to build each message, and next after each voter. If next returns false, no more
// voters respond.
func (g *group) respond(response func(from uint64) raft.Message, next func() bool) {
	story := g.story
	first := g.IntN(len(g.others))
	for i, from := range slices.Concat(g.others[first:], g.others[:first]) {
		msg := response(from)
		msg.From = from
		msg.To = g.id
		msg.Term = 1
		g.story = fmt.Sprintf("%s\n%d voters respond, the last one with %s", story, i+1, formatMessage(&msg))
		for range 1 + i%2 { // every other response arrives twice
			err := g.node.Step(msg)
			g.check(err == nil, "", "Step accepts the message", err)
		}
		if !next() {
			return
		}
	}
}

// elect makes the other voters grant or refuse their votes, and checks the node's role after each
// response. It reports whether the node won.
func (g *group) elect() (won bool) {
	granted := map[uint64]bool{g.id: true}
	rejectOneIn := explain.Pick(g.Case, 1000, 1000, 4, 1) // almost none, a quarter or all of the voters reject
	if g.Large() {
		rejectOneIn = explain.Grows(g.Case, 4, 4, 4, 4, 1)
	}
	vote := func(from uint64) raft.Message {
		granted[from] = !g.OneIn(rejectOneIn)
		return raft.Message{Type: raft.MsgVoteResp, Reject: !granted[from]}
	}
	mayGrant := func(id uint64) bool {
		yes, responded := granted[id]
		return yes || !responded
	}
	want := raft.StateCandidate
	g.respond(vote, func() bool {
		if g.quorum(func(id uint64) bool { return granted[id] }) {
			want = raft.StateLeader
		} else if !g.quorum(mayGrant) {
			want = raft.StateFollower
		}
		got := g.node.Status().SoftState.State
		rules := onlyIf(got == raft.StateLeader, "2aa.4") + onlyIf(want == raft.StateFollower, "2aa.10")
		g.check(got == want, g.ifJoint("3ab.6")+rules, fmt.Sprint("it is a ", want), got)
		return want == raft.StateCandidate
	})
	return want == raft.StateLeader
}

// replicate checks a new leader's commit index after each acknowledgement.
func (g *group) replicate() {
	const last = 3
	g.story += "\nit appends entries 1 to 3 and ticks"
	for range last - 1 { // entry 1 is the new term's empty entry
		g.note("Propose", g.node.Propose([]byte("x")))
	}
	g.checkBroadcast(raft.MsgApp, "2ab.12")
	g.node.Tick()
	g.checkBroadcast(raft.MsgHeartbeat, "2ab.12")
	match := map[uint64]uint64{g.id: last}
	ack := func(from uint64) raft.Message {
		match[from] = explain.Pick[uint64](g.Case, 3, 3, 2, 1)
		return raft.Message{Type: raft.MsgAppResp, Index: match[from]}
	}
	g.respond(ack, func() bool {
		want := uint64(last)
		for want > 0 && !g.quorum(func(id uint64) bool { return match[id] >= want }) {
			want--
		}
		got := g.node.HardState().Commit
		g.check(got == want, g.ifJoint("3ab.6")+"2ab.5", fmt.Sprint("commit ", want), got)
		return true
	})
}
