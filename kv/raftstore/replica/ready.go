// One turn of a replica: a raft Ready becomes Work.

package replica

import "fmt"

// HasReady reports whether raft has work for a turn.
func (r *Replica) HasReady() bool { return r.node.HasReady() }

// Ready adds the work of one turn to w. After an error the store must stop and w is invalid.
// Otherwise the caller carries out the work and calls Done before it calls Ready again. An error is
// ErrCorrupt, or comes from the log or the data store.
//
// A turn has four phases, and each needs the result of the one before:
//
//  1. beginTurn: what has happened since the last turn becomes input for raft.
//  2. advance: raft's Ready is persisted, and committed entries are applied.
//  3. completeMessages: the messages of phase 2 get the region as it is applied now.
//  4. endTurn: clients and readers learn the new state.
func (r *Replica) Ready(w *Work) error {
	immediate, deferred := len(w.Immediate), len(w.Deferred)
	r.beginTurn(w)
	if err := r.advance(w); err != nil {
		return fmt.Errorf("region %d: %w", r.id, err)
	}
	r.completeMessages(w, immediate, deferred)
	r.endTurn(w)
	return nil
}

// beginTurn settles what has ended since the last turn: a task of asynchronous apply, the
// leadership, an installation. Results come before the change of role, so that a cancelled write
// gets its result if there is one. The read index is requested last, only for reads that are still
// pending, and the Ready of this turn has the request.
func (r *Replica) beginTurn(w *Work) {
	r.recordUsedIDs()
	r.finishApply(w)
	r.handleRoleChange(w)
	r.clearInstalled(w)
	r.startInstall(w)
	r.requestReadIndex()
}

// advance changes the log and the data. Entries are applied in log order: a postponed CommitMerge
// before the entries that were queued after it. The cleanup comes last, because it depends on the
// accepted snapshot and on the applied CompactLog.
func (r *Replica) advance(w *Work) error {
	if err := r.processReady(w); err != nil {
		return err
	}
	if err := r.applyPostponed(w); err != nil {
		return err
	}
	if err := r.applyQueued(w); err != nil {
		return err
	}
	r.clearReplaced(w)
	return r.truncateLog(w)
}

// completeMessages corrects the messages of this peer for what raft doesn't know. This peer's
// messages are w.Immediate[immediate:] and w.Deferred[deferred:]. completeMessages first adds and
// drops messages, and then fills in the fields of each one.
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

// endTurn shows the new state. It first stops the reads that this state makes unsafe, and then
// answers the others.
func (r *Replica) endTurn(w *Work) {
	r.failFollowerReads(w)
	r.suspendLease(w)
	r.answerReads(w)
	r.publish(w)
}

// processReady processes the raft Ready, if there is one. Received snapshots that raft has not
// taken by now are not wanted.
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

// Done reports that the Work of the last Ready was carried out. Raft then knows which Ready is
// persisted (Persisted) and up to which index entries are applied (Applied), as inProgress says; 0
// means that there is nothing to report. Each is reported once. Readers now have the view of this
// turn, so r.published equals r.next afterwards.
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

// handleRoleChange compares leadTerm, the term in which this peer led in the last turn, with the
// present one (0 if it does not lead). If it doesn't lead, or leads in another term than before,
// pending reads fail with NotLeaderError. Reads that arrived in the same turn as the election are
// kept, and so are follower reads of this term.
//
// Proposals keep waiting, because the next leader may commit them (R3). Only cancelled ones expire.
func (r *Replica) handleRoleChange(w *Work) {
	before := r.leadTerm
	r.leadTerm = 0
	if r.node.IsLeader() {
		r.leadTerm = r.node.Term()
	}
	cannotServe := r.leadTerm == 0 && !r.servesFollowerReads()
	deposed := before != 0 && before != r.leadTerm
	if (cannotServe || deposed) && r.reads.waits() {
		r.reads.failAll(r.notLeader(), w)
	}
	r.proposals.expireCancelled(r.leadTerm, w)
	r.merge.requests.expireCancelled(0, w) // a merge may take long
}
