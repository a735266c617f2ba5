// Pending proposals: which caller waits for which entry.

package replica

import (
	"slices"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
)

// proposal is a proposed entry whose caller waits for the outcome. This peer proposed it as the
// leader, and the field term is its term at that time. Index and term identify the entry everywhere
// (Log Matching, Raft §5.3).
type proposal struct {
	id        uint64
	index     uint64
	term      uint64
	cancelled bool // its caller has given up; see expireCancelled
}

// proposalQueue holds the pending proposals in the order in which they were made: terms never
// decrease, and indexes increase within a term. Two proposals of different terms may have the same
// index. Which of the two is committed becomes known when an entry at that index is applied.
type proposalQueue struct {
	queue     []proposal
	cancelled int // an upper bound of the cancelled proposals in the queue
}

func (q *proposalQueue) len() int { return len(q.queue) }

// push adds a new proposal.
func (q *proposalQueue) push(p proposal) { q.queue = append(q.queue, p) }

// entryApplied runs just after an entry has been applied. The arguments are the index, the term and
// the result (err) of that entry. entryApplied answers the proposals whose outcome is now known
// (Work.answer), and removes them from the queue.
//
// For each proposal p in the queue:
//   - p.index == index and p.term == term: the applied entry is the entry of p. Answer p with the
//     entry's result (err) and the entry's term.
//   - p.term < term: answer p with a region.StaleCommandError, whatever p.index is. Terms never
//     fall along the log, so the entry of p can no longer be committed: p is lost.
//   - Otherwise p keeps waiting.
//
// Example: the proposals (index 7, term 2), (9, 2) and (10, 4) wait, and entry (7, 3) is applied.
// The first two proposals are lost, and the third keeps waiting.
func (q *proposalQueue) entryApplied(index, term uint64, err error, w *Work) {
	// n counts the answered proposals, which are at the front of the queue.
	n := 0
	for n < len(q.queue) && q.queue[n].term < term {
		w.answer(q.queue[n].id, &region.StaleCommandError{}, 0)
		n++
	}
	if n < len(q.queue) && q.queue[n].term == term && q.queue[n].index == index {
		w.answer(q.queue[n].id, err, term)
		n++
	}
	q.queue = q.queue[n:]
}

// snapshotAccepted runs when a snapshot has replaced the log up to the position upTo. This peer
// will never apply the replaced entries, so some proposals must get their answers now.
//
// For each proposal p in the queue, the first case that fits applies:
//  1. p.index <= upTo.Index and p.term <= upTo.Term. Answer p with a region.UndeterminedError, and
//     remove p from the queue. The peer can't know whether the snapshot includes p's entry.
//  2. p.index > upTo.Index and p.term < upTo.Term. Answer p with a region.StaleCommandError, and
//     remove p from the queue. Terms never fall along the log, so p's entry can't follow the
//     snapshot's last entry: p is lost.
//  3. Otherwise keep p in the queue. This includes every p with p.term > upTo.Term. Entries that
//     the peer applies later will decide p's answer.
//
// Example: upTo has index 10 and term 4. The proposal (index 9, term 3) is undetermined, (12, 3) is
// lost, and both (12, 4) and (9, 5) keep waiting.
func (q *proposalQueue) snapshotAccepted(upTo raftlog.Position, w *Work) {
	kept := q.queue[:0]
	for _, p := range q.queue {
		switch {
		case p.index <= upTo.Index && p.term <= upTo.Term:
			w.answer(p.id, &region.UndeterminedError{Reason: "a snapshot replaced the log"}, 0)
		case p.term < upTo.Term:
			w.answer(p.id, &region.StaleCommandError{}, 0)
		default:
			kept = append(kept, p)
		}
	}
	q.queue = kept
}

// take removes and returns the proposal at a position, if there is one. It doesn't answer it.
func (q *proposalQueue) take(at raftlog.Position) (taken []proposal) {
	q.queue = slices.DeleteFunc(q.queue, func(p proposal) bool {
		found := p.index == at.Index && p.term == at.Term
		if found {
			taken = append(taken, p)
		}
		return found
	})
	return taken
}

// add adds proposals that were taken from another queue. Any of them may be cancelled already, so
// the upper bound q.cancelled grows by their number.
func (q *proposalQueue) add(taken []proposal) {
	q.queue = append(q.queue, taken...)
	q.cancelled += len(taken)
}

// answerAll answers all proposals with the same result.
func (q *proposalQueue) answerAll(err error, w *Work) {
	for _, p := range q.queue {
		w.answer(p.id, err, 0)
	}
	q.queue = nil
}

// cancel records that a caller has given up. It reports whether the proposal is pending.
func (q *proposalQueue) cancel(id uint64) bool {
	for i := range q.queue {
		if q.queue[i].id == id {
			q.queue[i].cancelled = true
			q.cancelled++
			return true
		}
	}
	return false
}

// expireCancelled answers each proposal that its client has cancelled, unless this peer still leads
// in the term of that proposal. leadTerm is the term in which this peer is the leader, or 0 if the
// peer is not the leader.
//
// Each turn of each peer calls expireCancelled. So the call must be cheap when no proposal is
// cancelled. If the counter q.cancelled is 0, you may assume that no proposal is cancelled. After
// the call, q.cancelled is the number of cancelled proposals that stay in the queue.
//
// For each proposal p in the queue, one of these cases applies:
//   - p is not cancelled: keep p in the queue.
//   - p is cancelled, and p.term != leadTerm: answer p with UndeterminedError, and remove p from
//     the queue.
//   - p is cancelled, and p.term == leadTerm: keep p in the queue, because its outcome will be
//     known soon. The request perhaps holds latches, which must protect its keys until then. Leave
//     p marked as cancelled, so that a later call with another leadTerm answers p.
func (q *proposalQueue) expireCancelled(leadTerm uint64, w *Work) {
	if q.cancelled == 0 {
		return
	}
	q.cancelled = 0
	kept := q.queue[:0]
	for _, p := range q.queue {
		switch {
		case !p.cancelled:
			kept = append(kept, p)
		case p.term == leadTerm:
			kept = append(kept, p)
			q.cancelled++
		default:
			w.answer(p.id, &region.UndeterminedError{Reason: "the request was cancelled"}, 0)
		}
	}
	q.queue = kept
}

// failAll answers all proposals with UndeterminedError: this peer will not learn their outcome. It
// must be cheap for an empty queue, because each turn of each peer calls it.
func (q *proposalQueue) failAll(reason string, w *Work) {
	if q.len() > 0 {
		q.answerAll(&region.UndeterminedError{Reason: reason}, w)
	}
}
