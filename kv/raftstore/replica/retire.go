// Replicas that contradict their leader.
//
// Raft assumes that a disk keeps what it has synced. If a disk loses synced writes, or a person
// puts an old copy of a directory in place, the log lacks entries that the leader has counted on.
// Nothing that such a replica says can be trusted, so it is not repaired in place. It retires: it
// sends nothing, votes for no candidate, and serves no request. Its view says so, and the scheduler
// replaces it. It keeps its data until then.
//
// A replica can notice the loss only when a heartbeat arrives. Until then it votes, and such a vote
// may lose a committed write, as in etcd and TiKV. The retirement is not stored on disk, so after a
// restart the replica votes again until the next heartbeat.
//
// A spare copy is retired from its start. After a region has lost its majority, package recovery
// creates a new region from one surviving replica. The other survivors become spare copies: they
// keep their data as a backup, because the new region has only one replica at first.

package replica

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/region"
	"tinykv/raft"
)

// ErrSpare is why a spare copy has retired.
var ErrSpare = errors.New("it is a spare copy left by the removal of failed stores")

// safeReplicas is how many peers a region must have before its spare copies are deleted. The
// scheduler adds one replica at a time, so only the newest peer may still lack the data, and at
// least two peers have it.
const safeReplicas = 3

// IsSpareOf reports whether this peer is a spare copy of some keys of the region o. That requires o
// to be at least as new as the regions that the recovery has created.
func (r *Replica) IsSpareOf(o *region.Region) bool {
	return r.spareUntil != 0 && o.Epoch.Version >= r.spareUntil && r.region.Range.Overlaps(o.Range)
}

// NeededAsSpare reports whether this peer is a spare copy of keys that have too few replicas.
// holders are the regions that have these keys now.
func (r *Replica) NeededAsSpare(holders []region.Region) bool {
	few := func(h region.Region) bool { return len(h.Peers) < safeReplicas }
	return r.spareUntil != 0 && slices.ContainsFunc(holders, few)
}

// nameCommittedEntry adds the index and the term of the committed entry to each heartbeat, in the
// fields Index and LogTerm. The receiver compares them with its log (checkHeartbeat). A receiver
// that has lost a write may hold another entry at that index, and must not commit it. If the term
// can't be read, the heartbeat commits nothing.
func (r *Replica) nameCommittedEntry(messages []Message) {
	for i := range messages {
		m := &messages[i].Raft
		if m.Type != raft.MsgHeartbeat {
			continue
		}
		term, err := r.node.TermOf(m.Commit)
		if err != nil {
			m.Commit = 0
			continue
		}
		m.Index, m.LogTerm = m.Commit, term
	}
}

// checkHeartbeat returns an error if m is a heartbeat that names an entry which this log lacks. The
// leader names only entries that this peer has acknowledged.
func (r *Replica) checkHeartbeat(m *raft.Message) error {
	if m.Type != raft.MsgHeartbeat || m.Term < r.node.Term() || m.LogTerm == 0 {
		return nil // m is no heartbeat, comes from an old leader, or names no entry
	}
	return r.checkAcknowledged(m.Index, m.LogTerm)
}

// checkAcknowledged returns an error if the log lacks an entry that this peer has acknowledged.
func (r *Replica) checkAcknowledged(index, leaderTerm uint64) error {
	term, err := r.node.TermOf(index)
	switch {
	case errors.Is(err, raft.ErrUnavailable):
		return fmt.Errorf("it has acknowledged entry %d, but its log ends at %d", index, r.node.LastIndex())
	case err == nil && term != leaderTerm:
		return fmt.Errorf("its entry %d has term %d, but the leader's has term %d", index, term, leaderTerm)
	}
	return nil
}

// retire handles a heartbeat that contradicts this log. Raft still gets the heartbeat, but without
// its commit index, for two reasons. If raft refuses the heartbeat, the peer doesn't retire. And if
// this peer is a leader or a candidate, the heartbeat makes it step down.
func (r *Replica) retire(heartbeat raft.Message, contradiction error) error {
	heartbeat.Commit = 0
	if err := r.convertStepError(r.node.Step(heartbeat)); err != nil {
		return err
	}
	r.retired = contradiction
	return nil
}

// Retired reports whether this peer has contradicted its leader, or is a spare copy.
func (r *Replica) Retired() bool { return r.retired != nil }

// hasLogBefore reports whether this peer, the source of a merge, may be trusted with the entries
// before its PrepareMerge, which has this index and term. The peer has acknowledged all these
// entries, because a merge is proposed only then. If the log lacks any of them, hasLogBefore
// retires the peer. No heartbeat would reveal the loss, because the source's leader is gone.
func (r *Replica) hasLogBefore(index, term uint64) bool {
	compacted := index-1 <= r.compact.truncated.Index
	if r.Initialized() && r.retired == nil && !compacted {
		// A leader begins its term with an empty entry, so the previous entry has the same term.
		r.retired = r.checkAcknowledged(index-1, term)
	}
	return r.retired == nil
}
