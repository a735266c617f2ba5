package raft

import "fmt"

// Ready is the output of a node: the work that its caller must do. Zero fields mean no work. doc.go
// lists the rules for the order.
//
// A Ready belongs to the caller. This package never changes its slices.
type Ready struct {
	// Number counts the Readies of this RawNode from 1. Persisted refers to it.
	Number uint64

	// SoftState is set if the role or the known leader has changed.
	SoftState *SoftState

	// HardState is set if it has changed. It belongs to the same atomic write as Entries.
	HardState HardState

	// Entries must be appended to the log in Storage. If they begin before its end, they replace
	// its entries from the first one's index on.
	Entries []Entry

	// Snapshot replaces the contents of Storage and the application's state, before Entries. This
	// must be atomic: after a crash the old state exists, or the new one.
	Snapshot *Snapshot

	// MustSync means that the write must be synced. It is false if only HardState.Commit has
	// changed.
	MustSync bool

	// CommittedEntries must be applied in order, after Snapshot and Entries are written. For an
	// entry of type EntryConfChange call ApplyConfChange.
	CommittedEntries []Entry

	// ReadStates are the responses to ReadIndex.
	ReadStates []ReadState

	// Messages must be sent once the write is durable, in any order; Immediate returns those that
	// may be sent earlier. They may get lost. Report losses with ReportUnreachable and
	// ReportSnapshot.
	Messages []Message

	immediate int // this many messages at the start of Messages are immediate
}

// write is a Ready whose write isn't known to be durable.
type write struct {
	number   uint64
	last     uint64    // the log is durable up to here after the write, unless it was truncated since
	term     uint64    // the node's term at the Ready
	snapshot *Snapshot // the pending snapshot, even if an earlier Ready has returned it
}

// HasReady reports whether Ready would return any work:
//   - Between a call of Ready and the next call of Advance, the result is false.
//   - At other times, the result is true if Ready would set any field other than Number.
//
// Some messages, such as a leader's appends, are not in the outbox yet, because they are built only
// during Ready. These messages count as work too. outputDue reports whether Ready would build any.
//
// The answer must be exact. After a wrong false, the node makes no progress. After a wrong true,
// the caller loops forever. HasReady changes no state and doesn't read Storage.
func (rn *RawNode) HasReady() bool {
	r := rn.r
	if rn.outstanding {
		return false
	}
	hasMessages := len(r.outbox.immediate) > 0 || len(r.outbox.deferred) > 0
	hasReadStates := len(r.outbox.readStates) > 0
	if hasMessages || hasReadStates {
		return true
	}

	hasEntriesToWrite := r.log.inProgress < r.log.last()
	hasEntriesToApply := r.log.applying < r.log.applyLimit(r.cfg.AsyncStorage)
	if hasEntriesToWrite || hasEntriesToApply {
		return true
	}

	// A received snapshot needs no check of its own: its response is among the messages.
	stateChanged := rn.hardState() != rn.lastHard || r.softState() != rn.lastSoft
	return stateChanged || r.outputDue()
}

// outputDue reports whether buildOutput would build messages. It changes no state.
func (r *raft) outputDue() bool {
	if r.role != StateLeader {
		return r.forwardReadsDue()
	}
	if r.readsDue() {
		return true
	}
	last := r.log.last()
	for i := range r.leader.progress {
		if p := &r.leader.progress[i]; p.id != r.id && p.due(last) {
			return true
		}
	}
	return false
}

// Ready returns the work that is new since the last Ready. No piece of work is returned twice.
// Ready first takes the steps that can fail, and then fills the result. Last, it notes what the
// caller must write to disk.
//
// If the caller has not called Advance for the previous Ready, panic with ErrReadyTwice.
//
// Begin with the two steps below. If Storage fails in one of them, return the wrapped error. No
// work may be lost then: the next call must return all the work.
//  1. Call buildOutput. It adds messages to the outbox, where the node collects its output.
//  2. Read the entries to apply: the entries after the index log.applying, up to and including the
//     index that applyLimit returns. Config.MaxApplyBytes limits their total size in one Ready.
//
// Then fill the result. For entries that the log has in memory, return a slice of the log's array,
// not a copy (U3 in unstable.go). Limit the capacity of such a slice to its length, because the
// caller is allowed to append to it. Set these fields, in this order:
//   - CommittedEntries: the entries to apply. If there are any, set log.applying to the index of
//     the last one. Also pass them to releaseUncommitted, which lowers a leader's count of
//     uncommitted bytes.
//   - Number: 1 for the first Ready, 2 for the second, and so on.
//   - SoftState: only if the soft state (the node's leader and role) differs from rn.lastSoft. Then
//     also store the new soft state in rn.lastSoft.
//   - Entries and Snapshot: the entries and the snapshot of the log's unstable part, which is not
//     on disk yet. Leave out what an earlier Ready has returned. The fields log.inProgress and
//     log.snapshotInProgress remember what was returned, so update them.
//   - MustSync: true if the result has Entries or a Snapshot, or if the node's term or vote differs
//     from the one in rn.lastHard.
//   - HardState: only if the hard state differs from rn.lastHard. Then also store the new hard
//     state in rn.lastHard.
//   - ReadStates: the read states in the outbox. Afterwards the outbox has none.
//   - Messages: the list outbox.immediate, followed by the list outbox.deferred. Afterwards both
//     lists are empty. Later messages and read states must not overwrite the result, so the outbox
//     needs new arrays.
//
// Also set the result's private field rd.immediate, which is a count. The first rd.immediate
// messages can leave before the write to disk. Normally the count is the number of messages that
// came from outbox.immediate. In two cases the count is 0:
//   - Config.SequentialAppend is set.
//   - The node's term is not on disk yet (durableTerm != term). If the node sent messages before
//     the write, and crashed during the write, it could lead the same term a second time.
//
// Last, add one record to log.writes. The record says what the caller will write for this Ready,
// and the comments of its type explain each field. The node's state can change during the write, so
// the node later needs the record to know what has become durable.
func (rn *RawNode) Ready() (Ready, error) {
	if rn.outstanding {
		panic(ErrReadyTwice)
	}
	if err := rn.r.buildOutput(); err != nil {
		return Ready{}, err
	}
	committed, err := rn.r.nextCommitted()
	if err != nil {
		return Ready{}, err
	}
	return rn.take(committed), nil
}

// buildOutput builds the messages that combine several inputs. On a leader these are the appends
// and the heartbeats for reads. On any other node it is the batch of forwarded reads.
func (r *raft) buildOutput() error {
	if r.role != StateLeader {
		r.forwardReads()
		return nil
	}
	r.serveReads()
	return r.sendAppends()
}

// nextCommitted returns the next portion of entries to apply. It changes no state, so an error of
// Storage loses nothing.
func (r *raft) nextCommitted() ([]Entry, error) {
	lo := r.log.applying + 1
	hi := r.log.applyLimit(r.cfg.AsyncStorage) + 1
	entries, err := r.log.slice(lo, hi, r.cfg.MaxApplyBytes)
	if err != nil {
		return nil, fmt.Errorf("raft: committed entries [%d, %d): %w", lo, hi, err)
	}
	return entries, nil
}

// applyLimit returns the index up to which committed entries may be applied. An entry must be
// durable on this node when it is applied. The first case that fits gives the limit:
//   - l.applying, if a snapshot is pending or the application has paused (applyPaused). Nothing
//     more may be applied then. Until a snapshot is installed, there is no state to apply entries
//     to.
//   - min(l.committed, l.offset-1), if async is true (Config.AsyncStorage). Only the entries before
//     unstable.offset are durable.
//   - l.committed otherwise, because the caller writes a Ready before it applies the Ready's
//     entries.
func (l *raftLog) applyLimit(async bool) uint64 {
	switch {
	case l.snapshot != nil || l.applyPaused:
		return l.applying
	case async:
		return min(l.committed, l.offset-1)
	}
	return l.committed
}

// take moves the output of the state machine into a Ready, with these committed entries, and
// records its write. It can't fail.
func (rn *RawNode) take(committed []Entry) Ready {
	r := rn.r
	rn.outstanding = true
	rn.number++
	rd := Ready{Number: rn.number, CommittedEntries: committed, ReadStates: r.outbox.readStates}
	r.outbox.readStates = nil
	if len(committed) > 0 {
		r.log.applying = committed[len(committed)-1].Index
	}
	r.releaseUncommitted(committed)
	if r.softState() != rn.lastSoft {
		rn.lastSoft = r.softState()
		soft := rn.lastSoft
		rd.SoftState = &soft
	}
	if hard := rn.hardState(); hard != rn.lastHard {
		rd.HardState = hard
		rd.MustSync = hard.Term != rn.lastHard.Term || hard.Vote != rn.lastHard.Vote
		rn.lastHard = hard
	}
	rd.Entries = r.log.takeEntries()
	rd.Snapshot = r.log.takeSnapshot()
	rd.MustSync = rd.MustSync || len(rd.Entries) > 0 || rd.Snapshot != nil
	rd.Messages, rd.immediate = r.outbox.take()
	if r.durableTerm != r.term || r.cfg.SequentialAppend {
		rd.immediate = 0
	}
	r.log.writes = append(r.log.writes, write{
		number: rn.number, last: r.log.inProgress, term: r.term, snapshot: r.log.snapshot,
	})
	return rd
}

// releaseUncommitted runs when a Ready returns committed entries. On a leader, the entries of its
// own term then no longer count as uncommitted bytes.
func (r *raft) releaseUncommitted(committed []Entry) {
	if r.role != StateLeader {
		return
	}
	for i := range committed {
		if e := &committed[i]; e.Index >= r.leader.termStart {
			r.leader.uncommittedBytes -= min(r.leader.uncommittedBytes, e.size())
		}
	}
}

// take empties the outbox of messages. It returns the immediate messages followed by the deferred
// ones, and the number of immediate messages.
func (o *outbox) take() (messages []Message, immediate int) {
	messages, immediate = o.deferred, len(o.immediate)
	if immediate > 0 {
		messages = append(o.immediate, o.deferred...)
	}
	o.immediate, o.deferred = nil, nil
	return messages, immediate
}

// takeEntries returns the entries after inProgress, if any, and moves inProgress to the last one.
// It doesn't copy them (invariant U3 in unstable.go). The capacity of the result is limited to its
// length, so that neither the log nor the caller can overwrite the other's entries.
func (u *unstable) takeEntries() []Entry {
	entries := u.entries[u.inProgress+1-u.offset:]
	u.inProgress = u.last()
	return entries[:len(entries):len(entries)]
}

// takeSnapshot returns the received snapshot the first time, and nil afterwards. The snapshot stays
// in u.snapshot until it is durable.
func (u *unstable) takeSnapshot() *Snapshot {
	if u.snapshotInProgress {
		return nil
	}
	u.snapshotInProgress = u.snapshot != nil
	return u.snapshot
}

// Advance tells the node that the caller is done with the last Ready.
//
// The steps, in order:
//  1. If there was no Ready since the last Advance, panic with ErrAdvanceWithoutReady.
//  2. Record that the caller is allowed to call Ready again.
//  3. If Config.AsyncStorage is set, return.
//  4. Record that the write of the last Ready is durable (persistedTo). That call also clears
//     log.snapshot, if the last Ready contained it.
//  5. If log.snapshot is still not nil, return. A newer snapshot has arrived, and the caller has
//     not applied it yet.
//  6. Record that the entries up to log.applying are applied (appliedTo).
func (rn *RawNode) Advance() {
	if !rn.outstanding {
		panic(ErrAdvanceWithoutReady)
	}
	rn.outstanding = false
	if rn.r.cfg.AsyncStorage {
		return
	}
	rn.r.persistedTo(rn.number)
	if rn.r.log.snapshot == nil {
		rn.r.appliedTo(rn.r.log.applying)
	}
}

// Persisted reports that the writes of all Readies up to the given number are durable. It is for
// AsyncStorage.
func (rn *RawNode) Persisted(number uint64) {
	switch {
	case !rn.r.cfg.AsyncStorage:
		panic(ErrAckInSyncMode)
	case number > rn.number:
		panic(ErrAckOutOfRange)
	}
	rn.r.persistedTo(number)
}

// Applied reports that the application has applied all entries up to index. It is for AsyncStorage.
func (rn *RawNode) Applied(index uint64) {
	switch {
	case !rn.r.cfg.AsyncStorage:
		panic(ErrAckInSyncMode)
	case index > rn.r.log.applying:
		panic(ErrAckOutOfRange)
	}
	rn.r.appliedTo(index)
}

// persistedTo records that the caller has finished the write of every Ready rd with
// rd.Number <= number.
//
// Each Ready has added one record to log.writes, oldest first. The record says what the caller
// writes for that Ready, and stays in log.writes until persistedTo removes it.
//
// You may assume that the records are up to date. Other code corrects the records when the log is
// truncated, or when a newer snapshot arrives.
//
// For each record w with w.number <= number:
//   - The term w.term is durable: store it in r.durableTerm.
//   - The entries up to w.last are durable (stableTo). Don't use the log's last index here: the log
//     can have grown since that Ready.
//   - If w has a snapshot, that snapshot is no longer pending: log.snapshot becomes nil. The
//     snapshot's index counts as applied (appliedTo).
//   - w is removed from log.writes.
//
// At the end, always call [raft.persisted]. That function lets a leader count its own durable
// entries for the quorum.
func (r *raft) persistedTo(number uint64) {
	writes := r.log.writes
	n := 0
	for n < len(writes) && writes[n].number <= number {
		w := &writes[n]
		r.durableTerm = w.term
		if w.snapshot != nil {
			r.log.snapshot = nil
			r.appliedTo(w.snapshot.Metadata.Index)
		}
		r.log.stableTo(w.last)
		n++
	}
	r.log.writes = append(writes[:0], writes[n:]...)
	r.persisted()
}

// appliedTo raises the applied index; a lower index has no effect (invariant L2 in log.go). The
// leader may then leave a joint configuration ([raft.maybeLeaveJoint]), and a transfer target that
// waited for a configuration change may campaign ([raft.maybeCampaignForTransfer]).
func (r *raft) appliedTo(index uint64) {
	r.log.applied = max(r.log.applied, index)
	r.maybeLeaveJoint()
	r.maybeCampaignForTransfer()
}
