// Checks on the Raft logs: what a write may change and what a restart must find.

package sim

import (
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/raft"
)

// findNewLogs runs after startup and adds the regions that have a log but no replicaState yet. The
// first write to such a log failed but still reached the disk, so the log's state is unknown.
func (p *process) findNewLogs() {
	regions, err := p.Log.Regions()
	if err != nil && !p.corrupted {
		p.c.fail("disk", "store %d: regions in the log: %v", p.id, err)
	}
	for _, id := range regions {
		if !slices.ContainsFunc(p.replicas, func(r *replicaState) bool { return r.id == id }) {
			p.replica(id).written = nil
		}
	}
}

// checkStart compares what a store finds at startup with what it had made durable.
func (r *replicaState) checkStart() {
	found := r.logState()
	wasWritten := slices.Contains(r.written, found)
	predictable := r.written != nil && !r.p.corrupted // no write has failed and no bit has flipped
	if predictable && !wasWritten {
		r.fail("durable", "the log is %+v after a restart; the last one written was %+v",
			found, r.written[len(r.written)-1])
	}
	// The write that removes a destroyed peer's log may fail yet still reach the disk.
	removedByFailedWrite := r.written == nil && r.tombstone != 0 && r.tombstone >= r.peer
	if !found.exists && (wasWritten || removedByFailedWrite) {
		r.logRemoved()
	}
	r.checkNothingForgotten(found)

	// What the store found is its durable state from now on.
	r.written = []logState{found}
	r.truncated = found.truncated.Index
	r.durable = durable{hard: found.hard, last: found.last, applied: r.applied}
}

// checkNothingForgotten checks that a restart didn't lose any durable state: the hard state, the
// end of the log or the applied index.
func (r *replicaState) checkNothingForgotten(found logState) {
	was := r.durable
	voteLost := found.hard.Term == was.hard.Term && was.hard.Vote != raft.None && found.hard.Vote != was.hard.Vote
	if found.hard.Term < was.hard.Term || voteLost || found.hard.Commit < was.hard.Commit {
		r.fail("durable", "the hard state is %+v after a restart, but %+v was durable", found.hard, was.hard)
	}
	if found.last.Term == was.last.Term && found.last.Index < was.last.Index {
		r.fail("durable", "the log ends at %v after a restart, but %v was durable", found.last, was.last)
	}
	if r.applied < was.applied {
		r.fail("durable", "the data is at %d after a restart, but %d was durable", r.applied, was.applied)
	}
}

// checkLogs checks all logs after a write.
func (p *process) checkLogs(how engine.Durability) {
	regions, err := p.Log.Regions()
	if err != nil {
		p.c.fail("disk", "store %d: regions in the log: %v", p.id, err)
	}
	for _, id := range regions {
		p.replica(id) // adds the region if it is new
	}
	for _, r := range p.replicas {
		r.checkLog(how)
	}
}

// checkLog checks the log after a write and records the states a crash could leave it in.
func (r *replicaState) checkLog(how engine.Durability) {
	found := r.logState()

	// After a sync, a crash can leave only this state. Otherwise it may also leave an earlier one.
	if how == engine.Synced {
		r.written = append(r.written[:0], found)
	} else if r.written != nil {
		r.written = append(r.written, found)
	}
	if !found.exists {
		r.logRemoved()
		return
	}
	if !found.installing {
		r.checkEntriesKept(found)
	}
	if found.truncated.Index > r.truncated {
		if r.truncated > 0 && !found.installing {
			r.p.c.cover("log compacted")
		}
		r.truncated = found.truncated.Index
	}
	if how == engine.Synced {
		r.durable.hard = found.hard
		r.durable.last = found.last
	}
}

// checkEntriesKept checks a log that hasn't been replaced by a snapshot. The log must contain every
// entry the data engine may lose. A leader's entries may replace others, but nothing else shortens
// the log.
func (r *replicaState) checkEntriesKept(found logState) {
	was := r.durable.last
	isEmpty := found.last == found.truncated && found.last.Index > 0
	compacted := found.truncated.Index > r.truncated
	emptied := isEmpty && !compacted
	lostEntries := emptied && found.last.Index < was.Index
	if lostEntries && !r.p.corrupted {
		r.fail("durable",
			"a write empties the log, which had durable entries up to %d/%d: the leader may have counted on them",
			was.Index, was.Term)
	}
	if r.member && found.truncated.Index > max(r.durable.applied, replica.InitialPosition.Index) {
		r.fail("log-kept", "the log is compacted up to %d, but the data is only durable up to %d",
			found.truncated.Index, r.durable.applied)
	}
}

// checkLogEngine checks that the log engine has no leftover records. It may contain at most the log
// entries plus two records per region.
func (p *process) checkLogEngine() {
	if p.OtherLog != nil {
		return
	}
	s, err := p.LogEngine.Snapshot()
	if err != nil {
		p.c.fail("disk", "store %d: %v", p.id, err)
	}
	defer s.Close()
	it, err := s.Iterator(engine.Default, engine.IterOptions{})
	if err != nil {
		p.c.fail("disk", "store %d: %v", p.id, err)
	}
	defer it.Close()
	records, limit := 0, 0
	for ok := it.First(); ok; ok = it.Next() {
		records++
	}
	for _, r := range p.replicas {
		limit += int(r.logLength()) + 2
	}
	if records > limit && it.Err() == nil {
		p.c.fail("bounded", "store %d has %d records in its log engine, but its logs need %d", p.id, records, limit)
	}
}
