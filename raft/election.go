package raft

import (
	"fmt"
	"slices"
)

// Elections (§5.2, §5.4.1), pre-votes (dissertation §9.6) and leader stickiness (§6 last paragraph;
// dissertation §4.2.3).
//
//	          timeout                 pre-vote quorum             vote quorum
//	follower --------> pre-candidate ----------------> candidate ------------> leader
//	    ^                    |                             |                     |
//	    |                    v                             v                     v
//	    +<-------------------+<----------------------------+<--------------------+
//
// A node reverts to follower when it learns of a higher term. A pre-candidate or candidate also
// does so when it hears from the leader of its term or loses the election.

// candidate is the state of one campaign. Only a candidate or pre-candidate has one.
type candidate struct {
	votes []ballot
}

// resetElectionTimer starts a new wait for a leader. Its length, r.electionTimeout, is drawn
// uniformly with one call to r.cfg.Rand, and is at least Config.ElectionTicks and less than twice
// that (§5.2).
func (r *raft) resetElectionTimer() {
	r.electionElapsed = 0
	// Each wait gets a new length, so nodes that have split a vote are unlikely to do so again.
	r.electionTimeout = r.cfg.ElectionTicks + r.cfg.Rand.IntN(r.cfg.ElectionTicks)
}

// promotable reports whether this node may campaign. All of the following must hold:
//   - The node is a voter, or a removed voter whose last entries may be missing on other nodes.
//   - The node has no committed configuration change to apply. Otherwise its configuration would be
//     stale.
//   - The node has no snapshot to install.
func (r *raft) promotable() bool {
	confPending := r.log.lastConfIndex > r.log.applied && r.log.applied < r.log.committed
	eligible := r.members.isVoter(r.id) || r.neededAfterRemoval()
	return eligible && !confPending && r.log.snapshot == nil
}

// neededAfterRemoval reports whether this node must campaign even though it is no longer a voter
// (dissertation §4.2.2).
//
// The node has applied the change that removed it. Other nodes may not know that the change is
// committed, so they still need its vote, which it refuses if their logs are shorter than its own.
// If it didn't campaign either, the group might never elect a leader.
//
// As a candidate, this node doesn't count its own vote. As a leader, it replicates its log and
// transfers leadership. If a quorum rejects its campaign, the node isn't needed (loseElection).
func (r *raft) neededAfterRemoval() bool { return r.removed && r.log.last() > r.log.committed }

// campaign starts a new election, in which responses from earlier elections don't count. The node
// must be allowed to campaign. force means that the leader has asked this node to take over.
//
// The election starts with a pre-vote (dissertation §9.6), unless force or Config.DisablePreVote is
// set. On return, the node has no known leader, has a new election timeout, and has sent a request
// to every other voter; [MessageType] lists the request's fields. If the node needs no other votes,
// it is already the leader.
//
// See [raft.enterTerm], [raft.sendDeferred], [membership.members] and [membership.isVoter].
func (r *raft) campaign(force bool) {
	if force || r.cfg.DisablePreVote {
		r.becomeCandidate()
		r.requestVotes(MsgVote, r.term, force)
		return
	}
	r.becomePreCandidate()
	r.requestVotes(MsgPreVote, r.term+1, false)
}

// becomePreCandidate makes this node a pre-candidate with no votes. Its term and vote are
// unchanged.
func (r *raft) becomePreCandidate() {
	r.resetElectionTimer()
	r.role = StatePreCandidate
	r.lead = None
	r.candidate = &candidate{}
}

// becomeCandidate makes this node a candidate in the next term. It votes for itself but hasn't
// counted any votes yet.
func (r *raft) becomeCandidate() {
	r.enterTerm(r.term + 1)
	r.role = StateCandidate
	r.lead = None
	r.vote = r.id
	r.candidate = &candidate{}
}

// requestVotes asks every other voter for a vote in the given term and counts this node's own vote.
// t is MsgVote or MsgPreVote.
func (r *raft) requestVotes(t MessageType, term uint64, force bool) {
	for _, id := range r.members.members() {
		if id == r.id || !r.members.isVoter(id) {
			continue
		}
		r.sendDeferred(Message{Type: t, To: id, Term: term, Force: force, Index: r.log.last(), LogTerm: r.log.lastTerm})
	}
	r.recordVote(r.id, true)
	r.countVotes()
}

// heardFromLeader reports whether this node is the leader or has heard from one within the last
// ElectionTicks. With ReadLease, a restarted node assumes that it has just heard from a leader.
func (r *raft) heardFromLeader() bool { return r.role == StateLeader || r.now < r.noVoteBefore }

// sticksToLeader reports whether this node ignores vote requests because a leader is alive.
// Otherwise a node that was partitioned or removed could depose a working leader (dissertation
// §4.2.3).
//
// A leader that has lost its quorum must step down on its own, through the quorum check. Without
// that check, it would remain leader even though it can't commit anything, and it and its remaining
// followers would ignore all candidates. So DisableCheckQuorum also disables stickiness.
func (r *raft) sticksToLeader() bool { return !r.cfg.DisableCheckQuorum && r.heardFromLeader() }

// handleVote grants or rejects a MsgVote for r.term, or a MsgPreVote for r.term or later. The
// request may be a duplicate. The response is sent after the disk write. A node responds the same
// way even if it or the sender is not a voter, because its configuration may be out of date.
//
// A vote is granted unless that could result in two leaders in the term (§5.2) or in a leader that
// is missing a committed entry (§5.4.1). A node that has not voted yet may also reject the request
// if it knows the term's leader. Only granting a vote restarts the election timer.
//
// A pre-vote doesn't change any state. It is granted if this node has not reached m.Term yet, the
// sender's log is good enough for a vote, and this node doesn't know of a live leader, even with
// Config.DisableCheckQuorum. A grant carries m.Term. A rejection carries this node's term or the
// sender's current term, whichever is later.
//
// See [raft.heardFromLeader] and [raft.sendDeferred].
func (r *raft) handleVote(m *Message) {
	grant := r.log.upToDate(m.Index, m.LogTerm)
	if m.Type == MsgPreVote {
		grant = grant && m.Term > r.term && !r.heardFromLeader()
		answer := Message{Type: MsgPreVoteResp, To: m.From, Term: m.Term, Reject: !grant}
		if !grant {
			answer.Term = max(r.term, m.Term-1) // never below the candidate's own term
		}
		r.sendDeferred(answer)
		return
	}
	// The same candidate gets the vote again, because the first response may have been lost.
	voteIsFree := r.vote == None && r.lead == None
	grant = grant && (r.vote == m.From || voteIsFree)
	if grant {
		r.vote = m.From
		r.electionElapsed = 0
	}
	r.sendDeferred(Message{Type: MsgVoteResp, To: m.From, Reject: !grant})
}

// upToDate reports whether a log ending with the given entry is at least as up to date as this one:
// the higher last term wins, and if the terms are equal, the longer log wins (§5.4.1).
func (l *raftLog) upToDate(lastIndex, lastTerm uint64) bool {
	return lastTerm > l.lastTerm || lastTerm == l.lastTerm && lastIndex >= l.last()
}

// hasPriority reports whether this pre-candidate has priority over m's sender: both are asking for
// the same term with equal logs, and this node has the higher id. Without this rule, both would win
// the pre-vote and then split the vote.
//
// The priority expires HeartbeatTicks after the campaign starts, which is long enough for a round
// trip. Otherwise a node that can't win would keep others from winning: when some network links are
// down, the only electable node may have the lowest id.
func (r *raft) hasPriority(m *Message) bool {
	justBegun := r.role == StatePreCandidate && r.electionElapsed <= r.cfg.HeartbeatTicks
	equalLogs := m.Index == r.log.last() && m.LogTerm == r.log.lastTerm
	return justBegun && m.Term == r.term+1 && equalLogs && r.id > m.From
}

// handleVoteResp counts a response to a vote or pre-vote request, which may decide the election
// ([raft.countVotes]). m.Term is at least r.term.
//
// Responses may arrive late or twice, and while the node is in any role. Only responses to the
// current campaign count, and each voter counts once.
func (r *raft) handleVoteResp(m *Message) {
	var ofThisCampaign bool
	switch r.role {
	case StateCandidate:
		ofThisCampaign = m.Type == MsgVoteResp && m.Term == r.term
	case StatePreCandidate:
		// A granted pre-vote carries the term this node wants to start.
		ofThisCampaign = m.Type == MsgPreVoteResp && (m.Reject || m.Term == r.term+1)
	}
	if !ofThisCampaign {
		return
	}

	r.recordVote(m.From, !m.Reject)
	r.countVotes()
}

// recordVote stores a voter's response, unless that voter has already responded.
func (r *raft) recordVote(id uint64, granted bool) {
	if findBallot(r.candidate.votes, id) < 0 {
		r.candidate.votes = append(r.candidate.votes, ballot{id: id, granted: granted})
	}
}

// countVotes acts as soon as the responses so far decide the campaign under the current
// configuration. The node must be a candidate or a pre-candidate.
//
// Winning a pre-vote starts the real election, without Force. Winning the election makes the node
// the leader of r.term, with its timers restarted and the invariants of [raft] holding. Its term
// begins with an empty entry (§8). A node that can no longer win gives up.
//
// See [membership.hasQuorum], [raft.enterTerm], [raft.initLeader], [raft.appendEntry] and
// [raft.loseElection].
func (r *raft) countVotes() {
	switch r.members.tally(r.candidate.votes) {
	case voteWon:
		if r.role == StateCandidate {
			r.becomeLeader()
			return
		}
		r.becomeCandidate()
		r.requestVotes(MsgVote, r.term, false)
	case voteLost:
		r.loseElection()
	}
}

// loseElection turns a candidate into a follower that waits for its next timeout. If the node is a
// removed voter, losing shows that the other nodes don't need it, so it stops campaigning
// (neededAfterRemoval).
func (r *raft) loseElection() {
	r.removed = false
	r.becomeFollower(r.term, None)
}

// enterLaterTerm handles m's term, which is higher than r.term, and reports whether m should be
// processed.
//
// If m proves that its term has begun, the node becomes a follower in that term (§5.1) and records
// the leader if m identifies it. The exception is a MsgVote that the node must ignore because of
// leader stickiness (§6). Such a message changes nothing. Every other message is processed, even if
// r.members is empty or doesn't include the sender or this node.
//
// See [raft.becomeFollower], [raft.sticksToLeader], [MessageType.fromLeader] and Message.Force.
func (r *raft) enterLaterTerm(m *Message) bool {
	// A pre-vote request and its grant carry a term that possibly no node has entered yet.
	switch m.Type {
	case MsgPreVote:
		return true
	case MsgPreVoteResp:
		if !m.Reject {
			return true
		}
	case MsgVote:
		if !m.Force && r.sticksToLeader() {
			return false
		}
	}
	lead := None
	if m.Type.fromLeader() {
		lead = m.From
	}
	r.becomeFollower(m.Term, lead)
	return true
}

// voteResult is the result of an election.
type voteResult uint8

const (
	votePending voteResult = iota // undecided
	voteWon
	voteLost // a quorum can no longer be reached
)

// tally returns the result of an election. The election is lost once the voters that haven't
// rejected no longer form a quorum.
func (c *membership) tally(votes []ballot) voteResult {
	granted := func(id uint64) bool {
		i := findBallot(votes, id)
		return i >= 0 && votes[i].granted
	}
	notRefused := func(id uint64) bool {
		i := findBallot(votes, id)
		return i < 0 || votes[i].granted
	}
	switch {
	case c.hasQuorum(granted):
		return voteWon
	case !c.hasQuorum(notRefused):
		return voteLost
	}
	return votePending
}

// ballot is one voter's response.
type ballot struct {
	id      uint64
	granted bool
}

// findBallot returns the position of a voter's response, or -1.
func findBallot(votes []ballot, id uint64) int {
	return slices.IndexFunc(votes, func(b ballot) bool { return b.id == id })
}

// becomeLeader makes a candidate the leader of its term and appends the term's first entry.
func (r *raft) becomeLeader() {
	r.enterTerm(r.term)
	r.candidate = nil
	r.role = StateLeader
	r.lead = r.id
	r.initLeader()
	r.appendEntry(EntryNormal, nil)
}

// initLeader creates r.leader for a term whose first entry will be the next one in the log. Each
// member's progress is reset, because what this node knew in an earlier term may no longer be true.
// The node also takes over its own reads that were waiting for a leader.
func (r *raft) initLeader() {
	r.leader = &leader{
		termStart:        r.log.last() + 1,
		pendingConfIndex: r.assumedConfIndex(),
	}
	r.leader.progress = r.progressOf(r.members.members())
	r.takeForwardedReads()
}

// newProgress returns a member's initial progress. It assumes that the member has the whole log,
// and the first append tests that assumption. The leader's own progress starts with match at its
// last durable entry.
func (r *raft) newProgress(id uint64) progress {
	p := progress{id: id, next: r.log.last() + 1, active: true, sendIfEmpty: true}
	p.inflights.maxCount = r.cfg.MaxInflightMessages
	p.inflights.maxBytes = r.cfg.MaxInflightBytes
	if id == r.id {
		p.match = r.log.offset - 1
		p.sendIfEmpty = false
	}
	return p
}

// checkQuorum reports whether a quorum has responded since the last call. It also clears the active
// field of each progress for the next call.
func (r *raft) checkQuorum() bool {
	list := r.leader.progress
	ok := r.members.hasQuorum(func(id uint64) bool {
		p := findProgress(list, id)
		return id == r.id || p != nil && p.active
	})
	for i := range list {
		list[i].active = false
	}
	return ok
}

// campaignNow implements RawNode.Campaign. With ReadLease, it fails if this node has recently heard
// from a leader, because that leader may still be relying on its lease.
func (r *raft) campaignNow() error {
	if r.role == StateLeader {
		return nil
	}
	promised := r.cfg.ReadMode == ReadLease && r.heardFromLeader()
	if promised || !r.promotable() {
		return fmt.Errorf("node %d in term %d: %w", r.id, r.term, ErrNotPromotable)
	}
	r.campaign(false)
	return nil
}
