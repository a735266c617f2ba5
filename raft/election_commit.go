package raft

import "fmt"

// Elections propagate the commit index, as in TiKV.
//
// A node uses a new configuration only once it knows that the change is committed. Normally the
// leader tells the node. If the leader fails first, the nodes disagree about which nodes are
// voters.
//
// For example, suppose a learner has been promoted but doesn't know it, and has the longest log. It
// rejects all candidates because their logs are shorter, and it doesn't campaign because it still
// believes it is a learner. No leader is ever elected, even though a majority is running (etcd
// issue 12359). The commit index in a candidate's request tells such a node that the change is
// committed.

// addCommit adds this node's commit index (m.Commit) and that entry's term (m.Hint) to an election
// message. The message is useful without them, so on a Storage error they are simply omitted.
func (r *raft) addCommit(m *Message) {
	if !m.Type.ofElection() {
		return
	}
	if term, err := r.log.term(r.log.committed); err == nil {
		m.Commit = r.log.committed
		m.Hint = term
	}
}

// learnCommit commits the entry identified by an election message, if this log has it. A committed
// entry stays committed, so the message's term doesn't matter. Only a follower or candidate that
// may have an uncommitted configuration change needs this.
func (r *raft) learnCommit(m *Message) error {
	needed := r.role != StateLeader && r.log.committed < r.log.lastConfIndex
	if !needed || !m.Type.ofElection() || m.Commit <= r.log.committed {
		return nil
	}
	has, err := r.log.matches(m.Commit, m.Hint)
	if err != nil {
		return fmt.Errorf("raft: term of entry %d: %w", m.Commit, err)
	}
	if has && m.Hint != 0 { // no entry has term 0
		r.log.commitTo(m.Commit)
	}
	return nil
}

// LastConfIndex returns an upper bound on the index of the last configuration change in the log.
//
// It tells an application when to sync the commit index. Ready.MustSync is false if only the commit
// index has changed. But an application that deletes the state of removed members must still sync a
// commit index that reaches a configuration change. Otherwise a node may restart with the earlier
// configuration, some of whose members no longer exist.
func (rn *RawNode) LastConfIndex() uint64 { return rn.r.log.lastConfIndex }
