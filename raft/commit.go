package raft

import "fmt"

// The commit rule (§5.3, §5.4.2).

// maybeCommit raises the leader's commit index as far as is safe. An entry of the leader's own term (termStart) is committed
// once a quorum has it on disk (quorumValue of match, which the leader has for itself too). Copies of an earlier term's entry
// prove nothing, because a later leader may still replace it (§5.4.2, figure 8); it is committed with the entries after it.
//
// If the index rises, maybeBroadcastCommit gets the old one, and decides when the followers learn of it.
func (r *raft) maybeCommit() {
	list := r.leader.progress
	index := r.members.quorumValue(func(id uint64) uint64 { return findProgress(list, id).match })
	ofEarlierTerm := index < r.leader.termStart
	if ofEarlierTerm {
		return
	}
	before := r.log.committed
	r.log.commitTo(index)
	r.maybeBroadcastCommit(before)
}

// broadcastCommit makes the next Ready send the commit index to all members, in an empty append if necessary. It is
// used for configuration changes, so that nodes that join or leave, and the successor of a removed leader, needn't wait
// for a timeout.
func (r *raft) broadcastCommit() {
	for i := range r.leader.progress {
		r.leader.progress[i].sendCommit = true
	}
}

// committedInTerm reports whether an entry of the leader's term is committed. Before that the leader doesn't know which
// entries are committed (§8).
func (r *raft) committedInTerm() bool { return r.log.committed >= r.leader.termStart }

// commitTo raises the commit index to index, if that is higher (L1). An index beyond the end of the log breaks an
// invariant of this package: commitTo panics.
func (l *raftLog) commitTo(index uint64) {
	if index > l.last() {
		panic(fmt.Sprintf("raft: commit %d beyond the end of the log %d", index, l.last()))
	}
	l.committed = max(l.committed, index)
}
