package raft

import "fmt"

// The commit rule (§5.3, §5.4.2).

// maybeCommit raises the leader's commit index, r.log.committed, to the highest index that is safe.
//
// You may assume that this node is the leader. r.leader.progress has the progress of each member,
// including the leader.
//
// The steps, in order:
//  1. Find n, the highest index that a quorum has on disk. quorumValue computes n from the field
//     match of each member's progress.
//  2. The leader's own term begins at the index r.leader.termStart. If n < r.leader.termStart,
//     return without a change. Entry n is of an earlier term, and a later leader can still replace
//     such an entry (§5.4.2, figure 8).
//  3. Remember the old commit index, and set the commit index to max(r.log.committed, n).
//  4. If the commit index has risen, pass the old commit index to maybeBroadcastCommit, which
//     decides when the followers learn the new one. (You can also call that function if the index
//     has not risen. It then does nothing.)
//
// Example: three voters have match 9, 7 and 4, so n is 7. With termStart 6 the commit index becomes
// 7. With termStart 8 the commit index doesn't change.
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

// broadcastCommit makes the next Ready send the commit index to all members, in an empty append if
// necessary. The leader uses it when a configuration change is committed. Then the nodes that join
// or leave, and the successor of a removed leader, learn of the change without waiting for a
// timeout.
func (r *raft) broadcastCommit() {
	for i := range r.leader.progress {
		r.leader.progress[i].sendCommit = true
	}
}

// committedInTerm reports whether an entry of the leader's term is committed. Before that the
// leader doesn't know which entries are committed (§8).
func (r *raft) committedInTerm() bool { return r.log.committed >= r.leader.termStart }

// commitTo raises the commit index to index, if that is higher (invariant L1 in log.go). An index
// beyond the end of the log breaks an invariant of this package: commitTo panics.
func (l *raftLog) commitTo(index uint64) {
	if index > l.last() {
		panic(fmt.Sprintf("raft: commit %d beyond the end of the log %d", index, l.last()))
	}
	l.committed = max(l.committed, index)
}
