// The model of a node's inputs: what each call must do to its state, and which messages it must or
// may cause.
//
// A check names the rules that demand it. Where a contract leaves a choice, the model follows the
// node.

package raftharness

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// model is what the contracts say about a node since its start.
type model struct {
	before, now raft.Status // around the last call
	startID     uint64

	term, vote, commit uint64
	log                []raft.Entry // by index, with the entries that snapshots cover
	conf               config
	expected           []expected // messages of the next Ready

	cause        cause // why the node may campaign in this call
	ticks        int
	noVoteBefore int
	waited       int // ticks since the election timer was certainly restarted
	overdue      int // ticks since it may have been restarted
	wasVoter     bool
	calledIn     uint64 // the term of the last TimeoutNow
	yes, no      set    // responses to its campaigns in this term and role
	counted      set    // the grants that the present campaign has certainly counted

	reading
	leadership
	output
}

// leadership is the model of a leader's term.
type leadership struct {
	termStart     uint64
	match         [maxNodes]uint64
	probing       set // members that haven't responded to a probe
	transferee    uint64
	transferTicks int
	timeoutNow    uint64 // the transferee, while it has the whole log
	revoked       bool
	roundAt       map[uint64]int // the tick at which each round was sent
	leaseUntil    [maxNodes]int  // by the responses of each member
	rounds
}

// expected is a message that the next Ready must have, or may have if rules is empty.
type expected struct {
	raft.Message
	rules string
	upTo  uint64 // an acknowledgement may have any index from Index up to this one
}

type cause uint8

const (
	noCause cause = iota
	timeout       // or Campaign
	called        // by TimeoutNow
)

func (m *member) leads() bool  { return m.now.SoftState.State == raft.StateLeader }
func (m *member) last() uint64 { return uint64(len(m.log) - 1) }

func (m *member) expect(rules string, msg raft.Message) {
	if msg.From = m.id; msg.Term == 0 {
		msg.Term = m.term
	}
	m.expected = append(m.expected, expected{Message: msg, rules: rules, upTo: msg.Index})
}

// do makes one call, lets the model follow it, and compares the two. line describes the call,
// unless the script does.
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
	entries, _ := m.Entries(first, last+1, 1<<30)
	m.model = model{startID: m.serial, term: hard.Term, vote: hard.Vote, commit: max(hard.Commit,
		m.applied), conf: configOf(conf),
		log: slices.Concat(m.committed[:first], entries), reading: reading{sentAfter: map[uint64]uint64{}},
		output: output{
			hard:        hard,
			returned:    last,
			durable:     last,
			durableTerm: hard.Term,
			applying:    m.applied,
			reported:    m.applied,
		}}
	m.wasVoter = !m.conf.members().has(m.id)
	if m.cfg.ReadMode == raft.ReadLease && hard.Term > 0 {
		m.noVoteBefore = m.cfg.ElectionTicks
	}
	m.do(nil, func() {}, func() {
		m.check(m.now.HardState.Commit == m.commit && m.now.Applied == m.applied && m.now.SoftState == raft.SoftState{},
			"2ac.9",
			"a follower without a leader, commit %d, applied %d", m.commit, m.applied)
	})
}

// mayCampaign reports whether the contracts let the node campaign, and whether they make sure that
// it can.
func (m *member) mayCampaign() (may, can bool) {
	change := slices.ContainsFunc(m.log[min(m.reported, m.commit)+1:m.commit+1], isChange)
	may = !change && m.snapshot == nil && (m.conf.isVoter(m.id) || m.wasVoter && m.last() > m.commit)
	return may, may && m.conf.isVoter(m.id) && m.reported == m.commit
}

func isChange(e raft.Entry) bool { return e.Type == raft.EntryConfChange }

func (m *member) tick() {
	m.do(nil, m.node.Tick, func() {
		m.ticks++
		m.waited++
		if m.transferTicks++; m.transferTicks >= m.cfg.ElectionTicks {
			m.transferee = raft.None
		}
		if m.before.SoftState.State == raft.StatePreCandidate {
			m.counted = 0 // it may have begun anew
		}
		if m.waited >= m.cfg.ElectionTicks {
			m.cause = timeout
		}
		if _, can := m.mayCampaign(); can && m.now.SoftState.State != raft.StatePreCandidate && !m.leads() {
			m.overdue++
		} else {
			m.overdue = 0
		}
		for _, p := range m.before.Progress {
			if m.leads() && p.ID != m.id {
				m.expect("2ab.12", raft.Message{Type: raft.MsgHeartbeat, To: p.ID})
			} else if !m.conf.isVoter(m.id) && p.Match == m.last() {
				// it may have chosen a successor before it stepped down
				m.expect("", raft.Message{Type: raft.MsgTimeoutNow, To: p.ID})
			}
		}
	})
	m.check(m.overdue < 2*m.cfg.ElectionTicks-1 || !m.has("2aa.6"), "2aa.6",
		"a campaign after %d ticks without a leader", m.overdue)
}

func (m *member) campaign() {
	m.do(nil, func() { _ = m.node.Campaign() }, func() {
		if m.cause = timeout; m.before.SoftState.State == raft.StatePreCandidate {
			m.counted = 0
		}
		if _, can := m.mayCampaign(); can && m.ticks >= m.noVoteBefore {
			m.check(m.now.SoftState.State != raft.StateFollower, "2aa.7 2ac.9", "a campaign")
		}
	})
}

func (m *member) receive(msg raft.Message) {
	if msg.Type == raft.MsgProp && len(msg.Entries) > 1 { // one by one, so that the error tells which were appended
		for i := range msg.Entries {
			m.receive(raft.Message{Type: msg.Type, From: msg.From, To: msg.To, Entries: msg.Entries[i : i+1]})
		}
		return
	}
	if msg.Type == raft.MsgSnap && slices.ContainsFunc(m.toApply, isChange) { // see RawNode.ApplyConfChange
		m.write(len(m.writes))
		if m.apply(); m.cfg.AsyncStorage {
			m.reportApplied(m.applied)
		}
	}
	if msg.Type == raft.MsgReadIndex {
		m.batchArrives(&msg)
	}
	var err error
	m.do(func() string { return rafttest.FormatMessage(&msg) }, func() { err = m.node.Step(msg) }, func() {
		switch {
		case errors.Is(err, raft.ErrUnknownPeer), errors.Is(err, raft.ErrNoLeader):
		case msg.Type == raft.MsgProp:
			m.proposed(msg.Entries[0], err)
		case msg.Type == raft.MsgTransferLeader:
			m.transferRequested(msg.Context, err)
		case msg.Type == raft.MsgAppResp && msg.Index > m.last() && errors.Is(err, raft.ErrBadMessage):
			// a crash has lost these entries
		case msg.Type == raft.MsgPreVoteResp && msg.Term == 0:
			// a rejection before the first term, which counts as lost
		default:
			m.check(err == nil, "", "Step accepts the message, but it returns %v", err)
			m.learnCommit(&msg)
			m.stepped(&msg)
		}
	})
}

// learnCommit follows given code: a message of an election names a committed entry, and the node
// may commit that entry too. The other checks see the step without that effect.
func (m *member) learnCommit(msg *raft.Message) {
	ofElection := slices.Contains([]raft.MessageType{
		raft.MsgVote, raft.MsgVoteResp, raft.MsgPreVote, raft.MsgPreVoteResp,
	}, msg.Type)
	if !ofElection || msg.Commit <= m.commit || msg.Commit > m.last() || m.log[msg.Commit].Term != msg.Hint {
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
	lastTerm := m.log[m.last()].Term
	upToDate := msg.LogTerm > lastTerm || msg.LogTerm == lastTerm && msg.Index >= m.last()
	switch {
	case msg.Term < m.term:
		m.check(m.now.SoftState == m.before.SoftState, "2aa.1", "no effect")
		return
	case msg.Type == raft.MsgPreVote:
		m.check(m.now.SoftState == m.before.SoftState && m.now.HardState == m.before.HardState, "2aa.8", "no effect")
		if upToDate && msg.Term > m.term && !leaderAlive {
			// Its own campaign may have priority.
			rules := map[bool]string{true: "2aa.13"}[role != raft.StatePreCandidate]
			m.expect(rules, raft.Message{Type: raft.MsgPreVoteResp, To: msg.From, Term: msg.Term})
		}
		return
	case msg.Type == raft.MsgVote && !msg.Force && leaderAlive && !m.cfg.DisableCheckQuorum:
		m.check(m.now.SoftState == m.before.SoftState && m.now.HardState == m.before.HardState, "2aa.9",
			"no effect: its leader is alive")
		return
	case msg.Term > m.term && (msg.Type != raft.MsgPreVoteResp || msg.Reject):
		m.term = msg.Term
		m.vote = raft.None
		role = raft.StateFollower
		lead = raft.None
		m.check(m.now.HardState.Term >= m.term && (m.now.SoftState.State == role || msg.Type == raft.MsgTimeoutNow),
			"2aa.1",
			"a follower in term %d", m.term)
		if msg.Type == raft.MsgTimeoutNow {
			lead = msg.From
		}
	}
	switch msg.Type {
	case raft.MsgVote:
		// In a term that has a leader, a vote decides nothing. So the node may give it or not.
		gives := lead == raft.None || m.now.HardState.Vote == msg.From
		grant := upToDate && (m.vote == msg.From || m.vote == raft.None && gives)
		rules := map[bool]string{true: "2aa.2", false: "2aa.3"}[upToDate && m.vote != raft.None]
		if grant {
			m.vote = msg.From
			m.waited = 0
			m.overdue = 0
		}
		m.check(m.now.HardState.Vote == m.vote, rules, "vote %d", m.vote)
		m.expect(rules, raft.Message{Type: raft.MsgVoteResp, To: msg.From, Reject: !grant})
	case raft.MsgVoteResp, raft.MsgPreVoteResp:
		asked := msg.Type == raft.MsgVoteResp && role == raft.StateCandidate ||
			msg.Type == raft.MsgPreVoteResp && role == raft.StatePreCandidate && (msg.Reject || msg.Term == m.term+1)
		if from := setOf(msg.From); asked && msg.Reject {
			m.no |= from
		} else if asked {
			m.yes, m.counted = m.yes|from, m.counted|from&^m.no
		}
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

// followLeader follows an append, a heartbeat or a snapshot of the term's leader.
func (m *member) followLeader(msg *raft.Message) {
	holds := func(index, term uint64) bool { return index <= m.last() && m.log[index].Term == term }
	response := raft.Message{Type: raft.MsgAppResp, To: msg.From, Index: m.commit, Context: msg.Context}
	rules := "2ab.3 5a.3"
	unchanged := m.now.LastIndex == m.last() && m.now.LastTerm == m.log[m.last()].Term &&
		m.now.HardState.Commit == m.commit
	switch {
	case msg.Type == raft.MsgHeartbeat:
		if msg.Commit <= m.last() {
			m.commit = max(m.commit, msg.Commit)
		}
		response.Type = raft.MsgHeartbeatResp
		rules = "2ab.14 2ab.12"
	case msg.Type == raft.MsgSnap:
		meta := msg.Snapshot.Metadata
		if meta.Index > m.commit && !holds(meta.Index, meta.Term) {
			m.log = slices.Clone(m.committed[:meta.Index+1])
			m.conf = configOf(meta.ConfState)
			m.restored(msg.Snapshot)
		}
		m.commit = max(m.commit, meta.Index)
		m.check(m.now.LastIndex == m.last() && m.now.HardState.Commit == m.commit, "2ca.4",
			"commit %d, and a log up to %d", m.commit, m.last())
		response.Index, rules = m.commit, "2ca.6"
	case msg.Index < m.commit && unchanged:
		// The node has taken the shortcut, or the append has nothing new. Both answers are true.
		end := msg.Index + uint64(len(msg.Entries))
		response.Index = min(end, m.commit)
		m.expect(rules, response)
		m.expected[len(m.expected)-1].upTo = m.commit
		if end > m.commit && holds(end, msg.Entries[len(msg.Entries)-1].Term) {
			m.expected[len(m.expected)-1].upTo = end
		}
		return
	case !holds(msg.Index, msg.LogTerm):
		hint := min(msg.Index, m.last())
		for m.log[hint].Term > msg.LogTerm {
			hint--
		}
		response.Reject = true
		response.Index = msg.Index
		response.Hint = hint
		response.LogTerm = m.log[hint].Term
		rules = "2ab.1"
	default:
		for _, e := range msg.Entries {
			if !holds(e.Index, e.Term) {
				m.log = append(m.log[:e.Index], e)
				m.replaced(e.Index)
			}
		}
		response.Index = msg.Index + uint64(len(msg.Entries))
		m.commit = max(m.commit, min(msg.Commit, response.Index))
	}
	m.expect(rules, response)
}

// obeyCall follows a call in which a node that has got TimeoutNow campaigns as soon as it can.
func (m *member) obeyCall(role raft.StateType) {
	if m.calledIn == 0 || m.calledIn != m.term || role != raft.StateFollower || !m.conf.isVoter(m.id) {
		return
	}
	m.cause = called
	_, can := m.mayCampaign()
	m.check(!can || m.now.HardState.Term == m.term+1, "3aa.9 2ac.13",
		"a campaign in term %d: its leader has sent TimeoutNow", m.term+1)
}

func progressIn(s *raft.Status, id uint64) raft.ProgressStatus {
	if i := slices.IndexFunc(s.Progress, func(p raft.ProgressStatus) bool { return p.ID == id }); i >= 0 {
		return s.Progress[i]
	}
	return raft.ProgressStatus{}
}

// responded follows a member's response to its leader.
func (m *member) responded(msg *raft.Message) {
	if at, ok := m.roundAt[msg.Context]; ok {
		m.leaseUntil[msg.From] = max(m.leaseUntil[msg.From], at+m.cfg.ElectionTicks*8/10)
	}
	m.acked[msg.From] = max(m.acked[msg.From], msg.Context)
	m.probing &^= setOf(msg.From)
	want := progressIn(&m.before, msg.From)
	got := progressIn(&m.now, msg.From)
	switch {
	case msg.Type == raft.MsgHeartbeatResp:
		m.heartbeats[msg.From] = max(m.heartbeats[msg.From], msg.Context)
		m.check(got.Inflight >= want.Inflight-1, "5a.7", "at most one append leaves the window")
	case !msg.Reject:
		m.match[msg.From] = max(want.Match, msg.Index)
		want.Next = max(want.Next, msg.Index+1)
		if want.State == raft.ProgressProbe && msg.Index == want.Next-1 ||
			want.State == raft.ProgressSnapshot && m.match[msg.From] >= want.Snapshot {
			want.State = raft.ProgressReplicate
		}
		m.check((got.Inflight == 0) == (want.Inflight == 0 || m.match[msg.From] == want.Next-1), "2ab.9 5a.6",
			"an append to node %d is in flight until its last entry is acknowledged; %d are", msg.From, got.Inflight)
	case msg.Index > want.Match &&
		(want.State == raft.ProgressReplicate || want.State == raft.ProgressProbe && msg.Index == want.Next-1):
		hint := min(msg.Hint, m.last())
		for first, _ := m.FirstIndex(); hint+1 >= first && m.log[hint].Term > msg.LogTerm; {
			hint--
		}
		want.State, want.Next = raft.ProgressProbe, msg.Index
		if m.has("2ab.7") {
			want.Next = max(want.Match+1, min(msg.Index, hint+1))
		}
		if want.Match < got.Next && got.Next < want.Next { // it may step back further
			want.Next = got.Next
		}
	}
	m.check(got.State == want.State && got.Next == want.Next, "2ab.8 2ca.3",
		"node %d is in %v with next %d, not in %v with next %d",
		msg.From, want.State, want.Next, got.State, got.Next)
}

func (m *member) reportSnapshot(to uint64, status raft.SnapshotStatus) {
	line := func() string {
		return fmt.Sprintf("node %d: ReportSnapshot(%d), arrived: %v", m.id, to, status == raft.SnapshotFinish)
	}
	m.do(line, func() { m.node.ReportSnapshot(to, status) }, func() {
		want := progressIn(&m.before, to)
		got := progressIn(&m.now, to)
		if want.State == raft.ProgressSnapshot {
			if want.State, m.probing = raft.ProgressProbe, m.probing|setOf(to); status == raft.SnapshotFinish {
				want.Next = want.Snapshot + 1
			}
		}
		m.check(got.State == want.State && got.Next == want.Next, "2ca.3", "node %d is in %v with next %d",
			to, want.State, want.Next)
	})
}

func (m *member) propose(e raft.Entry) {
	var err error
	call := func() { err = m.node.Propose(e.Data) }
	if cc, _ := raft.DecodeConfChange(e.Data); isChange(e) {
		call = func() { err = m.node.ProposeConfChange(cc) }
	}
	m.do(nil, call, func() { m.proposed(e, err) })
}

func (m *member) proposed(e raft.Entry, err error) {
	returns := func(want error, rules string) {
		m.check(errors.Is(err, want), rules, "the proposal returns %v, not %v", want, err)
	}
	held := size(m.log[min(max(m.termStart, m.applying+1), m.last()+1):])
	cc, _ := raft.DecodeConfChange(e.Data)
	_, possible := m.conf.after(cc)
	switch lead := m.before.SoftState.Lead; {
	case lead == raft.None:
		returns(raft.ErrProposalDropped, "5a.2")
	case lead != m.id:
		returns(nil, "5a.2")
		m.forwarded = append(m.forwarded, raft.Message{To: lead, Entries: []raft.Entry{e}})
	case m.transferee != raft.None || !m.conf.isVoter(m.id):
		returns(raft.ErrProposalDropped, "3aa.3")
	case held > 0 && held+size([]raft.Entry{e}) > m.cfg.MaxUncommittedBytes:
		returns(raft.ErrProposalDropped, "2ab.9")
	case isChange(e) && (m.changePending() || m.reported+1 < m.termStart && errors.Is(err, raft.ErrConfChangePending)):
		returns(raft.ErrConfChangePending, "2ab.13 3ab.4")
	case isChange(e) && !possible:
		returns(raft.ErrBadConfChange, "3ab.5")
	default:
		returns(nil, "2ab.12 2ac.6 3aa.4 3ab.4")
		m.push(e)
	}
}

func (m *member) changePending() bool { return slices.ContainsFunc(m.log[m.reported+1:], isChange) }

// push appends an entry to a leader's log.
func (m *member) push(e raft.Entry) {
	e.Index, e.Term = m.last()+1, m.term
	m.log, m.appended = append(m.log, e), true
}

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
		m.transferee, m.transferTicks = to, 0
	}
	m.check(errors.Is(err, want), "3aa.6", "the transfer returns %v, not %v", want, err)
}

func (m *member) applyChange(e raft.Entry) {
	cc, _ := raft.DecodeConfChange(e.Data)
	var err error
	line := func() string { return fmt.Sprintf("node %d: ApplyConfChange of %s", m.id, rafttest.FormatEntry(&e)) }
	m.do(line, func() { m.appliedConf, err = m.node.ApplyConfChange(cc) }, func() {
		next, possible := m.conf.after(cc)
		m.check(possible && err == nil && configOf(m.appliedConf) == next, "3ab.1",
			"the configuration %v; error: %v", next, err)
		for _, id := range (m.conf.members() &^ next.members()).ids() {
			m.match[id], m.heartbeats[id], m.probing = 0, 0, m.probing&^setOf(id)
		}
		if m.conf, m.changed, m.leaseUntil = next, true, [maxNodes]int{}; !next.isVoter(m.transferee) {
			m.transferee = raft.None
		}
	})
}

// compareRole checks term, vote and role. It follows the campaigns and elections for which the node
// had a reason.
func (m *member) compareRole() {
	was := m.before.SoftState.State
	role := m.now.SoftState.State
	self := setOf(m.id)
	m.wasVoter = m.wasVoter || m.conf.isVoter(m.id)
	candidate := m.now.HardState.Term == m.term+1 && m.now.HardState.Vote == m.id
	if candidate || role == raft.StatePreCandidate && was != role {
		request := raft.Message{
			Type:    raft.MsgPreVote,
			Term:    m.term + 1,
			Index:   m.last(),
			LogTerm: m.log[m.last()].Term,
			Force:   m.cause == called,
		}
		if was != raft.StatePreCandidate || !m.conf.quorum(m.yes|self) {
			may, _ := m.mayCampaign()
			m.check(m.cause != noCause, "2aa.6 3aa.8",
				"no campaign: it has no timeout, no TimeoutNow and no quorum of pre-votes")
			m.check(may && was != raft.StateLeader, "2aa.12 2ac.9 3aa.8 3ab.10",
				"no campaign: it leads, has no vote, "+
					"or has yet to apply a snapshot or a committed configuration change")
			m.check(!candidate || m.cfg.DisablePreVote || m.cause == called || m.conf.quorum(self) || !m.has("2aa.8"),
				"2aa.8", "a pre-vote first")
		}
		if m.waited = 0; candidate {
			m.term++
			m.vote = m.id
			request.Type = raft.MsgVote
		}
		for _, request.To = range ((m.conf.voters | m.conf.outgoing) &^ self).ids() {
			m.expect("2aa.7 3aa.9", request)
		}
	}
	m.check(m.now.HardState.Term == m.term && m.now.HardState.Vote == m.vote, "2aa.1 2ac.9",
		"term %d and vote %d", m.term, m.vote)
	if candidate || m.term != m.before.HardState.Term {
		m.yes = 0
		m.no = 0
		m.counted = 0
	}
	if was != role || m.term != m.before.HardState.Term || m.before.SoftState.Lead != m.now.SoftState.Lead {
		m.overdue = 0
	}
	switch {
	case role == raft.StateLeader && was != role:
		m.check(m.vote == m.id && m.conf.quorum(m.yes|self), "2aa.4 3ab.6",
			"no leader: it has the votes of %v only", m.yes|self)
		m.check(cmp.Or(m.leaders[m.term], m.id) == m.id, "2aa.5", "no second leader of term %d", m.term)
		m.leaders[m.term] = m.id
		m.leadership = leadership{
			termStart: m.last() + 1,
			roundAt:   map[uint64]int{},
			rounds:    rounds{arrived: map[batch]uint64{}},
		}
		m.push(raft.Entry{})
	case role == raft.StateCandidate, role == raft.StatePreCandidate:
		if role != was {
			m.counted = 0
		}
		m.check(!m.conf.quorum(m.counted|self), "2aa.13 3ab.8", "it has won: it has the votes of %v", m.counted|self)
		m.check(role != raft.StateCandidate || m.conf.quorum(^(m.no&^m.yes)), "2aa.10",
			"it has lost: %v have rejected it", m.no)
		m.check(m.now.SoftState.Lead == raft.None, "2aa.7", "a candidate knows no leader")
	}
}

// compareLeader checks a leader's progress, its transfer and its lease, and finds the commit index
// that it must have.
func (m *member) compareLeader() {
	m.ledUpTo, m.inFlight = m.serial, 0
	own := progressIn(&m.now, m.id)
	if own.ID != raft.None {
		m.match[m.id] = own.Match
		exact := m.durable == m.last() || m.has("2ac.7")
		m.check(own.Match == m.durable || own.Match < m.durable && !exact, "2ab.5 2ac.7 5b.3",
			"it counts its own entries up to %d, not %d",
			m.durable, own.Match)
	}
	var listed set
	for _, p := range m.now.Progress {
		listed |= setOf(p.ID)
		m.check(p.Match == m.match[p.ID] && p.Next > p.Match, "2aa.11 2ab.8 3ab.10",
			"match %d for node %d, not match %d and next %d",
			m.match[p.ID], p.ID, p.Match, p.Next)
		m.check(p.Inflight <= m.cfg.MaxInflightMessages, "2ab.9 5a.6",
			"at most MaxInflightMessages appends to node %d in flight", p.ID)
	}
	m.check(listed == m.conf.members(), "3ab.10", "progress for the members, not for %v", listed)
	for _, index := range m.match {
		if index > m.commit && index >= m.termStart &&
			m.conf.quorum(setWhere(func(id uint64) bool { return m.match[id] >= index })) {
			m.commit = index
		}
	}

	if to := m.now.Transferee; !m.conf.isVoter(m.id) && m.transferee == raft.None && to != raft.None {
		m.check(m.conf.isVoter(to) && m.match[to] == m.last(), "3aa.11", "a successor with a vote and the whole log")
		m.transferee = to
		m.transferTicks = 0
		m.timeoutNow = raft.None
	}
	m.check(m.now.Transferee == m.transferee, "3aa.5 3ab.10", "the transfer's target is %d (0: none)", m.transferee)
	if m.transferee != raft.None && m.match[m.transferee] == m.last() {
		m.expect(map[bool]string{true: "3aa.1"}[m.timeoutNow != m.transferee],
			raft.Message{Type: raft.MsgTimeoutNow, To: m.transferee})
		m.timeoutNow, m.revoked = m.transferee, true
	} else {
		m.timeoutNow = raft.None
	}
	if m.node.InLease() && !m.conf.quorum(setOf(m.id)) {
		granted := m.conf.quorum(setWhere(func(id uint64) bool { return id == m.id || m.ticks < m.leaseUntil[id] }))
		m.check(m.cfg.ReadMode == raft.ReadLease && granted && !m.revoked && m.transferee == raft.None, "3aa.10 3ab.8",
			"no lease: it has expired, or a transfer or a new configuration has ended it")
	}
}

// compareLog checks the log and its indexes, and that all nodes commit the same entries.
func (m *member) compareLog() {
	m.check(m.now.LastIndex == m.last() && m.now.LastTerm == m.log[m.last()].Term, "2aa.11 2ab.2 2ac.9 2ca.5 3ab.7",
		"its log ends at %d/%d", m.last(), m.log[m.last()].Term)
	m.check(m.now.HardState.Commit == m.commit,
		map[bool]string{true: "2ab.5 3ab.8 5b.4", false: "2ab.4 2ca.5"}[m.leads()], "commit %d", m.commit)
	m.check(m.now.Applied == m.reported, "2ac.7", "applied %d", m.reported)
	m.check(configOf(m.now.ConfState) == m.conf, "2ca.5 3ab.3", "the configuration %v", m.conf)
	for _, e := range m.log[m.before.HardState.Commit+1 : m.commit+1] {
		if e.Index == uint64(len(m.committed)) {
			m.committed = append(m.committed, e)
		}
		m.check(sameEntry(e, m.committed[e.Index]), "2ab.11",
			"it commits the same entry at %d as the other nodes", e.Index)
	}
}
