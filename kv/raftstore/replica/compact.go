// Log compaction. The leader decides how much of the log may be deleted. Each replica truncates its
// own log once its data is durable.
//
//	leader         the log is too long ──► proposes CompactLog{Index, Term}
//	each replica   1. applies the command: target = Index              (the log stays as it is)
//	               2. requests a data sync: durable = applied          (NeedsDataSync, DataSynced)
//	               3. truncates the log as far as both allow
//
// The log serves as the redo log for the data engine, which does not sync its writes. An entry must
// be kept until its effect is durable in the data engine (R6); otherwise a crash could lose both
// the effect and the entry.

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
	durable   uint64           // entries up to here are applied and durable in the data engine
	bytes     uint64           // estimated size of the entries after target
	requested uint64           // the store wants target to reach this index, to limit its total log size
	abandoned uint64           // the log doesn't wait for members missing this entry; see ForceCompaction

	term     uint64 // the last term in which this peer ticked as leader
	floor    uint64 // the value of target at the peer's first tick in that term
	proposed uint64 // index of the entry holding the peer's last CompactLog in that term; 0 if none
}

// entryOverheadBytes is the space an entry takes in the log, excluding its data.
const entryOverheadBytes = 32

// compactedTo returns the state of a log that starts after p.
func compactedTo(p raftlog.Position) compaction { return compaction{truncated: p, target: p.Index} }

// appended adds entries to the estimate. Overwritten entries are not subtracted.
func (c *compaction) appended(entries []raft.Entry) {
	for i := range entries {
		c.bytes += uint64(len(entries[i].Data)) + entryOverheadBytes
	}
}

// enterTerm resets floor and proposed when this peer is leader in a new term, because earlier
// proposals may have been lost.
func (c *compaction) enterTerm(term uint64) {
	if c.term != term {
		c.term = term
		c.floor = c.target
		c.proposed = 0
	}
}

// RequestCompaction makes the leader compact the entries it has applied, even if its log is within
// the limits. As in any compaction, the leader keeps entries that a follower still needs; see
// compactionIndex.
func (r *Replica) RequestCompaction() { r.compact.requested = r.applied.Index }

// CompactionPending reports whether the log has yet to be compacted as far as RequestCompaction
// asked. If this persists, a member needs the entries.
func (r *Replica) CompactionPending() bool { return r.compact.target < r.compact.requested }

// ForceCompaction is like RequestCompaction, but gives up on members that are missing more than
// half of the applied entries in the log. They will receive a snapshot. It doesn't give up on a
// member that is already receiving one.
func (r *Replica) ForceCompaction() {
	r.RequestCompaction()
	r.compact.abandoned = (r.compact.target + r.applied.Index + 1) / 2

	// An in-flight snapshot would be useless on arrival, and under load so would the next one. A
	// store sends only a few at a time, and MaxLagBytes still bounds their logs.
	for _, p := range r.leaderStatus().Progress {
		if p.Snapshot > 0 {
			r.compact.abandoned = min(r.compact.abandoned, p.Snapshot)
		}
	}
}

// CompactableBytes returns the estimated size of the log after target, or 0 if this peer isn't the
// leader.
func (r *Replica) CompactableBytes() uint64 {
	if !r.node.IsLeader() {
		return 0
	}
	return r.compact.bytes
}

// applyCompactLog applies cmd, the command in the entry at entryIndex. It only advances
// r.compact.target and deletes nothing. r.compact.bytes shrinks as if all entries were the same
// size.
//
// A command has no effect if it is stale, or if its Index and Term don't identify an entry before
// entryIndex in this log. Only a failure to read the log (RawNode.TermOf) is an error.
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

// tickCompaction runs on every tick. A leader whose log is too long proposes a command.CompactLog
// for the entry chosen by [Replica.compactionIndex], if any.
//
// A leader has at most one such unapplied proposal. A later tick retries if the log can't be read,
// if raft refuses the proposal, or if the proposal is lost in a leader change. On a leader, every
// tick keeps the fields of [compaction] up to date, even while the log is short.
//
// See [compaction.enterTerm] and [Replica.logTooLong].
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
		return // raft also reads the log and reports the error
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
// CompactEntries applied entries, or more than CompactBytes in total. The log also counts as too
// long while a requested compaction is outstanding: r.compact.target < r.compact.requested
// ([Replica.RequestCompaction]).
func (r *Replica) logTooLong() bool {
	if r.compact.target < r.compact.requested {
		return true
	}
	limits := &r.cfg.Limits
	return r.applied.Index > r.compact.target+limits.CompactEntries || r.compact.bytes > limits.CompactBytes
}

// compactionIndex returns the highest applied index up to which this leader can compact without
// deleting an entry that a member will need. Members that lag too far behind are ignored. If the
// leader knows nothing about a member's log, it assumes the member has the entries up to
// r.compact.floor.
//
// The result is 0 if the compaction isn't worth an entry: it would free less than one eighth of the
// entries between r.compact.target and the end of the log.
//
// See [Replica.leaderStatus] and [Replica.lagsTooFar].
func (r *Replica) compactionIndex() uint64 {
	status := r.leaderStatus()
	last, target := status.LastIndex, r.compact.target
	upTo := r.applied.Index
	for i := range status.Progress {
		p := &status.Progress[i]
		// A member that is receiving a snapshot will need the entries after it.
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

// lagsTooFar reports whether a member missing this many entries at the end of the log is too far
// behind to wait for: it is missing more than MaxLagEntries or more than MaxLagBytes. Each entry is
// assumed to have the average size of the entries after target. There might not be any entries
// after target.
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

// NeedsDataSync reports whether syncing the data engine would allow the log to be truncated
// further: r.compact.target is above both the durable index and the truncated index. It also
// returns the applied index, which becomes durable if such a sync starts after this turn's writes.
func (r *Replica) NeedsDataSync() (applied uint64, wants bool) {
	c := &r.compact
	return r.applied.Index, c.target > max(c.durable, c.truncated.Index)
}

// DataSynced reports that everything applied up to the given index is durable in the data engine.
// r.compact.durable never decreases.
func (r *Replica) DataSynced(applied uint64) {
	r.compact.durable = max(r.compact.durable, applied)
}

// truncateLog runs on every turn. It adds a compaction to w.Log and updates r.compact. The
// compaction deletes every entry that the leader has allowed to be deleted, unless it could be
// needed to restart after a crash (R6 in doc.go). truncateLog never causes a sync, and writes
// nothing if there is nothing new to delete.
//
// It returns any error from the log (RawNode.TermOf).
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
	// No sync is needed: a crash that undoes this only leaves a longer log.
	w.Log.Compact(r.id, c.truncated)
	return nil
}
