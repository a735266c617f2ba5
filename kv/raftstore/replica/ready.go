// One turn of a replica: a raft Ready becomes Work.

package replica

import "fmt"

// HasReady reports whether raft has work for a turn.
func (r *Replica) HasReady() bool { return r.node.HasReady() }

// Ready adds one turn's work to w. If it fails, the store must stop and w is invalid. Otherwise the
// caller carries out the work and calls Done before calling Ready again. The error is either
// ErrCorrupt or an error from the log or the data engine.
//
// A turn has four phases, each of which depends on the result of the previous one:
//
//  1. beginTurn: events since the last turn become input for raft.
//  2. advance: raft's Ready is persisted, and committed entries are applied.
//  3. completeMessages: the messages from phase 2 are updated with the region as now applied.
//  4. endTurn: clients and readers learn the new state.
func (r *Replica) Ready(w *Work) error {
	// w may already hold messages from other peers. This peer's messages start at these indexes.
	immediate, deferred := len(w.Immediate), len(w.Deferred)
	r.beginTurn(w)
	if err := r.advance(w); err != nil {
		return fmt.Errorf("region %d: %w", r.id, err)
	}
	r.completeMessages(w, immediate, deferred)
	r.endTurn(w)
	return nil
}

// beginTurn handles whatever has ended since the last turn: an asynchronous apply task, this peer's
// leadership, or an installation. The order matters in two places:
//   - finishApply comes before handleRoleChange, so that a cancelled write gets its result if the
//     task has applied it.
//   - requestReadIndex comes last, so that it covers only the reads that are still pending. This
//     turn's Ready then includes the request.
func (r *Replica) beginTurn(w *Work) {
	r.recordUsedIDs()
	r.finishApply(w)
	r.handleRoleChange(w)
	r.clearInstalled(w)
	r.startInstall(w)
	r.requestReadIndex()
}

// advance adds this turn's log and data changes to w. Entries must be applied in log order, so a
// postponed CommitMerge (applyPostponed) comes before the entries queued after it (applyQueued).
// Cleanup comes last: clearReplaced depends on the accepted snapshot, and truncateLog depends on
// the applied CompactLog.
func (r *Replica) advance(w *Work) error {
	before := r.applied
	if err := r.processReady(w); err != nil {
		return err
	}
	if err := r.applyPostponed(w); err != nil {
		return err
	}
	if err := r.applyQueued(w); err != nil {
		return err
	}
	if r.applied != before {
		r.inProgress.applied = r.applied.Index
	}
	if err := r.stepEarlyAppend(); err != nil {
		return err
	}
	r.clearReplaced(w)
	return r.truncateLog(w)
}

// completeMessages adjusts this peer's messages, w.Immediate[immediate:] and w.Deferred[deferred:],
// using state that raft doesn't know about. It first adds and drops messages, then fills in the
// fields of each one.
func (r *Replica) completeMessages(w *Work, immediate, deferred int) {
	r.wakeMembers(w)
	if len(w.Deferred) > deferred {
		r.claimLog(w)
	}
	w.Immediate = r.withholdAcks(w.Immediate, immediate)
	w.Deferred = r.withholdAcks(w.Deferred, deferred)
	for _, messages := range [][]Message{w.Immediate[immediate:], w.Deferred[deferred:]} {
		r.addRange(messages)
		r.addIncarnation(messages)
		r.nameCommittedEntry(messages)
	}
}

// endTurn makes the new state visible to clients and readers. It first stops the reads that the new
// state makes unsafe, then answers the other reads and publishes the view.
func (r *Replica) endTurn(w *Work) {
	r.failFollowerReads(w)
	r.suspendLease(w)
	r.answerReads(w)
	r.publish(w)
}

// processReady processes the raft Ready, if there is one. It also discards any received snapshots
// that raft has not accepted, even if there is no Ready.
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
	immediate := len(w.Immediate)
	if err := r.persist(&rd, w); err != nil {
		return err
	}
	r.syncCommittedChange(rd.HardState.Commit, w, immediate)
	r.confirmReads(rd.ReadStates)
	if r.cfg.AsyncApply {
		r.queue.push(rd.CommittedEntries)
		return nil
	}
	rd.CommittedEntries = r.postponeMerges(rd.CommittedEntries)
	return r.apply(rd.CommittedEntries, w)
}

// Done reports that the Work from the last Ready has been carried out. It tells raft, only once,
// what has been persisted and applied ([Replica.inProgress]). Readers now have this turn's view.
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

// handleRoleChange updates r.leadTerm, the term in which this peer was leader in the last turn. The
// new value is the current term, or 0 if the peer isn't the leader. If it isn't the leader, or is
// the leader in a different term than before, pending reads fail with NotLeaderError. Reads that
// arrived in the same turn as the election are kept, as are follower reads from this term.
//
// Proposals keep waiting, because the next leader may commit them (rule R3 in doc.go). Only
// cancelled proposals expire.
func (r *Replica) handleRoleChange(w *Work) {
	before := r.leadTerm
	r.leadTerm = 0
	if r.node.IsLeader() {
		r.leadTerm = r.node.Term()
	}
	cannotServe := r.leadTerm == 0 && !r.servesFollowerReads()
	deposed := before != 0 && before != r.leadTerm
	if cannotServe || deposed {
		// The next leader would mistake forwarded reads for follower reads, which slow down its own
		// reads for its whole term. Raft may also hold reads that have already failed due to a
		// split or merge.
		r.node.ForgetReads()
	}
	if (cannotServe || deposed) && r.reads.waits() {
		r.reads.failAll(r.notLeader(), w)
	}
	r.proposals.expireCancelled(r.leadTerm, w)
	r.merge.requests.expireCancelled(0, w) // 0: answer even on a leader, because a merge can be slow
}
