// A follower never appends a command from a Version it has not reached.
//
// Raft assumes that a peer that has an entry can apply it. After a merge this may not hold: the
// target's peer needs the source's data, and its store may have destroyed the source in the
// meantime. If such a peer kept acknowledging entries, writes and splits would be committed with
// their only usable copy on the leader. So a follower first applies the split or merge that raised
// the Version:
//
//	leader's log   put (Version 1)   CommitMerge (Version 1)   put (Version 3)   Split (Version 3)
//	follower       appends these two, and applies them       │ appends these two afterwards
//
// The follower doesn't need any later entry to do so. A leader proposes at a new Version only after
// applying the change, so any append with such a command shows that the change is committed.

package replica

import (
	"errors"
	"slices"

	"tinykv/kv/raftstore/command"
	"tinykv/raft"
)

// earlyAppend is an append that is held until the follower reaches a later Version. To raft, it
// looks like a message delayed by the network.
type earlyAppend struct {
	message Message
	version uint64 // the region's Version when the wait began
	after   uint64 // the index of the last entry the follower could append
}

// stepAppendFromAhead processes a MsgApp from a leader whose Version is higher than this peer's.
// Raft receives only the entries before the first command from a later Version. The rest wait for
// stepEarlyAppend.
func (r *Replica) stepAppendFromAhead(m *Message) error {
	if r.followsEarlyAppend(&m.Raft) {
		// Raft would reject this append, and the leader would keep resending the same entries. One
		// rejection after the wait is enough, so only the newest append is kept.
		r.early.message = *m
		return nil
	}
	n := slices.IndexFunc(m.Raft.Entries, r.hasLaterVersion)
	if n < 0 {
		return r.node.Step(m.Raft)
	}
	first, rest := splitAppend(m.Raft, n)
	if err := r.node.Step(first); err != nil {
		return err
	}
	// The rest is worth keeping only if raft accepted the first part. Otherwise the leader probes.
	term, err := r.node.TermOf(rest.Index)
	if errors.Is(err, raft.ErrUnavailable) || errors.Is(err, raft.ErrCompacted) {
		return nil
	}
	if err == nil && term == rest.LogTerm && rest.Term == r.node.Term() {
		r.early = &earlyAppend{message: *m, version: r.region.Epoch.Version, after: rest.Index}
		r.early.message.Raft = rest
	}
	return err
}

// followsEarlyAppend reports whether the append m follows the waiting entries while this peer is
// still applying the entries before them.
func (r *Replica) followsEarlyAppend(m *raft.Message) bool {
	e := r.early
	applying := r.applied.Index < r.node.HardState().Commit
	return e != nil && applying && m.Term == e.message.Raft.Term && m.Index > e.after
}

// splitAppend splits a MsgApp into one with its first n entries and one with the rest.
func splitAppend(m raft.Message, n int) (first, rest raft.Message) {
	first, rest = m, m
	first.Entries = m.Entries[:n]
	rest.Entries = m.Entries[n:]
	if n > 0 {
		last := &m.Entries[n-1]
		rest.Index = last.Index
		rest.LogTerm = last.Term
	}
	return first, rest
}

// hasLaterVersion reports whether an entry was proposed at a Version that this peer has not
// reached. The entry must have passed checkEntry.
func (r *Replica) hasLaterVersion(e raft.Entry) bool {
	if e.Type == raft.EntryConfChange {
		_, change, _ := decodeConfChange(e.Data)
		return change.epoch.Version > r.region.Epoch.Version
	}
	return command.EpochOf(e.Data).Version > r.region.Epoch.Version
}

// stepEarlyAppend processes the waiting append if the Version has since changed. Without this, the
// leader would resend the entries only after its next heartbeat. Any error comes from the log.
func (r *Replica) stepEarlyAppend() error {
	e := r.early
	if e == nil || e.version == r.region.Epoch.Version {
		return nil
	}
	r.early = nil
	err := r.Step(&e.message)
	if errors.As(err, new(*RefusedError)) {
		return nil // for example, its sender has since been removed
	}
	return err
}
