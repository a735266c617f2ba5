package raft

import (
	"fmt"
	"slices"
)

// Elections (§5.2, §5.4.1), pre-votes (dissertation §9.6) and leader stickiness (§6 last paragraph; dissertation
// §4.2.3).
//
//	           timeout           pre-vote quorum           vote quorum
//	follower ---------> pre-candidate ------> candidate ------------------> leader
//	    ^                    |                    |                            |
//	    +--------------------+--------------------+----------------------------+
//	        a higher term, the leader of this term, or rejections by a quorum

// candidate is the state of one campaign. Only a candidate or pre-candidate has it.
type candidate struct {
	votes []ballot
}

// resetElectionTimer begins a new wait for a leader (electionElapsed, electionTimeout). Its length is uniform from
// ElectionTicks to 2*ElectionTicks-1, and drawn from cfg.Rand for each wait: nodes that have split a vote are then unlikely to
// split the next (§5.2).
func (r *raft) resetElectionTimer() {
	r.electionElapsed = 0
	r.electionTimeout = r.cfg.ElectionTicks + r.cfg.Rand.IntN(r.cfg.ElectionTicks)
}

// promotable reports whether this node may campaign. It must be a voter, or a removed voter that is still needed. It
// must not have a committed configuration change to apply, because its configuration is outdated then, nor a snapshot
// to install, nor lost entries to get back (forgotten.go).
func (r *raft) promotable() bool {
	confPending := r.log.lastConfIndex > r.log.applied && r.log.applied < r.log.committed
	return (r.members.isVoter(r.id) || r.neededAfterRemoval()) && !confPending && r.log.snapshot == nil && r.mayLead(r.log.last())
}

// neededAfterRemoval reports whether this node must campaign although it has lost its vote (dissertation §4.2.2). It
// has applied the change that removed it. Other nodes may not know that the change is committed: they still need its
// vote, and don't get it if their logs are shorter. Without this exception no leader might ever be elected. As a
// candidate, this node doesn't count its own vote. As a leader, it replicates its log and transfers leadership. If a
// quorum rejects it, it isn't needed.
func (r *raft) neededAfterRemoval() bool { return r.removed && r.log.last() > r.log.committed }

// campaign begins an election, and drops the one in progress. The caller has checked that this node may campaign.
//
// A candidate enters the next term (enterTerm), votes for itself, and asks every other voter (members, isVoter). The end of its
// log goes with each request, so that the voter can compare. The request relies on the candidate's own vote, which a crash must
// not undo (sendDeferred).
//
// A node that can't win should not raise the others' terms. So it first asks the same question about the next term as a
// pre-candidate, with MsgPreVote, and keeps its term and vote. It skips that with Config.DisablePreVote, and with force, which
// the vote requests then carry as Force.
//
// In both roles the node knows no leader, has a new r.candidate and a new timeout, and has its own vote: a single voter wins at
// once.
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

// becomeCandidate makes this node a candidate of the next term, which votes for itself and has counted no votes yet.
func (r *raft) becomeCandidate() {
	r.enterTerm(r.term + 1)
	r.role = StateCandidate
	r.lead = None
	r.vote = r.id
	r.candidate = &candidate{}
}

// requestVotes asks every other voter for a vote or a pre-vote (t) in the given term, and counts this node's own.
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

// heardFromLeader reports whether this node is the leader or has heard from one within the last ElectionTicks. After a restart it
// may have to assume that it has.
func (r *raft) heardFromLeader() bool { return r.role == StateLeader || r.now < r.noVoteBefore }

// sticksToLeader reports whether this node ignores vote requests because a leader is alive. Otherwise a node that was
// partitioned or removed could depose a working leader (dissertation §4.2.3). A leader ignores them too; the quorum
// check makes it step down when its quorum is gone. Without that check stickiness could keep a dead leader in office, so
// DisableCheckQuorum turns stickiness off too.
func (r *raft) sticksToLeader() bool { return !r.cfg.DisableCheckQuorum && r.heardFromLeader() }

// handleVote answers a MsgVote of the current term, or a MsgPreVote of this or a later one.
//
// A node has one vote per term, so that a term has one leader (§5.2). It may repeat its vote, since answers get lost. It gives
// no new one once it knows the term's leader. And it never supports a candidate whose log is less up to date than its own
// (r.log.last, lastTerm), because that one may lack committed entries: the later last term wins, and then the longer log
// (§5.4.1). A vote is durable before its answer leaves (sendDeferred), and restarts the wait for a leader.
//
// A pre-vote changes nothing. It is granted under the same rule for logs, for a term that this node hasn't entered, and only if
// no leader is alive (heardFromLeader). A grant carries the requested term. A rejection carries this node's term, from which an
// outdated candidate learns it, but at least the candidate's present one, or it would be dropped as stale.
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
	grant = grant && (r.vote == m.From || r.vote == None && r.lead == None)
	if grant {
		r.vote = m.From
		r.electionElapsed = 0
	}
	r.sendDeferred(Message{Type: MsgVoteResp, To: m.From, Reject: !grant})
}

// upToDate reports whether a log that ends with the given entry is at least as up to date as this one: the higher last
// term wins, and with equal terms the longer log (§5.4.1).
func (l *raftLog) upToDate(lastIndex, lastTerm uint64) bool {
	return lastTerm > l.lastTerm || lastTerm == l.lastTerm && lastIndex >= l.last()
}

// hasPriority reports whether this pre-candidate has priority over m's sender: both ask for the same
// term with equal logs, and this node has the larger id. Otherwise both would win the pre-vote and split the vote.
//
// The priority ends HeartbeatTicks after the campaign began, which is time enough for a round trip. If it lasted, a
// node that can't win would keep others from winning: in a network where some links are cut, the only electable node
// may have the smallest id.
func (r *raft) hasPriority(m *Message) bool {
	return r.role == StatePreCandidate && r.electionElapsed <= r.cfg.HeartbeatTicks && m.Term == r.term+1 &&
		r.id > m.From && m.Index == r.log.last() && m.LogTerm == r.log.lastTerm
}

// handleVoteResp counts a response towards this node's campaign, which it may decide (countVotes). Responses are late and
// duplicated, so each voter counts once, and only for the question that it answers: a MsgVoteResp for a candidate of its term,
// a MsgPreVoteResp for a pre-candidate. A granted pre-vote must be for the next term.
func (r *raft) handleVoteResp(m *Message) {
	asking := r.role == StateCandidate && m.Type == MsgVoteResp && m.Term == r.term ||
		r.role == StatePreCandidate && m.Type == MsgPreVoteResp && (m.Reject || m.Term == r.term+1)
	if asking {
		r.recordVote(m.From, !m.Reject)
		r.countVotes()
	}
}

// recordVote stores a voter's response, unless it has one already.
func (r *raft) recordVote(id uint64, granted bool) {
	if findBallot(r.candidate.votes, id) < 0 {
		r.candidate.votes = append(r.candidate.votes, ballot{id: id, granted: granted})
	}
}

// countVotes ends the campaign of a candidate or pre-candidate if the responses so far decide it. It also runs when the voters
// have changed. hasQuorum knows which nodes count.
//
// With a quorum of pre-votes the election itself begins, without force. With a quorum of votes this node is the leader of its
// term: it has the state of a leader (initLeader) instead of a candidate's, and new timers (enterTerm). Its log ends with a
// new, empty entry (appendEntry), with which the entries of earlier terms will be committed (§5.4.2, §8).
//
// A node that can no longer get a quorum gives up (loseElection).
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

// loseElection makes a candidate a follower that waits for its next timeout. A removed voter has learned that it isn't needed.
func (r *raft) loseElection() {
	r.removed = false
	r.becomeFollower(r.term, None)
}

// enterLaterTerm sees each message of a later term first, and reports whether to process it. The later term shows that
// this node is out of date, so it becomes a follower in that term (§5.1; becomeFollower). It knows the leader if only leaders
// send such a message (fromLeader).
//
// The term of a pre-vote request, and of a granted pre-vote, doesn't exist yet, so it changes nothing (dissertation §9.6). A
// node that sticks to its leader (sticksToLeader) ignores a vote request together with its term, unless the request has Force
// (§6).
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

// tally returns the result of an election. It is lost once the voters that have not rejected are no quorum.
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

// initLeader creates r.leader for a term whose first entry will be the next one of the log. The progress of each member is new,
// because what an earlier leader knew may be wrong. Reads that waited for a leader are now this node's to serve.
func (r *raft) initLeader() {
	r.leader = &leader{
		termStart:        r.log.last() + 1,
		pendingConfIndex: r.assumedConfIndex(),
	}
	r.leader.progress = r.progressOf(r.members.members())
	r.takeForwardedReads()
}

// newProgress returns the initial progress of a member. It assumes that the member has the whole log, which the first
// append verifies.
func (r *raft) newProgress(id uint64) progress {
	p := progress{id: id, next: r.log.last() + 1, active: true, sendIfEmpty: true}
	p.inflights.maxCount, p.inflights.maxBytes = r.cfg.MaxInflightMessages, r.cfg.MaxInflightBytes
	if id == r.id {
		p.match = r.log.offset - 1
		p.sendIfEmpty = false
	}
	return p
}

// checkQuorum reports whether a quorum has responded since the last call.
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

// campaignNow implements RawNode.Campaign. It fails while a leader may rely on its lease.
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
