package raft

import "fmt"

// Elections spread the commit index, as in TiKV.
//
// A node uses a new configuration only once it knows that the change is committed. Normally the
// leader tells the node. If the leader fails first, the nodes disagree about which nodes are
// voters.
//
// For example, a learner has been promoted but doesn't know it, and has the longest log. It rejects
// all candidates because of their shorter logs. It doesn't campaign, because it still believes that
// it is a learner. Then no leader is ever elected, although a majority runs (etcd's issue 12359).
// The commit index in a candidate's request tells such a node that the change is committed.

// addCommit adds this node's commit index (m.Commit), and the term of that entry (m.Hint), to a
// message of an election. The message is useful without them, so an error of Storage only leaves
// them out.
func (r *raft) addCommit(m *Message) {
	if !m.Type.ofElection() {
		return
	}
	if term, err := r.log.term(r.log.committed); err == nil {
		m.Commit = r.log.committed
		m.Hint = term
	}
}

// learnCommit commits the entry that a message of an election names, if this log has that entry.
// A committed entry stays committed, so the term of the message doesn't matter. Only a follower or
// candidate that may have an uncommitted configuration change needs this.
func (r *raft) learnCommit(m *Message) error {
	needed := r.role != StateLeader && r.log.committed < r.log.lastConfIndex
	if !needed || !m.Type.ofElection() || m.Commit <= r.log.committed {
		return nil
	}
	has, err := r.log.matches(m.Commit, m.Hint)
	if err != nil {
		return fmt.Errorf("raft: term of entry %d: %w", m.Commit, err)
	}
	if has && m.Hint != 0 { // no entry has the term 0
		r.log.commitTo(m.Commit)
	}
	return nil
}

// LastConfIndex returns an upper bound for the index of the last configuration change in the log.
//
// It tells an application when to sync the commit index. Ready.MustSync is false if only the commit
// index has changed. But an application that deletes the state of removed members must still sync a
// commit index that reaches a configuration change. Otherwise a node may restart with the earlier
// configuration, some of whose members no longer exist.
func (rn *RawNode) LastConfIndex() uint64 { return rn.r.log.lastConfIndex }
