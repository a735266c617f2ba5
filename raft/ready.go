package raft

import "fmt"

// Ready is a node's output: the work its caller must do. A zero-valued field means no work. The
// package documentation lists the ordering rules.
//
// A Ready belongs to the caller. This package never modifies its slices, and the caller may append
// to them.
type Ready struct {
	// Number counts this RawNode's Readies, starting at 1. Persisted refers to it.
	Number uint64

	// SoftState is set if the role or the known leader has changed.
	SoftState *SoftState

	// HardState is set if it has changed. It is part of the same write as Entries.
	HardState HardState

	// Entries must be appended to the log in Storage. If they overlap the log, they replace its
	// entries from the first new entry's index on.
	Entries []Entry

	// Snapshot replaces the contents of Storage and the application's state, before Entries are
	// written. This must be atomic: a crash leaves either the old state or the new one.
	Snapshot *Snapshot

	// MustSync means that the write must be synced. It is false if there is nothing to write, or if
	// only HardState.Commit has changed.
	MustSync bool

	// CommittedEntries must be applied in order, after Snapshot and Entries are written. Call
	// ApplyConfChange for each entry of type EntryConfChange. Config.MaxApplyBytes limits their
	// size. There are none while a received snapshot is not yet durable.
	CommittedEntries []Entry

	// ReadStates are the responses to ReadIndex.
	ReadStates []ReadState

	// Messages must be sent, in any order, once the write is durable; Immediate returns those that
	// may be sent earlier. Messages may be lost. Report losses with ReportUnreachable and
	// ReportSnapshot.
	Messages []Message

	immediate int // the number of immediate messages at the start of Messages
}

// write represents a Ready whose write isn't yet known to be durable.
type write struct {
	number   uint64
	last     uint64    // the log is durable up to here after the write, unless the log has since been truncated
	term     uint64    // the node's term as of the Ready
	snapshot *Snapshot // the pending snapshot, even if an earlier Ready already returned it
}

// HasReady reports whether Ready would return any work. It returns false between Ready and Advance.
// It has no side effects and doesn't read Storage.
//
// See [raft.outputDue].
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

	// A received snapshot needs no separate check, because its response is among the messages.
	stateChanged := rn.hardState() != rn.lastHard || r.softState() != rn.lastSoft
	return stateChanged || r.outputDue()
}

// outputDue reports whether buildOutput would build any messages. It has no side effects.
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

// Ready returns the new work since the last Ready; the [Ready] type describes what to do with it.
// No work is returned twice, and the node never modifies what it has returned. If there is no work,
// the result has only its Number set, but needs an Advance like any other.
//
// If Storage fails, Ready returns the zero Ready and the wrapped error. Such a call doesn't consume
// a Number or need an Advance, and the next call returns all the work. Ready panics with
// ErrReadyTwice if the caller has not called Advance for the previous Ready.
//
// See [raft.buildOutput], [raftLog.applyLimit] and [raft.releaseUncommitted].
func (rn *RawNode) Ready() (Ready, error) {
	if rn.outstanding {
		panic(ErrReadyTwice)
	}
	// The steps that can fail come first so that no work is lost on an error.
	if err := rn.r.buildOutput(); err != nil {
		return Ready{}, err
	}
	committed, err := rn.r.nextCommitted()
	if err != nil {
		return Ready{}, err
	}
	return rn.take(committed), nil
}

// buildOutput builds the messages that combine several inputs: on a leader, the appends and the
// heartbeats for reads; on any other node, the batch of forwarded reads.
func (r *raft) buildOutput() error {
	if r.role != StateLeader {
		r.forwardReads()
		return nil
	}
	r.serveReads()
	return r.sendAppends()
}

// nextCommitted returns the next chunk of entries to apply. It has no side effects, so nothing is
// lost on a Storage error.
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
// durable on this node by the time it is applied. The first matching case determines the limit:
//   - l.applying, if a snapshot is pending or the application has paused (applyPaused). In that
//     case nothing more may be applied. Until a snapshot is installed, there is no state to apply
//     entries to.
//   - min(l.committed, l.offset-1), if async is true (Config.AsyncStorage). Only the entries before
//     unstable.offset are durable.
//   - l.committed otherwise, because the caller writes a Ready before applying its entries.
func (l *raftLog) applyLimit(async bool) uint64 {
	switch {
	case l.snapshot != nil || l.applyPaused:
		return l.applying
	case async:
		return min(l.committed, l.offset-1)
	}
	return l.committed
}

// take moves the state machine's output into a Ready, along with the given committed entries, and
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
	// A leader that revealed its term and then lost it in a crash could lead that term a second
	// time.
	if r.durableTerm != r.term || r.cfg.SequentialAppend {
		rd.immediate = 0
	}
	r.log.writes = append(r.log.writes, write{
		number: rn.number, last: r.log.inProgress, term: r.term, snapshot: r.log.snapshot,
	})
	return rd
}

// releaseUncommitted runs when a Ready returns committed entries. On a leader, those from its own
// term then stop counting as uncommitted bytes.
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

// take removes all messages from the outbox. It returns the immediate messages followed by the
// deferred ones, and the number of immediate messages.
func (o *outbox) take() (messages []Message, immediate int) {
	messages, immediate = o.deferred, len(o.immediate)
	if immediate > 0 {
		messages = append(o.immediate, o.deferred...)
	}
	o.immediate, o.deferred = nil, nil
	return messages, immediate
}

// takeEntries returns the entries after inProgress, if any, and advances inProgress to the last
// one. It doesn't copy them (invariant U3 in unstable.go). The result's capacity is limited to its
// length so that neither the log nor the caller can overwrite the other's entries.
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

// Advance tells the node that the last Ready has been written and applied, and allows the next one.
// Entries and snapshots that have arrived since that Ready don't count as written or applied. With
// Config.AsyncStorage, Advance only allows the next Ready; the caller reports its progress with
// Persisted and Applied.
//
// Advance panics with ErrAdvanceWithoutReady if there has been no Ready since the last Advance.
func (rn *RawNode) Advance() {
	if !rn.outstanding {
		panic(ErrAdvanceWithoutReady)
	}
	rn.outstanding = false
	if rn.r.cfg.AsyncStorage {
		return
	}
	rn.r.persistedTo(rn.number)
	// If a snapshot arrived after the Ready, it has advanced applying but isn't applied yet.
	if rn.r.log.snapshot == nil {
		rn.r.appliedTo(rn.r.log.applying)
	}
}

// Persisted reports that the writes for all Readies up to the given number are durable. It is used
// with AsyncStorage.
func (rn *RawNode) Persisted(number uint64) {
	switch {
	case !rn.r.cfg.AsyncStorage:
		panic(ErrAckInSyncMode)
	case number > rn.number:
		panic(ErrAckOutOfRange)
	}
	rn.r.persistedTo(number)
}

// Applied reports that the application has applied all entries up to index. It is used with
// AsyncStorage.
func (rn *RawNode) Applied(index uint64) {
	switch {
	case !rn.r.cfg.AsyncStorage:
		panic(ErrAckInSyncMode)
	case index > rn.r.log.applying:
		panic(ErrAckOutOfRange)
	}
	rn.r.appliedTo(index)
}

// persistedTo records that the writes for all Readies up to number are durable. The report may be
// stale or a duplicate. Afterwards, the term, entries and snapshot in those writes count as
// durable, but anything the node received after those Readies does not. A durable snapshot is no
// longer pending and counts as applied. A leader counts its own durable entries toward the quorum.
//
// Only the later writes remain in r.log.writes. That list already accounts for any log truncation
// or newer snapshot.
//
// See [unstable.stableTo], [raft.appliedTo] and [raft.persisted].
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
	// The leader's own write may be the last copy needed for a quorum, in which case no response
	// will arrive to advance the commit index.
	r.persisted()
}

// appliedTo advances the applied index; a lower index has no effect (invariant L2 in log.go). The
// leader may then leave a joint configuration ([raft.maybeLeaveJoint]), and a transfer target that
// was waiting for a configuration change may campaign ([raft.maybeCampaignForTransfer]).
func (r *raft) appliedTo(index uint64) {
	r.log.applied = max(r.log.applied, index)
	r.maybeLeaveJoint()
	r.maybeCampaignForTransfer()
}
