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

// Propose asks raft to replicate batch as a command.Write with the region's current epoch. The
// caller must not modify batch afterwards. A later turn answers request id, unless Propose returns
// an error or done is true. done means that the write was valid but empty, so it needs no entry.
//
// If Propose fails, the write never takes effect. Errors come from [Replica.checkWrite] and
// [Replica.trackProposal], or wrap engine.ErrTooLarge if the command can't be encoded.
func (r *Replica) Propose(id uint64, rc *RequestContext, term uint64, batch *engine.Batch) (done bool, err error) {
	if err := r.checkWrite(rc, term, batch); err != nil {
		return false, err
	}
	if batch.Len() == 0 {
		return true, nil // an empty write needs no entry
	}
	data, err := command.Encode(command.Write{Epoch: r.region.Epoch, Batch: batch})
	if err != nil {
		return false, fmt.Errorf("%w: %w", engine.ErrTooLarge, err)
	}
	return false, r.trackProposal(id, r.node.Propose(data))
}

// checkWrite returns the first reason to refuse a write:
//
//   - the request specifies a different peer or epoch (check);
//   - this peer is not the leader (checkLeader);
//   - the request requires a term (term != 0) and this peer is the leader in a different one:
//     StaleCommandError. Another leader may have overwritten what the caller read in the required
//     term;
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

// trackProposal makes request id wait in r.proposals for the entry this leader has just proposed.
// err is the result of RawNode.Propose.
//
// If raft refused the entry, the request doesn't wait. trackProposal then returns a
// region.BusyError for raft.ErrProposalDropped, and any other error unchanged.
func (r *Replica) trackProposal(id uint64, err error) error {
	switch {
	case errors.Is(err, raft.ErrProposalDropped):
		return &region.BusyError{Reason: err.Error()}
	case err != nil:
		return err
	}
	r.proposals.push(proposal{id: id, index: r.node.LastIndex(), term: r.node.Term()})
	return nil
}

// Cancel tells the peer that a request's caller has given up. A pending read is removed: Cancel
// returns true, and the answer is ErrCancelled. A pending write is marked; see
// proposalQueue.expireCancelled. A pending merge is also marked, and the next turn answers it.
func (r *Replica) Cancel(id uint64) (answered bool) {
	if r.proposals.cancel(id) || r.merge.requests.cancel(id) {
		return false
	}
	return r.reads.cancel(id)
}

// FailPending answers all pending requests because the peer or its store is stopping.
func (r *Replica) FailPending(reason string, w *Work) {
	r.proposals.failAll(reason, w)
	r.merge.requests.failAll(reason, w)
	r.reads.failAll(&region.BusyError{Reason: reason}, w)
}
