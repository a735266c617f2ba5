// Proposing writes.

package replica

import (
	"errors"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Propose proposes a batch to the region. If it returns neither done nor an error, the request with this id is answered by the
// Work of a later turn. The caller must not change the batch afterwards.
//
// An error is the answer, and the write will never take effect. See checkWrite and propose; engine.ErrTooLarge if the batch
// exceeds an entry.
//
// An empty batch is checked and not proposed: done is true, and that is the answer.
func (r *Replica) Propose(id uint64, rc *RequestContext, term uint64, batch *engine.Batch) (done bool, err error) {
	if err := r.checkWrite(rc, term, batch); err != nil || batch.Len() == 0 {
		return err == nil, err
	}
	data, err := command.Encode(command.Write{Epoch: r.region.Epoch, Batch: batch})
	if err != nil {
		return false, fmt.Errorf("%w: %w", engine.ErrTooLarge, err)
	}
	return false, r.propose(id, r.node.Propose(data))
}

// checkWrite returns the first reason to refuse a write:
//
//   - the request names another peer or epoch (check);
//   - this peer is not the leader (checkLeader);
//   - the request requires a term (term != 0) and this peer leads in another one: StaleCommandError. What the caller has read
//     may be overwritten;
//   - the batch doesn't fit the region (checkBatch);
//   - Limits.MaxWrites proposals are pending: BusyError.
func (r *Replica) checkWrite(rc *RequestContext, term uint64, batch *engine.Batch) error {
	if err := r.check(rc); err != nil {
		return err
	}
	if err := r.checkLeader(); err != nil {
		return err
	}
	if term != 0 && term != r.node.Term() {
		return &region.StaleCommandError{}
	}
	if err := checkBatch(batch, &r.region); err != nil {
		return err
	}
	if r.proposals.len() >= r.cfg.Limits.MaxWrites {
		return &region.BusyError{Reason: "too many writes are pending"}
	}
	return nil
}

// propose handles err, which raft has returned for a proposal. If err is nil, the request with this id waits for the entry that
// raft just appended to the end of this leader's log, identified by index and term. Otherwise the error is the answer: BusyError
// if raft dropped the proposal (raft.ErrProposalDropped), because the client can retry once limits or a leadership transfer allow it;
// other errors unchanged.
func (r *Replica) propose(id uint64, err error) error {
	switch {
	case errors.Is(err, raft.ErrProposalDropped):
		return &region.BusyError{Reason: err.Error()}
	case err != nil:
		return err
	}
	r.proposals.push(proposal{id: id, index: r.node.LastIndex(), term: r.node.Term()})
	return nil
}

// Cancel tells the peer that the caller of a request has given up. A pending read is removed: Cancel returns true, and the
// answer is ErrCancelled. A pending write is marked; see proposalQueue.expireCancelled. A pending merge is marked too, and the
// next turn answers it.
func (r *Replica) Cancel(id uint64) (answered bool) {
	return !r.proposals.cancel(id) && !r.merge.requests.cancel(id) && r.reads.cancel(id)
}

// FailPending answers all pending requests because the peer or its store ends.
func (r *Replica) FailPending(reason string, w *Work) {
	r.proposals.failAll(reason, w)
	r.merge.requests.failAll(reason, w)
	r.reads.failAll(&region.BusyError{Reason: reason}, w)
}
