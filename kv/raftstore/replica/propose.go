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

// Propose asks raft to replicate a client's write. The argument batch has the operations of the
// write, and id identifies the client's request. Only checkWrite needs the arguments rc and term.
//
// You may assume that the caller doesn't change batch afterwards.
//
// The first case that fits applies:
//  1. checkWrite(rc, term, batch) returns an error. Return false and that error. The write is
//     refused, and never takes effect.
//  2. batch is empty. Return true and nil. The write has succeeded, and needs no entry. This is the
//     only case in which the result done is true.
//  3. Otherwise the write needs an entry in the log.
//
// In case 3, first encode a command.Write, with batch and the region's present epoch. The command
// carries the epoch because the region can change before the entry is applied. If the command can't
// be encoded, return false and an error that wraps engine.ErrTooLarge.
//
// Give the encoded command to raft with RawNode.Propose. Call [Replica.trackProposal] with id and
// raft's error, even if that error is nil. Return false and the error of trackProposal. If
// trackProposal returns nil, the request waits, and gets its answer in a later turn.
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
//   - the request names another peer or epoch (check);
//   - this peer is not the leader (checkLeader);
//   - the request requires a term (term != 0) and this peer leads in another one:
//     StaleCommandError. Another leader may have overwritten what the caller has read in the
//     required term;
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

// trackProposal makes a client's request wait for the entry that the caller has just proposed to
// raft. The argument id identifies the request. The argument err is what RawNode.Propose has
// returned for the entry.
//
// One of three cases applies:
//   - err wraps raft.ErrProposalDropped. Return a region.BusyError, because the client can try
//     again.
//   - err is another error. Return err.
//   - err is nil. You may assume that this peer is the leader, and that the new entry is the last
//     one in its log. Add the request to r.proposals, with the index and the term of that entry.
//     Return nil.
//
// If trackProposal returns an error, the request doesn't wait, and the client gets that error.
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

// Cancel tells the peer that the caller of a request has given up. A pending read is removed:
// Cancel returns true, and the answer is ErrCancelled. A pending write is marked; see
// proposalQueue.expireCancelled. A pending merge is marked too, and the next turn answers it.
func (r *Replica) Cancel(id uint64) (answered bool) {
	if r.proposals.cancel(id) || r.merge.requests.cancel(id) {
		return false
	}
	return r.reads.cancel(id)
}

// FailPending answers all pending requests because the peer or its store ends.
func (r *Replica) FailPending(reason string, w *Work) {
	r.proposals.failAll(reason, w)
	r.merge.requests.failAll(reason, w)
	r.reads.failAll(&region.BusyError{Reason: reason}, w)
}
