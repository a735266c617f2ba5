// Log compaction. The leader decides how much of the log may be deleted. Each replica truncates its
// own log when its data is durable.
//
//	leader         the log is too long ──► proposes CompactLog{Index, Term}
//	each replica   1. applies the command: target = Index              (the log stays as it is)
//	               2. asks for a sync of the data: durable = applied   (NeedsDataSync, DataSynced)
//	               3. truncates the log up to min(target, durable)
//
// The log is the redo log of the data store, which does not sync its writes. An entry must stay
// until its effect is durable in the data store (R6): otherwise a crash could lose the effect and
// the entry.

package replica

import (
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// compaction is the state of a replica's log compaction.
//
//	truncated    target                 last
//	 │ to truncate │       to keep       │
//	 └─────────────┴─────────────────────┘
//	               └─────── bytes ───────┘
type compaction struct {
	truncated raftlog.Position // the entry before the first one in the log
	target    uint64           // the log may be truncated up to here; at least truncated.Index
	durable   uint64           // entries up to here are applied and durable in the data store
	bytes     uint64           // estimated size of the entries after target
	requested uint64           // the store wants target to reach this index, to limit all its logs together
	abandoned uint64           // the log waits for no member that lacks this entry: see ForceCompaction

	term     uint64 // the last term in which this peer led and ticked
	floor    uint64 // the value of target at the peer's first tick in that term
	proposed uint64 // index of the entry that holds the peer's last CompactLog of that term; 0 if none
}

// entryOverheadBytes is what an entry takes in the log besides its data.
const entryOverheadBytes = 32

// compactedTo returns the state of a log that starts after p.
func compactedTo(p raftlog.Position) compaction { return compaction{truncated: p, target: p.Index} }

// appended adds entries to the estimate. Entries that they overwrite are not subtracted.
func (c *compaction) appended(entries []raft.Entry) {
	for i := range entries {
		c.bytes += uint64(len(entries[i].Data)) + entryOverheadBytes
	}
}

// enterTerm resets floor and proposed when this peer leads in a new term: earlier proposals may be
// lost.
func (c *compaction) enterTerm(term uint64) {
	if c.term != term {
		c.term = term
		c.floor = c.target
		c.proposed = 0
	}
}

// RequestCompaction makes the leader compact the entries that it has applied, even if its log is
// within the limits. As in every compaction, the leader keeps entries that a follower still needs:
// see compactionIndex.
func (r *Replica) RequestCompaction() { r.compact.requested = r.applied.Index }

// CompactionPending reports whether the log has not been compacted as far as RequestCompaction has
// asked. If that lasts, a member needs the entries.
func (r *Replica) CompactionPending() bool { return r.compact.target < r.compact.requested }

// ForceCompaction is RequestCompaction, but gives up on the members that lack half of the applied
// entries in the log, or more. They will get a snapshot.
func (r *Replica) ForceCompaction() {
	r.RequestCompaction()
	r.compact.abandoned = (r.compact.target + r.applied.Index + 1) / 2
}

// CompactableBytes returns the estimated size of the log after target, or 0 if this peer doesn't
// lead.
func (r *Replica) CompactableBytes() uint64 {
	if !r.node.IsLeader() {
		return 0
	}
	return r.compact.bytes
}

// applyCompactLog applies cmd, a command that allows a later compaction of the log up to cmd.Index.
// applyCompactLog itself deletes no entry. It raises r.compact.target, the index up to which
// compaction is allowed so far.
//
// The argument entryIndex is the index of the entry that contains cmd. The first case that fits
// applies:
//  1. cmd.Index <= r.compact.target. The command allows nothing new. Change nothing, and return
//     nil.
//  2. cmd.Index >= entryIndex. A command can cover only earlier entries. Change nothing, and return
//     nil.
//  3. TermOf(cmd.Index) fails. Return its error.
//  4. The result of TermOf differs from cmd.Term. Change nothing, and return nil.
//  5. Otherwise set r.compact.target to cmd.Index.
//
// In case 5, also reduce r.compact.bytes, which estimates the size of the entries after the target.
// With last as the last index of the log:
//
//	new bytes = old bytes * (last - new target) / (last - old target)
//
// Example: last is 100, and the target rises from 20 to 80. r.compact.bytes falls from 4000 to
// 1000.
func (r *Replica) applyCompactLog(cmd *command.CompactLog, entryIndex uint64) error {
	c := &r.compact
	if cmd.Index <= c.target || cmd.Index >= entryIndex {
		return nil
	}
	term, err := r.node.TermOf(cmd.Index)
	if err != nil {
		return err
	}
	if term != cmd.Term {
		return nil // the command names an entry that this log doesn't have
	}
	last := r.node.LastIndex()
	entriesBefore := last - c.target
	entriesAfter := last - cmd.Index
	c.bytes = uint64(float64(c.bytes) * float64(entriesAfter) / float64(entriesBefore))
	c.target = cmd.Index
	return nil
}

// tickCompaction lets a leader propose a compaction. It runs at each tick, and does nothing on a
// peer that is not the leader.
//
// r.compact.proposed is the index of the entry that holds this leader's last CompactLog, or 0.
//
// On a leader, first call [compaction.enterTerm]. In a new term, that call sets r.compact.proposed
// to 0, because a proposal of an earlier term is perhaps lost.
//
// Then propose a new command.CompactLog if all these conditions hold:
//   - The last CompactLog is applied: r.compact.proposed <= r.applied.Index. Without this
//     condition, the leader would propose again at each tick.
//   - The log is too long (logTooLong).
//   - The result of compactionIndex is not 0.
//
// The command's Index is the result of compactionIndex. Its Term is the term of the entry at that
// index.
//
// If raft accepts the proposal, r.compact.proposed becomes the index of the new entry that holds
// the command. If raft drops the proposal, or if the term can't be read, r.compact.proposed doesn't
// change. A later tick then tries again.
func (r *Replica) tickCompaction() {
	c := &r.compact
	if !r.node.IsLeader() {
		return
	}
	c.enterTerm(r.node.Term())
	if c.proposed > r.applied.Index || !r.logTooLong() {
		return
	}
	index := r.compactionIndex()
	if index == 0 {
		return
	}
	term, err := r.node.TermOf(index)
	if err != nil {
		return // raft reads the log, too, and reports the error
	}
	data, err := command.Encode(command.CompactLog{Index: index, Term: term})
	if err != nil {
		return
	}
	if err := r.node.Propose(data); err == nil {
		c.proposed = r.node.LastIndex()
	}
}

// logTooLong reports whether the log after r.compact.target exceeds a limit: more than
// CompactEntries applied entries, or more than CompactBytes in all. The log also counts as too long
// while a requested compaction is outstanding: r.compact.target < r.compact.requested
// ([Replica.RequestCompaction]).
func (r *Replica) logTooLong() bool {
	if r.compact.target < r.compact.requested {
		return true
	}
	limits := &r.cfg.Limits
	return r.applied.Index > r.compact.target+limits.CompactEntries || r.compact.bytes > limits.CompactBytes
}

// compactionIndex returns the index up to which the leader should compact its log, or 0 for no
// compaction. The compaction should not delete entries that a member still needs, unless that
// member lags too far.
//
// You may assume that this peer is the leader. leaderStatus returns the last index of the log, and
// the progress of each member.
//
// Below, last is the last index, and target is r.compact.target. Compute the result in four steps:
//  1. For each member, let m = max(Match, Snapshot), from the member's progress. The member has the
//     entries up to m, or is receiving them in a snapshot. If m is 0, the member has not responded
//     in this term: use m = r.compact.floor instead. (floor is the value of target at the leader's
//     first tick in this term.)
//  2. Each member lacks last - m entries, or 0 entries if m > last. Pass that number to lagsTooFar,
//     and ignore the member if lagsTooFar reports true.
//  3. Let n be the lowest of these values: r.applied.Index, and the m of each remaining member.
//  4. The result is n if n >= target and 8*(n - target) >= last - target. Otherwise the result is
//     0: a compaction must delete at least one eighth of the entries after target.
//
// Example: target is 20, last and r.applied.Index are 100, and no member is ignored. If the lowest
// m is 60, the result is 60, because 8*40 >= 80. If the lowest m is 25, the result is 0, because
// 8*5 < 80.
func (r *Replica) compactionIndex() uint64 {
	status := r.leaderStatus()
	last, target := status.LastIndex, r.compact.target
	upTo := r.applied.Index
	for i := range status.Progress {
		p := &status.Progress[i]
		has := max(p.Match, p.Snapshot)
		if has == 0 {
			has = r.compact.floor
		}
		if !r.lagsTooFar(last - min(has, last)) {
			upTo = min(upTo, has)
		}
	}
	if 8*upTo < 7*target+last { // 8*(upTo-target) < last-target, without negative numbers
		return 0
	}
	return upTo
}

// lagsTooFar reports whether a member that lacks this many entries at the end of the log is too far
// behind to wait for: it lacks more than MaxLagEntries, or more than MaxLagBytes. Each entry counts
// with the average size of the entries after target. There may be no entries after target.
//
// A member also lags too far if the store needs the space ([Replica.ForceCompaction]).
func (r *Replica) lagsTooFar(entries uint64) bool {
	if r.compact.abandoned+entries > r.node.LastIndex() {
		return true
	}
	after := max(1, r.node.LastIndex()-r.compact.target)
	lagBytes := float64(r.compact.bytes) * float64(entries) / float64(after)
	return entries > r.cfg.Limits.MaxLagEntries || lagBytes > float64(r.cfg.Limits.MaxLagBytes)
}

// NeedsDataSync reports whether a sync of the data store would let the log be truncated further:
// the index r.compact.target is above both the durable index and the truncated index. It also
// returns the applied index, which becomes durable if such a sync starts after this turn's writes.
func (r *Replica) NeedsDataSync() (applied uint64, wants bool) {
	c := &r.compact
	return r.applied.Index, c.target > max(c.durable, c.truncated.Index)
}

// DataSynced reports that everything applied up to an index is durable in the data store.
// r.compact.durable never decreases.
func (r *Replica) DataSynced(applied uint64) {
	r.compact.durable = max(r.compact.durable, applied)
}

// truncateLog removes the entries that the log no longer needs. It runs in each turn.
//
// Let n = min(r.compact.target, r.compact.durable). The leader has allowed the removal of the
// entries up to n, and the data that these entries wrote is durable in the data store (R6 in
// doc.go).
//   - If n <= r.compact.truncated.Index, these entries are gone already, and nothing changes.
//   - Otherwise call Batch.Compact on w.Log, to remove the entries up to and including n. Set
//     r.compact.truncated to the position (index and term) of entry n.
//
// The removal needs no sync. A crash that undoes the removal leaves a longer log, which does no
// harm.
//
// truncateLog returns the errors of the log (TermOf).
func (r *Replica) truncateLog(w *Work) error {
	c := &r.compact
	upTo := min(c.target, c.durable)
	if upTo <= c.truncated.Index {
		return nil
	}
	term, err := r.node.TermOf(upTo)
	if err != nil {
		return err
	}
	c.truncated = raftlog.Position{Index: upTo, Term: term}
	w.Log.Compact(r.id, c.truncated)
	return nil
}
