// Pending proposals: which caller is waiting for which entry.

package replica

import (
	"slices"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
)

// proposal is a proposed entry whose caller is waiting for the outcome. This peer proposed it as
// leader, and term is its term at the time. The index and term identify the entry everywhere (Log
// Matching, Raft §5.3).
type proposal struct {
	id        uint64
	index     uint64
	term      uint64
	cancelled bool // its caller has given up; see expireCancelled
}

// proposalQueue holds the pending proposals in the order they were made: terms never decrease, and
// indexes increase within a term. Two proposals from different terms may have the same index. Which
// one was committed becomes known when an entry at that index is applied.
type proposalQueue struct {
	queue []proposal
	// cancelled is an upper bound on the number of cancelled proposals in the queue. The cancel and
	// add methods increase it.
	cancelled int
}

func (q *proposalQueue) len() int { return len(q.queue) }

// push adds a new proposal.
func (q *proposalQueue) push(p proposal) { q.queue = append(q.queue, p) }

// entryApplied answers and removes every proposal whose outcome is known now that the entry with
// the given index and term has been applied. The entry's proposer gets err as its result, along
// with the term. A proposal that can no longer be committed gets a region.StaleCommandError.
//
// See [Work.answer].
func (q *proposalQueue) entryApplied(index, term uint64, err error, w *Work) {
	// n counts the answered proposals, which are at the front of the queue.
	n := 0
	// Terms never decrease along the log, so a proposal from an earlier term is lost, whatever its
	// index.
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

// snapshotAccepted is called when a snapshot has replaced the log up to upTo, which means this peer
// will never apply those entries.
//
// A proposal that the snapshot may include gets a region.UndeterminedError. Any other proposal gets
// a region.StaleCommandError if its term is too old for an entry after upTo. Only unanswered
// proposals stay in the queue.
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

// take removes and returns the proposal at the given position, if any, without answering it.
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

// add adds proposals taken from another queue. Any of them may already be cancelled, so they all
// count towards the upper bound q.cancelled.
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

// expireCancelled answers cancelled proposals with a region.UndeterminedError and removes them.
// leadTerm is the term in which this peer is the leader, or 0.
//
// An answer releases the caller's latches, so a cancelled proposal is kept as long as this peer can
// serve another request in the proposal's term.
//
// expireCancelled is called on every turn, so it must be cheap when no proposal is cancelled.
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
			// The entry may still be applied. If its latches were released now, the next request
			// could read the old value and overwrite this write.
			kept = append(kept, p)
			q.cancelled++
		default:
			w.answer(p.id, &region.UndeterminedError{Reason: "the request was cancelled"}, 0)
		}
	}
	q.queue = kept
}

// failAll answers all proposals with an UndeterminedError, since this peer will not learn their
// outcome. It must be cheap for an empty queue, because every peer calls it on every turn.
func (q *proposalQueue) failAll(reason string, w *Work) {
	if q.len() > 0 {
		q.answerAll(&region.UndeterminedError{Reason: reason}, w)
	}
}
