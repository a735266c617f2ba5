// One turn of a replica: a raft Ready becomes Work.

package replica

import "fmt"

// HasReady reports whether raft has work for a turn.
func (r *Replica) HasReady() bool { return r.node.HasReady() }

// Ready adds the work of one turn to w. After an error the store must stop and w is invalid. Otherwise the caller carries out
// the work and calls Done before it calls Ready again. Errors are those of the log and the data store, and ErrCorrupt.
//
// The order of the steps matters: requests that only a leader can serve are refused first if this peer no longer leads; then
// the raft Ready is persisted and committed entries are applied; then the reads whose index is applied are answered, and the new
// state is published.
func (r *Replica) Ready(w *Work) error {
	r.beginTurn(w)
	immediate, deferred := len(w.Immediate), len(w.Deferred)
	if err := r.processReady(w); err != nil {
		return fmt.Errorf("region %d: %w", r.id, err)
	}
	if err := r.applyPostponed(w); err != nil {
		return fmt.Errorf("region %d: %w", r.id, err)
	}
	if err := r.applyQueued(w); err != nil {
		return fmt.Errorf("region %d: %w", r.id, err)
	}
	r.wakeMembers(w)
	w.Immediate, w.Deferred = r.withholdAcks(w.Immediate, immediate), r.withholdAcks(w.Deferred, deferred)
	r.addRange(w.Immediate[immediate:])
	r.addRange(w.Deferred[deferred:])
	r.addIncarnation(w.Immediate[immediate:])
	r.addIncarnation(w.Deferred[deferred:])
	r.clearReplaced(w)
	if err := r.truncateLog(w); err != nil {
		return fmt.Errorf("region %d: %w", r.id, err)
	}
	r.failFollowerReads(w)
	r.suspendLease(w)
	r.answerReads(w)
	r.publish(w)
	return nil
}

// beginTurn does what must happen before the raft Ready is taken, or doesn't depend on it.
func (r *Replica) beginTurn(w *Work) {
	r.recordUsedIDs()
	r.finishApply(w)
	r.handleRoleChange(w)
	r.clearInstalled(w)
	r.startInstall(w)
	r.requestReadIndex()
}

// processReady processes the raft Ready, if there is one. Received snapshots that raft has not taken by now are not wanted.
func (r *Replica) processReady(w *Work) error {
	if !r.node.HasReady() {
		return r.acceptSnapshot(nil, w)
	}
	rd, err := r.node.Ready()
	if err != nil {
		return err
	}
	r.node.Advance() // with AsyncStorage this only accepts the Ready; Done reports that it is persisted
	r.inProgress.number = rd.Number
	if err := r.persist(&rd, w); err != nil {
		return err
	}
	r.confirmReads(rd.ReadStates)
	if r.cfg.AsyncApply {
		r.queue.push(rd.CommittedEntries)
		return nil
	}
	rd.CommittedEntries = r.postponeMerges(rd.CommittedEntries)
	return r.apply(rd.CommittedEntries, w)
}

// Done reports that the Work of the last Ready was carried out. Raft then knows which Ready is persisted (Persisted) and up to
// which index entries are applied (Applied), as inProgress says; 0 means that there is nothing to report. Each is reported once.
// Readers now have the view of this turn, so r.published equals r.next afterwards.
func (r *Replica) Done() {
	if r.inProgress.number > 0 {
		r.node.Persisted(r.inProgress.number)
	}
	if r.inProgress.applied > 0 {
		r.node.Applied(r.inProgress.applied)
	}
	r.inProgress.number, r.inProgress.applied = 0, 0
	r.published = r.next
}

// handleRoleChange compares leadTerm, the term in which this peer led in the last turn, with the present one (0 if it does not
// lead). If it doesn't lead, or leads in another term than before, pending reads fail with NotLeaderError. Reads that arrived
// in the same turn as the election are kept, and so are follower reads of this term.
//
// Proposals keep waiting, because the next leader may commit them (R3). Only cancelled ones expire.
func (r *Replica) handleRoleChange(w *Work) {
	before := r.leadTerm
	r.leadTerm = 0
	if r.node.IsLeader() {
		r.leadTerm = r.node.Term()
	}
	deposed := r.leadTerm == 0 && !r.servesFollowerReads() || before != 0 && before != r.leadTerm
	if deposed && r.reads.waits() {
		r.reads.failAll(r.notLeader(), w)
	}
	r.proposals.expireCancelled(r.leadTerm, w)
	r.merge.requests.expireCancelled(0, w) // a merge may take long
}
