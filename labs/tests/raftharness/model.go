// The model of a node's inputs: how each call must change its state, and which messages it must or
// may trigger.
//
// The member type (script.go) holds a real node and its model. Every call to the node goes through
// member.do. A function that "follows" a call updates the model as the contracts require for that
// call. Where a contract leaves a choice, the model adopts the node's choice.
//
// Each check names the handout rules that are broken if it fails: "2aa.6" stands for INV-2aa.6.

package raftharness

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// model is what the contracts say about a node since it started.
type model struct {
	before, now raft.Status // the node's real status before and after the last call
	startID     uint64      // identifies this start of the node: world.serial at that time

	term, vote, commit uint64
	log                []raft.Entry // by index, including entries covered by snapshots
	conf               config
	expected           []expected // messages expected in the next Ready

	cause        cause // why the node may campaign in this call
	ticks        int   // since the start
	noVoteBefore int   // until this tick, the node assumes that a leader is alive

	// The model can't see the election timer, so it keeps an upper and a lower bound. The node may
	// campaign once the upper bound has reached the shortest election timeout. It must campaign
	// before the lower bound reaches the longest.
	waited  int // upper bound: ticks since the election timer was definitely reset
	overdue int // lower bound: ticks since the election timer may have been reset

	wasVoter bool   // the node has been a voter since it started, or wasn't a member when it started
	calledIn uint64 // the term of the last TimeoutNow
	yes, no  set    // the nodes that have voted for or against it in this term and role
	counted  set    // the grants that the current campaign has definitely counted

	reading // see model_reads.go
	leadership
	output // see model_ready.go
}

// leadership is the model of a leader's term.
type leadership struct {
	termStart     uint64           // the index of the term's first entry
	match         [maxNodes]uint64 // by node id
	probing       set              // members that haven't responded to a probe
	transferee    uint64
	transferTicks int            // ticks since the transfer began
	timeoutNow    uint64         // the transferee, while it has the whole log
	revoked       bool           // a TimeoutNow was due in this term, so the leader has no lease
	roundAt       map[uint64]int // the tick at which each heartbeat round was sent
	leaseUntil    [maxNodes]int  // by node id: the tick until which that member has granted a lease
	rounds
}

// expected is a message that the next Ready must contain. If the rules field equals the constant
// optional, the Ready may omit the message.
type expected struct {
	raft.Message
	rules string
	upTo  uint64 // an acknowledgement may carry any index from Index up to this one

	// A rejection may also use this entry as its hint.
	otherHint raft.Entry
}

// cause is a node's reason for campaigning.
type cause uint8

const (
	noCause cause = iota
	timeout       // the election timeout may have passed, or the test has called Campaign
	called        // the leader has sent TimeoutNow
)

func (m *member) leads() bool  { return m.now.SoftState.State == raft.StateLeader }
func (m *member) last() uint64 { return uint64(len(m.log) - 1) }

// starts reports whether the call being checked is NewRawNode.
func (m *member) starts() bool { return m.before.ID == raft.None }

// hasJustWon reports whether the call being checked has made the node the leader.
func (m *member) hasJustWon() bool { return m.leads() && m.before.SoftState.State != raft.StateLeader }

// quorumWithSelf reports whether the node and the members that satisfy a condition form a quorum.
func (m *member) quorumWithSelf(holds func(id uint64) bool) bool {
	return m.conf.quorum(setWhere(holds) | setOf(m.id))
}

// optional is the rules value for a message that the node may send but doesn't have to.
const optional = ""

// expect adds a message that the given rules require in the next Ready.
func (m *member) expect(rules string, msg raft.Message) {
	msg.From = m.id
	if msg.Term == 0 {
		msg.Term = m.term
	}
	m.expected = append(m.expected, expected{Message: msg, rules: rules, upTo: msg.Index})
}

// do makes one call to the node and checks its effect. It runs call to call the node and follow to
// update the model, then compares the node's status with the model. line describes the call in a
// failure report; it is nil if the call doesn't need a line of its own.
func (m *member) do(line func() string, call, follow func()) {
	if line != nil {
		m.details = append(m.details, line)
	}
	m.before = m.now
	m.cause = noCause
	m.unchecked = true
	call()
	m.now = m.node.Status()
	follow()
	m.compareRole()
	if m.leads() {
		m.compareLeader()
	}
	m.compareLog()
}

// started builds the model from the disk.
func (m *member) started() {
	hard, conf, _ := m.InitialState()
	first, _ := m.FirstIndex()
	last, _ := m.LastIndex()
	const noLimit = 1 << 30 // bytes
	entries, _ := m.Entries(first, last+1, noLimit)
	m.model = model{
		startID: m.serial,
		term:    hard.Term,
		vote:    hard.Vote,
		commit:  max(hard.Commit, m.applied),
		log:     slices.Concat(m.committed[:first], entries),
		conf:    configOf(conf),
		reading: reading{sentAfter: map[uint64]uint64{}},
		output: output{
			hard:        hard,
			returned:    last,
			durable:     last,
			durableTerm: hard.Term,
			applying:    m.applied,
			reported:    m.applied,
		},
	}

	// A sole voter wins before its term is durable, but sends nothing until it is. If a restart
	// erases the term, another node may become leader in that term.
	maps.DeleteFunc(m.leaders, func(term, leader uint64) bool { return leader == m.id && term > hard.Term })

	m.wasVoter = !m.conf.members().has(m.id) // the node may have been removed before it restarted
	if m.cfg.ReadMode == raft.ReadLease && hard.Term > 0 {
		m.noVoteBefore = m.cfg.ElectionTicks
	}
	m.do(nil, nothing, func() {
		isLeaderlessFollower := m.now.SoftState == raft.SoftState{}
		ok := isLeaderlessFollower && m.now.HardState.Commit == m.commit && m.now.Applied == m.applied
		m.check(ok, "2ac.9", "a follower without a leader, commit %d, applied %d", m.commit, m.applied)
	})
}

// nothing is passed to do when there is no call to make or nothing to update.
func nothing() {}

// mayCampaign reports what the contracts say about campaigning now. If the first result is true,
// the node is allowed to campaign. If the second is also true, it must not refuse to.
func (m *member) mayCampaign() (may, can bool) {
	unapplied := m.log[min(m.reported, m.commit)+1 : m.commit+1]
	mustApplyFirst := slices.ContainsFunc(unapplied, isChange) || m.snapshot != nil
	mayBeNeeded := m.wasVoter && m.last() > m.commit // others may be missing a removed voter's last entries
	may = !mustApplyFirst && (m.conf.isVoter(m.id) || mayBeNeeded)
	can = may && m.conf.isVoter(m.id) && m.reported == m.commit
	return may, can
}

func isChange(e raft.Entry) bool { return e.Type == raft.EntryConfChange }

// tick ticks the node. A node without a leader must campaign within the longest election timeout.
func (m *member) tick() {
	m.do(nil, m.node.Tick, m.ticked)
	inTime := m.overdue < 2*m.cfg.ElectionTicks-1
	m.check(inTime || !m.has("2aa.6"), "2aa.6", "a campaign after %d ticks without a leader", m.overdue)
}

// ticked follows a tick.
func (m *member) ticked() {
	m.ticks++
	m.waited++
	m.transferTicks++
	if m.transferTicks >= m.cfg.ElectionTicks {
		m.transferee = raft.None
	}
	if m.before.SoftState.State == raft.StatePreCandidate {
		m.counted = 0 // the node may have started a new pre-vote, which its status doesn't show
	}
	if m.waited >= m.cfg.ElectionTicks {
		m.cause = timeout
	}

	_, can := m.mayCampaign()
	awaitsTimeout := m.now.SoftState.State != raft.StatePreCandidate && !m.leads()
	if can && awaitsTimeout {
		m.overdue++
	} else {
		m.overdue = 0
	}

	// Only a node that was leader before the tick tracks each member's progress.
	for _, p := range m.before.Progress {
		if m.leads() && p.ID != m.id {
			m.expect("2ab.12", raft.Message{Type: raft.MsgHeartbeat, To: p.ID})
		} else if !m.conf.isVoter(m.id) && p.Match == m.last() {
			// The leader may have chosen a successor before it stepped down.
			m.expect(optional, raft.Message{Type: raft.MsgTimeoutNow, To: p.ID})
		}
	}
}

// campaign calls Campaign. The node must obey if it can campaign and doesn't know of a live leader.
func (m *member) campaign() {
	m.do(nil, func() { _ = m.node.Campaign() }, func() {
		m.cause = timeout
		if m.before.SoftState.State == raft.StatePreCandidate {
			m.counted = 0
		}
		if _, can := m.mayCampaign(); can && m.ticks >= m.noVoteBefore {
			m.check(m.now.SoftState.State != raft.StateFollower, "", "a campaign")
		}
	})
}

// receive passes a message to the node's Step method.
func (m *member) receive(msg raft.Message) {
	// Deliver forwarded proposals one at a time, so that the error from Step shows whether the
	// leader appended each entry.
	if msg.Type == raft.MsgProp && len(msg.Entries) > 1 {
		for i := range msg.Entries {
			m.receive(raft.Message{Type: msg.Type, From: msg.From, To: msg.To, Entries: msg.Entries[i : i+1]})
		}
		return
	}

	// RawNode.ApplyConfChange requires the caller to apply the configuration changes from earlier
	// Readies before stepping a snapshot.
	if msg.Type == raft.MsgSnap && slices.ContainsFunc(m.toApply, isChange) {
		m.write(len(m.writes))
		m.apply()
		if m.cfg.AsyncStorage {
			m.reportApplied(m.applied)
		}
	}

	if msg.Type == raft.MsgReadIndex {
		m.batchArrives(&msg)
	}
	var err error
	line := func() string { return formatMessage(&msg) }
	m.do(line, func() { err = m.node.Step(msg) }, func() { m.received(&msg, err) })
}

// received follows a call to Step that returned err.
func (m *member) received(msg *raft.Message, err error) {
	switch {
	case errors.Is(err, raft.ErrUnknownPeer), errors.Is(err, raft.ErrNoLeader):
		// The node refused the message, so nothing changes.
	case msg.Type == raft.MsgProp:
		m.proposed(msg.Entries[0], err)
	case msg.Type == raft.MsgTransferLeader:
		m.transferRequested(msg.Context, err)
	case msg.Type == raft.MsgAppResp && msg.Index > m.last() && errors.Is(err, raft.ErrBadMessage):
		// The response refers to entries that this node sent and then lost in a crash.
	case msg.Type == raft.MsgPreVoteResp && msg.Term == 0:
		// A node that is still in term 0 has rejected a pre-vote. Step refuses a response without a
		// term, so the message counts as lost.
	default:
		m.check(err == nil, "", "Step accepts the message (it returned %v)", err)
		m.learnCommit(msg)
		m.stepped(msg)
	}
}

// learnCommit follows raft/election_commit.go, which the student doesn't write. An election message
// identifies a committed entry by its index (Commit) and term (Hint), and the node may commit that
// entry too. If it has, learnCommit also advances the commit index in m.before, so that the other
// checks don't count this as an effect of the message.
func (m *member) learnCommit(msg *raft.Message) {
	ofElection := slices.Contains([]raft.MessageType{
		raft.MsgVote, raft.MsgVoteResp, raft.MsgPreVote, raft.MsgPreVoteResp,
	}, msg.Type)
	namesNewCommit := ofElection && msg.Commit > m.commit && m.holds(msg.Commit, msg.Hint)
	if !namesNewCommit {
		return
	}
	if m.now.HardState.Commit == msg.Commit {
		m.commit = msg.Commit
		m.before.HardState.Commit = msg.Commit
	}
}

// stepped follows a message: first its term (§5.1), then its type.
func (m *member) stepped(msg *raft.Message) {
	role := m.before.SoftState.State
	lead := m.before.SoftState.Lead
	leaderAlive := role == raft.StateLeader || m.ticks < m.noVoteBefore
	sameRole := m.now.SoftState == m.before.SoftState
	noEffect := sameRole && m.now.HardState == m.before.HardState
	// A granted pre-vote carries the term this node wants to start, so it doesn't raise the node's
	// term.
	grantsPreVote := msg.Type == raft.MsgPreVoteResp && !msg.Reject
	switch {
	case msg.Term < m.term:
		m.check(sameRole, "2aa.1", "no effect")
		return
	case msg.Type == raft.MsgPreVote:
		m.check(noEffect, "2aa.8", "no effect")
		if m.isUpToDate(msg) && msg.Term > m.term && !leaderAlive {
			rules := "2aa.13"
			if role == raft.StatePreCandidate {
				rules = optional // its own campaign may take priority
			}
			m.expect(rules, raft.Message{Type: raft.MsgPreVoteResp, To: msg.From, Term: msg.Term})
		}
		return
	case msg.Type == raft.MsgVote && !msg.Force && leaderAlive && !m.cfg.DisableCheckQuorum:
		m.check(noEffect, "2aa.9", "no effect: its leader is alive")
		return
	case msg.Term > m.term && !grantsPreVote:
		m.term = msg.Term
		m.vote = raft.None
		role = raft.StateFollower
		lead = raft.None
		follows := m.now.SoftState.State == raft.StateFollower
		if msg.Type == raft.MsgTimeoutNow {
			lead = msg.From
			follows = true // it may campaign immediately
		}
		m.check(m.now.HardState.Term >= m.term && follows, onlyIf(msg.Force, "2aa.9")+"2aa.1",
			"a follower in term %d", m.term)
	case grantsPreVote && m.now.HardState.Vote != m.id: // a node that has won the pre-vote votes for itself
		m.check(m.now.HardState.Term == m.term, onlyIf(m.now.SoftState.State != raft.StateCandidate, "2aa.8"),
			"it stays in term %d: a granted pre-vote carries a term that hasn't started", m.term)
	}
	m.steppedInTerm(msg, role, lead)
}

// steppedInTerm follows a message that is not stale. role and lead are the node's role and leader
// after it has seen the message's term.
func (m *member) steppedInTerm(msg *raft.Message, role raft.StateType, lead uint64) {
	switch msg.Type {
	case raft.MsgVote:
		m.voteRequested(msg, lead)
	case raft.MsgVoteResp, raft.MsgPreVoteResp:
		m.voteReceived(msg, role)
	case raft.MsgApp, raft.MsgHeartbeat, raft.MsgSnap:
		m.check(m.now.SoftState == raft.SoftState{Lead: msg.From}, "2aa.10", "a follower of node %d", msg.From)
		m.waited = 0
		m.overdue = 0
		m.noVoteBefore = m.ticks + m.cfg.ElectionTicks
		m.followLeader(msg)
	case raft.MsgTimeoutNow:
		if lead == msg.From {
			m.calledIn = m.term
			m.obeyCall(role)
		}
	case raft.MsgReadIndexResp:
		m.batchAnswered(msg)
	case raft.MsgAppResp, raft.MsgHeartbeatResp:
		if role == raft.StateLeader {
			m.responded(msg)
		}
	}
}

// isUpToDate reports whether a candidate's log is at least as up to date as the node's (§5.4.1).
func (m *member) isUpToDate(request *raft.Message) bool {
	lastTerm := m.log[m.last()].Term
	return request.LogTerm > lastTerm || (request.LogTerm == lastTerm && request.Index >= m.last())
}

// voteRequested follows a MsgVote in the node's term. lead is the leader the node knows of in that
// term.
func (m *member) voteRequested(msg *raft.Message, lead uint64) {
	upToDate := m.isUpToDate(msg)
	rules := "2aa.3"
	if upToDate && m.vote != raft.None {
		rules = "2aa.2"
	}
	// In a term that has a leader, a vote decides nothing, so the node is free to grant it or not.
	willing := lead == raft.None || m.now.HardState.Vote == msg.From
	votesAgain := m.vote == msg.From
	votesFirstTime := m.vote == raft.None && willing
	grant := upToDate && (votesAgain || votesFirstTime)
	if grant {
		m.vote = msg.From
		m.waited = 0
		m.overdue = 0
	}
	m.check(m.now.HardState.Vote == m.vote, onlyIf(!grant, rules), "vote %d", m.vote)
	m.expect(rules, raft.Message{Type: raft.MsgVoteResp, To: msg.From, Reject: !grant})
}

// voteReceived follows the response to a vote or pre-vote request. role is the node's role when the
// response arrives.
func (m *member) voteReceived(msg *raft.Message, role raft.StateType) {
	asked := role == raft.StateCandidate
	if msg.Type == raft.MsgPreVoteResp {
		asked = role == raft.StatePreCandidate && (msg.Reject || msg.Term == m.term+1)
	}
	if !asked {
		return
	}
	from := setOf(msg.From)
	if msg.Reject {
		m.no |= from
		m.counted &^= from // the node may count either response
		return
	}
	m.yes |= from
	m.counted |= from &^ m.no // after a rejection, the node may ignore a grant from the same voter
}

// holds reports whether the node's log contains the given entry.
func (m *member) holds(index, term uint64) bool {
	return index <= m.last() && m.log[index].Term == term
}

// followLeader follows an append, a heartbeat or a snapshot from the term's leader.
func (m *member) followLeader(msg *raft.Message) {
	response := raft.Message{Type: raft.MsgAppResp, To: msg.From, Index: m.commit, Context: msg.Context}
	switch msg.Type {
	case raft.MsgHeartbeat:
		if msg.Commit <= m.last() {
			m.commit = max(m.commit, msg.Commit)
		}
		response.Type = raft.MsgHeartbeatResp
		m.expect("2ab.14", response)
	case raft.MsgSnap:
		m.followSnapshot(msg.Snapshot)
		response.Index = m.commit
		m.expect("2ca.6", response)
	default:
		m.followAppend(msg, response)
	}
}

// followSnapshot follows a snapshot. The snapshot replaces the log only if its last entry is past
// the commit index and isn't in the log.
func (m *member) followSnapshot(snapshot *raft.Snapshot) {
	meta := snapshot.Metadata
	rules := onlyIf(m.now.LastIndex < m.last() || m.now.HardState.Commit < m.commit, "2ca.4")
	if meta.Index > m.commit && !m.holds(meta.Index, meta.Term) {
		rules = "2ca.5"
		m.log = slices.Clone(m.committed[:meta.Index+1])
		m.conf = configOf(meta.ConfState)
		m.restored(snapshot)
	}
	m.commit = max(m.commit, meta.Index)
	m.check(m.now.LastIndex == m.last() && m.now.HardState.Commit == m.commit, rules,
		"commit %d and a log ending at %d", m.commit, m.last())
}

// followAppend follows an append and fills in the expected response.
func (m *member) followAppend(msg *raft.Message, response raft.Message) {
	const ackRules = "2ab.3 5a.3"
	end := msg.Index + uint64(len(msg.Entries))
	sameLog := m.now.LastIndex == m.last() && m.now.LastTerm == m.log[m.last()].Term
	switch {
	case msg.Index < m.commit && sameLog && m.now.HardState.Commit == m.commit:
		// The append starts before the commit index, and the node hasn't changed anything. Either
		// it took the shortcut that handleAppend's contract allows, or the append contains nothing
		// new. The node may therefore acknowledge its commit index, or the end of the append if it
		// has that entry.
		upTo := m.commit
		if end > m.commit && m.holds(end, msg.Entries[len(msg.Entries)-1].Term) {
			upTo = end
		}
		response.Index = min(end, m.commit)
		m.expect(ackRules, response)
		m.expected[len(m.expected)-1].upTo = upTo
	case !m.holds(msg.Index, msg.LogTerm):
		// The node rejects the append. The entry at msg.Index is known to differ, so the node may
		// exclude it from the hint or leave that to the leader.
		m.check(sameLog, "2ab.1", "it rejects the append, and its log still ends at %d", m.last())
		hint := m.lastPossibleMatch(msg.Index-1, msg.LogTerm)
		response.Reject = true
		response.Index = msg.Index
		response.Hint = hint.Index
		response.LogTerm = hint.Term
		m.expect("2ab.1", response)
		m.expected[len(m.expected)-1].otherHint = m.lastPossibleMatch(msg.Index, msg.LogTerm)
	default:
		// The node accepts the append and overwrites its log from the first conflict onward.
		for _, e := range msg.Entries {
			if !m.holds(e.Index, e.Term) {
				m.log = append(m.log[:e.Index], e)
				m.replaced(e.Index)
			}
		}
		m.commit = max(m.commit, min(msg.Commit, end))
		response.Index = end
		m.expect(ackRules, response)
	}
}

// lastPossibleMatch returns the node's last entry whose index and term don't exceed the given ones.
func (m *member) lastPossibleMatch(index, term uint64) raft.Entry {
	index = min(index, m.last())
	for m.log[index].Term > term {
		index--
	}
	return m.log[index]
}

// obeyCall checks that a follower that has received TimeoutNow in this term campaigns as soon as it
// can.
func (m *member) obeyCall(role raft.StateType) {
	gotTimeoutNow := m.calledIn != 0 && m.calledIn == m.term
	isVotingFollower := role == raft.StateFollower && m.conf.isVoter(m.id)
	if !gotTimeoutNow || !isVotingFollower {
		return
	}
	m.cause = called
	_, can := m.mayCampaign()
	m.check(!can || m.now.HardState.Term == m.term+1, "3aa.9 2ac.13",
		"a campaign in term %d: its leader has sent TimeoutNow", m.term+1)
}

// progressIn returns a member's progress from a status, or the zero value if there is none.
func progressIn(s *raft.Status, id uint64) raft.ProgressStatus {
	if i := slices.IndexFunc(s.Progress, func(p raft.ProgressStatus) bool { return p.ID == id }); i >= 0 {
		return s.Progress[i]
	}
	return raft.ProgressStatus{}
}

// responded follows a member's response to its leader.
func (m *member) responded(msg *raft.Message) {
	// A response's Context is the heartbeat round it responds to.
	if sentAt, ok := m.roundAt[msg.Context]; ok {
		leaseTicks := m.cfg.ElectionTicks * 8 / 10 // the default for Config.LeaseTicks
		m.leaseUntil[msg.From] = max(m.leaseUntil[msg.From], sentAt+leaseTicks)
	}
	m.acked[msg.From] = max(m.acked[msg.From], msg.Context)
	m.probing &^= setOf(msg.From)

	// Compute the member's new progress from its old progress, then compare.
	before := progressIn(&m.before, msg.From)
	want := before
	got := progressIn(&m.now, msg.From)
	rules := onlyIf(before.State == raft.ProgressSnapshot && !msg.Reject && msg.Index >= before.Snapshot, "2ca.3")
	switch {
	case msg.Type == raft.MsgHeartbeatResp:
		m.heartbeats[msg.From] = max(m.heartbeats[msg.From], msg.Context)
		m.check(got.Inflight >= want.Inflight-1, "5a.7", "at most one append leaves the window")
	case !msg.Reject:
		want = m.acknowledged(msg, want)
		if want.State == raft.ProgressProbe && got.State == raft.ProgressReplicate {
			// Any acknowledgement may end a probe. If it was an old one, a rejection will follow.
			want.State = raft.ProgressReplicate
			want.Next = m.match[msg.From] + 1
		}
		rules += onlyIf(got.Next > want.Next, "2ab.8")
		drained := want.Inflight == 0 || m.match[msg.From] == want.Next-1
		m.check((got.Inflight == 0) == drained, "5a.6",
			"an append to node %d is in flight until its last entry is acknowledged", msg.From)
	case msg.Index >= want.Next && got.State == want.State:
		// No such append is in flight, so the leader may ignore the rejection.
	case !isStaleRejection(msg, want):
		want = m.rejected(msg, want)
		if want.Match < got.Next && got.Next < want.Next { // the leader may lower Next further
			want.Next = got.Next
		}
		rules = onlyIf(got.Next > want.Next, "2ab.7")
	}
	m.checkProgress(msg.From, want, rules)
}

// checkProgress checks the state and the next index of a member whose progress a call may change.
func (m *member) checkProgress(id uint64, want raft.ProgressStatus, rules string) {
	before, got := progressIn(&m.before, id), progressIn(&m.now, id)
	m.check(got.State == want.State && got.Next == want.Next, rules,
		"its progress for node %d: %v, next %d (before the call: %v, match %d, next %d)",
		id, want.State, want.Next, before.State, before.Match, before.Next)
}

// acknowledged returns a member's state and next index after its acknowledgement.
func (m *member) acknowledged(msg *raft.Message, p raft.ProgressStatus) raft.ProgressStatus {
	m.match[msg.From] = max(p.Match, msg.Index)
	p.Next = max(p.Next, msg.Index+1)
	endsProbe := p.State == raft.ProgressProbe && msg.Index == p.Next-1
	endsSnapshot := p.State == raft.ProgressSnapshot && m.match[msg.From] >= p.Snapshot
	if endsProbe || endsSnapshot {
		p.State = raft.ProgressReplicate
	}
	return p
}

// isStaleRejection reports whether the leader must ignore a rejection from a member with progress
// p.
func isStaleRejection(msg *raft.Message, p raft.ProgressStatus) bool {
	if msg.Index <= p.Match {
		return true
	}
	answersProbe := p.State == raft.ProgressProbe && msg.Index == p.Next-1
	return p.State != raft.ProgressReplicate && !answersProbe
}

// rejected returns a member's progress after its rejection. Next is the highest value the contract
// allows. Using the hint is required only in a stage with rule 2ab.7.
func (m *member) rejected(msg *raft.Message, p raft.ProgressStatus) raft.ProgressStatus {
	p.State = raft.ProgressProbe
	p.Next = msg.Index
	if m.has("2ab.7") {
		first, _ := m.FirstIndex()
		hint := min(msg.Hint, m.last())
		for hint+1 >= first && m.log[hint].Term > msg.LogTerm {
			hint--
		}
		p.Next = max(p.Match+1, min(msg.Index, hint+1))
	}
	return p
}

// reportSnapshot calls ReportSnapshot and checks the progress of the snapshot's recipient.
func (m *member) reportSnapshot(to uint64, status raft.SnapshotStatus) {
	line := func() string {
		return fmt.Sprintf("node %d: ReportSnapshot(%d), arrived: %v", m.id, to, status == raft.SnapshotFinish)
	}
	m.do(line, func() { m.node.ReportSnapshot(to, status) }, func() {
		before := progressIn(&m.before, to)
		want := before
		got := progressIn(&m.now, to)
		if want.State == raft.ProgressSnapshot {
			want.State = raft.ProgressProbe
			m.probing |= setOf(to)
			if status == raft.SnapshotFinish {
				want.Next = want.Snapshot + 1
			} else if want.Match < got.Next && got.Next < want.Next { // the leader may lower Next
				want.Next = got.Next
			}
		}
		m.checkProgress(to, want, onlyIf(before.State == raft.ProgressSnapshot, "2ca.3"))
	})
}

// propose proposes a command or a configuration change, depending on the type of e.
func (m *member) propose(e raft.Entry) {
	var err error
	call := func() { err = m.node.Propose(e.Data) }
	if cc, _ := raft.DecodeConfChange(e.Data); isChange(e) {
		call = func() { err = m.node.ProposeConfChange(cc) }
	}
	m.do(nil, call, func() { m.proposed(e, err) })
}

// proposed follows a proposal that returned err.
func (m *member) proposed(e raft.Entry, err error) {
	returns := func(want error, rules string) {
		m.check(errors.Is(err, want), rules, "the proposal returns %v, not %v", want, err)
	}
	// Entries from the leader's term count towards MaxUncommittedBytes until a Ready returns them
	// as committed.
	firstHeld := max(m.termStart, m.applying+1)
	held := size(m.log[min(firstHeld, m.last()+1):])
	// A new leader may assume a change is pending until it has applied the entries from earlier
	// terms.
	assumesPending := m.reported+1 < m.termStart && errors.Is(err, raft.ErrConfChangePending)
	cc, _ := raft.DecodeConfChange(e.Data)
	_, possible := m.conf.after(cc)
	switch lead := m.before.SoftState.Lead; {
	case lead == raft.None:
		returns(raft.ErrProposalDropped, "5a.2")
	case lead != m.id:
		returns(nil, "5a.2")
		m.forwarded = append(m.forwarded, raft.Message{To: lead, Entries: []raft.Entry{e}})
	case m.transferee != raft.None || !m.conf.isVoter(m.id):
		returns(raft.ErrProposalDropped, onlyIf(m.transferee != raft.None, "3aa.3"))
	case held > 0 && held+size([]raft.Entry{e}) > m.cfg.MaxUncommittedBytes:
		returns(raft.ErrProposalDropped, "")
	case isChange(e) && (m.changePending() || assumesPending):
		returns(raft.ErrConfChangePending, "2ab.13 3ab.4")
	case isChange(e) && !possible:
		returns(raft.ErrBadConfChange, "3ab.5")
	default:
		returns(nil, "2ab.12")
		m.push(e)
	}
}

// changePending reports whether the log contains a configuration change not yet reported as
// applied.
func (m *member) changePending() bool { return slices.ContainsFunc(m.log[m.reported+1:], isChange) }

// push appends an entry to a leader's log.
func (m *member) push(e raft.Entry) {
	e.Index = m.last() + 1
	e.Term = m.term
	m.log = append(m.log, e)
	m.appended = true
}

// transferRequested follows a leadership transfer request that returned err.
func (m *member) transferRequested(to uint64, err error) {
	var want error
	switch lead := m.before.SoftState.Lead; {
	case lead == raft.None:
		want = raft.ErrNoLeader
	case lead != m.id:
		m.expect("3aa.7", raft.Message{Type: raft.MsgTransferLeader, To: lead, Context: to})
	case !m.conf.isVoter(to):
		want = raft.ErrBadTransfer
	case to == m.id:
		m.transferee = raft.None
	case to != m.transferee:
		m.transferee = to
		m.transferTicks = 0
	}
	if m.transferee == to {
		m.probing &^= setOf(to) // the leader may assume its probe was lost and send another
	}
	m.check(errors.Is(err, want), onlyIf(want != nil, "3aa.6"), "the transfer returns %v, not %v", want, err)
}

// applyChange calls ApplyConfChange for a committed entry and switches the model to the new
// configuration.
func (m *member) applyChange(e raft.Entry) {
	cc, _ := raft.DecodeConfChange(e.Data)
	var err error
	line := func() string { return fmt.Sprintf("node %d: ApplyConfChange of %s", m.id, rafttest.FormatEntry(&e)) }
	m.do(line, func() { m.appliedConf, err = m.node.ApplyConfChange(cc) }, func() {
		next, possible := m.conf.after(cc)
		m.check(possible && err == nil && configOf(m.appliedConf) == next, "3ab.1",
			"the configuration %v; error: %v", next, err)
		removed := m.conf.members() &^ next.members()
		for _, id := range removed.ids() {
			m.match[id] = 0
			m.heartbeats[id] = 0
		}
		m.probing &^= removed
		m.conf = next
		m.changed = true
		m.leaseUntil = [maxNodes]int{} // the lease ends: it was granted by a quorum of the old configuration
		if !next.isVoter(m.transferee) {
			m.transferee = raft.None
		}
	})
}
