// What stores have told each other and their clients, and must not take back.

package regionmodel

import (
	"fmt"

	"tinykv/kv/region"
	"tinykv/raft"
)

// RecordLeader records that a peer is the leader for a term. A term has at most one leader (Raft
// §5.2).
func (h *History) RecordLeader(term uint64, leader region.Peer) *Violation {
	if other, known := h.leaders[term]; known && other != leader {
		return violation("election-safety", fmt.Sprintf("term %d of region %d has one leader", term, h.ID),
			"peers %v and %v both lead", other, leader)
	}
	h.leaders[term] = leader
	return nil
}

// Leader returns the leader of a term, and whether the term is known to have one.
func (h *History) Leader(term uint64) (region.Peer, bool) {
	leader, known := h.leaders[term]
	return leader, known
}

// ballot identifies a peer's vote in a term.
type ballot struct{ voter, term uint64 }

// Promise is what a peer has told other peers in a term. They rely on it, so the peer's log must
// record it durably.
type Promise struct {
	Term  uint64
	Vote  uint64 // the candidate the peer voted for, or raft.None
	Acked uint64 // the last index that the peer has acknowledged, or 0
}

// PromiseOf returns what a message promises. Pre-vote messages promise nothing.
func PromiseOf(m *raft.Message) Promise {
	switch {
	case m.Type == raft.MsgPreVote || m.Type == raft.MsgPreVoteResp:
		return Promise{}
	case m.Type == raft.MsgVote:
		return Promise{Term: m.Term, Vote: m.From}
	case m.Type == raft.MsgVoteResp && !m.Reject:
		return Promise{Term: m.Term, Vote: m.To}
	case m.Type == raft.MsgAppResp && !m.Reject:
		return Promise{Term: m.Term, Acked: m.Index}
	}
	return Promise{Term: m.Term}
}

// KeptBy reports whether a log with the given hard state and last index keeps the promise. A later
// term cancels all promises from earlier terms.
func (p Promise) KeptBy(hard raft.HardState, last uint64) bool {
	if hard.Term != p.Term {
		return hard.Term > p.Term
	}
	return (p.Vote == raft.None || hard.Vote == p.Vote) && last >= p.Acked
}

// RecordMessage records that a peer is sending a message. hard and last are the hard state and last
// index that are durable in the sender's log at that time. RecordMessage checks that this log keeps
// the message's promise and that the peer votes for only one candidate per term.
func (h *History) RecordMessage(m *raft.Message, hard raft.HardState, last uint64) *Violation {
	promise := PromiseOf(m)
	if promise.Vote != raft.None {
		vote := ballot{voter: m.From, term: m.Term}
		if other, voted := h.votes[vote]; voted && other != promise.Vote {
			return violation("election-safety", fmt.Sprintf("peer %d votes once in term %d", m.From, m.Term),
				"it votes for peers %d and %d", other, promise.Vote)
		}
		h.votes[vote] = promise.Vote
	}
	if !promise.KeptBy(hard, last) {
		return violation("persist-before-send", "a message is sent only after its term, vote and entries are durable",
			"term %d, vote %d and entries up to %d are durable", hard.Term, hard.Vote, last)
	}
	return nil
}

// Outcome is what happened to a client's write. It either takes effect once or is refused.
type Outcome struct {
	Applied *State // the state after the write's entry; nil if it has not taken effect
	Refused error  // the answer saying that the write will never take effect, or nil
}

// RecordEffect records that the named write takes effect in state s.
func (o *Outcome) RecordEffect(name string, s *State) *Violation {
	if o.Applied != nil && o.Applied != s {
		return violation("applied-once", name+" takes effect once",
			"at entry %d of region %d, and at entry %d of region %d",
			o.Applied.Entry.Index, o.Applied.ID, s.Entry.Index, s.ID)
	}
	o.Applied = s
	return o.checkNotBoth(name)
}

// RecordRefusal records an answer saying that the named write will never take effect.
func (o *Outcome) RecordRefusal(name string, err error) *Violation {
	o.Refused = err
	return o.checkNotBoth(name)
}

func (o *Outcome) checkNotBoth(name string) *Violation {
	if o.Applied == nil || o.Refused == nil {
		return nil
	}
	return violation("refused-applied", name+" is refused only if it never takes effect",
		"it takes effect at entry %d of region %d but fails with: %v", o.Applied.Entry.Index, o.Applied.ID, o.Refused)
}
