// Replicas that contradict their leader.
//
// Raft assumes that a disk keeps what it has synced. If a disk loses synced writes, or someone
// restores an old copy of a directory, the log is missing entries that the leader has relied on.
// Nothing such a replica says can be trusted, so it is not repaired in place. Instead, it retires:
// it sends nothing, casts no votes, and serves no requests. Its view reports this, and the
// scheduler replaces it. It keeps its data until then.
//
// A replica can detect the loss only when a heartbeat arrives. Until then it still votes, which may
// cause a committed write to be lost, as in etcd and TiKV. Retirement is not persisted, so after a
// restart the replica votes again until the next heartbeat.
//
// A spare copy is retired from the start. After a region loses its majority, package recovery
// creates a new region from one surviving replica. The other survivors become spare copies: they
// keep their data as a backup, because the new region initially has only one replica.

package replica

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/region"
	"tinykv/raft"
)

// ErrSpare is the reason a spare copy is retired.
var ErrSpare = errors.New("it is a spare copy left by the removal of failed stores")

// safeReplicas is the number of peers a region must have before its spare copies are deleted. The
// scheduler adds one replica at a time, so only the newest peer may still be missing the data, and
// at least two peers have it.
const safeReplicas = 3

// IsSpareOf reports whether this peer is a spare copy of some of the keys in region o. This
// requires o to be at least as new as the regions created by the recovery.
func (r *Replica) IsSpareOf(o *region.Region) bool {
	return r.spareUntil != 0 && o.Epoch.Version >= r.spareUntil && r.region.Range.Overlaps(o.Range)
}

// NeededAsSpare reports whether this peer is a spare copy of keys that have too few replicas.
// holders are the regions that currently hold those keys.
func (r *Replica) NeededAsSpare(holders []region.Region) bool {
	few := func(h region.Region) bool { return len(h.Peers) < safeReplicas }
	return r.spareUntil != 0 && slices.ContainsFunc(holders, few)
}

// nameCommittedEntry adds the committed entry's index and term to each heartbeat, in the Index and
// LogTerm fields. The receiver checks them against its log (checkHeartbeat). A receiver that has
// lost a write may hold a different entry at that index and must not commit it. If the term can't
// be read, the heartbeat commits nothing.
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

// checkHeartbeat returns an error if m is a heartbeat that names an entry missing from this log.
// The leader names only entries that this peer has acknowledged.
func (r *Replica) checkHeartbeat(m *raft.Message) error {
	if m.Type != raft.MsgHeartbeat || m.Term < r.node.Term() || m.LogTerm == 0 {
		return nil // m is not a heartbeat, comes from an old leader, or names no entry
	}
	return r.checkAcknowledged(m.Index, m.LogTerm)
}

// checkAcknowledged returns an error if the log is missing an entry this peer has acknowledged.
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

// retire handles a heartbeat that contradicts this log. It still passes the heartbeat to raft,
// without the commit index, for two reasons. First, if raft refuses the heartbeat, the peer doesn't
// retire. Second, if this peer is a leader or candidate, the heartbeat makes it step down.
func (r *Replica) retire(heartbeat raft.Message, contradiction error) error {
	heartbeat.Commit = 0
	if err := r.convertStepError(r.node.Step(heartbeat)); err != nil {
		return err
	}
	r.retired = contradiction
	return nil
}

// Retired reports whether this peer has contradicted its leader or is a spare copy.
func (r *Replica) Retired() bool { return r.retired != nil }

// hasLogBefore reports whether this peer, the source of a merge, can be trusted to have the entries
// before its PrepareMerge, which has the given index and term. The peer has acknowledged all of
// them, because a merge is not proposed until it has. If any are missing from the log, hasLogBefore
// retires the peer. No heartbeat would reveal the loss, because the source's leader is gone.
func (r *Replica) hasLogBefore(index, term uint64) bool {
	compacted := index-1 <= r.compact.truncated.Index
	if r.Initialized() && r.retired == nil && !compacted {
		// A leader begins its term with an empty entry, so the previous entry has the same term.
		r.retired = r.checkAcknowledged(index-1, term)
	}
	return r.retired == nil
}
