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
// A node becomes a follower again when it learns of a higher term. A pre-candidate or candidate
// also does so when it hears from the leader of its term, or when it has lost the election.

// candidate is the state of one campaign. Only a candidate or pre-candidate has it.
type candidate struct {
	votes []ballot
}

// resetElectionTimer begins a new wait for a leader. Afterwards r.electionElapsed is 0, and
// r.electionTimeout is a random number, uniform in this range:
//
//	cfg.ElectionTicks <= r.electionTimeout < 2*cfg.ElectionTicks
//
// Each call draws a new number from r.cfg.Rand. So if several nodes have campaigned at the same
// time and none has won, the next election will probably have a winner (§5.2).
func (r *raft) resetElectionTimer() {
	r.electionElapsed = 0
	r.electionTimeout = r.cfg.ElectionTicks + r.cfg.Rand.IntN(r.cfg.ElectionTicks)
}

// promotable reports whether this node may campaign. All these conditions must hold:
//   - The node is a voter, or it is a removed voter whose last entries other nodes may lack.
//   - The node has no committed configuration change to apply. Otherwise its configuration would be
//     outdated.
//   - The node has no snapshot to install.
func (r *raft) promotable() bool {
	confPending := r.log.lastConfIndex > r.log.applied && r.log.applied < r.log.committed
	eligible := r.members.isVoter(r.id) || r.neededAfterRemoval()
	return eligible && !confPending && r.log.snapshot == nil
}

// neededAfterRemoval reports whether this node must campaign although it is no longer a voter
// (dissertation §4.2.2).
//
// The node has applied the change that removed it. Other nodes may not know that the change is
// committed, so they still need this node's vote. This node refuses its vote if their logs are
// shorter than its own. If it didn't campaign either, no leader might ever be elected.
//
// As a candidate, this node doesn't count its own vote. As a leader, it replicates its log and
// transfers leadership. If a quorum rejects its campaign, the node isn't needed (loseElection).
func (r *raft) neededAfterRemoval() bool { return r.removed && r.log.last() > r.log.committed }

// campaign begins a new election. The responses to an earlier campaign no longer count. The
// argument force is true if the leader has asked this node to take over.
//
// You may assume that this node is allowed to campaign.
//
// The node takes one of two roles:
//   - If force is true or Config.DisablePreVote is true, the node becomes a candidate. The node
//     enters the next term (enterTerm), and votes for itself. Its requests have the type MsgVote,
//     and Force = force.
//   - Otherwise the node becomes a pre-candidate, which only asks whether it would win. r.term and
//     r.vote don't change. Its requests have the type MsgPreVote, and Term = r.term+1.
//
// In both roles:
//   - The node knows no leader, and has a new election timeout.
//   - r.candidate, which collects the responses of one campaign, is new.
//   - Every other voter gets a request (members, isVoter). Index and LogTerm of the request are the
//     index and the term of this node's last entry.
//   - The requests must leave only after the write to disk (sendDeferred), because a crash must not
//     undo the candidate's own vote.
//   - r.candidate has one grant already: the node's own.
//
// If this node is the only voter, its own grant is a quorum, and the node wins within this call. A
// candidate then becomes the leader. A pre-candidate first becomes a candidate in the next term,
// and then the leader.
func (r *raft) campaign(force bool) {
	if force || r.cfg.DisablePreVote {
		r.becomeCandidate()
		r.requestVotes(MsgVote, r.term, force)
		return
	}
	r.becomePreCandidate()
	r.requestVotes(MsgPreVote, r.term+1, false)
}

// becomePreCandidate makes this node a pre-candidate without votes. Its term and its vote stay.
func (r *raft) becomePreCandidate() {
	r.resetElectionTimer()
	r.role = StatePreCandidate
	r.lead = None
	r.candidate = &candidate{}
}

// becomeCandidate makes this node a candidate of the next term, which votes for itself and has
// counted no votes yet.
func (r *raft) becomeCandidate() {
	r.enterTerm(r.term + 1)
	r.role = StateCandidate
	r.lead = None
	r.vote = r.id
	r.candidate = &candidate{}
}

// requestVotes asks every other voter for a vote in the given term, and counts this node's own
// vote. t is MsgVote or MsgPreVote.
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
// A leader that has lost its quorum must step down by itself, through the quorum check. Without
// that check, it would stay in office although it can't commit anything, and it and its remaining
// followers would ignore all candidates. So DisableCheckQuorum turns stickiness off too.
func (r *raft) sticksToLeader() bool { return !r.cfg.DisableCheckQuorum && r.heardFromLeader() }

// handleVote grants or rejects the request m, a MsgPreVote or a MsgVote, and answers it. It first
// compares the logs. The rest depends on the type of m.
//
// The candidate's log is up to date if one of these conditions holds. Any other log could lack
// committed entries (§5.4.1).
//   - The candidate's last entry has a higher term: m.LogTerm > r.log.lastTerm.
//   - The terms are equal, and the candidate's log is at least as long: m.Index >= r.log.last().
//
// For a MsgPreVote, change no state. m.Term is the term that the sender would like to begin, so the
// sender is still in m.Term-1. You may assume that m.Term >= r.term. Grant the request if all these
// conditions hold, and otherwise reject it:
//   - The candidate's log is up to date.
//   - m.Term > r.term.
//   - heardFromLeader reports false: this node knows of no leader that is alive.
//
// Answer with a MsgPreVoteResp (sendDeferred). Its Term depends on the decision:
//   - For a grant, Term is m.Term.
//   - For a rejection, Term is max(r.term, m.Term-1). The sender is in the term m.Term-1, and would
//     ignore a lower Term. Example: m.Term is 6. If r.term is 6, the rejection has Term 6. If
//     r.term is 3, the rejection has Term 5.
//
// For a MsgVote, you may assume that m.Term == r.term: given code refuses requests of earlier
// terms. A node has one vote per term, r.vote, so that a term has at most one leader (§5.2). The
// first case that fits applies:
//  1. The candidate's log is not up to date: reject.
//  2. This node has voted for m.From: grant again. The first response was perhaps lost.
//  3. This node has voted for another node, or for itself: reject.
//  4. This node has not voted, and knows no leader of this term: grant.
//  5. This node has not voted, but knows a leader of this term: you can grant or reject. The
//     candidate can't win anyway.
//
// Only if you grant the MsgVote, set r.vote to m.From, and set r.electionElapsed to 0 to restart
// the election timer. r.electionTimeout can stay as it is. After a grant or a rejection, answer
// with a MsgVoteResp. Use sendDeferred, which waits for the write to disk: a crash must not undo a
// vote.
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
	voteIsFree := r.vote == None && r.lead == None
	grant = grant && (r.vote == m.From || voteIsFree)
	if grant {
		r.vote = m.From
		r.electionElapsed = 0
	}
	r.sendDeferred(Message{Type: MsgVoteResp, To: m.From, Reject: !grant})
}

// upToDate reports whether a log that ends with the given entry is at least as up to date as this
// one: the higher last term wins, and with equal terms the longer log (§5.4.1).
func (l *raftLog) upToDate(lastIndex, lastTerm uint64) bool {
	return lastTerm > l.lastTerm || lastTerm == l.lastTerm && lastIndex >= l.last()
}

// hasPriority reports whether this pre-candidate has priority over m's sender: both ask for the
// same term with equal logs, and this node has the larger id. Without a priority, both would win
// the pre-vote and then split the vote.
//
// The priority ends HeartbeatTicks after the campaign began, which is time enough for a round trip.
// If it lasted, a node that can't win would keep others from winning: in a network where some links
// are cut, the only electable node may have the smallest id.
func (r *raft) hasPriority(m *Message) bool {
	justBegun := r.role == StatePreCandidate && r.electionElapsed <= r.cfg.HeartbeatTicks
	equalLogs := m.Index == r.log.last() && m.LogTerm == r.log.lastTerm
	return justBegun && m.Term == r.term+1 && equalLogs && r.id > m.From
}

// handleVoteResp counts m, the response to a request for a vote or a pre-vote. Responses can arrive
// late or twice. m counts for the present campaign in each of these three cases:
//   - This node is a candidate, m is a MsgVoteResp, and m.Term == r.term.
//   - This node is a pre-candidate, and m is a MsgPreVoteResp with Reject = true. You need not
//     check m.Term here: given code has already dropped a rejection with a term below r.term.
//   - This node is a pre-candidate, m is a MsgPreVoteResp with Reject = false, and
//     m.Term == r.term+1.
//
// In these cases, record m in r.candidate, and check whether the election is decided (countVotes).
// If a voter responds twice, only its first response counts.
//
// In all other cases nothing changes. So followers and leaders ignore all responses.
func (r *raft) handleVoteResp(m *Message) {
	var ofThisCampaign bool
	switch r.role {
	case StateCandidate:
		ofThisCampaign = m.Type == MsgVoteResp && m.Term == r.term
	case StatePreCandidate:
		// A granted pre-vote has the term that this node would like to begin.
		ofThisCampaign = m.Type == MsgPreVoteResp && (m.Reject || m.Term == r.term+1)
	}
	if !ofThisCampaign {
		return
	}

	r.recordVote(m.From, !m.Reject)
	r.countVotes()
}

// recordVote stores a voter's response, unless that voter has responded before.
func (r *raft) recordVote(id uint64, granted bool) {
	if findBallot(r.candidate.votes, id) < 0 {
		r.candidate.votes = append(r.candidate.votes, ballot{id: id, granted: granted})
	}
}

// countVotes checks whether the responses in r.candidate decide the pre-vote or the election, and
// acts on the result. Code outside this file also calls countVotes, when the set of voters has
// changed. Use hasQuorum to test whether a set of nodes is a quorum.
//
// You may assume that this node is a candidate or a pre-candidate.
//
// There are four cases:
//   - This node is a pre-candidate, and a quorum has granted its request. The node begins the real
//     election: it becomes a candidate of the next term, votes for itself, and asks for votes with
//     Force = false. If its own vote is a quorum, it becomes the leader at once.
//   - This node is a candidate, and a quorum has granted its request. The node becomes the leader
//     of r.term.
//   - A quorum is impossible, even if all missing responses are grants. The node has lost
//     (loseElection).
//   - Otherwise nothing changes.
//
// If the node becomes the leader, all of the following must hold when countVotes returns:
//   - The timers have started again (enterTerm with the present term, which keeps the vote).
//   - r.role is StateLeader, r.lead is r.id, and r.candidate is nil.
//   - r.leader has the state of a new leader (initLeader).
//   - The log ends with a new, empty entry (appendEntry). Entries of earlier terms will be
//     committed together with this entry (§5.4.2, §8).
//
// Example: with 4 voters, 3 grants win the election, and 2 rejections lose the election.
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

// loseElection makes a candidate a follower that waits for its next timeout. If the node is a
// removed voter, the defeat shows that the other nodes don't need it, so it stops campaigning
// (neededAfterRemoval).
func (r *raft) loseElection() {
	r.removed = false
	r.becomeFollower(r.term, None)
}

// enterLaterTerm decides whether the message m moves this node to the later term m.Term. The result
// is true if the caller should go on to process m.
//
// You may assume that m.Term > r.term.
//
// The first case that fits applies:
//  1. m is a MsgPreVote, or m is a MsgPreVoteResp with Reject = false. No state changes, and the
//     result is true. In these messages, m.Term is only the term that a pre-candidate would like to
//     begin (dissertation §9.6).
//  2. m is a MsgVote with Force = false, and this node still trusts its present leader
//     (sticksToLeader; §6). No state changes, and the result is false.
//  3. In all other cases, first find the leader of m.Term. If only leaders send messages of this
//     type (the method m.Type.fromLeader), the leader is m.From. Otherwise the leader is unknown
//     (None). Make the node a follower in m.Term, with that leader (becomeFollower; §5.1). The
//     result is true.
func (r *raft) enterLaterTerm(m *Message) bool {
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

// tally returns the result of an election. It is lost once the voters that have not rejected are no
// quorum.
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

// ballot is the response of one voter.
type ballot struct {
	id      uint64
	granted bool
}

// findBallot returns the position of a voter's response, or -1.
func findBallot(votes []ballot, id uint64) int {
	return slices.IndexFunc(votes, func(b ballot) bool { return b.id == id })
}

// becomeLeader makes a candidate the leader of its term, and appends the term's first entry.
func (r *raft) becomeLeader() {
	r.enterTerm(r.term)
	r.candidate = nil
	r.role = StateLeader
	r.lead = r.id
	r.initLeader()
	r.appendEntry(EntryNormal, nil)
}

// initLeader creates r.leader for a term whose first entry will be the next one of the log. The
// progress of each member is new, because what this node knew in an earlier term may be wrong now.
// The node also takes over its own reads that were waiting for a leader.
func (r *raft) initLeader() {
	r.leader = &leader{
		termStart:        r.log.last() + 1,
		pendingConfIndex: r.assumedConfIndex(),
	}
	r.leader.progress = r.progressOf(r.members.members())
	r.takeForwardedReads()
}

// newProgress returns the initial progress of a member. It assumes that the member has the whole
// log, and the first append tests that assumption. The leader's own progress begins with match at
// its last durable entry.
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

// checkQuorum reports whether a quorum has responded since the last call. It also clears the field
// active of each progress, for the next call.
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

// campaignNow implements RawNode.Campaign. With ReadLease it fails if this node has recently heard
// from a leader, because that leader may still rely on its lease.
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
