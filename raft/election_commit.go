package raft

import "fmt"

// Elections spread the commit index, as in TiKV.
//
// A node uses a configuration once it knows that the change is committed, and normally the leader
// tells it. If the leader fails first, the nodes disagree about who votes. A promoted learner may
// have the longest log: it refuses its vote to all others, and doesn't know that it may campaign.
// Then no leader is ever elected, although a majority runs (etcd's issue 12359).

// addCommit adds this node's commit index, and the term of that entry, to a message of an election.
// The message is useful without them, so an error of Storage only leaves them out.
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
	if has && m.Hint != 0 {
		r.log.commitTo(m.Commit)
	}
	return nil
}

// LastConfIndex returns an upper bound for the index of the last configuration change in the log.
//
// Ready.MustSync is false if only the commit index has changed. An application that deletes removed
// members must still sync a commit index that passes a configuration change. Otherwise a restart
// brings back a configuration whose members no longer exist.
func (rn *RawNode) LastConfIndex() uint64 { return rn.r.log.lastConfIndex }
