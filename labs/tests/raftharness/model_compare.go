// Comparing a node's status with the model after each call. m.before and m.now are the real status
// before and after the call. Fields such as m.term and m.commit belong to the model (model.go).

package raftharness

import (
	"tinykv/raft"
)

// compareRole checks the term, vote and role. If the node has started a campaign or won an
// election, compareRole checks that it had a reason to, then updates the model.
func (m *member) compareRole() {
	was := m.before.SoftState.State
	role := m.now.SoftState.State
	m.wasVoter = m.wasVoter || m.conf.isVoter(m.id)
	votesForItself := m.now.HardState.Term == m.term+1 && m.now.HardState.Vote == m.id
	beginsPreVote := role == raft.StatePreCandidate && was != role
	if votesForItself || beginsPreVote {
		m.checkCampaign(votesForItself)
		m.followCampaign(votesForItself)
	}
	rules := onlyIf(m.starts(), "2ac.9") + onlyIf(beginsPreVote, "2aa.8") + onlyIf(m.now.HardState.Term < m.term,
		"2aa.1")
	m.check(m.now.HardState.Term == m.term && m.now.HardState.Vote == m.vote, rules,
		"term %d and vote %d", m.term, m.vote)

	newTerm := m.term != m.before.HardState.Term
	if votesForItself || newTerm {
		m.yes = 0
		m.no = 0
		m.counted = 0
	}
	newLeader := m.before.SoftState.Lead != m.now.SoftState.Lead
	if was != role || newTerm || newLeader {
		m.overdue = 0 // the node may have reset its election timer
	}
	switch {
	case role == raft.StateLeader && was != role:
		m.followElection()
	case role == raft.StateCandidate, role == raft.StatePreCandidate:
		if role != was {
			m.counted = 0
		}
		m.checkUndecided(role)
	}
}

// checkCampaign checks that the node had a reason to ask for votes or, if forVotes is false, for
// pre-votes.
func (m *member) checkCampaign(forVotes bool) {
	was := m.before.SoftState.State
	self := setOf(m.id)
	if was == raft.StatePreCandidate && m.conf.quorum(m.yes|self) {
		return // it has won the pre-vote
	}
	m.check(m.cause != noCause, onlyIf(was == raft.StateFollower, "2aa.6")+"3aa.8",
		"no campaign: it has no timeout, no TimeoutNow and no quorum of pre-votes")
	may, _ := m.mayCampaign()
	m.check(may && was != raft.StateLeader,
		onlyIf(was == raft.StateLeader || !m.conf.isVoter(m.id), "2aa.12 3aa.8 3ab.10"),
		"no campaign: it is the leader, isn't a voter, or has yet to apply a snapshot or a committed "+
			"configuration change")
	maySkipPreVote := m.cfg.DisablePreVote || m.cause == called || m.conf.quorum(self) || !m.has("2aa.8")
	m.check(!forVotes || maySkipPreVote, "", "a pre-vote first")
}

// followCampaign expects a vote or pre-vote request to be sent to each of the other voters.
func (m *member) followCampaign(forVotes bool) {
	request := raft.Message{
		Type:    raft.MsgPreVote,
		Term:    m.term + 1,
		Index:   m.last(),
		LogTerm: m.log[m.last()].Term,
		Force:   m.cause == called,
	}
	m.waited = 0
	if forVotes {
		m.term++
		m.vote = m.id
		request.Type = raft.MsgVote
	}
	others := (m.conf.voters | m.conf.outgoing) &^ setOf(m.id)
	for _, id := range others.ids() {
		request.To = id
		m.expect(onlyIf(request.Force, "3aa.9")+"2aa.7", request)
	}
}

// followElection checks that a new leader has won the election, then starts its term.
func (m *member) followElection() {
	votes := m.yes | setOf(m.id)
	m.check(m.vote == m.id && m.conf.quorum(votes), onlyIf(m.conf.outgoing != 0, "3ab.6")+"2aa.4",
		"not a leader: it only has votes from %v", votes)
	earlier := m.leaders[m.term]
	m.check(earlier == raft.None || earlier == m.id, "2aa.5", "no second leader in term %d", m.term)
	m.leaders[m.term] = m.id
	m.leadership = leadership{
		termStart: m.last() + 1,
		roundAt:   map[uint64]int{},
		rounds:    rounds{arrived: map[batch]uint64{}},
	}
	m.push(raft.Entry{}) // the empty entry that starts a term
}

// checkUndecided checks that a node that is still campaigning has neither won nor lost.
func (m *member) checkUndecided(role raft.StateType) {
	votes := m.counted | setOf(m.id)
	m.check(!m.conf.quorum(votes), onlyIf(m.changed, "3ab.8"), "it has won: it has votes from %v", votes)
	opponents := m.no &^ m.yes
	mayWin := m.conf.quorum(^opponents) // assume all other nodes grant their votes
	m.check(role != raft.StateCandidate || mayWin, "2aa.10", "it has lost: %v have rejected it", m.no)
	m.check(m.now.SoftState.Lead == raft.None, "", "a candidate has no known leader")
}

// compareLeader checks a leader's progress, transfer and lease, and computes the commit index it
// must have.
func (m *member) compareLeader() {
	// A leader serves all its pending reads itself, so no batch of forwarded reads is in flight.
	m.ledUpTo = m.serial
	m.inFlight = 0
	m.compareProgress()

	// The commit index advances to the highest index from this term that a quorum has (§5.4.2).
	for _, index := range m.match {
		hasIndex := func(id uint64) bool { return m.match[id] >= index }
		isNewInTerm := index > m.commit && index >= m.termStart
		if isNewInTerm && m.conf.quorum(setWhere(hasIndex)) {
			m.commit = index
		}
	}

	m.compareTransfer()
	m.compareLease()
}

// compareProgress checks that the leader has the right progress for each member, including itself.
func (m *member) compareProgress() {
	if own := progressIn(&m.now, m.id); own.ID != raft.None {
		m.match[m.id] = own.Match
		// Unless the stage has rule 2ac.7, the leader may delay counting its own entries while part
		// of its log isn't durable.
		mayLag := m.durable != m.last() && !m.has("2ac.7")
		m.check(own.Match == m.durable || (mayLag && own.Match < m.durable),
			onlyIf(own.Match > m.durable, "2ab.5 2ac.7 5b.3")+"5b.4",
			"it counts its own entries up to %d", m.durable)
	}
	var listed set
	for _, p := range m.now.Progress {
		listed |= setOf(p.ID)
		if p.Match != m.match[p.ID] || p.Next <= p.Match {
			isLowered := p.Match < progressIn(&m.before, p.ID).Match
			rules := onlyIf(m.hasJustWon(), "2aa.11") + onlyIf(m.changed, "3ab.10") +
				onlyIf(isLowered || p.Match > m.match[p.ID], "2ab.8")
			m.check(false, rules, "its progress for node %d: match %d, and a higher next", p.ID, m.match[p.ID])
		}
		m.check(p.Inflight <= m.cfg.MaxInflightMessages, "2ab.9 5a.6",
			"at most MaxInflightMessages appends in flight to node %d", p.ID)
	}
	m.check(listed == m.conf.members(), "3ab.10", "progress for the members, not for %v", listed)
}

// compareTransfer checks the leader's transferee and expects a TimeoutNow as soon as the transferee
// has the whole log.
func (m *member) compareTransfer() {
	// A leader that is no longer a voter chooses a successor on its own.
	to := m.now.Transferee
	beganUnasked := m.transferee == raft.None && to != raft.None
	if !m.conf.isVoter(m.id) && beganUnasked {
		m.check(m.conf.isVoter(to) && m.match[to] == m.last(), "3aa.11", "a successor that is a voter and has the "+
			"whole log")
		m.transferee = to
		m.transferTicks = 0
		m.timeoutNow = raft.None
	}
	m.check(m.now.Transferee == m.transferee, m.transferRules(), "the transfer target is %d (0 means none)",
		m.transferee)
	if m.transferee == raft.None || m.match[m.transferee] != m.last() {
		m.timeoutNow = raft.None
		return
	}
	rules := "3aa.1"
	if m.timeoutNow == m.transferee {
		rules = optional // it has already sent one
	}
	m.expect(rules, raft.Message{Type: raft.MsgTimeoutNow, To: m.transferee})
	m.timeoutNow = m.transferee
	m.revoked = true
}

// transferRules returns the rules that a leader with the wrong transferee breaks.
func (m *member) transferRules() string {
	switch to := m.now.Transferee; {
	case to != raft.None && !m.conf.isVoter(to):
		return "3aa.6 3ab.10"
	case to != raft.None && to == m.before.Transferee && m.transferTicks >= m.cfg.ElectionTicks:
		return "3aa.4"
	}
	return ""
}

// compareLease checks that a leader claims a lease only while a quorum grants it. A leader that
// forms a quorum by itself doesn't need a grant.
func (m *member) compareLease() {
	if !m.node.InLease() || m.conf.quorum(setOf(m.id)) {
		return
	}
	granted := m.quorumWithSelf(func(id uint64) bool { return m.ticks < m.leaseUntil[id] })
	ended := m.revoked || m.transferee != raft.None
	m.check(m.cfg.ReadMode == raft.ReadLease && granted && !ended, onlyIf(ended, "3aa.10"),
		"no lease: it has expired, or a transfer or a new configuration has ended it")
}

// compareLog checks the log and its indexes, and that all nodes commit the same entries.
func (m *member) compareLog() {
	lastTerm := m.log[m.last()].Term
	logRules, commitRules := "2ab.2", "2ab.4"
	switch {
	case m.starts():
		logRules = "2ac.9"
	case m.leads():
		logRules = onlyIf(m.hasJustWon(), "2aa.11") + onlyIf(m.conf.outgoing != 0, "3ab.7")
		commitRules = onlyIf(m.changed && m.now.HardState.Commit < m.commit, "3ab.8") + "2ab.5"
	}
	m.check(m.now.LastIndex == m.last() && m.now.LastTerm == lastTerm, logRules,
		"its log ends at %d/%d", m.last(), lastTerm)
	m.check(m.now.HardState.Commit == m.commit, commitRules, "commit %d", m.commit)
	m.check(m.now.Applied == m.reported, onlyIf(m.now.Applied > m.reported, "2ac.7"), "applied %d", m.reported)
	m.check(configOf(m.now.ConfState) == m.conf, onlyIf(m.snapshot != nil, "2ca.5")+"3ab.3",
		"the configuration %v", m.conf)

	newlyCommitted := m.log[m.before.HardState.Commit+1 : m.commit+1]
	for _, e := range newlyCommitted {
		if e.Index == uint64(len(m.committed)) { // this node is the first to commit the entry
			m.committed = append(m.committed, e)
		}
		m.check(sameEntry(e, m.committed[e.Index]), "2ab.11",
			"it commits the same entry at index %d as the other nodes", e.Index)
	}
}
