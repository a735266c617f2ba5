package raft

import "fmt"

// The commit rule (§5.3, §5.4.2).

// maybeCommit advances the leader's commit index as far as the commit rule allows (§5.3, §5.4.2):
// every future leader must have every committed entry. If the index advances, it calls
// [raft.maybeBroadcastCommit] with the old one.
//
// See [membership.quorumValue] and r.leader.termStart.
func (r *raft) maybeCommit() {
	list := r.leader.progress
	index := r.members.quorumValue(func(id uint64) uint64 { return findProgress(list, id).match })
	// A quorum doesn't protect an entry from an earlier term: a node that is missing the entry but
	// has a later last term can still win an election and replace it (figure 8).
	ofEarlierTerm := index < r.leader.termStart
	if ofEarlierTerm {
		return
	}
	before := r.log.committed
	r.log.commitTo(index)
	r.maybeBroadcastCommit(before)
}

// broadcastCommit makes the next Ready send the commit index to all members, in an empty append if
// necessary. The leader calls it when a configuration change is committed, so that joining and
// leaving nodes, and a removed leader's successor, learn of the change without waiting for a
// timeout.
func (r *raft) broadcastCommit() {
	for i := range r.leader.progress {
		r.leader.progress[i].sendCommit = true
	}
}

// committedInTerm reports whether an entry from the leader's term is committed. Until then, the
// leader doesn't know which entries are committed (§8).
func (r *raft) committedInTerm() bool { return r.log.committed >= r.leader.termStart }

// commitTo raises the commit index to index, if that is higher (invariant L1 in log.go). It panics
// if index is past the end of the log, which violates a package invariant.
func (l *raftLog) commitTo(index uint64) {
	if index > l.last() {
		panic(fmt.Sprintf("raft: commit index %d is beyond the last log index %d", index, l.last()))
	}
	l.committed = max(l.committed, index)
}
